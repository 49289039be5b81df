import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { changedSettings } from '../src/changed-settings.js';
import { readEnvironment } from '../src/config/environment.js';
import { type LoadedConfig, loadConfig } from '../src/config/load-config.js';
import { printConfig } from '../src/config/print-config.js';
import { allSettings, valueAt } from '../src/config/schema-key-tree.js';
import { printedInCurrentForm, storedTextInCurrentForm } from '../src/config/stored-forms.js';
import { publicName } from '../src/config/units.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-forms-'));
afterAll(() => rmSync(directory, { recursive: true }));

function load(toml: string, set: readonly string[] = [], variables: Record<string, string> = {}): LoadedConfig {
  const file = join(directory, 'server.toml');
  writeFileSync(file, toml);
  return loadConfig({ file, set, environment: readEnvironment(variables) });
}

describe('durations and sizes', () => {
  const SYMBOLS: Record<string, Record<string, number>> = {
    ms: { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5 },
    seconds: { s: 1, m: 60, h: 3600, d: 86_400 },
    bytes: { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 },
  };
  const quantities = allSettings()
    .map((setting) => ({ ...setting, key: setting.path.join('.').replace('NAME', 'b') }))
    .filter(({ key }) => /^(?!queues|streams).*_(ms|seconds|bytes)$/.test(key));

  /** The other settings make every value of the key's range valid. */
  function loadFrom(source: string, key: string, value: string | number): LoadedConfig {
    const timing = key.startsWith('meta.election') ? 'meta.heartbeat = "10ms"' : 'meta.election = "1m"';
    const others = `${timing}\nbridges.b.url = "mqtt://b"\nbridges.b.out = "#"\n`;
    if (source === 'file') return load(`${others}${key} = ${JSON.stringify(value)}`);
    if (source === 'revision') return load(storedTextInCurrentForm(`${others}${key} = ${value}`));
    if (source === 'flag') return load(others, [`${key}=${value}`]);
    return load(others, [], { [`ROBUSTMQ_${key.replaceAll('.', '__').toUpperCase()}`]: `${value}` });
  }

  it.each(quantities)(
    '$key is the same from any source, and in a stored revision',
    ({ key, minimum = 0, maximum = 2 ** 50 }) => {
      const written = Object.entries(SYMBOLS[key.replace(/.*_/, '')] ?? {})
        .filter(([, size]) => size <= maximum)
        .map(([symbol, size]) =>
          fc
            .integer({ min: Math.ceil(minimum / size), max: Math.floor(maximum / size) })
            .map((count) => ({ text: `${count}${symbol}`, number: count * size })),
        );
      const source = fc.constantFrom('file', 'flag', 'environment');
      const currentKey = key.replace(/_(ms|seconds)$|(?<=_per_day)_bytes$/, '').replace(/_bytes$/, '_size');
      const property = fc.property(fc.oneof(...written), source, ({ text, number }, one) => {
        const [stored, current] = [loadFrom('revision', key, number), loadFrom(one, currentKey, text)];
        expect(valueAt(current.config, key.split('.'))).toBe(number);
        expect([current.config, current.given]).toEqual([stored.config, stored.given]);
        expect(() => loadFrom(one, key, number)).toThrow(`${key} is replaced by ${currentKey}: write `);
      });
      fc.assert(property, { numRuns: 6 });
    },
  );

  it('have names that no other setting or table has', () => {
    const keys = allSettings().map(({ path }) => `${publicName(path.join('.'))}.`);
    expect(keys.filter((key) => keys.filter((other) => other.startsWith(key)).length > 1)).toEqual([]);
  });

  it('may have a fraction', () => {
    const { journal } = load('journal = { retention = "1.1h", segment_size = "1.5MiB" }').config;
    expect(journal).toMatchObject({ retention_ms: 3_960_000, segment_bytes: 1_572_864 });
  });

  it('follow the precedence of their sources', () => {
    expect(load('journal.retention = "x"', ['journal.retention=5ms']).config.journal.retention_ms).toBe(5);
    expect(load('journal.retention = -1', ['journal.retention="1s"']).config.journal.retention_ms).toBe(1000);
  });

  it('warn that journal.retention_size is not the total', () => {
    expect(load('journal.retention_size = "1GiB"').warnings).toEqual([expect.stringContaining('16 times')]);
  });
});

