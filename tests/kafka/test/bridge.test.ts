// The bridge against one Kafka broker.

import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { cleanUp } from '@robustmq/e2e/clients';
import { at } from '@robustmq/stdx/at';
import { type ApacheKafka, PASSWORD, startKafka } from '../src/apache-kafka.js';
import { describeWith } from '../src/install.js';
import { configure, eventually } from '../src/robustmq.js';

let kafka: ApacheKafka;

function bridge(settings: Readonly<Record<string, unknown>>, moreTables = '') {
  const url = `kafkas://${at(kafka.nodes, 0).sasl}`;
  const all = { url, ca: kafka.cert, username: 'scram512', password: PASSWORD, out: ['open'], ...settings };
  const lines = Object.entries(all).map(([name, value]) => (value ? `${name} = ${JSON.stringify(value)}` : ''));
  return configure(['[bridges.lake]', ...lines, moreTables].join('\n'));
}

const expectValues = (topic: string, values: readonly string[]) =>
  eventually(async () => expect((await kafka.read(topic)).map(({ value }) => value)).toEqual(values));

afterAll(cleanUp);

describeWith('java')('the bridge', () => {
  beforeAll(async () => {
    kafka = await startKafka(1, 'super.users=User:ANONYMOUS');
    for (const topic of ['open', 'denied', 'forbidden', 'sized', 'plain', 'scram256', 'scram512', 'certificate'])
      await kafka.run(`create ${topic} 1`);
    await kafka.run('create keyed 7');
    for (const topic of ['denied', 'forbidden']) await kafka.run(`allow ${topic} owner`);
  });

  // A new broker has no producer ids until the first request makes it fetch some, so this test comes first.
  it('passes its check on a broker that has just started', async () => {
    expect(await bridge({}).run('bridges', 'check', 'lake')).toMatchObject({ code: 0, stderr: '' });
  });

  it.each(['plain', 'scram256', 'scram512', 'certificate'])('authenticates over TLS: %s', async (name) => {
    const { cert, key, nodes } = kafka;
    const mutual = { url: `kafkas://${at(nodes, 0).ssl}`, cert, key, username: null, password: null };
    const { publish } = await bridge({
      out: [name],
      ...(name === 'certificate' ? mutual : { username: name }),
    }).start();
    await publish(name, 'hello');
    await expectValues(name, ['hello']);
  });

  it.each<[string, () => Record<string, unknown>, RegExp]>([
    ['a wrong password', () => ({ password: 'wrong' }), /authentication failed/],
    ['missing credentials', () => ({ username: null, password: null }), /may require .* authentication/],
    ['an untrusted certificate', () => ({ ca: null }), /self-signed certificate/],
    ['missing TLS', () => ({ url: `kafka://${at(kafka.nodes, 0).sasl}`, ca: null }), /may require TLS/],
    ['needless credentials', () => ({ url: `kafka://${at(kafka.nodes, 0).plaintext}`, ca: null }), /remove username/],
    ['unusable topics', () => ({ out: ['absent', 'forbidden'] }), /absent is unknown.*forbidden is not writable/],
  ])('explains %s', async (_, settings, reason) => {
    const { code, stdout, stderr } = await bridge(settings()).run('bridges', 'check', 'lake');
    expect(stdout + stderr).toMatch(reason);
    expect(code).not.toBe(0);
  });

  it('writes headers, and chooses the same partitions as the Java producer', async () => {
    const { publish } = await bridge({ out: ['k/# -> keyed'] }).start();
    const keys = ['k/1', 'k/22', 'k/333', 'k/4444'];
    for (const key of keys) await publish(key, 'x');
    await expectValues('keyed', ['x', 'x', 'x', 'x']);
    for (const { key, partition, headers } of await kafka.read('keyed')) {
      expect(headers).toEqual({
        unit: 'celsius',
        'mqtt-topic': key,
        'mqtt-time': expect.any(String),
        'idempotency-key': expect.any(String),
      });
      expect(partition).toBe(await kafka.run(`write keyed ${key} x`));
    }
  });

  it('keeps the messages of a missing and of a denied topic until they are writable, while others continue', async () => {
    const topics = ['late', 'denied', 'open'];
    const { publish } = await bridge({ out: topics }).start();
    for (const value of '123') for (const topic of topics) await publish(topic, value);
    await expectValues('open', [...'123']);
    expect(await kafka.read('denied')).toEqual([]);
    await kafka.run('create late 1');
    await kafka.run('allow denied scram512');
    for (const topic of topics) await publish(topic, '4');
    for (const topic of topics) await expectValues(topic, [...'1234']);
  });

  it('records the messages that expire while their topic is not writable, and sends no offset of its own', async () => {
    await kafka.run('create expiring 1');
    await kafka.run('allow expiring owner');
    const lake = bridge({ out: ['expiring'] }, '[streams.all]\nfilter = "expiring"');
    const { client } = await lake.start();
    for (const [value, messageExpiryInterval] of [
      ['first', 600],
      ['brief', 3],
      ['last', 600],
    ] as const)
      await client.publishAsync('expiring', value, { qos: 1, properties: { messageExpiryInterval } });
    await eventually(async () => expect((await lake.run('bridges', 'list')).stdout).toContain('1 expired'));
    await kafka.run('allow expiring scram512');
    await expectValues('expiring', ['first', 'last']);
    for (const { headers } of await kafka.read('expiring'))
      expect(headers).toEqual({
        'mqtt-topic': 'expiring',
        'mqtt-time': expect.any(String),
        'idempotency-key': expect.any(String),
      });
    expect((await lake.run('losses', 'list', '--all')).stdout).toMatch(/expiry interval passed/);
  });

  it('makes dead letters of an oversized record, and of a missing or denied topic from a wildcard', async () => {
    const { client, publish } = await bridge({ out: [`to/+ -> \${1}`] }).start();
    const letters: Record<string, unknown> = {};
    client.on('message', (topic, payload, { properties }) => {
      letters[topic] = [payload.length, properties?.userProperties?.['reason']];
    });
    await client.subscribeAsync('$refused/lake/#', { qos: 1 });
    await Promise.all(['before', 'x'.repeat(1_100_000), 'after'].map((value) => publish('to/sized', value)));
    for (const topic of ['to/absent', 'to/forbidden']) await publish(topic, 'x');
    await eventually(async () =>
      expect(letters).toEqual({
        '$refused/lake/to/sized': [1_100_000, expect.stringContaining('too large')],
        '$refused/lake/to/absent': [1, expect.stringContaining('is unknown')],
        '$refused/lake/to/forbidden': [1, expect.stringContaining('is not writable')],
      }),
    );
    await expectValues('sized', ['before', 'after']);
  });
});
