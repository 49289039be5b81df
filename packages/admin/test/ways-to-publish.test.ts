// `$delayed/`, Sparkplug certificates, the retain flag and MQTT 5 properties work alike for every way to publish.

import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { ReasonCode } from '@robustmq/mqtt-broker';
import type { TestClient } from '@robustmq/mqtt-broker/testing';
import { runningBroker } from '@robustmq/roles';
import { assert } from '@robustmq/stdx/assert';
import { until } from '@robustmq/stdx/internal/waits';
import { ConfiguredServer } from './configured-server.js';

interface Sent {
  readonly topicName: string;
  readonly payload: string;
  readonly qos: 0 | 1;
  readonly retain: boolean;
}

class Server {
  readonly #server: ConfiguredServer;
  readonly #token: string;
  #clients = 0;

  constructor(server: ConfiguredServer, token: string) {
    this.#server = server;
    this.#token = token;
  }

  static async start(...file: Parameters<typeof ConfiguredServer.start>): Promise<Server> {
    const server = await ConfiguredServer.start(...file);
    return new Server(server, /\S{24,}/.exec((await server.run('tokens add test --role admin')).text)?.[0] ?? '');
  }

  async connect(fields: Parameters<TestClient['connect']>[0] = {}): Promise<TestClient> {
    const client = this.#server.open();
    await client.connect({ clientId: `client-${this.#clients++}`, ...fields });
    return client;
  }

  async subscriber(filter: string | readonly string[]): Promise<TestClient> {
    const client = await this.connect();
    await client.subscribe(filter);
    return client;
  }

  get clock(): ConfiguredServer['node']['clock'] {
    return this.#server.node.clock;
  }

