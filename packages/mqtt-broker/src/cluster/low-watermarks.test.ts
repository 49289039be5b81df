import { expect, it } from '@jest/globals';
import { FencedMetaClient, raiseFence } from '@robustmq/meta-raft/internal';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { KillableMeta } from '../testing/crash-simulating-stores.js';
import { LowWatermarks } from './low-watermarks.js';

it('a low watermark that was raised without a response is lowered for an incoming session', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const own = new KillableMeta(meta);
  const others = { fencedMeta: () => own, epoch: 7, listed: [], isSettled: true };
  const lowWatermarks = new LowWatermarks({ meta: own, tenant: 'default', cluster: others });
  const stands = async () => (await meta.get('mqtt/default/floors/7'))?.value.toString();
  await lowWatermarks.publish([10, 10]);
  own.answers = 'lost';
  await expect(lowWatermarks.publish([30, 30])).rejects.toThrow();
  own.answers = 'given';
  await lowWatermarks.lowerTo([20, 40]);
  expect(await stands()).toBe('[20,30]');
  await lowWatermarks.publish([50, 50]);
  expect(await stands()).toBe('[50,50]'); // the next trim
});

it('a session that is being adopted when a trim starts keeps its position in the log', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const others = { fencedMeta: () => meta, epoch: 7, listed: [], isSettled: true };
  const lowWatermarks = new LowWatermarks({ meta, tenant: 'default', cluster: others });
  const stands = async () => (await meta.get('mqtt/default/floors/7'))?.value.toString();
  const isLowered = lowWatermarks.lowerTo([20]);
  lowWatermarks.beginTrim(); // scans the local sessions
  await isLowered; // the session is now local
  await lowWatermarks.agree([90], () => true);
  expect(await stands()).toBe('[20]');
  lowWatermarks.beginTrim();
  await lowWatermarks.agree([95], () => true);
  expect(await stands()).toBe('[95]');
});

it('a trim that starts while a session awaits adoption leaves the low watermark at its cursor', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const others = { fencedMeta: () => meta, epoch: 7, listed: [], isSettled: true };
  const lowWatermarks = new LowWatermarks({ meta, tenant: 'default', cluster: others });
  await lowWatermarks.publish([50]);
  const isLowered = lowWatermarks.lowerTo([20]);
  lowWatermarks.beginTrim();
  await isLowered;
  expect((await meta.get('mqtt/default/floors/7'))?.value.toString()).toBe('[20]');
});

it('adopting a fleet lowers the low watermark with two writes, regardless of the number of sessions', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const own = new KillableMeta(meta);
  const others = { fencedMeta: () => own, epoch: 7, listed: [], isSettled: true };
  const lowWatermarks = new LowWatermarks({ meta: own, tenant: 'default', cluster: others });
  await lowWatermarks.publish([5_000]);
  const { transact } = own;
  let writes = 0;
  own.transact = (...given) => {
    writes++;
    return transact(...given);
  };
  await Promise.all(Array.from({ length: 1_000 }, (_, i) => lowWatermarks.lowerTo([4_000 - i])));
  expect((await meta.get('mqtt/default/floors/7'))?.value.toString()).toBe('[3001]');
  expect(writes).toBeLessThanOrEqual(2);
});

it('an arriving session sets no low watermark in a shard that was added since the last trim', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const others = { fencedMeta: () => meta, epoch: 7, listed: [], isSettled: true };
  const lowWatermarks = new LowWatermarks({ meta, tenant: 'default', cluster: others });
  await lowWatermarks.publish([50]);
  await lowWatermarks.lowerTo([20, 9]); // local sessions may still need the new shard from its start
  expect(await lowWatermarks.of(7)).toEqual([20]);
});

it('a fenced broker is not permitted to trim', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const fenced = new FencedMetaClient(meta, { key: 'fence', epoch: 7 });
  await raiseFence(meta, { key: 'fence', epoch: 7 });
  const listed = [{ node: 1, epoch: 7, address: '', state: 'serving', unheard: new Map() }] as const;
  const cluster = { fencedMeta: () => fenced, epoch: 7, listed, isSettled: true };
  const lowWatermarks = new LowWatermarks({ meta, tenant: 'default', cluster });
  expect(await lowWatermarks.agree([10], () => true)).toEqual([10]);
  await raiseFence(meta, { key: 'fence', epoch: 8 });
  await expect(lowWatermarks.agree([20], () => true)).rejects.toThrow();
});
