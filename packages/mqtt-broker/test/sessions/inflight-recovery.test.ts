// A client may acknowledge a message late, twice or never, and on another connection than the one that delivered it.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import type { EngineOptions } from '../../src/engine/contract/engine-options.js';
import { Qos2SessionLog } from '../../src/sessions/state/qos2-session-log.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ClientOptions, Received, ScriptedClient } from '../support/scripted-client.js';

const OPTIONS = { streams: ['s s/#'], indexCheckpointBytes: 1 };
const PLAIN_AND_REPLAY = ['t/1', '$replay/earliest/s/1'];
let site: Site;

afterEach(async () => {
  jest.restoreAllMocks();
  await site.close();
});

class Site extends Cluster {
  life!: Life;
  peer!: Life;
  device!: ScriptedClient;
  topic = '';

  static async open(mode: Cluster['mode'], filter: string, options: EngineOptions = {}) {
    site = new Site({ ...OPTIONS, ...options }, mode);
    if (mode === 'many') site.peer = await site.start(2);
    site.life = await site.start(1);
    site.topic = filter.slice(-3);
    await site.resume();
    site.device.subscribe(filter, { qos: 2, identifier: 7 });
    await site.run(100);
  }

  async run(ms: number) {
    for (let passed = 0; passed < ms; passed += 50) await this.pass(50);
  }

  async resume(options: Partial<ClientOptions> = {}) {
    this.device = await this.connect(this.life, durable('device', { acks: 'manual', ...options }));
    await this.run(300);
    return this.device.received;
  }

  /** A payload that ends in `!` has QoS 2. */
  async publish(payloads: readonly string[], { retain = false } = {}) {
    const publisher = await this.connect(this.life, { clientId: 'publisher' });
    for (const payload of payloads)
      publisher.publish(this.topic, payload, { qos: payload.endsWith('!') ? 2 : 1, retain });
    await this.run(300);
    return [...this.device.received];
  }

  acknowledge(messages: readonly Received[]) {
    for (const { packetId } of messages) this.device.link.onPuback(packetId, 0);
  }

  async restart(options?: EngineOptions) {
    await this.stop(this.life);
    this.life = await this.start(this.life.node, options);
  }

  async crash() {
    this.device.breakOff();
    this.kill(this.life);
    this.life = await this.start(this.life.node);
  }

  async move() {
    [this.life, this.peer] = [this.peer, this.life];
  }

  /** Rewrites the session record while no broker runs. */
  async editRecord(edit: (record: { epoch: number }) => object) {
    await this.stop(this.life);
    const key = 'mqtt/default/sessions/device';
    const record = JSON.parse(String((await this.meta.get(key))?.value));
    await this.meta.put(key, Buffer.from(JSON.stringify(edit(record))));
    this.life = await this.start(1);
  }
}

const numbers = (length: number) => Array.from({ length }, (_, n) => String(n));
const payloadsOf = (messages: readonly Received[]) => messages.map(({ payload }) => payload);
const idsOf = (messages: readonly Received[]) => messages.map(({ packetId }) => packetId);
const resent = (messages: readonly Received[]) => messages.map((one) => ({ ...one, dup: true }));
const distinctIds = (messages: readonly Received[]) => new Set(idsOf(messages)).size;

