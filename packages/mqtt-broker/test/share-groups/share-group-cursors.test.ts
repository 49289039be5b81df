// The cursor of a share group with persistent members, and the messages that members take over from it.

import { describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, StorageError } from '@robustmq/storage-adapter';
import { TestBroker } from '../../src/testing/index.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const run = useEngine();
const JOBS = Array.from({ length: 5 }, (_, i) => `job ${i}`);

async function publish(payloads: readonly string[], qos: 1 | 2 = 1): Promise<ScriptedClient> {
  const publisher = await run.connect({ clientId: 'p' });
  for (const payload of payloads) publisher.publish('jobs', payload, { qos });
  await settle();
  return publisher;
}

async function restart(): Promise<void> {
  await run.engine.close();
  await run.start(ENGINE_OPTIONS);
}

describe('A message queued for a share group', () => {
  it('goes to a member that joins', async () => {
    const away = await run.connect(durable('away'));
    away.subscribe('$share/g/jobs');
    await away.drop();
    await publish(JOBS);
    const worker = await run.connect({ clientId: 'worker' });
    worker.subscribe('$share/g/jobs');
    await settle();
    expect(worker.payloads).toEqual(JOBS);
  });

  it('is not lost when the last persistent member ends [alone: beside peers its queue is in the log]', async () => {
    const worker = await run.connect({ clientId: 'worker', receiveMaximum: 1, acks: 'manual' });
    const away = await run.connect(durable('away'));
    for (const member of [worker, away]) member.subscribe('$share/g/jobs');
    await settle();
    await away.drop();
    await publish(JOBS);
    await run.connect({ clientId: 'away', cleanStart: true });
    for (const _ of JOBS) {
      worker.link.onPuback(worker.received.at(-1)?.packetId ?? 0, 0);
      await settle();
    }
    expect(worker.payloads).toEqual(JOBS);
    await run.clock.advanceAndSettle(2000);
    expect(await run.disk.committedOffsets('mqtt/default/shares/g/jobs')).toEqual([]); // its cursor is no longer needed
  });

  it('is not redelivered after a restart if the group had no persistent member for a while', async () => {
    const one = await run.connect(durable('one'));
    const other = await run.connect({ clientId: 'other' });
    for (const member of [one, other]) member.subscribe('$share/g/jobs');
    await publish(JOBS);
    expect([...one.payloads, ...other.payloads].sort()).toEqual(JOBS);
    await run.clock.advanceAndSettle(2000);
    one.unsubscribe('$share/g/jobs');
    await settle();
    const two = await run.connect(durable('two'));
    two.subscribe('$share/g/jobs');
    await settle();
    await restart();
    expect((await run.connect(durable('two'))).payloads).toEqual([]);
  });

  it('is not redelivered after a restart if a member received it at QoS 0', async () => {
    const away = await run.connect(durable('away'));
    away.subscribe('$share/g/jobs', { qos: 1 });
    await away.drop();
    const quick = await run.connect({ clientId: 'quick' });
    quick.subscribe('$share/g/jobs', { qos: 0 });
    await settle();
    await publish(JOBS);
    expect(quick.payloads).toEqual(JOBS);
    await restart();
    expect((await run.connect(durable('away'))).payloads).toEqual([]);
  });

  it('is not redelivered after a restart if a member returned it and another received it at QoS 0', async () => {
    const slow = await run.connect(durable('slow', { acks: 'manual' }));
    slow.subscribe('$share/g/jobs', { qos: 1 });
    await publish(['job']);
    const quick = await run.connect({ clientId: 'quick' });
    quick.subscribe('$share/g/jobs', { qos: 0 });
    await settle();
    await slow.drop();
    await settle();
    expect([slow.payloads, quick.payloads]).toEqual([['job'], ['job']]);
    await restart();
    expect((await run.connect(durable('slow'))).payloads).toEqual([]);
  });
});

describe('A QoS 2 message that a session took over from its group', () => {
  it("does not rewind the session's own cursor", async () => {
    const options = { ...ENGINE_OPTIONS, sessionLogEntriesMax: 100 };
    await run.killAndRestart(options);
    const away = await run.connect(durable('away'));
    away.subscribe('$share/g/jobs', { qos: 2 });
    await away.drop();
    const publisher = await publish(['job'], 2);
    const one = await run.connect(durable('one'));
    one.subscribe('jobs', { qos: 2 });
    await settle();
    for (let i = 0; i < 60; i++) publisher.publish('jobs', `own ${i}`, { qos: 2 });
    await settle();
    await run.clock.advanceAndSettle(2000);
    await one.drop();
    const again = await run.connect(durable('one', { acks: 'manual' }));
    again.subscribe('$share/g/jobs', { qos: 2 });
    await settle();
    expect(again.payloads[0]).toBe('job');
    publisher.publish('jobs', 'last', { qos: 2 });
    await run.clock.advanceAndSettle(2000);
    await run.engine.close();
    await run.start(options);
    const back = await run.connect(durable('one'));
    expect(back.payloads.filter((payload) => payload.startsWith('own') && !again.payloads.includes(payload))).toEqual(
      [],
    );
  });
});

/** Stores messages, but fails to store cursors. */
class NoPlaces extends MemoryShardStorage {
  protected override async _commitOffsets(): Promise<void> {
    throw new StorageError('UNAVAILABLE', 'failure injected by a test');
  }
}

it('A shared subscription is rejected if the cursor of its group cannot be stored', async () => {
  await using broker = await TestBroker.start({ storage: new NoPlaces({ clock: new ManualClock() }) });
  const client = await broker.connect({ cleanStart: false, properties: { sessionExpiryInterval: 3600 } });
  expect(await client.subscribe('$share/g/jobs', { qos: 1 })).toMatchObject({ reasonCodes: [0x80] });
});

it('A group that queues in memory continues when a persistent member is refused, and stops retrying [alone: beside peers its queue is in the log]', async () => {
  const worker = await run.connect({ clientId: 'worker' });
  worker.subscribe('$share/g/jobs');
  const commit = jest.spyOn(run.storage, 'commitOffsets');
  commit.mockRejectedValue(new StorageError('UNAVAILABLE', 'failure injected by a test'));
  const refused = await run.connect(durable('refused'));
  for (const attempt of [1, 2]) {
    refused.subscribe('$share/g/jobs');
    await settle();
    await run.clock.advanceAndSettle(100);
    expect(refused.log.filter((line) => /^suback .* 0x80$/.test(line))).toHaveLength(attempt);
  }
  await run.clock.advanceAndSettle(2000);
  commit.mockClear();
  await publish(JOBS);
  await run.clock.advanceAndSettle(2000);
  expect(worker.payloads).toEqual(JOBS);
  expect(commit).not.toHaveBeenCalled();
  expect(run.engine.stats.messagesStored).toBe(0);
});