it.each([
  ['journal.retention = 30', ':1: journal.retention must be a duration with a unit (ms, s, m, h, d), not 30'],
  ['journal.retention = 0', 'write "0s"'],
  ['journal.retention = "6M"', 'M may mean months or minutes: write "180d"'],
  ['journal.retention = 6M', 'durations and sizes in straight quotes'],
  ['journal.retention = "1y"', 'a year has no fixed length'],
  ['bridges.a = { url = "mqtt://a", out = "a", max_age = "6M" }', 'M may mean months or minutes'],
  ['journal.retention = "never"', '"0s" means no limit'],
  ['streams.a = { filter = "a", max_size = "unlimited" }', '"0B" means no limit'],
  ['queues.a.ack_timeout = "never"', 'write "off"'],
  ['mqtt.limits.messages_per_second = -1', 'not -1: 0 means no limit'],
  ['mqtt.limits.max_connections = -1', 'no value means "no limit"; the highest is 10000000'],
  ['mqtt.limits.session_expiry_max = "never"', 'no value means "no limit"; the highest is "4294967295s"'],
  ['journal.retention = 30d', 'durations and sizes in straight quotes'],
  ['journal.retention_ms = "30d"', 'write retention = "30d"'],
  ['journal.segment_size = "2000000"', 'must be a size with a unit'],
  ['journal.segment_size = "5MB"', 'write "5MiB"'],
  ['journal.segment_size = "2GiB"', 'must be at most 1GiB'],
  ['mqtt.cluster.drain = "1500ms"', 'must be a multiple of 1s'],
  ['meta.election = "200ms"', 'meta.election must be at least four times'],
  ['[streams.a]', ':1: streams.a.filter is required'],
  ['[queues.a]', 'queues.a is empty'],
  ['queues.a.retry_delay = "1ms"', 'must be at least 10ms, or "off"'],
  ['queues.a.max_deliveries = 0', 'or "off"'],
  ['queues.a.retry_delay_ms = 100', 'write retry_delay = "100ms" in [queues.a]'],
  ['queues.a.retention = "30d"', 'unknown setting queues.a.retention; set journal.retention,'],
  ['quota.a.users = ["ann"]', 'did you mean [quotas.a]?'],
  ['[[streams]]', 'a [streams.NAME] table takes filter, retention, max_size, store'],
  ['queues.a.retry_delay = 0', 'or "off", not 0'],
  ['streams.__proto__.filter = "a"', 'cannot be the name of a table'],
  ['journal.retention = 1\nnode_id = 0', '2 settings are invalid'],
])('%j is refused', (toml, message) => expect(() => load(toml)).toThrow(message));

it('a higher source changes one option of a table', () => {
  const { config } = load('queues.a.filter = "a/#"', ['queues.a.max_deliveries=3'], {
    ROBUSTMQ_QUEUES__B: '{ filter = "b", retry_delay = "2s" }',
  });
  expect(config.queues).toEqual({ a: { filter: 'a/#', max_deliveries: 3 }, b: { filter: 'b', retry_delay_ms: 2000 } });
});

