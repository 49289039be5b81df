import { beforeEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { SinkMessage } from '../src/index.js';
import { KafkaSink } from '../src/kafka/kafka-sink.js';
import { AFTER_APPEND, MemoryKafka } from './memory-kafka.js';
import { attempt, sinkMessage } from './sink-message.js';

let kafka: MemoryKafka;
let clock: ManualClock;
let sink: KafkaSink;
const to = (topic: string, id: string, bytes = 1): SinkMessage =>
  sinkMessage(Buffer.alloc(bytes), { topic, source: `${topic}/${id}`, id: `<${id}>` });
const NOTHING = { refused: [], deferred: [] };

beforeEach(() => {
  kafka = new MemoryKafka();
  clock = new ManualClock();
  for (const topic of ['well', 'ill', 'device']) kafka.topics.set(topic, 1);
  sink = new KafkaSink(
    { addresses: [{ host: 'kafka', port: 9092 }], tls: undefined, user: undefined, topics: ['well', 'ill'] },
    { clock, dial: kafka.dial },
  );
});

it.each([19, AFTER_APPEND, 3, 6, 29, 59])('error %d defers only its partition, without duplicates', async (code) => {
  kafka.errors.set('ill', code);
  const [a, b, c] = [to('ill', 'a'), to('ill', 'b'), to('ill', 'c')];
  expect(await attempt(sink, [a, to('well', 'x'), b])).toMatchObject({
    refused: [],
    deferred: [
      [0, {}],
      [2, {}],
    ],
  });
  expect(await attempt(sink, [to('well', 'y')])).toEqual(NOTHING);
  kafka.errors.clear();
  expect(await attempt(sink, [c, b])).toEqual(NOTHING);
  expect(await attempt(sink, [a])).toEqual(NOTHING);
  expect(Object.fromEntries(kafka.logs)).toEqual({ 'well 0': ['x', 'y'], 'ill 0': ['a', 'b', 'c'] });
});

it('a deferred record that is forgotten is not sent with the others of its batch', async () => {
  kafka.errors.set('ill', 19);
  const [a, b, c] = [to('ill', 'a'), to('ill', 'b'), to('ill', 'c')];
  await attempt(sink, [a, b, c]);
  sink.forget([b]);
  kafka.errors.clear();
  expect(await attempt(sink, [a, c])).toEqual(NOTHING);
  expect(Object.fromEntries(kafka.logs)).toEqual({ 'ill 0': ['a', 'c'] });
});

it.each([17, 29])('error %d rejects the messages of a topic that was derived from a wildcard', async (code) => {
  kafka.errors.set('device', code);
  expect(await attempt(sink, [to('device', 'a'), to('well', 'x')])).toEqual({
    refused: [[0, expect.stringContaining('the Kafka topic device')]],
    deferred: [],
  });
  expect(Object.fromEntries(kafka.logs)).toEqual({ 'well 0': ['x'] });
});

it('a configured topic that is missing defers only its messages', async () => {
  kafka.topics.delete('ill');
  await sink.connect();
  const written = attempt(sink, [to('ill', 'a'), to('well', 'x')]);
  for (let step = 0; step < 20; step++) await clock.advanceAndSettle(250);
  expect(await written).toMatchObject({ refused: [], deferred: [[0, { why: expect.stringContaining('create it') }]] });
  expect(Object.fromEntries(kafka.logs)).toEqual({ 'well 0': ['x'] });
});

it('a request stays below the Event Hubs limit, and a larger message is rejected', async () => {
  kafka.requestBytesMax = 1_046_528;
  kafka.topics.set('well', 8);
  const properties = { userProperties: [['note', 'x'.repeat(60_000)]] as const };
  const batch = Array.from({ length: 16 }, (_, n) => ({ ...to('well', String(n), 150_000), properties }));
  expect(await attempt(sink, batch)).toEqual(NOTHING);
  expect([kafka.closed, [...kafka.logs.values()].flat().length]).toEqual([0, 16]);
  const large = [to('well', 'large', 1_100_000)];
  for (let round = 0; round < 4; round++) expect((await attempt(sink, large)).deferred).toHaveLength(1);
  expect((await attempt(sink, large)).refused).toEqual([
    [0, expect.stringContaining('exceeds the request size limit')],
  ]);
});

it('new partitions are used after five minutes', async () => {
  const batch = () => Array.from({ length: 20 }, (_, n) => to('well', String(n)));
  await attempt(sink, batch());
  kafka.topics.set('well', 3);
  clock.advance('5m');
  await attempt(sink, batch());
  expect([...kafka.logs.keys()].sort()).toEqual(['well 0', 'well 1', 'well 2']);
});

it('nothing is sent to a server while it throttles the bridge', async () => {
  kafka.throttleMs = 40_000;
  await attempt(sink, [to('well', 'a')]);
  const next = [to('well', 'b')];
  expect((await attempt(sink, next)).deferred).toMatchObject([[0, { afterMs: 40_000 }]]);
  expect(kafka.produced).toBe(1);
  clock.advance('40s');
  expect(await attempt(sink, next)).toEqual(NOTHING);
  expect(kafka.logs.get('well 0')).toEqual(['a', 'b']);
});

it('a server without version 1 of the metadata request gets version 4', async () => {
  kafka.metadataVersion = 4;
  expect(await sink.check()).toContain('well has 1 partition');
  expect(kafka.closed).toBe(1);
});

it('the check connects even if no topic has a fixed name', async () => {
  const options = { addresses: [{ host: 'kafka', port: 9092 }], tls: undefined, user: undefined, topics: [] };
  const unreachable = new KafkaSink(options, { clock, dial: () => Promise.reject(new TypeError('no route')) });
  await expect(unreachable.check()).rejects.toThrow('no route');
});
