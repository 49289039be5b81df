// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the placeholders of expressions
// The payload step in running bridges.

import { describe, expect, it, jest } from '@jest/globals';
import sparkplug from 'sparkplug-payload';
import type { BridgeSettings, Sink, SinkMessage } from '../src/index.js';
import { BridgeError } from '../src/index.js';
import { PayloadStep } from '../src/payloads/payload-step.js';
import { PostgresSink } from '../src/postgres/postgres-sink.js';
import { MemoryPostgres } from './memory-postgres.js';
import { TwoBrokers, taken, texts } from './two-brokers.js';

type Kind = 'MQTT' | 'webhook' | 'PostgreSQL';

/** Starts a bridge of one kind. Its target rejects the payloads that contain "bad", except for PostgreSQL. */
async function start(kind: Kind, settings: Partial<BridgeSettings>, streams = ['all t/#']) {
  const onPublish = ({ payload }: { payload: Buffer }) => (String(payload).includes('bad') ? 'deny' : undefined);
  const two = await TwoBrokers.start({
    edge: { engine: { streams: [...streams, 'refused $refused/#'] } },
    cloud: { hooks: { onPublish } },
  });
  const there = await two.cloud.connect({ keepAlive: 0 });
  await there.subscribe('#');
  const letters = await two.edge.connect({ keepAlive: 0 });
  await letters.subscribe('$refused/#');
  const database = new MemoryPostgres(['id', 'payload'], ['id']);
  const columns = { id: '${id}', payload: '${payload}' };
  const postgres = () =>
    new PostgresSink({ url: 'postgres://db', table: 't', columns, reader: 'r' }, two.clock, database.connect);
  const target = { isUp: true, posted: [] as SinkMessage[] };
  const webhook: Sink = {
    batchMax: 1,
    concurrency: 16,
    close: async () => {},
    write: async ([message], { storeRejected }) => {
      if (!target.isUp || message === undefined) throw new BridgeError('UNREACHED', 'status 401');
      if (String(message.payload).includes('bad')) await storeRejected(new Map([[0, { why: 'status 400' }]]));
      else target.posted.push(message);
    },
  };
  const own = kind === 'MQTT' ? { retain: false } : { url: ['http://target'] };
  const restart = async (more: Partial<BridgeSettings> = {}) =>
    await two.startBridge(
      { out: ['t/#'], ...own, ...settings, ...more },
      { createSink: kind === 'PostgreSQL' ? postgres : () => webhook },
    );
  await restart();
  const device = await two.edge.connect({ keepAlive: 0 });
  const publishTo = async (topicName: string, ...payloads: (string | Buffer)[]) => {
    for (const payload of payloads) device.publish({ topicName, payload, qos: 1 });
    await two.advance(10);
  };
  const forwarded: string[] = [];
  const delivered = () => {
    forwarded.push(...texts(there));
    return [...forwarded, ...[...target.posted, ...database.rows].map(({ payload }) => String(payload))];
  };
  const deadLetters = () =>
    taken(letters).map(({ payload, properties }) => [
      String(payload),
      properties?.userProperties?.find(([name]) => name === 'reason')?.[1],
    ]);
  const publish = (...payloads: string[]) => publishTo('t/a', ...payloads);
  const dispose = { [Symbol.asyncDispose]: () => two[Symbol.asyncDispose]() };
  return { two, device, database, target, postgres, restart, publish, publishTo, delivered, deadLetters, ...dispose };
}