  get broker(): NonNullable<ReturnType<typeof runningBroker>> {
    const broker = runningBroker(this.#server.node);
    assert(broker !== undefined, 'the server serves clients');
    return broker;
  }

  async post({ topicName: topic, ...others }: Sent & Record<string, unknown>): Promise<Record<string, unknown>> {
    const response = await fetch(`http://${this.#server.node.addresses.get('http')}/api/v2/publish`, {
      method: 'POST',
      headers: { authorization: `Bearer ${this.#token}`, 'content-type': 'application/json' },
      body: JSON.stringify({ topic, ...others }),
    });
    return { status: response.status, ...Object(await response.json()) };
  }

  command({ topicName, payload, qos, retain }: Sent, flags = ''): ReturnType<ConfiguredServer['run']> {
    return this.#server.run(`publish ${topicName} ${payload} --qos ${qos}${retain ? ' --retain' : ''}${flags}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server[Symbol.asyncDispose]();
  }
}

const WAYS: Readonly<Record<string, (server: Server, message: Sent) => Promise<unknown>>> = {
  client: async (server, message) => (await server.connect()).publish(message),
  will: async (server, message) => {
    const client = await server.connect({
      will: { ...message, payload: Buffer.from(message.payload), properties: undefined },
    });
    client.disconnect({ reasonCode: ReasonCode.disconnectWithWill });
  },
  http: (server, message) => server.post({ ...message }),
  command: (server, message) => server.command(message),
  embedded: (server, message) => server.broker.publish(message),
};

const CASES = Object.entries(WAYS).flatMap(([way, send]) =>
  [0, 1].flatMap((seconds) =>
    [false, true].flatMap((retain) => ([0, 1] as const).map((qos) => ({ way, send, seconds, retain, qos }))),
  ),
);

describe('a birth', () => {
  let server: Server;
  beforeAll(async () => {
    server = await Server.start();
  });
  afterAll(() => server[Symbol.asyncDispose]());

  it.concurrent.each(CASES)('by $way, delayed $seconds s, retain $retain, QoS $qos', async (one) => {
    const { way, send, seconds, retain, qos } = one;
    const payload = `${way}-${seconds}-${retain}-${qos}`;
    const topic = `spBv1.0/plant/NBIRTH/${payload}`;
    const [reader, host] = [
      await server.subscriber(topic),
      await server.subscriber(`$sparkplug/certificates/${topic}`),
    ];
    const { clock } = server;
    const sentMs = clock.wallTime();
    await send(server, { topicName: seconds > 0 ? `$delayed/${seconds}/${topic}` : topic, payload, qos, retain });
    expect(String((await reader.receive('publish')).payload)).toBe(payload);
    expect(clock.wallTime() - sentMs).toBeGreaterThanOrEqual(seconds * 1000);
    expect(String((await host.receive('publish')).payload)).toBe(payload);

    const late = await server.subscriber([topic, `$sparkplug/certificates/${topic}`]);
    await until(() => late.pending.length >= (retain ? 2 : 1));
    const retained = late.take().map((packet) => packet.type === 'publish' && packet.retain && packet.topicName);
    expect(retained.sort()).toEqual([`$sparkplug/certificates/${topic}`, ...(retain ? [topic] : [])]);
  });
});

it('The API and the command report a delay, and what the retained limit has done', async () => {
  await using server = await Server.start({ 'mqtt.limits.max_retained_messages': 1 });
  const reader = await server.subscriber('#');
  const message = { topicName: 'first', payload: 'on', qos: 1, retain: true } as const;
  expect(await server.post(message)).toMatchObject({ status: 200, delivered: 1, isRetained: true });

  const refused = { ...message, topicName: 'refused' };
  const why = /^Not published: .* limit of retained messages/;
  expect(await server.post(refused)).toMatchObject({ status: 503, detail: expect.stringMatching(why) });
  expect((await server.command(refused)).text).toMatch(why);

  const passing = { ...message, topicName: 'passing', qos: 0 } as const;
  expect(await server.post(passing)).toMatchObject({ status: 200, delivered: 1, isRetained: false });
  expect((await server.command(passing)).text).toMatch(/^Delivered to 1 client\. It could not be retained/);

  expect(await server.post({ ...message, topicName: '$delayed/0/now', retain: false })).toMatchObject({ delivered: 1 });
  const delayed = { ...message, topicName: '$delayed/3600/later', retain: false };
  const { dueAt, ...counts } = await server.post(delayed);
  expect(counts).toMatchObject({ status: 200, delivered: 0, dropped: 0 });
  expect(Date.parse(String(dueAt)) - server.clock.wallTime()).toBeGreaterThan(3_500_000);
  expect((await server.command(delayed)).text).toBe('Stored, and will be published to later in 3,600 seconds.');
  const topics = reader.take().map((packet) => packet.type === 'publish' && packet.topicName);
  expect(topics).toEqual(['first', 'passing', 'passing', 'now']);
});

describe('The properties of a request', () => {
  let server: Server;
  beforeAll(async () => {
    server = await Server.start();
  });
  afterAll(() => server[Symbol.asyncDispose]());

  const message = (topicName: string) => ({ topicName, payload: 'defrost', qos: 1, retain: false }) as const;
  const fields = {
    messageExpirySeconds: 600,
    responseTopic: 'replies/7',
    correlationData: 'job-42',
    contentType: 'text/plain',
    userProperties: [
      { name: 'by', value: 'a=b' },
      { name: 'by', value: '' },
    ],
  };
  const flags =
    ' --expiry 10m --response-topic replies/7 --correlation-data job-42 --content-type text/plain' +
    ' --user-property by=a=b --user-property by=';

  it.each([
    ['http', '', (topic: string) => server.post({ ...message(topic), ...fields })],
    ['http', '$delayed/1/', (topic: string) => server.post({ ...message(topic), ...fields })],
    ['command', '', (topic: string) => server.command(message(topic), flags)],
  ])('reach the subscriber by %s, with the prefix "%s"', async (way, prefix, send) => {
    const topic = `commands/${way}/${prefix.length}`;
    const reader = await server.subscriber(topic);
    await send(prefix + topic);
    expect((await reader.receive('publish')).properties).toEqual({
      messageExpiryInterval: expect.closeTo(600, -2),
      responseTopic: 'replies/7',
      correlationData: Buffer.from('job-42'),
      contentType: 'text/plain',
      userProperties: [
        ['by', 'a=b'],
        ['by', ''],
      ],
    });
  });

  it('may have binary correlation data', async () => {
    const reader = await server.subscriber('binary');
    await server.post({ ...message('binary'), correlationData: '/wA=', correlationDataEncoding: 'base64' });
    expect((await reader.receive('publish')).properties).toEqual({ correlationData: Buffer.of(0xff, 0) });
  });

  it.each([
    ['messageExpirySeconds', { messageExpirySeconds: 0 }],
    ['messageExpirySeconds', { messageExpirySeconds: 2 ** 32 }],
    ['responseTopic', { responseTopic: 'replies/#' }],
    ['correlationData', { correlationData: 'not Base64!', correlationDataEncoding: 'base64' }],
    ['correlationData', { correlationData: '\u00e4'.repeat(32_768) }],
    ['contentType', { contentType: 'text\n' }],
    ['userProperties', { userProperties: Array(65).fill({ name: 'a', value: 'b' }) }],
  ])('are refused with the name of the field %s', async (field, invalid) => {
    const response = await server.post({ ...message('invalid'), ...invalid });
    expect(response).toMatchObject({ status: 400, detail: expect.stringContaining(field) });
  });

  it.each([
    [' --expiry 600', '--expiry "600" is not a valid duration'],
    [' --user-property by', 'write NAME=VALUE'],
  ])('are refused in the command:%s', async (invalid, text) => {
    expect((await server.command(message('invalid'), invalid)).text).toContain(text);
  });
});
