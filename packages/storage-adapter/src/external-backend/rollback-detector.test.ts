import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { parseShardId } from '../contract/argument-validation.js';
import { StorageError } from '../contract/errors.js';
import { type Rollback, RollbackDetector } from './rollback-detector.js';

const shard = parseShardId('shard');

function watch(server: { role: 'primary' | 'replica'; end: number; onAsked?: () => void }) {
  const clock = new ManualClock();
  const found: Rollback[] = [];
  const detector = new RollbackDetector({
    clock,
    logger: nullLogger,
    writer: 'writer',
    engine: {
      progressOf: async () => {
        const { end } = server;
        server.onAsked?.();
        return [{ end, sequence: 0 }];
      },
    },
    probe: async () => {
      if (server.role === 'replica') throw new StorageError('UNAVAILABLE', 'a replica');
    },
    onRollback: async (rollbacks) => void found.push(...rollbacks),
  });
  detector.recordEnd(shard, 10);
  return { detector, found, check: () => clock.advanceAndSettle(250) };
}

it('treats a lagging replica as a rollback only once it is promoted', async () => {
  const server: Parameters<typeof watch>[0] = { role: 'replica', end: 4 };
  const { found, check } = watch(server);
  await check();
  expect(found).toEqual([]);
  Object.assign(server, { role: 'primary', end: 7 });
  await check();
  expect(found).toEqual([{ shard, from: 7, to: 10 }]);
});

it('does not report an append as lost that is acknowledged during the check', async () => {
  const server = { role: 'primary' as const, end: 10, onAsked: () => detector.recordEnd(shard, ++server.end) };
  const { detector, found, check } = watch(server);
  await check();
  expect([server.end, found]).toEqual([11, []]);
});