describe.each<Kind>(['MQTT', 'webhook', 'PostgreSQL'])('a bridge to %s', (kind) => {
  it('sends, skips or refuses each message, and resends a dead letter after a correction', async () => {
    const schema = { 't/+': '{"properties": {"c": {"maximum": 100}}}' };
    await using bridge = await start(kind, { when: '${json.c} > 80', schema });
    const { two } = bridge;
    await bridge.publish('{"c":70}', '{"c":81}', '{"celsius":82}', '{"c":1234}', '{"c":83}', '{"c":71}');
    expect(bridge.delivered()).toEqual(['{"c":81}', '{"c":83}']);
    expect(bridge.deadLetters()).toEqual([
      ['{"celsius":82}', '${json.c} is missing'],
      ['{"c":1234}', expect.stringMatching(/^the payload violates the schema of t\/\+: #\/c: /)],
    ]);
    expect(two.bridge.stats).toMatchObject({ sent: 2, skipped: 2, refused: 2 });
    expect(two.logged.join()).not.toContain('1234');
    await two.bridge.close();
    await bridge.restart({ when: '${json.c} != null || ${json.celsius} > 80', schema: {} });
    await two.bridge.resendDeadLetters();
    await two.advance(5000);
    expect(bridge.delivered().slice(2)).toEqual(['{"celsius":82}', '{"c":1234}']);
    expect((await two.edge.running.admin.client('$bridge/cloud'))?.waiting).toBe(0);
  });

  it('starts no hold for refused messages', async () => {
    await using bridge = await start(kind, { when: '${json} > 80' });
    await bridge.publish(...Array.from({ length: 50 }, (_, n) => `text ${n}`));
    expect(bridge.deadLetters()).toHaveLength(50);
    expect(bridge.two.bridge.state.kind).toBe('connected');
  });

  it('sends an alarm that recurs behind one that is redelivered', async () => {
    await using bridge = await start(kind, { changed: '${json.s}', when: '${json.s} == "fault"' });
    const { two, target, database } = bridge;
    await bridge.publish('{"s":"ok"}');
    target.isUp = false;
    database.isUp = false;
    two.stall();
    await bridge.publish('{"s":"fault","n":1}', '{"s":"ok"}');
    await two.advance(1000);
    expect(bridge.delivered()).toEqual([]);
    two.cut();
    target.isUp = true;
    database.isUp = true;
    await two.advance(60_000);
    await bridge.publish('{"s":"fault","n":2}', '{"s":"fault","n":3}');
    expect(bridge.delivered()).toEqual(['{"s":"fault","n":1}', '{"s":"fault","n":2}']);
  });
});

describe.each<Kind>(['MQTT', 'webhook'])('a bridge to %s that rejects messages', (kind) => {
  it('repeats the value of a rejected message', async () => {
    await using bridge = await start(kind, { changed: '${json.s}' });
    await bridge.publish('{"s":1,"n":"bad"}');
    await bridge.publish('{"s":1,"n":2}', '{"s":1,"n":3}');
    expect(bridge.delivered()).toEqual(['{"s":1,"n":2}']);
  });

  it('keeps its hold whatever it skips or refuses', async () => {
    await using bridge = await start(kind, { when: '${json.c} > 80' });
    await bridge.publish(...Array.from({ length: 30 }, (_, n) => `{"c":90,"bad":${n}}`));
    await bridge.publishTo('t/other', '{"c":1}', 'text');
    await bridge.two.advance(30_000);
    expect(bridge.two.bridge.stats).toMatchObject({ sent: 0, skipped: 1, refused: 21 });
    expect(bridge.two.bridge.heldMessages).toBe(10);
  });
});

describe('the checkpoint of PostgreSQL', () => {
  it('passes skipped messages', async () => {
    await using bridge = await start('PostgreSQL', { when: '${json} > 80' });
    await bridge.publish('90', '1', '2');
    await bridge.two.advance(1000);
    expect(await bridge.postgres().resumeOffset('t/#')).toBe(3);
  });

  it.each([[['1']], [['1', '91', '2']]])(
    'passes no refused message before it is a dead letter, nor %j',
    async (later) => {
      await using bridge = await start('PostgreSQL', { when: '${json} > 80' });
      const { two } = bridge;
      await bridge.publish('90');
      const full = {
        name: 'refused',
        state: 'active',
        retentionBytes: 1,
        logStart: 0,
        logEnd: 1,
        messages: 1,
        bytes: 1,
      };
      const { list } = two.edge.running.admin.streams;
      Object.assign(two.edge.running.admin.streams, { list: async () => [full] });
      await bridge.publish('text', ...later);
      await two.advance(20_000);
      expect(await bridge.postgres().resumeOffset('t/#')).toBe(1);
      Object.assign(two.edge.running.admin.streams, { list });
      await two.advance(120_000);
      expect(bridge.delivered()).toEqual(['90', ...later.filter((one) => one === '91')]);
      expect(bridge.deadLetters()).toEqual([['text', 'the payload is not valid JSON']]);
    },
  );
});

describe.each<Kind>(['webhook', 'PostgreSQL'])('Sparkplug for %s', (kind) => {
  const codec = sparkplug.get('spBv1.0');
  const encode = (timestamp: number, metrics: object[]) =>
    Buffer.from(
      codec?.encodePayload({ timestamp, metrics: metrics.map((one) => ({ type: 'Double', ...one })) } as never) ?? [],
    );
  const STREAMS = ['data spBv1.0/#', 'births $sparkplug/certificates/#'];
  const settings = { out: ['spBv1.0/#'], decode: 'sparkplug' } as const;
  const metricsOf = (payloads: string[]) =>
    payloads.flatMap((text) => JSON.parse(text)).map(({ event, name, value }) => `${event} ${name} ${value}`);

  it('resolves the aliases of a backlog with the birth of its time', async () => {
    await using bridge = await start(kind, settings, STREAMS);
    const { two, publishTo } = bridge;
    const birth = (time: number, first: string, second: string) =>
      publishTo(
        'spBv1.0/g/NBIRTH/n',
        encode(time, [
          { name: first, alias: 0, value: 0 },
          { name: second, alias: 1, value: 0 },
        ]),
      );
    const data = (time: number, value: number, alias = 0) =>
      publishTo(
        'spBv1.0/g/NDATA/n',
        encode(time, [
          { alias, value },
          { alias: 1, value: value + 1 },
        ]),
      );
    await birth(1000, 'heat', 'speed');
    await two.bridge.close();
    await data(2000, 10);
    await birth(3000, 'speed', 'heat');
    await data(4000, 20);
    await data(5000, 30, 7);
    await publishTo('spBv1.0/STATE/host', '{"online":true}');
    await bridge.restart();
    await two.advance(10);
    expect(metricsOf(bridge.delivered()).filter((one) => one.startsWith('NDATA'))).toEqual([
      'NDATA heat 10',
      'NDATA speed 11',
      'NDATA speed 20',
      'NDATA heat 21',
    ]);
    expect(bridge.deadLetters()).toEqual([[expect.anything(), expect.stringContaining('alias')]]);
    expect(two.bridge.stats).toMatchObject({ sent: 3, skipped: 1, refused: 1 });
  });

  it('resumes between a rebirth and the data of the same millisecond', async () => {
    await using bridge = await start(kind, settings, STREAMS);
    const { two } = bridge;
    const publish = (type: string, metric: object) =>
      two.edge.broker.publish({ topicName: `spBv1.0/g/${type}/n`, payload: encode(1000, [metric]), qos: 1 });
    await publish('NBIRTH', { name: 'heat', alias: 0, value: 1 });
    await publish('NBIRTH', { name: 'speed', alias: 0, value: 2 });
    await two.idle();
    await two.bridge.close();
    await publish('NDATA', { alias: 0, value: 3 });
    await two.advance(10);
    await bridge.restart();
    await two.advance(10);
    expect(metricsOf(bridge.delivered())).toEqual(['NBIRTH heat 1', 'NBIRTH speed 2', 'NDATA speed 3']);
  });

  it('decodes redelivered data that has the millisecond of a rebirth', async () => {
    await using bridge = await start(kind, settings, STREAMS);
    const { two, target, database } = bridge;
    const publish = (type: string, metric: object) =>
      two.edge.broker.publish({ topicName: `spBv1.0/g/${type}/n`, payload: encode(1000, [metric]), qos: 1 });
    target.isUp = false;
    database.isUp = false;
    await Promise.all([
      publish('NBIRTH', { name: 'heat', alias: 0, value: 1 }),
      publish('NDATA', { alias: 0, value: 2 }),
      publish('NBIRTH', { name: 'speed', alias: 0, value: 3 }),
      publish('NDATA', { alias: 0, value: 4 }),
    ]);
    await two.advance(5000);
    target.isUp = true;
    database.isUp = true;
    await two.advance(60_000);
    const expected = ['NBIRTH heat 1', 'NBIRTH speed 3', 'NDATA heat 2', 'NDATA speed 4'];
    expect(metricsOf(bridge.delivered()).sort()).toEqual(expected);
    expect(bridge.deadLetters()).toEqual([]);
  });

  it('applies when and changed to each metric, and numbers the rows before them', async () => {
    await using bridge = await start(
      kind,
      { ...settings, changed: '${json.value}', when: '${json.number} > 1' },
      STREAMS,
    );
    const values = (a: number, b: number) =>
      encode(1000, [
        { name: 'a', value: a },
        { name: 'b', value: b },
      ]);
    await bridge.publishTo('spBv1.0/g/NBIRTH/n', values(1, 2));
    await bridge.publishTo('spBv1.0/g/NDATA/n', values(3, 2), values(3, 2), values(3, 4));
    await bridge.publishTo('spBv1.0/g/NBIRTH/n', values(1, 4));
    expect(metricsOf(bridge.delivered())).toEqual(['NBIRTH b 2', 'NDATA a 3', 'NDATA b 4', 'NBIRTH b 4']);
    if (kind === 'webhook') expect(bridge.target.posted[0]?.properties.contentType).toBe('application/json');
    else expect(bridge.database.rows.map(({ id }) => id?.slice(-2))).toEqual(['.1', '.0', '.1', '.1']);
  });
});

it('an MQTT bridge lets other clients run between the slow payloads of a backlog', async () => {
  await using bridge = await start('MQTT', { when: '${json} > 80' });
  const { clock } = bridge.two;
  await bridge.two.bridge.close();
  const values = Array.from({ length: 12 }, (_, n) => 81 + n);
  await bridge.publish(...values.map((value) => String(value).padEnd(300_000)));
  const { apply } = PayloadStep.prototype;
  const now = jest.spyOn(clock, 'now');
  const turns: number[] = [];
  let turn = 0;
  const step = jest.spyOn(PayloadStep.prototype, 'apply').mockImplementation(function (this: PayloadStep, ...args) {
    turns.push(turn);
    clock.setImmediate(() => turn++);
    now.mockReturnValueOnce(clock.now() + 100);
    return apply.apply(this, args);
  });
  await bridge.restart();
  await bridge.two.advance(100);
  step.mockRestore();
  now.mockRestore();
  expect(new Set(turns).size).toBe(values.length);
  expect(bridge.delivered().map(Number)).toEqual(values);
});
