// request() and reply() against MQTT.js, over TLS, with the access rules of several customers.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { connectAsync, type MqttClient } from 'mqtt';
import { connect } from '../../src/client/index.js';
import { type Broker, createBroker } from '../../src/index.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const certificates = [await toFiles(await authority.issue({ commonName: 'server', hosts: ['localhost'] }))];
const RULES = [
  `allow all \${username}/#`,
  'allow subscribe user=backend #',
  'allow publish user=backend +/commands/#',
  'allow publish user=backend +/replies/#',
  'allow publish client=$bridge/worker/reply +/replies/#',
];

let broker: Broker;
let url: string;
const closers: (() => Promise<unknown>)[] = [];

beforeEach(async () => {
  broker = await createBroker({
    logger: {},
    listeners: [{ kind: 'tls', host: '127.0.0.1', port: 0, tls: { certificates } }],
    auth: { acl: { default: 'deny', rules: RULES } },
    hooks: {
      authenticators: [({ username, password }) => (`${password}` === `${username}!` ? 'accepted' : 'refused')],
    },
  });
  url = `mqtts://localhost:${broker.addresses[0]?.port}`;
  closers.push(() => broker.close());
});
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

async function stock(username: string): Promise<MqttClient> {
  const client = await connectAsync(url, {
    username,
    password: `${username}!`,
    ca: authority.cert,
    protocolVersion: 5,
  });
  closers.push(() => client.endAsync(true));
  return client;
}

async function remote(username: string) {
  const client = await connect({ url, username, password: `${username}!`, tls: { ca: authority.cert }, logger: {} });
  closers.push(() => client.close());
  return client;
}

describe.each([
  ['the embedded broker', async () => broker],
  ['the client', () => remote('backend')],
])('%s', (_, open) => {
  it('asks a device that retains and repeats its replies, beside another process with the same login', async () => {
    const device = await stock('acme');
    device.on(
      'message',
      (_topic, payload, { properties: { responseTopic = '', correlationData = Buffer.of() } = {} }) => {
        const options = { qos: 1, retain: true, properties: { correlationData, contentType: 'text/plain' } } as const;
        for (const text of ['done', 'repeated']) device.publish(responseTopic, `${payload} ${text}`, options);
      },
    );
    await device.subscribeAsync('acme/commands/#', { qos: 1 });
    const callers = [await open(), await remote('backend')];
    const ask = (payload: string, i: number) =>
      callers[i % 2]?.request({ topicName: 'acme/commands/pump', payload }, { replyTo: 'acme/replies' });
    const sent = Array.from({ length: 200 }, (_unused, i) => `command ${i}`);
    expect(await Promise.all(sent.map(ask))).toMatchObject(
      sent.map((text) => ({ payload: Buffer.from(`${text} done`), properties: { contentType: 'text/plain' } })),
    );
  });

  it("answers a device, which cannot make it publish to another customer's topic", async () => {
    await broker.queues.add('prices', { filter: '+/prices', consumers: ['backend'] });
    const worker = await open();
    const refusals: unknown[] = [];
    await worker.work('prices', '+/prices', (job) =>
      worker.reply(job, `${job.payload} costs 7`).catch((error: unknown) => refusals.push(error)),
    );
    const ofGlobex: string[] = [];
    broker.subscribe('globex/#', ({ topicName }) => ofGlobex.push(topicName));
    const device = await stock('acme');
    const replied = new Promise((resolve) =>
      device.once('message', (topic, payload, { properties }) => resolve([topic, `${payload}`, properties])),
    );
    await device.subscribeAsync('acme/replies/#', { qos: 1 });
    const correlationData = Buffer.of(0, 255, 1);
    for (const responseTopic of ['globex/valve', 'acme/replies/1'])
      await device.publishAsync('acme/prices', 'oil', { qos: 1, properties: { responseTopic, correlationData } });
    expect(await replied).toEqual(['acme/replies/1', 'oil costs 7', { correlationData }]);
    expect({ refusals, ofGlobex }).toMatchObject({ refusals: [{ code: 'NOT_AUTHORIZED' }], ofGlobex: [] });

    const customer = await remote('acme');
    const request = { topicName: 'acme/prices', payload: 'gas' };
    await expect(customer.request(request)).rejects.toThrow(/replyTo/);
    expect(`${(await customer.request(request, { replyTo: 'acme/replies' })).payload}`).toBe('gas costs 7');
  });
});
