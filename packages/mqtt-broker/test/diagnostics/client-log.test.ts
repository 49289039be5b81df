// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of rules are plain text

// Client logging at the default level: one line for each connect, disconnect or forced close.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { ReasonCode } from '../../src/index.js';
import { rawPacket } from '../../src/protocol/testing/raw-packet.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/index.js';

interface Line {
  readonly text: string;
  readonly [field: string]: unknown;
}

async function start(options: Partial<TestBrokerOptions> = {}) {
  const lines: Line[] = [];
  const write = (fields: object | string, text = '') => void lines.push({ ...Object(fields), text });
  const logger = { ...nullLogger, info: write, warn: write };
  const broker = await TestBroker.start({ meta: createMemoryMeta(), logger, ...options });
  return { broker, lines, [Symbol.asyncDispose]: () => broker.close() };
}

describe('The log reports', () => {
  it('connects and disconnects', async () => {
    await using at = await start();
    const client = await at.broker.connect({ version: 4, clientId: 'pump', username: 'bob' });
    client.disconnect();
    await at.broker.idle();
    const names = { clientId: 'pump', address: 'memory:0' };
    expect(at.lines).toMatchObject([
      { ...names, mqtt: '3.1.1', sessionPresent: false, text: 'a client connected' },
      { ...names, text: 'a client left: it disconnected' },
    ]);
  });

  it('that a connection was lost or timed out', async () => {
    await using at = await start();
    const lost = await at.broker.connect({ clientId: 'lost' });
    const silent = await at.broker.connect({ clientId: 'silent', keepAlive: 10 });
    lost.link.cut();
    await at.broker.advance('20s');
    expect(silent.isOpen).toBe(false);
    expect(at.lines.slice(2)).toMatchObject([
      { clientId: 'lost', text: expect.stringMatching(/^a client left: /) },
      { clientId: 'silent', text: 'a client was closed: keep alive timeout' },
    ]);
  });

  it.each(['end', 'cut'] as const)('that packets a client sent before its %s take too long', async (end) => {
    await using at = await start({ limits: { messagesPerSecond: 1 } });
    const client = await at.broker.connect({ clientId: 'pump', keepAlive: 10 });
    const publish = Buffer.from('30050001610031', 'hex'); // QoS 1, to a
    client.send(Buffer.concat(Array(100).fill(publish)));
    await at.broker.idle();
    client.link[end]();
    await at.broker.advance('58s');
    expect(at.broker.broker.connectionCount).toBe(1);
    await at.broker.advance('5s');
    const text = 'a client left: closed by the client, and its last packets could not be processed within 60 s';
    expect(at.lines.at(-1)).toMatchObject({ clientId: 'pump', text });
    expect(at.broker.broker.connectionCount).toBe(0);
  });

  it('that a per-user rule does not apply because the name is unverified', async () => {
    await using at = await start({ auth: { acl: { rules: ['allow all user=ann plant/#'] } } });
    const client = await at.broker.connect({ clientId: 'pump', username: 'ann', password: 'x' });
    expect((await client.subscribe('plant/#')).reasonCodes).toEqual([ReasonCode.notAuthorized]);
    const text = expect.stringMatching(
      /^a subscription was refused: an access rule allows it for "ann", but that name is unverified/,
    );
    expect(at.lines.at(-1)).toMatchObject({ clientId: 'pump', text });
  });

  it('a takeover with both clients, in one line', async () => {
    await using at = await start();
    const peers = [1, 2].map((n) => ({ address: `192.0.2.${n}`, port: n, scope: 'loopback' }) as const);
    for (const peer of peers) await at.broker.open({ peer }).connect({ clientId: 'twin' });
    await at.broker.idle();
    expect(at.lines.filter(({ text }) => text !== 'a client connected')).toEqual([
      expect.objectContaining({
        clientId: 'twin',
        address: '192.0.2.2:2',
        before: '192.0.2.1:1',
        text: 'a client id was taken over by a new connection',
      }),
    ]);
  });

  it('the protocol error that closed a connection, even before the client had an id', async () => {
    await using at = await start();
    const client = await at.broker.connect({ clientId: 'pump' });
    client.publish({ topicName: 'a/+' });
    at.broker.openLink().send(Buffer.from('GET / HTTP/1.1\r\n\r\n'));
    await at.broker.idle();
    expect(at.lines.slice(1)).toMatchObject([
      { clientId: 'pump', text: expect.stringMatching(/^a client was closed: .*\[MQTT-/) },
      { address: 'memory:0', text: expect.stringContaining('it speaks HTTP or WebSocket') },
    ]);
  });

  it('an invalid topic, also of a will, with the text escaped and truncated', async () => {
    await using at = await start();
    (await at.broker.connect({ clientId: 'gateway' })).publish({ topicName: `lamp #2/\u202e${'x'.repeat(5000)}` });
    (await at.broker.connect({ clientId: 'camera' })).publish({ topicName: 'a\tb\u009b' });
    at.broker.openLink().send(rawPacket(0x10, 'MQTT', 4, 0x06, [0, 60], 'pump', 'gone/#', ''));
    at.broker.openLink().send(rawPacket(0x10, 'MQTT', 4, 0x82, [0, 60], 'valve', 'a-token\n'));
    await at.broker.idle();
    const closed = at.lines.filter(({ text }) => text.startsWith('a client was closed'));
    expect(Object.fromEntries(closed.map(({ clientId, text }) => [clientId, text]))).toEqual({
      gateway: expect.stringMatching(/wildcard: "lamp #2\/\\u\{202e\}x{100,200}… /),
      camera: expect.stringContaining('"a\\tb\\u{9b}"'),
      pump: expect.stringContaining('the will topic contains a wildcard: "gone/#"'),
      valve: expect.not.stringContaining('a-token'),
    });
  });

  it('nothing about packets after DISCONNECT', async () => {
    await using at = await start();
    const client = await at.broker.connect();
    client.send(Buffer.from([0xe0, 0, 0xff, 0xff]));
    await client.closed;
    expect(at.lines.slice(1).map(({ text }) => text)).toEqual(['a client left: it disconnected']);
  });

  it('why a request was denied', async () => {
    const auth = { acl: { rules: ['deny publish secret/#', 'allow publish open'] } };
    await using at = await start({ auth });
    const client = await at.broker.connect();
    for (const topicName of ['secret/a', 'other', '$SYS/x']) client.publish({ topicName });
    await at.broker.idle();
    expect(at.lines.slice(1).map(({ text }) => text)).toEqual([
      'a message was refused: an access rule denies secret/#',
      'a message was refused: no access rule allows it',
      'a message was refused: topics below $SYS are reserved for the broker',
    ]);
  });

  it.each([3, 4, 5] as const)('whether a delay or a rewrite rule made a topic invalid: version %i', async (version) => {
    await using at = await start({ rewrite: ['both a -> ${username}/a', 'publish soon -> $delayed/soon/a'] });
    const topics = ['$delayed/soon/a', 'a', 'soon', '$delayed/5/a'];
    for (const qos of [0, 1] as const)
      for (const topicName of topics) (await at.broker.connect({ version })).publish({ topicName, qos });
    (await at.broker.connect({ version })).subscribe('a').catch(() => {}); // MQTT 3.1 is closed
    await at.broker.idle();
    const delayed =
      'a message was refused: a delayed topic must be $delayed/<seconds>/<topic>, within the maximum delay';
    const rewritten = 'a message was refused: the rewrite rule produces no valid topic name for this client';
    const texts = [delayed, rewritten, rewritten, rewritten];
    const said = at.lines.filter(({ action }) => action !== undefined);
    expect(said.map(({ text, topic }) => [topic, text])).toEqual([
      ...[...topics, ...topics].map((topic, i) => [topic, texts[i % 4]]),
      ['a', 'a subscription was refused: the rewrite rule produces no valid topic filter for this client'],
    ]);
    const closed = at.lines.filter(({ text }) => text.startsWith('a client was closed')).map(({ text }) => text);
    const why = 'a client was closed: the topic name is not valid, too long, or has too many levels';
    const ofSubscribe =
      version === 3 ? [expect.stringContaining('MQTT 3.1 cannot report a failed SUBSCRIBE: "a"')] : [];
    expect(closed).toEqual(version === 5 ? [] : [why, why, why, why, ...ofSubscribe]); // PUBACK of MQTT 3 has no codes
  });

  it('why a will topic is invalid', async () => {
    await using at = await start({ rewrite: ['publish a -> ${username}/a'] });
    for (const topicName of ['$delayed/soon/a', 'a']) {
      const will = { topicName, payload: Buffer.alloc(0), qos: 0, retain: false, properties: undefined } as const;
      expect(await at.broker.open().connect({ will })).toMatchObject({ reasonCode: ReasonCode.topicNameInvalid });
    }
    expect(at.lines.map(({ text }) => text)).toEqual([
      expect.stringContaining('the will topic is invalid: a delayed topic must be $delayed/<seconds>/<topic>'),
      expect.stringContaining('the will topic is invalid: the rewrite rule produces no valid topic name'),
    ]);
  });

  it('a hundred events of each kind in ten seconds, and how many were suppressed', async () => {
    await using at = await start();
    for (let n = 0; n < 150; n++) (await at.broker.connect()).disconnect();
    await at.broker.idle();
    expect(at.lines).toHaveLength(200);
    await at.broker.advance('10s');
    expect(at.lines.slice(200)).toMatchObject([
      { leftOut: 50, like: 'a client connected' },
      { leftOut: 50, like: 'a client left: it disconnected' },
    ]);
  });

  it('long names truncated', async () => {
    await using at = await start();
    await at.broker.connect({ clientId: 'x'.repeat(60_000) });
    expect(String(at.lines[0]?.['clientId'])).toMatch(/^x{160}… \(60000 characters\)$/);
  });
});

// [MQTT-3.1.4-1]
it('A malformed CONNECT of MQTT 3 is closed without a response [MQTT311-3.1.4-1]; MQTT 5 gets a reason', async () => {
  await using at = await start();
  const [old, new5] = [at.broker.open({ version: 4 }), at.broker.open({ version: 5 })];
  old.send(Buffer.from('100f00044d5154540402003c0001780000', 'hex')); // two extra bytes after the client id
  new5.send(Buffer.from('101000044d5154540502003c000001780000', 'hex'));
  await Promise.all([old.closed, new5.closed]);
  expect(old.take()).toEqual([]);
  expect(new5.take()).toMatchObject([{ type: 'connack', reasonCode: ReasonCode.malformedPacket }]);
});

// [MQTT-4.3.3-4]
it('A negative PUBREC for a packet that is not in flight gets no response', async () => {
  await using at = await start();
  const client = await at.broker.connect();
  client.ack(5, 7, ReasonCode.unspecifiedError); // PUBREC
  client.ping();
  await at.broker.idle();
  expect(client.take()).toEqual([{ type: 'pingresp' }]);
});

it('An MQTT 3 client cannot know the receive maximum, so it is served and logged', async () => {
  await using at = await start({ engine: { receiveMaximum: 2 } });
  const client = await at.broker.connect({ version: 4, clientId: 'old' });
  for (let n = 0; n < 5; n++) client.publish({ topicName: 't', qos: 2 });
  await at.broker.idle();
  expect(client.take()).toHaveLength(5);
  expect(at.lines).toContainEqual(
    expect.objectContaining({ check: 'receive_maximum', outcome: 'served', clientId: 'old' }),
  );
});