describe.each([
  ['one', 'restart'],
  ['many', 'restart'],
  ['many', 'move'],
] as const)('with %s brokers, a %s', (mode, change) => {
  it.each(PLAIN_AND_REPLAY)(
    'resends only the unacknowledged messages of %s, unchanged [MQTT-4.4.0-1]',
    async (filter) => {
      await Site.open(mode, filter);
      const sent = await site.publish(['a', 'done', 'b!', 'c', 'done', 'done']);
      site.acknowledge(sent.filter(({ payload }) => payload === 'done'));
      const open = resent(sent.filter(({ payload }) => payload !== 'done'));
      for (const receiveMaximum of [1, 9, 9]) {
        await site[change]();
        expect(await site.resume({ receiveMaximum })).toEqual(open.slice(0, receiveMaximum));
      }
      site.acknowledge(open.slice(0, 1));
      await site[change]();
      expect(await site.resume()).toEqual(open.slice(1));
      await site.run(1500);
      await site.crash();
      expect(payloadsOf(await site.resume()).slice(0, 2)).toEqual(['b!', 'c']);
    },
  );

  it.each(PLAIN_AND_REPLAY)('keeps those of an offline session on %s before its queue', async (filter) => {
    await Site.open(mode, filter);
    const sent = await site.publish(['a', 'done']);
    site.acknowledge(sent.slice(1));
    await site.during(site.device.drop());
    for (const payload of ['b', 'c', 'd']) {
      await site.publish([payload]);
      await site[change]();
    }
    const received = await site.resume();
    expect(payloadsOf(received)).toEqual(['a', 'b', 'c', 'd']);
    expect(received.filter(({ dup }) => dup)).toEqual(resent(sent.slice(0, 1)));
  });

  it.each(PLAIN_AND_REPLAY)('accepts an acknowledgement of %s before the resend', async (filter) => {
    await Site.open(mode, filter);
    const sent = await site.publish(['a', 'b', 'c']);
    await site[change]();
    await site.resume({ receiveMaximum: 1 });
    site.acknowledge(sent.slice(1, 2));
    await site[change]();
    expect(payloadsOf(await site.resume())).toEqual(['a', 'c']);
  });

  it.each(PLAIN_AND_REPLAY)('completes a delivery after the end of %s [MQTT-3.10.4-3]', async (filter) => {
    await Site.open(mode, filter);
    const sent = await site.publish(['a']);
    site.device.unsubscribe(filter);
    await site.run(100);
    await site[change]();
    expect(await site.resume()).toMatchObject([{ payload: 'a', packetId: idsOf(sent)[0], dup: true }]);
  });

  it('gives a returned job a new id each time', async () => {
    await Site.open(mode, '$share/g/t/1');
    const runs = await site.publish(['job']);
    for (let round = 0; round < 18; round++) {
      await site[change]();
      runs.push(...(await site.resume()));
    }
    expect(distinctIds(runs)).toBe(19);
  });

  it('reads a retained message again under a new id', async () => {
    await Site.open(mode, 't/1');
    site.topic = 'r';
    await site.publish(['state'], { retain: true });
    site.device.subscribe('r');
    await site.run(200);
    const first = site.device.received;
    await site[change]();
    const both = [...first, ...(await site.resume())];
    expect([payloadsOf(both), distinctIds(both)]).toEqual([['state', 'state'], 2]);
  });

  it.each([
    ['a resume', { acks: 'auto' }],
    ['a clean start', { cleanStart: true }],
  ] as const)('leaves nothing that a crash applies after %s', async (_, options) => {
    await Site.open(mode, 't/1');
    await site.publish(['a']);
    await site[change]();
    await site.resume(options);
    site.device.subscribe('t/1');
    await site.run(1500);
    await site.crash();
    expect(await site.resume()).toEqual([]);
  });
});

describe.each(['one', 'many'] as const)('with %s brokers', (mode) => {
  it.each([...PLAIN_AND_REPLAY, '$share/g/t/1'])('eight crashes in a row reuse no id of %s', async (filter) => {
    await Site.open(mode, filter);
    const all = await site.publish(['a', 'b']);
    for (let crash = 0; crash < 8; crash++) {
      await site.crash();
      all.push(...(await site.resume()));
    }
    expect(distinctIds(all)).toBe(18);
  });

  it.each(['restart', 'crash'] as const)('a %s keeps the order of PUBREL [MQTT-4.6.0-4]', async (change) => {
    await Site.open(mode, 't/1');
    const [a = 0, , c = 0] = idsOf(await site.publish(['a!', 'b', 'c!']));
    for (const packetId of [c, a]) site.device.link.onPubrec(packetId, 0);
    await site.run(100);
    await site[change]();
    expect(payloadsOf(await site.resume())).toEqual(['b']);
    expect(site.device.log).toEqual([`pubrel ${c} 0x00`, `pubrel ${a} 0x00`]);
  });
});

