import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import {
  type AppendResult,
  MemoryShardStorage,
  type Offset,
  type ShardId,
  StorageError,
} from '@robustmq/storage-adapter';
import { ShardAppender } from './shard-appender.js';

/** A storage whose responses the test releases. */
class SlowStorage extends MemoryShardStorage {
  readonly answers: ((firstOffset: number | StorageError) => void)[] = [];

  protected override _append(): Promise<AppendResult> {
    return new Promise((resolve, reject) => {
      this.answers.push((offset) => {
        if (typeof offset === 'number') resolve({ firstOffset: offset as Offset, lastOffset: offset as Offset });
        else reject(offset);
      });
    });
  }
}

const record = { payload: Buffer.from('x') };

async function newAppender({ failAfterRefused = false } = {}) {
  const clock = new ManualClock();
  const storage = new SlowStorage({ clock });
  const id = await storage.createShard('messages', { cleanup: 'keep' });
  const told: string[] = [];
  const handler = {
    onStored: (publication: string, _shard: number, offset: Offset) => void told.push(`${publication} at ${offset}`),
    onRepeated: (publication: string) => void told.push(`${publication} was there`),
    onReleased: () => {},
    onFailed: (publication: string) => void told.push(`${publication} refused`),
  };
  const deps = { storage, clock, handler, failAfterRefused };
  const appender = new ShardAppender<string>(deps, [{ id: id as ShardId, end: 10 as Offset }]);
  return { clock, answers: storage.answers, told, appender };
}

it('dispatches in call order, even if another broker appended a record earlier', async () => {
  const { clock, answers, told, appender } = await newAppender();
  appender.enqueue(0, record, 'first');
  appender.enqueueOnce(0, record, { publication: 'will', producer: { id: 'a', epoch: 1, sequence: 0 } });
  appender.enqueue(0, record, 'last');
  appender.flush(0);
  const [first, will, last] = answers;
  will?.(3);
  await clock.advanceAndSettle(1);
  expect(told).toEqual([]);
  first?.(10);
  last?.(11);
  await clock.advanceAndSettle(1);
  expect(told).toEqual(['first at 10', 'will was there', 'last at 11']);
  expect(appender.isBusy(0)).toBe(false);
});

it('appends nothing after a rejected record until its owner is notified of all rejections', async () => {
  const { clock, answers, told, appender } = await newAppender({ failAfterRefused: true });
  const send = (publication: string) => {
    appender.enqueue(0, record, publication);
    appender.flush(0);
  };
  const answer = async (given: number | StorageError) => {
    answers.shift()?.(given);
    await clock.advanceAndSettle(1);
  };
  const refusal = new StorageError('UNAVAILABLE', 'failure injected by a test');
  send('first');
  send('second');
  appender.enqueue(0, record, 'gathered');
  await answer(refusal);
  expect(told).toEqual(['first refused', 'gathered refused']);
  send('behind the second');
  expect(answers).toHaveLength(1);
  await answer(refusal);
  expect(told.slice(2)).toEqual(['second refused', 'behind the second refused']);
  send('last');
  await answer(10);
  expect(told.slice(4)).toEqual(['last at 10']);
  expect(appender.isBusy(0)).toBe(false);
});

it('keeps deletions apart from other records while the disk is full, and in their order', async () => {
  const { clock, answers, told, appender } = await newAppender();
  const answer = async (given: number | StorageError) => {
    expect(answers).toHaveLength(1);
    answers.shift()?.(given);
    await clock.advanceAndSettle(20_000);
  };
  const send = (...publications: string[]) => {
    for (const one of publications)
      appender.enqueue(0, { key: 'a', payload: Buffer.from(one === 'deletion' ? '' : one) }, one);
    appender.flush(0);
  };
  const full = new StorageError('DISK_FULL', 'the disk is full');
  send('first');
  await answer(full);
  send('second', 'deletion', 'third');
  await answer(full);
  await answer(10);
  send('deletion');
  send('last');
  answers.shift()?.(11);
  await clock.advanceAndSettle(1);
  expect(told).toEqual(['first refused', 'second refused', 'deletion at 10', 'third at 11']);
  expect(answers).toHaveLength(2); // there is space again
});

