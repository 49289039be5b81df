// A setting that is written in an obvious way works, or its error gives the line that does.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { readEnvironment } from '../src/config/environment.js';
import { type LoadedConfig, loadConfig } from '../src/config/load-config.js';
import { allSettings } from '../src/config/schema-key-tree.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-guesses-'));
afterAll(() => rmSync(directory, { recursive: true }));

function load(toml: string, variables: Record<string, string> = {}, set: readonly string[] = []): LoadedConfig {
  const file = join(directory, 'server.toml');
  writeFileSync(file, toml);
  return loadConfig({ file, set, environment: readEnvironment(variables) });
}

/** Returns the explicit settings, or the error without its source locations. */
function outcome(...given: Parameters<typeof load>): unknown {
  try {
    return load(...given).config;
  } catch (error) {
    return String(error).replace(/\S+toml:\d+: |environment \w+: |flag --set \S+: /g, '');
  }
}

describe('a variable', () => {
  const CONSUMERS = { ROBUSTMQ_QUEUES__EMAIL_JOBS__CONSUMERS: 'mailer' };

  it.each([
    ['email-jobs', '[queues.email-jobs]\nfilter = "mail/#"', []],
    ['Email.Jobs', '[queues."Email.Jobs"]\nfilter = "mail/#"', []],
    ['email-jobs', '', ['queues.email-jobs.filter=mail/#']],
    ['email_jobs', 'queues.email_jobs.filter = "mail/#"\nqueues.email-jobs.filter = "b"', []],
  ])('reaches the queue %s of %j', (name, toml, set) => {
    const { config, warnings } = load(toml, CONSUMERS, set);
    const restricted = Object.entries(config.queues).filter(([, { consumers }]) => consumers);
    expect([restricted, warnings]).toMatchObject([[[name, { filter: 'mail/#', consumers: ['mailer'] }]], []]);
  });

  it('reaches a stream and its Kafka topic', () => {
    const { config } = load('streams.Raw-Data.filter = "a"', {
      ROBUSTMQ_STREAMS__RAW_DATA__RETENTION: '2w',
      ROBUSTMQ_KAFKA__TOPICS__RAW_DATA__PARTITIONS: '4',
    });
    expect(config.streams).toMatchObject({ 'Raw-Data': { retention_ms: 14 * 86_400_000 } });
    expect(config.kafka.topics).toEqual({ 'Raw-Data': { partitions: 4 } });
  });

  it.each([
    ['queues.email-jobs.filter = "a"\nqueues.Email_Jobs.filter = "b"', CONSUMERS, 'fits more than one'],
    ['queues.email-jobs.filter = "a"', { ROBUSTMQ_QUEUES__EMAIL_JOBS__FILTER: 'b' }, 'defines a new entry'],
  ])('keeps its name beside %j, with a warning', (toml, variables, why) => {
    const { config, warnings } = load(toml, variables);
    expect(Object.keys(config.queues)).toContain('email_jobs');
    expect(warnings).toEqual([expect.stringMatching(`sets queues.email_jobs, not queues.email-jobs.*${why}`)]);
  });

  it('warns if it misses the key of a map', () => {
    const { warnings } = load('mqtt.auth.client_ids.Pump-7 = "a"', { ROBUSTMQ_MQTT__AUTH__CLIENT_IDS__PUMP_7: 'b' });
    expect(warnings).toEqual([expect.stringContaining('not mqtt.auth.client_ids.Pump-7')]);
  });
});

