import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { StorageError } from '@robustmq/storage-adapter';
import { WillPublisher } from './will-publisher.js';

it.each([
  ['the waiting ones fill their memory', 'DISK_FULL', 1024, 'queueFull'],
  ['it is too large to store', 'RECORD_TOO_LARGE', 0, 'tooLarge'],
] as const)('A will is given up and recorded if %s', async (_, code, waiting, cause) => {
  const discards: unknown[] = [];
  const error = new StorageError(code, 'failure injected by a test');
  // partial stubs
  const wills = new WillPublisher({
    clock: new ManualClock(),
    logger: nullLogger,
    waitingBytesMax: 2 ** 26,
    publishPath: { publishWill: () => Promise.reject(error) },
    permissions: { mayPublish: () => 'allow' },
    shards: { streams: {} },
    stats: { discards: { record: (discard: unknown) => discards.push(discard) } },
  } as never);
  const will = { topicName: 'status', payload: Buffer.alloc(65_536), qos: 1 };
  const outcomes = [];
  for (let n = 0; n <= waiting; n++)
    outcomes.push(await wills.publish({ clientId: `d${n}`, will: { will, epoch: 1 } } as never, () => {}));
  expect(outcomes).toEqual([...Array(waiting).fill('waits'), 'gone']);
  expect(discards).toMatchObject([{ queue: `$will/d${waiting}`, cause }]);
});
