import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { scanJson } from '../src/webhook/incremental-json-validator.js';
import { WebhookSink } from '../src/webhook/webhook-sink.js';
import { attempt, sinkMessage, write } from './sink-message.js';

interface Heard {
  readonly headers: IncomingMessage['headers'];
  readonly body: Buffer;
}

describe('a webhook target', () => {
  const clock = new ManualClock({ wallTimeMs: Date.UTC(2026, 0, 2) });
  const heard: Heard[] = [];
  /** Returns the status, headers and body of the response, or undefined for no response. */
  let answer: (heard: Heard) => [number, Record<string, string>?, string?] | undefined;
  let server: Server;
  let url: string;
  const sinks: WebhookSink[] = [];
  const createSink = (more = {}) => {
    const sink = new WebhookSink({ url, batch: 1, concurrency: 16, headers: {}, ...more }, clock);
    sinks.push(sink);
    return sink;
  };
  const idsOf = ({ body }: Heard): string[] => JSON.parse(String(body)).map(({ id }: { id: string }) => id);

  beforeAll(async () => {
    server = createServer(async (request, response) => {
      const chunks = await request.toArray();
      const one = { headers: request.headers, body: Buffer.concat(chunks) };
      heard.push(one);
      const said = answer(one);
      if (said !== undefined) response.writeHead(said[0], said[1]).end(said[2]);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    url = `http://ann:p%40ss@127.0.0.1:${(server.address() as AddressInfo).port}/alarms`;
  });
  beforeEach(() => {
    heard.length = 0;
    answer = () => [204];
  });
  afterAll(async () => {
    await Promise.all(sinks.map((sink) => sink.close()));
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  });

  it('gets the raw payload, with the metadata in headers', async () => {
    const sink = createSink({ headers: { 'x-key': 'abc' } });
    expect(await write(sink, [sinkMessage('{"a": 1}', { topic: 'küche/ alarm' })])).toEqual(new Map());
    await write(sink, [sinkMessage('it burns', { properties: { contentType: 'text/x-alarm' } })]);
    await write(sink, [sinkMessage(Buffer.from([0xff]))]);
    expect(heard.map(({ body }) => body)).toEqual([
      Buffer.from('{"a": 1}'),
      Buffer.from('it burns'),
      Buffer.from([0xff]),
    ]);
    expect(heard.map(({ headers }) => headers['content-type'])).toEqual([
      'application/json',
      'text/x-alarm',
      'application/octet-stream',
    ]);
    expect(heard[0]?.headers).toMatchObject({
      authorization: `Basic ${Buffer.from('ann:p@ss').toString('base64')}`,
      'idempotency-key': '"history-7"',
      'mqtt-time': '2026-01-02T03:04:05.678Z',
      'mqtt-topic': 'k%C3%BCche/ alarm',
      'x-key': 'abc',
    });
  });

  it('gets a traceparent only if it is valid', async () => {
    const valid = `00-${'4b'.repeat(16)}-${'f0'.repeat(8)}-01`;
    const invalid = [
      valid.toUpperCase(),
      `ff${valid.slice(2)}`,
      valid.replaceAll('4b', '00'),
      valid.replaceAll('f0', '00'),
      `${valid}\r\nx: y`,
      '',
    ];
    for (const value of [valid, ...invalid])
      await write(createSink(), [sinkMessage('1', { properties: { userProperties: [['traceparent', value]] } })]);
    expect(heard.map(({ headers }) => headers['traceparent'])).toEqual([valid, ...invalid.map(() => undefined)]);
  });

  it('gets the time of the origin, also in an array', async () => {
    for (const batch of [1, 2]) await write(createSink({ batch }), [sinkMessage('1', { originAtMs: 5000 })]);
    const times = [heard[0]?.headers['mqtt-time'], JSON.parse(String(heard[1]?.body))[0].time];
    expect(times).toEqual(['1970-01-01T00:00:05.000Z', '1970-01-01T00:00:05.000Z']);
  });

  it('can decode each topic from its header', async () => {
    const topics = ['Küche', 'K%C3%BCche', 'valve 50%', 'room%201', '  pump  ', 'a/😀'];
    for (const topic of topics) await write(createSink(), [sinkMessage(topic, { topic })]);
    expect(heard.map(({ headers }) => decodeURIComponent(String(headers['mqtt-topic'])))).toEqual(topics);
  });

  it('gets many messages as an array', async () => {
    const batch = ['{"n": 12345678901234567890}', 'text', Buffer.from([0xff])].map((payload) => sinkMessage(payload));
    await write(createSink({ batch: 100 }), batch);
    const known = '"id":"history-7","topic":"sensors/hall/climate","time":"2026-01-02T03:04:05.678Z"';
    expect(String(heard[0]?.body)).toBe(
      `[{${known},"payload":{"n": 12345678901234567890}},\n{${known},"payload":"text"},\n{${known},"base64":"/w=="}]`,
    );
  });

  it('rejects one message of a batch, and accepts the others', async () => {
    const batch = Array.from({ length: 100 }, (_, n) => sinkMessage('{}', { id: String(n) }));
    const kept: string[] = [];
    answer = (one) => {
      if (idsOf(one).includes('41')) return [422, {}, 'no such device'];
      kept.push(...idsOf(one));
      return [200];
    };
    expect(await write(createSink({ batch: 100 }), batch)).toEqual(new Map([[41, 'status 422: no such device']]));
    expect(kept).toEqual(batch.map(({ id }) => id).filter((id) => id !== '41'));
    expect(heard.length).toBeLessThan(16);
  });

  it.each([
    [429, { 'retry-after': '7' }, 7000, /^status 429$/],
    [503, { 'retry-after': 'Fri, 02 Jan 2026 00:01:00 GMT' }, 60_000, /status 503/],
    [503, { 'retry-after': '999999' }, 600_000, /status 503/],
    [429, {}, undefined, /status 429/],
    [500, { 'retry-after': 'soon' }, undefined, /status 500/],
  ])('throttles the bridge with status %d and %j', async (status, headers, afterMs, why) => {
    answer = () => [status, headers, 'slowly'];
    const { deferred } = await attempt(createSink(), [sinkMessage('x')]);
    expect(deferred).toEqual([
      [0, { why: expect.stringMatching(why), unredacted: `status ${status}: slowly`, cause: 'throttled', afterMs }],
    ]);
  });

  it.each([
    [401, {}, undefined, /check the credentials/],
    [302, { location: '/new' }, undefined, /redirects to another URL/],
  ])('is retried after status %d with %j', async (status, headers, afterMs, why) => {
    answer = () => [status, headers, 'slowly'];
    const writing = write(createSink(), [sinkMessage('x')]);
    await expect(writing).rejects.toMatchObject({ code: 'UNREACHED', message: expect.stringMatching(why), afterMs });
    expect(heard).toHaveLength(1);
  });

  it.each([408, 425, 500, 502, 503, 504])('defers a message after status %d', async (status) => {
    answer = () => [status];
    expect(await attempt(createSink(), [sinkMessage('x')])).toEqual({
      refused: [],
      deferred: [[0, expect.objectContaining({ why: `status ${status}`, isSuspect: status === 500 })]],
    });
  });

  it('accepts the messages of a batch that precede one for which it fails', async () => {
    answer = (one) => [idsOf(one).includes('5') ? 500 : 200];
    const batch = Array.from({ length: 8 }, (_, n) => sinkMessage('{}', { id: String(n) }));
    expect((await attempt(createSink({ batch: 8 }), batch)).deferred.map(([index]) => index)).toEqual([5, 6, 7]);
  });

  it('rejects a message with status 409, unless an earlier request may be in progress', async () => {
    const sink = createSink();
    const order = [sinkMessage('order')];
    answer = () => [504];
    await attempt(sink, order);
    answer = () => [409];
    await expect(write(sink, order)).rejects.toThrow('deferred: status 409');
    await expect(write(sink, [sinkMessage('x', { isRepeated: true })])).rejects.toThrow('deferred: status 409');
    expect(await write(sink, [sinkMessage('new')])).toEqual(new Map([[0, 'status 409']]));
    clock.advance('5m');
    expect(await write(sink, order)).toEqual(new Map([[0, 'status 409']]));
  });

  it('gets large payloads intact, although they are encoded in chunks', async () => {
    const text = '\0ä"€'.repeat(30_000);
    const bytes = Buffer.alloc(200_001, 0xfe);
    const sink = new WebhookSink({ url, batch: 3, concurrency: 1, headers: {} }, systemClock);
    sinks.push(sink);
    await write(
      sink,
      [text, JSON.stringify([text]), bytes].map((payload) => sinkMessage(payload)),
    );
    expect(JSON.parse(String(heard[0]?.body))).toMatchObject([
      { payload: text },
      { payload: [text] },
      { base64: bytes.toString('base64') },
    ]);
  });

  it('is retried after a timeout, with the same idempotency key', async () => {
    answer = () => undefined;
    const sink = createSink();
    const asked = new Promise((resolve) => server.once('request', resolve));
    const writing = write(sink, [sinkMessage('x')]);
    writing.catch(() => {});
    await asked;
    clock.advance('30s');
    await expect(writing).rejects.toThrow('no response within 30 s');
    answer = () => [200];
    await write(sink, [sinkMessage('x')]);
    expect(heard.map(({ headers }) => headers['idempotency-key'])).toEqual(['"history-7"', '"history-7"']);
    expect(clock.pendingTimers).toBe(0);
  });

  it('is retried immediately if it has closed the idle connection', async () => {
    const sink = createSink();
    await write(sink, [sinkMessage('first')]);
    server.closeIdleConnections();
    await write(sink, [sinkMessage('second')]);
    expect(heard.map(({ body }) => String(body))).toEqual(['first', 'second']);
  });

  it('is checked without sending a message', async () => {
    expect(await createSink().check()).toEqual(['the service is reachable']);
    for (const status of [405, 501]) {
      answer = () => [status]; // the service supports only POST
      expect(await createSink().check()).toEqual([expect.stringContaining(`to HEAD with status ${status}`)]);
    }
    answer = () => [401];
    await expect(createSink().check()).rejects.toThrow('check the credentials');
    expect(heard.map(({ body }) => body.length)).toEqual([0, 0, 0, 0]);
  });

  it('has its request aborted when the bridge stops', async () => {
    answer = () => undefined;
    const stop = new AbortController();
    const asked = new Promise((resolve) => server.once('request', resolve));
    const writing = write(createSink(), [sinkMessage('x')], stop.signal);
    writing.catch(() => {});
    await asked;
    stop.abort();
    await expect(writing).rejects.toThrow(/abort/i);
  });
});

it('a payload is JSON if and only if JSON.parse accepts it', () => {
  const parts = [
    '{',
    '}',
    '[',
    ']',
    ',',
    ':',
    '"a"',
    '1',
    '{"a":',
    '"\\u12"',
    '-0.5e+1',
    '01',
    ' ',
    'null',
    '"',
    '"\\""',
  ];
  const parses = (text: string) => {
    try {
      JSON.parse(text);
      return true;
    } catch {
      return false;
    }
  };
  const longer = (texts: string[]) => texts.flatMap((text) => ['', ...parts].map((part) => text + part));
  const texts = [...longer(longer(longer(['']))), '[1,]', '{"a":1,}', '{"a":[1,{"b":null}],"c":2}', '[[1]}', '"\n"'];
  expect(texts.filter((text) => scanJson(Buffer.from(text)).next().value !== parses(text))).toEqual([]);
});
