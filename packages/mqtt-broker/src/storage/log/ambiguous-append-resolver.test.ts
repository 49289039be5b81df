import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, parseOffset } from '@robustmq/storage-adapter';
import { findBatch } from './ambiguous-append-resolver.js';

it('a record whose key was since removed counts as stored if no other writer can have removed it', async () => {
  const storage = new MemoryShardStorage({ clock: new ManualClock() });
  const id = await storage.createShard('delayed', { cleanup: 'compact' });
  const record = { key: '1-0', payload: Buffer.from('later') };
  const range = { id, from: parseOffset(0), to: undefined };
  const successorOf = (found: Buffer) => (found.length === 0 ? 'gone' : undefined);
  const fence = { key: '$fence', payload: Buffer.alloc(0) };
  expect(await findBatch({ storage, fence, successorOf }, [record], range)).toMatchObject({ kind: 'absent' });
  await storage.append(id, [record]);
  const { firstOffset: to } = await storage.append(id, [{ key: '1-1', payload: Buffer.from('next') }]);
  await storage.append(id, [{ key: '1-0', payload: Buffer.alloc(0) }]); // published, and removed by another broker
  expect(await findBatch({ storage, fence }, [record], range)).toMatchObject({ kind: 'absent' });
  expect(await findBatch({ storage, fence, successorOf }, [record], range)).toMatchObject({ kind: 'found' });
  expect(await findBatch({ storage, fence, successorOf }, [record], { ...range, to })).toMatchObject({ kind: 'found' });
});

it('an append that contains the same message several times is found at its first offset', async () => {
  const storage = new MemoryShardStorage({ clock: new ManualClock() });
  const id = await storage.createShard('messages', { cleanup: 'delete' });
  const tick = { payload: Buffer.from('tick') };
  await storage.append(id, [{ payload: Buffer.from('of another broker') }]);
  await storage.append(id, [tick, tick, tick]);
  const range = { id, from: parseOffset(0), to: undefined };
  const found = { kind: 'found', firstOffset: 1 };
  expect(await findBatch({ storage, fence: undefined }, [tick, tick, tick], range)).toEqual(found);
  await storage.trim(id, parseOffset(2));
  expect(await findBatch({ storage, fence: undefined }, [tick, tick, tick], range)).toMatchObject({ kind: 'found' });
});

it('an append with two messages of one key is found by the last one', async () => {
  const storage = new MemoryShardStorage({ clock: new ManualClock() });
  const id = await storage.createShard('retained', { cleanup: 'compact' });
  const records = ['first', 'second'].map((text) => ({ key: 't', payload: Buffer.from(text) }));
  await storage.append(id, records);
  const range = { id, from: parseOffset(0), to: undefined };
  expect(await findBatch({ storage, fence: undefined }, records, range)).toEqual({ kind: 'found', firstOffset: 0 });
});