describe('a list', () => {
  const ITEMS: Record<string, string | number> = {
    deny_statuses: 404,
    nodes: 2,
    sentinels: 'a:1',
    endpoints: 'a:1',
    proxy_protocol: '10.0.0.1',
    trusted_proxies: '10.0.0.1',
    lost_disks: '6f1c1c0e-8a52-4b6e-9d55-0c1f4d1f2a3b',
  };
  const lists = allSettings()
    .filter(({ item, path }) => item !== undefined && path.at(-1) !== 'streams') // that list must be empty
    .map(({ path, choices }) => [path.join('.').replace('NAME', 'b'), choices?.[0] ?? ITEMS[path.at(-1) ?? ''] ?? 'a']);

  it.each(lists)('%s takes an array or a single value from every source', (key, item) => {
    const variable = `ROBUSTMQ_${String(key).replaceAll('.', '__').toUpperCase()}`;
    const [array, single] = [JSON.stringify([item]), JSON.stringify(item)];
    const wanted = outcome(`${key} = ${array}`);
    expect([outcome('', { [variable]: array }), outcome('', {}, [`${key}=${array}`])]).toEqual([wanted, wanted]);
    const ofSingle = key === 'mqtt.auth.jwt.audience' ? outcome(`${key} = ${single}`) : wanted; // it stays text
    expect([outcome(`${key} = ${single}`), outcome('', { [variable]: String(item) })]).toEqual([ofSingle, ofSingle]);
  });

  it('is not guessed from text with a comma', () => {
    expect(() => load('queues.a.consumers = "ann, bob"')).toThrow('write ["ann", "bob"], or ["ann, bob"] for a single');
    expect(load('', {}, ['mqtt.auth.jwt.audience=a,b']).config.mqtt.auth.jwt.audience).toBe('a,b');
  });

  it('may be in quotes, as an env file passes them', () => {
    expect(load('', { ROBUSTMQ_QUEUES__A__CONSUMERS: '"ann"' }).config.queues).toEqual({ a: { consumers: ['ann'] } });
  });
});

it.each([
  ['allow_anonymous = true', 'anonymous = "everywhere" in [mqtt.auth]'],
  ['mqtt.port = 1884', 'bind = "[::]:1884" in [mqtt.listeners.tcp]'],
  ['dashboard.port = 8081', 'bind = "127.0.0.1:8081" in [http]'],
  ['mqtt.max_message_size = "1MiB"', 'max_packet_size = "1MiB" in [mqtt.limits]'],
  ['mqtt.session_expiry = "30 days"', 'session_expiry_max = "30 days" in [mqtt.limits]'],
  ['tls.certfile = "c.pem"', 'cert = "c.pem" in [mqtt.listeners.tls]'],
  ['data_dir = "/d"', 'data_path = "/d" above the first table'],
  ['grpc.secrt = "hunter2"', 'secret = … in [grpc]'],
  ['queues.a.deliveriesMax = 3', 'did you mean max_deliveries?'],
])('%s leads to %s', (toml, line) => expect(() => load(toml)).toThrow(line));

it('an unknown variable leads to a variable', () => {
  expect(() => load('', { ROBUSTMQ_LOG_LEVEL: 'debug' })).toThrow('Write ROBUSTMQ_LOG__LEVEL=debug');
  expect(load('', { ROBUSTMQ_PORT: '1884' }).warnings?.[0]).toContain(
    "ROBUSTMQ_MQTT__LISTENERS__TCP__BIND='[::]:1884'",
  );
});

it('all invalid settings of a file are reported at once, and none that only follows from another', () => {
  const lines = [
    'log.levle = "info"',
    'journal.retention = "6M"',
    'mqtt.limits.max_inflight = "x"',
    'http.tls.cert = "c.pem"',
    'streams.a.filtre = "a"',
    'streams.a.retention = "1d"',
    'grpc = { bind = "0.0.0.0:1228", secrt = "0123456789abcdef" }',
  ];
  const reported = String(outcome(lines.join('\n'))).split('\n');
  expect(reported.slice(1).map((line) => /(\w+\.)+\w+(?=;| must| is req)/.exec(line)?.[0])).toEqual([
    ...['log.levle', 'streams.a.filtre', 'grpc.secrt'],
    ...['journal.retention', 'mqtt.limits.max_inflight', 'http.tls.key'],
  ]);
});
