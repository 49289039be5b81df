// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of rewrite rules are plain text

// `config check` must report all errors that would prevent startup at once, and create no files.

import { existsSync } from 'node:fs';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it } from '@jest/globals';
import { type LoadedConfig, loadConfig } from '@robustmq/node-runtime';
import { checkConfig } from '../../src/config-check/config-check.js';
import { metaHint } from '../../src/start/meta/meta-role.js';

const app = { name: 'robust-server', version: '0.0.0' };
let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-check-'));
});

function load(set: readonly string[]): LoadedConfig {
  const environment = { settings: {}, noColor: true, debug: false };
  return loadConfig({ set: [`data_path=${join(directory, 'data')}`, ...set], environment });
}

/** Returns the output of the check, or `valid` if there is no error. */
async function check(...set: string[]): Promise<string> {
  try {
    await checkConfig({ app, loaded: load(set) }, () => {});
    return 'valid';
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

it('accepts a configuration with which a server starts, and creates no directory', async () => {
  expect(await check()).toBe('valid');
  expect(await check('streams.s.filter=a/#', 'mqtt.acl.rules=["allow all #"]')).toBe('valid');
  expect(existsSync(join(directory, 'data'))).toBe(false);
});

it.each([
  ['streams.s={ filter = "a/#", retention = "1x" }', /streams.s.retention must be a duration/],
  ['streams.s={ filter = "a/#", store = "tape" }', /names the storage "tape"/],
  ['mqtt.topics.rewrite=["both a -> ${1}"]', /the rewrite rule .* cannot be read/],
  ['mqtt.topics.auto_subscribe=["qos=3 a"]', /qos=3/],
  ['mqtt.acl.rules=["allow everything"]', /the access rule "allow everything" cannot be read/],
  ['storage.rules=["level a/#/b"]', /the storage rule "level a\/#\/b"/],
  ['mqtt.auth.password_file=/nowhere/users', /cannot read the password file \/nowhere\/users/],
  ['storage.postgres.url=postgres://u:p#ss@host/db', /storage.postgres.url: the url cannot be read.* %23 for #/],
  ['mqtt.auth.http.url=ftp://a', /http.url must be an http or https URL/],
  ['mqtt.listeners.ws.bind=127.0.0.1:1883', /mqtt.listeners.tcp.bind and mqtt.listeners.ws.bind both bind/],
  ['journal.data_dirs=/nowhere/disk', /journal.data_dirs: \/nowhere\/disk does not exist/],
  ['data_path=/etc/hostname/data', /cannot use the data directory \/etc\/hostname\/data/],
])('rejects %s', async (setting, message) => {
  expect(await check(setting)).toMatch(message);
});

it.each([
  [['kafka.bind=127.0.0.1:9092'], [expect.stringMatching(/Kafka consumers see no topic.*streams.sensors.filter/)]],
  [['kafka.bind=127.0.0.1:9092', 'streams.s.filter=a/#', 'kafka.topics.s.partitions=2'], []],
  [[], []],
])('warns about a Kafka listener only if it has no stream: %j', async (settings, expected) => {
  const lines: string[] = [];
  await checkConfig({ app, loaded: load(settings) }, (line) => void lines.push(line));
  expect(lines.filter((line) => /kafka/i.test(line))).toEqual(expected);
});

it('rejects the address of a Redis master together with Sentinels', async () => {
  const sentinels = 'storage.redis.sentinels=["s:26379"]';
  expect(await check(sentinels, 'storage.redis.url=redis://host:6379')).toMatch(/redis.url: .* name of the master/);
  expect(await check(sentinels, 'storage.redis.url=redis://:secret@mymaster/0')).toBe('valid');
});

it('reads the TLS files for HTTP, PostgreSQL and bridges', async () => {
  const empty = join(directory, 'empty.pem');
  await writeFile(empty, '');
  expect(await check(`http.tls.cert=${empty}`, `http.tls.key=${empty}`)).toMatch(
    /^http.tls: .*empty.pem is not a PEM file/,
  );
  expect(await check('storage.postgres.url=postgres://a/b?sslrootcert=/nowhere')).toMatch(/postgres.url.* '\/nowhere'/);
  const lines: string[] = [];
  const bridge = ['url=mqtts://a', 'out=\u2013a', 'ca=/nowhere/ca.pem'].map((one) => `bridges.cloud.${one}`);
  await checkConfig({ app, loaded: load(bridge) }, (line) => lines.push(line));
  expect(lines).toEqual([
    expect.stringMatching(/^warning: bridges.cloud.out: the route .* a typographic dash/),
    expect.stringMatching(/^warning: bridges.cloud.ca: .*\/nowhere\/ca.pem/),
  ]);
});

it('warns of a node that its peers cannot reach, as the startup hint does', async () => {
  const peers = (other: string) => [`meta.peers.1=127.0.0.1:1228`, `meta.peers.2=${other}:1228`];
  const warnings = async (...set: readonly string[]) => {
    const lines: unknown[] = [];
    const loaded = load([...set, 'grpc.secret=0123456789abcdef']);
    await checkConfig({ app, loaded }, (line) => lines.push(line));
    const isInHint = metaHint(loaded).includes('grpc.bind is 127.0.0.1:1228');
    return { lines, isInHint };
  };
  expect(await warnings(...peers('node2.example.net'))).toEqual({
    lines: [expect.stringMatching(/^warning: grpc.bind is 127.0.0.1:1228, .* node 2 \(node2.example.net:1228\)/)],
    isInHint: true,
  });
  const fine = { lines: [], isInHint: false };
  expect(await warnings(...peers('localhost'))).toEqual(fine);
  expect(await warnings(...peers('10.0.0.2'), 'grpc.bind=0.0.0.0:1228')).toEqual(fine);
});

it('reports every error once', async () => {
  const users = join(directory, 'users');
  await writeFile(users, 'ann:secret\n');
  const tls = ['cert', 'key'].map((name) => `mqtt.listeners.tls.${name}=/nowhere/${name}.pem`);
  const said = await check(
    'mqtt.listeners.tls.bind=127.0.0.1:8883',
    ...tls,
    `mqtt.auth.password_file=${users}`,
    'mqtt.acl.rules=x,y',
  );
  expect(said.split('\n')).toEqual([
    '4 errors:',
    expect.stringMatching(/the TLS file \/nowhere\/cert.pem/),
    expect.stringMatching(/"x"/),
    expect.stringMatching(/"y"/),
    expect.stringMatching(/users:1: expected name:hash/),
  ]);
});

it('checks which node owns the data directory', async () => {
  const identity = { format: 1, id: crypto.randomUUID(), cluster_name: 'other', node_id: 1, created: '2026-01-01' };
  await writeFile(join(directory, 'identity.json'), JSON.stringify(identity));
  expect(await check(`data_path=${directory}`)).toMatch(/cluster_name "other", not "robustmq"/);
});

it('before the first start, refuses a queue without consumers only beside access rules', async () => {
  const queue = [`data_path=${join(directory, 'new')}`, 'queues.q.filter=jobs/#'];
  const checked = (...settings: string[]) => checkConfig({ app, loaded: load([...queue, ...settings]) }, () => {});
  const rules = 'mqtt.acl.rules=["allow all #"]';
  await expect(checked(rules)).rejects.toThrow('queues.q.consumers');
  for (const settings of [[], [rules, 'queues.q.consumers=["worker"]'], [rules, 'queues.q.consumers=*']])
    await checked(...settings);
});
