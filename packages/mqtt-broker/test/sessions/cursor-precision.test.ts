// How far the cursor of a persistent session lags behind its acknowledgements, and what is resent after a crash.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, type Offset, type ShardId, StorageError } from '@robustmq/storage-adapter';
import { TestBroker } from '../../src/testing/index.js';
import { durable, settle, useEngine } from '../support/engine-fixture.js';

describe('The cursor of a persistent session', () => {
  const fixture = useEngine();
  const publish = (...payloads: string[]) => fixture.publish(...payloads);

  // [MQTT-3.3.1-1]
  it('is committed with the first ack, then at intervals: after kill -9, QoS 1 messages acknowledged since are resent with DUP', async () => {
    const one = await fixture.connect(durable('one'));
    one.subscribe('t');
    await publish('committed');
    await publish('acknowledged'); // no time has passed
    expect(one.payloads).toEqual(['committed', 'acknowledged']);
    expect(one.received.map(({ dup }) => dup)).toEqual([false, false]);
    one.breakOff();
    await fixture.killAndRestart();
    await publish('new');
    const back = await fixture.connect(durable('one'));
    await settle();
    // It may be a duplicate, so DUP is set. A new message never has DUP. [MQTT-3.3.1-1]
    expect(back.received.map(({ payload, dup }) => [payload, dup])).toEqual([
      ['acknowledged', true],
      ['new', false],
    ]);
  });

  it('advances with every instance of a broker that keeps crashing', async () => {
    const one = await fixture.connect(durable('one'));
    one.subscribe('t');
    await one.disconnect();
    await publish(...'abcdef');
    const begins: (string | undefined)[] = [];
    for (let life = 0; life < 8; life++) {
      await fixture.killAndRestart();
      const back = await fixture.connect(durable('one', { receiveMaximum: 1 }));
      begins.push(back.payloads[0]);
      back.breakOff();
    }
    expect(begins).toEqual(['a', 'b', 'c', 'd', 'e', 'f', undefined, undefined]);
  });

  it('of a client that reads continuously is committed four times a second', async () => {
    const one = await fixture.connect(durable('one'));
    one.subscribe('t');
    const committed = new Set<number>();
    for (let ms = 0; ms < 2000; ms += 50) {
      await publish('m');
      await fixture.clock.advanceAndSettle(50);
      const offsets = await fixture.disk.committedOffsets('mqtt/default/sessions/one');
      committed.add(Math.max(...offsets.map(({ offset }) => offset))); // the other shards stay at 0
    }
    expect(committed.size).toBeGreaterThanOrEqual(7);
    expect(committed.size).toBeLessThanOrEqual(9);
  });

  it('causes no duplicates at QoS 2', async () => {
    const one = await fixture.connect(durable('one'));
    one.subscribe('t', { qos: 2 });
    const publisher = await fixture.connect({ clientId: 'p' });
    publisher.publish('t', 'm', { qos: 2 });
    await settle();
    expect(one.payloads).toEqual(['m']);
    one.breakOff();
    publisher.breakOff();
    await fixture.killAndRestart();
    const back = await fixture.connect(durable('one', {}));
    await settle();
    expect(back.payloads).toEqual([]);
  });

  it('is committed on disconnect, so messages queued for an offline client have no DUP', async () => {
    const one = await fixture.connect(durable('one'));
    one.subscribe('t');
    await publish('acknowledged');
    await one.disconnect();
    fixture.clock.advance('1s'); // it is recorded as offline; until then it counts as connected
    await publish('waiting');
    await fixture.killAndRestart();
    const back = await fixture.connect(durable('one'));
    await settle();
    expect(back.received.map(({ payload, dup }) => [payload, dup])).toEqual([['waiting', false]]);
  });

  it('of a replay also resends with DUP', async () => {
    const options = { messageShards: 4, streams: ['s t/#'] };
    await fixture.killAndRestart(options);
    const one = await fixture.connect(durable('one'));
    one.subscribe('$replay/earliest/t');
    await settle();
    await publish('committed');
    await publish('acknowledged');
    expect(one.payloads).toEqual(['committed', 'acknowledged']);
    one.breakOff();
    await fixture.killAndRestart(options);
    await publish('new');
    const back = await fixture.connect(durable('one'));
    await settle();
    expect(back.received.map(({ payload, dup }) => [payload, dup])).toEqual([
      ['acknowledged', true],
      ['new', false],
    ]);
  });
});

it('A message shard that cannot be trimmed does not block the trimming of others [alone: counts trims]', async () => {
  const asked = new Set<string>();
  class Stubborn extends MemoryShardStorage {
    protected override async _trim(shard: ShardId, before: Offset): Promise<void> {
      asked.add(shard);
      if (shard.endsWith('/messages/0')) throw new StorageError('UNAVAILABLE', 'failure injected by a test');
      await super._trim(shard, before);
    }
  }
  const storage = new Stubborn({ clock: new ManualClock() });
  const broker = await TestBroker.start({
    meta: createMemoryMeta(),
    storage,
    engine: { messageShards: 4, trimIntervalMs: 1000 },
  });
  await broker.advance('1s');
  expect([...asked].map((shard) => shard.split('/').at(-1)).sort()).toEqual(['0', '1', '2', '3']);
  await broker.close();
});
