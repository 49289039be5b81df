import { expect, it, jest } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { encodeCommand } from '../state/command-codec.js';
import { keyFromText } from '../state/key-range.js';
import { openMemoryDatabase } from '../testing/level-memory-database.js';
import { MetaStateMachine } from './persistent-state-machine.js';
import { StateBackup } from './state-backup.js';

const membership = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

it.each([
  [7, true],
  [9, false],
])('knows without a second scan whether a loaded state of %i MiB needs a copy', async (size, isNeeded) => {
  const [db, clock] = [await openMemoryDatabase(), new ManualClock()];
  const writer = await MetaStateMachine.open(db, clock);
  for (let index = 1; index <= size; index++) {
    const put = { op: 'put', key: keyFromText(`${index}`), value: Buffer.alloc(MiB), returns: 'nothing' } as const;
    const body = { kind: 'transact', when: [], then: [{ ...put, lease: undefined }], otherwise: [] } as const;
    const payload = encodeCommand({ timeMs: index, identity: undefined, body });
    await writer.apply({ entries: [{ index, term: 1, kind: 'command', payload }], membership });
  }
  await writer.flush();
  const machine = await MetaStateMachine.open(db, clock);
  const disk = new SimDisk(createPrng('copy'));
  await disk.makeDirectory('meta');
  const copy = new StateBackup('meta', 'metadata', { disk, logger: nullLogger });
  expect(await copy.isMissing(machine.stateBytes)).toBe(isNeeded);
  const snapshot = jest.spyOn(machine, 'snapshot');
  machine.copyTo(copy);
  await machine.keepCopy?.();
  expect(snapshot).toHaveBeenCalledTimes(isNeeded ? 1 : 0);
  expect(await copy.isMissing(0)).toBe(!isNeeded);
  await copy.write(0, () => machine.snapshot()); // the size may be an underestimate
  expect(await copy.isMissing(0)).toBe(!isNeeded);
});