describe('a stored form outside a revision is refused, with what to write in the same source:', () => {
  it.each([
    [() => load('[journal]\nretention_ms = 2_592_000_000'), 'write retention = "30d" in [journal]'],
    [() => load('journal.retention_ms = 5', ['journal.retention=1d']), 'write retention = "5ms" in [journal]'],
    [() => load('', ['journal.segment_bytes=1048576']), 'write --set journal.segment_size=1MiB'],
    [() => load('', [], { ROBUSTMQ_MQTT__CLUSTER__DRAIN_SECONDS: '60' }), 'write ROBUSTMQ_MQTT__CLUSTER__DRAIN=1m'],
    [
      () => load('roles = "meta"\nmqtt.topics.share_groups = ["a filter=a/#", "b strategy=sticky"]'),
      'write filter = "a/#" and max_deliveries = "off" and retry_delay = "off" in [queues.a]; strategy = "sticky" in [queues.b]',
    ],
    [
      () => load('', ['kafka.partitions=a=2,b=4']),
      'write --set kafka.topics.a.partitions=2 --set kafka.topics.b.partitions=4',
    ],
    [() => load('', [], { ROBUSTMQ_MQTT__TOPICS__STREAMS: 'a a/b' }), 'write ROBUSTMQ_STREAMS__A__FILTER=a/b'],
    [() => load('', [], { ROBUSTMQ_KAFKA__PARTITIONS: '["A-1=2"]' }), 'write partitions = 2 in [kafka.topics.A-1]'],
    [() => load('mqtt.topics.streams = ["a keep=6M a"]'), 'is replaced by the tables streams.NAME; see docs/'],
    [() => load('kafka.partitions = []'), 'remove it'],
  ])('%#', (loading, message) => expect(loading).toThrow(message));

  it('but a name that the operator chose may end like a unit', () => {
    const toml = 'queues.jobs_ms.filter = "a"\nbridges.b = { url = "http://b", out = "b", headers.delay_ms = "5" }';
    expect(load(toml).config.bridges['b']?.headers).toEqual({ delay_ms: '5' });
    expect(storedTextInCurrentForm(toml)).toBe(toml);
  });
});

describe('a stored revision', () => {
  const CURRENT = `journal.retention = "90s"
streams.s = { filter = "s/#", retention = "1d" }
queues."a.b c" = { filter = "a/#", max_deliveries = "off", retry_delay = "off" }
kafka.topics.s.partitions = 4`;
  const STORED = `# The auditors ask for this.
[journal]
retention_ms = 90_000 # not 7 days
[mqtt.topics]
streams = [
  "s keep=1d s/#", # the history
]
share_groups = ['"a.b c" filter=a/#']
[kafka]
partitions = ["s=4"]`;
  const INLINE = `journal = { retention_ms = 0x15F90 }
mqtt = { topics = { streams = "s keep=1d s/#", share_groups = ['"a.b c" filter=a/#'] } }
kafka = { partitions = ["s=4"] }`;

  it.each([STORED, STORED.replaceAll('\n', '\r\n'), INLINE])('keeps its values: %j', (text) => {
    const converted = storedTextInCurrentForm(text);
    expect(load(converted).config).toEqual(load(CURRENT).config);
    expect(converted.includes('# not 7 days')).toBe(text !== INLINE);
    expect(storedTextInCurrentForm(converted)).toBe(converted);
  });

  it('keeps text that resembles a setting, and an empty list of streams', () => {
    const text = 'journal.retention_ms = 1000\nmqtt.acl.rules = ["allow all delay_ms=5"]\nmqtt.topics.streams = []';
    const { config, given } = load(storedTextInCurrentForm(text));
    expect([config.mqtt.acl.rules, given.get('mqtt.topics.streams')]).toEqual([['allow all delay_ms=5'], []]);
  });

  it('is printed in the current form', () => {
    const converted = load(storedTextInCurrentForm(STORED));
    const printed = printConfig(converted);
    expect(printed).not.toMatch(/_ms|_seconds|_bytes|share_groups/);
    expect(changedSettings(converted.config, load(printed).config)).toEqual([]);
  });
});

it('the settings of a backup can be compared with current ones', () => {
  expect(printedInCurrentForm('journal.retention_ms', '60000')).toEqual([['journal.retention', '"1m"']]);
  expect(printedInCurrentForm('mqtt.topics.streams', '["s s/#"]')).toEqual([['streams.s.filter', '"s/#"']]);
});