it('returns to the oldest range of ids after the last', async () => {
  await Site.open('one', 't/1', { inflightMax: 7000 });
  const all = await site.publish(['a']);
  for (let crash = 0; crash < 4; crash++) {
    await site.crash();
    all.push(...(await site.resume()));
  }
  expect(idsOf(all)).toEqual([1, 16_385, 32_769, 49_153, 1]);
});

it('avoids the ids of release 0.8, and what was saved before that release wrote the record', async () => {
  await Site.open('one', 't/1');
  await site.publish(['a']);
  await site.editRecord((record) => ({ ...record, packet: undefined }));
  expect(await site.resume()).toMatchObject([{ payload: 'a', packetId: 4097 }]);
});

it('applies the saved state once if the last write of the record is missing', async () => {
  await Site.open('one', 't/1');
  for (const _ of [1, 2]) await site.resume();
  const sent = await site.publish(['a']);
  await site.editRecord((record) => ({ ...record, epoch: record.epoch - 2, offlineSince: undefined }));
  expect(await site.resume({ acks: 'auto' })).toEqual(resent(sent));
  await site.crash();
  expect(await site.resume()).toEqual([]);
});

it('recovers as after a crash if the shutdown cannot save in time', async () => {
  await Site.open('one', 't/1');
  const sent = await site.publish(['a', 'b']);
  jest.spyOn(Qos2SessionLog.prototype, 'appendSaved').mockReturnValueOnce(new Promise(() => {}));
  await site.restart();
  const all = [...sent, ...(await site.resume())];
  expect([payloadsOf(all), distinctIds(all)]).toEqual([['a', 'b', 'a', 'b'], 4]);
});

it('saves a full window, and loses nothing of one that exceeds a lowered limit', async () => {
  await Site.open('one', 't/1', { inflightMax: 4200 });
  const sent = await site.publish(numbers(4200));
  await site.restart();
  const received = await site.resume();
  await site.run(3000);
  expect(idsOf(received)).toEqual(idsOf(sent));
  for (const _ of [1, 2]) await site.restart(OPTIONS);
  await site.resume({ acks: 'auto' });
  await site.run(3000);
  expect(site.device.payloads).toEqual(numbers(4200));
});

describe.each([
  ['one', 1000],
  ['one', 100],
  ['many', 1000],
  ['many', 100],
] as const)('with %s brokers and a snapshot after %i steps, a replay at QoS 2', (mode, sessionLogEntriesMax) => {
  const FILTER = '$replay/earliest/s/1';
  const PAYLOADS = numbers(40).map((number) => `${number}!`);

  it('repeats nothing after crashes before its cursor is committed', async () => {
    await Site.open(mode, FILTER, { sessionLogEntriesMax });
    const received: Received[] = [];
    for (const _ of [1, 2, 3]) {
      jest.spyOn(site.life.storage, 'commitOffsets').mockRejectedValue(new Error('no response'));
      await site.resume({ acks: 'auto' });
      received.push(...(await site.publish(PAYLOADS)));
      await site.run(1500);
      await site.crash();
    }
    expect(payloadsOf(received)).toEqual([...PAYLOADS, ...PAYLOADS, ...PAYLOADS]);
  });

  it('skips nothing if the client starts it again before a crash', async () => {
    await Site.open(mode, FILTER, { sessionLogEntriesMax });
    await site.resume({ acks: 'auto' });
    await site.publish(PAYLOADS);
    await site.resume({ receiveMaximum: 1 });
    site.device.subscribe(FILTER, { qos: 2 });
    await site.run(100);
    await site.crash();
    expect(payloadsOf(await site.resume({ acks: 'auto' }))).toEqual(PAYLOADS);
  });
});
