// A machine without a real-time clock boots in 1970 or on its firmware date, until NTP sets the time.
// [alone: only a broker without peers checks its clock against stored timestamps]

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const HOUR_MS = 3_600_000;
const device = (clientId: string, more = {}) => ({
  clientId,
  cleanStart: false,
  properties: { sessionExpiryInterval: 86_400 },
  ...more,
});
const TWO_HOURS = { qos: 1, properties: { messageExpiryInterval: 7200 } } as const;

const payloads = (client: TestClient) =>
  client.take().flatMap((packet) => (packet.type === 'publish' ? [packet.payload.toString()] : []));

/** Sets the wall clock of the machine. */
function setClock({ clock }: TestBroker, toMs: number): void {
  const sinceMs = clock.now();
  clock.wallTime = () => toMs + clock.now() - sinceMs;
  clock.steps.check();
}

const BEGINNINGS = [
  { begins: 'in 1970', unsetMs: 5_000 },
  { begins: 'on the date of its firmware', unsetMs: Date.UTC(2026, 1, 1) },
];

describe.each(BEGINNINGS)('A broker that loses power for an hour, and whose clock starts $begins,', (machine) => {
  const logged: unknown[] = [];
  let broker: TestBroker;
  let startMs = 0;

  beforeEach(async () => {
    logged.length = 0;
    const logger = { ...nullLogger, warn: (fields: unknown, text = fields) => logged.push(text) };
    broker = await TestBroker.start({ logger });
    setClock(broker, Date.UTC(2026, 5, 1));
    const before = await broker.connect(device('before'));
    await before.subscribe('news', { qos: 1 });
    before.link.cut();
    const publisher = await broker.connect();
    publisher.publish({ topicName: 'news', payload: 'of before', ...TWO_HOURS });
    await broker.advance('2s');
    startMs = broker.clock.wallTime() + HOUR_MS;
    setClock(broker, machine.unsetMs);
    await broker.kill();
  });
  afterEach(() => broker.close());

  it('logs that, and keeps sessions and messages for their full time when the clock is set and it restarts', async () => {
    const early = await broker.connect(device('early'));
    await early.subscribe('news', { qos: 1 });
    early.link.cut();
    const publisher = await broker.connect();
    publisher.publish({ topicName: 'news', payload: 'early', ...TWO_HOURS });
    publisher.publish({ topicName: 'state', payload: 'retained', retain: true, ...TWO_HOURS });
    await broker.advance('2s');
    setClock(broker, startMs + 2_000);
    await broker.advance('1m');
    await broker.restart();
    const clients = [await broker.connect(device('before')), await broker.connect(device('early'))];
    const reader = await broker.connect();
    await reader.subscribe('state');
    await broker.idle();
    expect([...clients, reader].map(payloads)).toEqual([['of before', 'early'], ['early'], ['retained']]);
    await broker.advance('2h');
    const late = await broker.connect();
    await late.subscribe('state');
    expect(payloads(late)).toEqual([]);
    const said = machine.unsetMs < HOUR_MS ? 'the system clock is not set' : 'the system clock was set back';
    expect(logged).toContainEqual(expect.stringContaining(said));
  });

  it('publishes wills and delayed messages neither years early nor years late', async () => {
    const reader = await broker.connect();
    await reader.subscribe('later/#');
    const will = { topicName: 'later/will', payload: Buffer.from('will'), qos: 1, retain: false } as const;
    const lost = await broker.connect(device('lost', { will: { ...will, properties: { willDelayInterval: 7200 } } }));
    lost.publish({ topicName: '$delayed/7200/later/delayed', payload: 'delayed', qos: 1 });
    await broker.idle();
    lost.link.cut();
    await broker.advance('1m');
    setClock(broker, startMs + 60_000);
    await broker.advance('30m');
    expect(payloads(reader)).toEqual([]);
    await broker.advance('2h');
    expect(payloads(reader).sort()).toEqual(['delayed', 'will']);
  });
});

it.each(BEGINNINGS)('Without messages, time continues from the session timestamps: $begins', async ({ unsetMs }) => {
  await using broker = await TestBroker.start();
  setClock(broker, Date.UTC(2026, 5, 1));
  await (await broker.connect(device('device'))).subscribe('t');
  const backMs = broker.clock.wallTime() + HOUR_MS;
  setClock(broker, unsetMs);
  await broker.kill();
  await broker.advance('2s');
  setClock(broker, backMs);
  await broker.kill();
  expect((await broker.connect(device('device'))).connack.sessionPresent).toBe(true);
});

it('A broker logs that its clock is earlier than its newest session', async () => {
  const logged: unknown[] = [];
  const logger = { ...nullLogger, warn: (fields: unknown, text = fields) => logged.push(text) };
  await using broker = await TestBroker.start({ logger });
  (await broker.connect(device('device'))).link.cut();
  await broker.advance('2s');
  await broker.restart();
  expect(logged).toEqual([]);
  setClock(broker, broker.clock.wallTime() + 86_400_000);
  (await broker.connect(device('device'))).link.cut();
  await broker.advance('2s');
  setClock(broker, broker.clock.wallTime() - 86_400_000);
  await broker.restart();
  expect(logged.at(-1)).toContain('the system clock is behind');
  expect((await broker.connect(device('device'))).connack.sessionPresent).toBe(true);
});