it('preserves the order of records that a rejection handler appends', async () => {
  const clock = new ManualClock();
  const storage = new SlowStorage({ clock });
  const id = await storage.createShard('messages', { cleanup: 'keep' });
  const told: string[] = [];
  const will = (name: string) => ({ publication: name, producer: { id: name, epoch: 0, sequence: 0 } });
  const handler = {
    onStored: (publication: string, _shard: number, offset: Offset) => void told.push(`${publication} at ${offset}`),
    onRepeated: () => {},
    onReleased: () => {},
    onFailed: (publication: string) => {
      told.push(`${publication} refused`);
      if (publication === 'second') appender.enqueueOnce(0, record, will('will of its client'));
    },
  };
  const appender = new ShardAppender<string>({ storage, clock, handler, failAfterRefused: true }, [
    { id: id as ShardId, end: 10 as Offset },
  ]);
  const answer = async (given: number | StorageError) => {
    storage.answers.shift()?.(given);
    await clock.advanceAndSettle(1);
  };
  for (const publication of ['first', 'second']) {
    appender.enqueue(0, record, publication);
    appender.flush(0);
  }
  const refusal = new StorageError('UNAVAILABLE', 'failure injected by a test');
  await answer(refusal); // the second outcome is unknown, so new records wait
  appender.enqueueOnce(0, record, will('will of another'));
  appender.enqueue(0, record, 'gathered');
  await answer(refusal);
  expect(told).toEqual(['first refused', 'second refused', 'gathered refused']);
  await answer(10);
  await answer(11);
  expect(told.slice(3)).toEqual(['will of another at 10', 'will of its client at 11']);
  expect(appender.isBusy(0)).toBe(false);
});

it('settles when all pending appends have finished, even after an out-of-order rejection', async () => {
  const { clock, answers, appender } = await newAppender();
  for (const publication of ['first', 'refused']) {
    appender.enqueue(0, record, publication);
    appender.flush(0);
  }
  let settled = 0;
  const note = () => void settled++;
  await clock.advanceAndSettle(1);
  const waits = [appender.settled().then(note), appender.settled().then(note)];
  answers[1]?.(new StorageError('RECORD_TOO_LARGE', 'too large'));
  await clock.advanceAndSettle(1);
  expect(settled).toBe(0);
  answers[0]?.(10);
  await Promise.all(waits);
  expect(settled).toBe(2);
});

it('rejects records that waited 30 seconds for an append with an unknown outcome, and leaves that append pending', async () => {
  const { clock, answers, told, appender } = await newAppender({ failAfterRefused: true });
  for (const publication of ['in doubt', 'in flight']) {
    appender.enqueue(0, record, publication);
    appender.flush(0);
  }
  answers[0]?.(new StorageError('UNKNOWN_OUTCOME', 'the commit did not return'));
  await clock.advanceAndSettle(1);
  for (const publication of ['second', 'third']) {
    appender.enqueue(0, record, publication);
    await clock.advanceAndSettle(29_000);
    expect(told).toEqual([]);
    await clock.advanceAndSettle(2_000);
    expect(told.splice(0)).toEqual([`${publication} refused`]);
  }
  expect(answers).toHaveLength(2);
});

it('does constant work for a will, however many are in flight', async () => {
  const { appender } = await newAppender({ failAfterRefused: true });
  const scans = (['some', 'every', 'filter', 'find', 'findLast'] as const).map((name) =>
    jest.spyOn(Array.prototype, name),
  );
  for (let i = 0; i < 500; i++)
    appender.enqueueOnce(0, record, { publication: 'will', producer: { id: `${i}`, epoch: 0, sequence: 0 } });
  const scanned = scans.map(({ mock }) => mock.contexts.slice());
  jest.restoreAllMocks();
  expect(scanned.flat().reduce((sum: number, array) => sum + Object(array).length, 0)).toBeLessThan(10 * 500);
});
