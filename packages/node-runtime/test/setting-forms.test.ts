import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { changedSettings } from '../src/changed-settings.js';
import { readEnvironment } from '../src/config/environment.js';
import { type LoadedConfig, loadConfig } from '../src/config/load-config.js';
import { inCurrentForm, printConfig, allSettings as printedSettings } from '../src/config/print-config.js';
import { allSettings, valueAt } from '../src/config/schema-key-tree.js';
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
    const timing = key.startsWith('meta.election') ? 'meta.heartbeat_ms = 10' : 'meta.election_ms = 60000';
    const others = `${timing}\nbridges.b.url = "mqtt://b"\nbridges.b.out = "#"\n`;
    if (source === 'file') return load(`${others}${key} = ${JSON.stringify(value)}`);
    if (source === 'flag') return load(others, [`${key}=${value}`]);
    return load(others, [], { [`ROBUSTMQ_${key.replaceAll('.', '__').toUpperCase()}`]: `${value}` });
  }

  it.each(quantities)('$key is the same in both forms, from any source', ({ key, minimum = 0, maximum = 2 ** 50 }) => {
    const written = Object.entries(SYMBOLS[key.replace(/.*_/, '')] ?? {})
      .filter(([, size]) => size <= maximum)
      .map(([symbol, size]) =>
        fc
          .integer({ min: Math.ceil(minimum / size), max: Math.floor(maximum / size) })
          .map((count) => ({ text: `${count}${symbol}`, number: count * size })),
      );
    const source = fc.constantFrom('file', 'flag', 'environment');
    const currentKey = key.replace(/_(ms|seconds)$/, '').replace(/_bytes$/, '_size');
    const property = fc.property(fc.oneof(...written), source, source, ({ text, number }, one, other) => {
      const [earlier, current] = [loadFrom(one, key, number), loadFrom(other, currentKey, text)];
      expect(valueAt(current.config, key.split('.'))).toBe(number);
      expect([current.config, current.given, []]).toEqual([earlier.config, earlier.given, earlier.warnings]);
    });
    fc.assert(property, { numRuns: 6 });
  });

  it('have names that no other setting or table has', () => {
    const keys = allSettings().map(({ path }) => `${publicName(path.join('.'))}.`);
    expect(keys.filter((key) => keys.filter((other) => other.startsWith(key)).length > 1)).toEqual([]);
  });

  it('may have a fraction', () => {
    const { journal } = load('journal = { retention = "1.1h", segment_size = "1.5MiB" }').config;
    expect(journal).toMatchObject({ retention_ms: 3_960_000, segment_bytes: 1_572_864 });
  });

  it('follow the precedence of their sources, whatever the form', () => {
    expect(load('journal.retention = "x"', ['journal.retention_ms=5']).config.journal.retention_ms).toBe(5);
    expect(load('journal.retention_ms = -1', ['journal.retention="1s"']).config.journal.retention_ms).toBe(1000);
  });

  it('warn that journal.retention_size is not the total', () => {
    expect(load('journal.retention_size = "1GiB"').warnings).toEqual([expect.stringContaining('16 times')]);
  });
});

it.each([
  ['journal.retention = 30', ':1: journal.retention must be a duration with a unit (ms, s, m, h, d), not 30'],
  ['journal.retention = 0', 'write "0s"'],
  ['journal.retention = "6M"', 'M may mean months or minutes: write "180d"'],
  ['journal.retention = 6M', 'M may mean months or minutes'],
  ['journal.retention_ms = "1y"', 'set retention; a year has no fixed length'],
  ['mqtt.topics.streams = ["a keep=6M a"]', 'M may mean months or minutes'],
  ['mqtt.topics.share_groups = ["a retry_delay=6M"]', 'M may mean months or minutes'],
  ['bridges.a = { url = "mqtt://a", out = "a", max_age = "6M" }', 'M may mean months or minutes'],
  ['journal.retention = "never"', '"0s" means no limit'],
  ['streams.a = { filter = "a", max_size = "unlimited" }', '"0B" means no limit'],
  ['queues.a.ack_timeout = "never"', 'write "off"'],
  ['mqtt.limits.messages_per_second = -1', 'not -1: 0 means no limit'],
  ['mqtt.limits.max_connections = -1', 'no value means "no limit"; the highest is 10000000'],
  ['mqtt.limits.session_expiry_max = "never"', 'no value means "no limit"; the highest is "4294967295s"'],
  ['journal.retention = 30d', 'write journal.retention = "30d"'],
  ['journal.retention_ms = "30d"', 'write retention = "30d"'],
  ['journal.segment_size = "2000000"', 'must be a size with a unit'],
  ['journal.segment_size = "5MB"', 'write "5MiB"'],
  ['journal.segment_size = "2GiB"', 'must be at most 1GiB'],
  ['mqtt.cluster.drain = "1500ms"', 'must be a multiple of 1s'],
  ['meta.election = "200ms"', 'meta.election must be at least four times'],
  ['journal.retention = "1d"\njournal.retention_ms = 5', ':1: journal.retention is also set by journal.retention_ms'],
  ['streams.a.retention = "1d"\nmqtt.topics.streams = ["a a/#"]', 'streams.a is also set by mqtt.topics.streams'],
  ['[streams.a]', ':1: streams.a.filter is required'],
  ['[queues.a]', 'queues.a is empty'],
  ['queues.a.retry_delay = "1ms"', 'must be at least 10ms, or "off"'],
  ['queues.a.max_deliveries = 0', 'or "off"'],
  ['queues.a.retry_delay_ms = 100', 'a [queues.NAME] table takes filter, '],
  ['queues.a.retention = "30d"', 'unknown setting queues.a.retention; set journal.retention,'],
  ['quota.a.users = ["ann"]', 'did you mean [quotas.a]?'],
  ['[[streams]]', 'a [streams.NAME] table takes filter, retention, max_size, store'],
  ['queues.a.retry_delay = 0', 'or "off", not 0'],
  ['mqtt.topics.streams = ["__proto__ a"]', 'cannot be the name of a table'],
  ['mqtt.topics.share_groups = ["a ack_timeout=5"]', 'ack_timeout must be a duration'],
  ['journal.retention = 1\nnode_id = 0', '2 settings are invalid'],
])('%j is refused', (toml, message) => expect(() => load(toml)).toThrow(message));

describe('tables and lists', () => {
  it('a higher source changes one option of an entry', () => {
    const { config } = load('mqtt.topics.share_groups = ["a filter=a/#"]', ['queues.a.max_deliveries=3'], {
      ROBUSTMQ_QUEUES__B: '{ filter = "b", retry_delay = "2s" }',
    });
    expect(config.queues).toEqual({
      a: { filter: 'a/#', max_deliveries: 3, retry_delay_ms: 'off' },
      b: { filter: 'b', retry_delay_ms: 2000 },
    });
  });

  it('a list replaces a lower list, and only the tables that it names', () => {
    const toml = 'mqtt.topics.streams = ["a a"]\nstreams.b = { filter = "b", max_size = "1B" }\nstreams.c.filter = "c"';
    const { streams } = load(toml, ['mqtt.topics.streams=b new']).config;
    expect(Object.keys(streams).sort()).toEqual(['b', 'c']);
    expect(streams['b']).toMatchObject({ filter: 'new', max_bytes: 0 });
  });
});

describe('output', () => {
  const EARLIER = `journal.retention_ms = 90000
kafka.partitions = ["s=4"]
mqtt.topics.streams = ["s keep=1d s/#"]
mqtt.topics.share_groups = ['"a.b c" filter=a/#']`;

  it('of the current form loads as the same settings', () => {
    const earlier = load(EARLIER);
    const printed = printConfig({ ...earlier, form: 'current' });
    expect(printed).not.toMatch(/_ms|_seconds|_bytes|share_groups/);
    expect(printed).toContain('[kafka.topics.s]\npartitions = 4');
    expect(changedSettings(earlier.config, load(printed).config)).toEqual([]);
  });

  it('for scripts keeps the earlier names', () => {
    const [empty, earlier] = [load(''), load(EARLIER)];
    expect(printConfig(earlier)).toMatch(/^retention_ms = 90000 .*^streams = \["s keep/ms);
    const lists = ['mqtt.topics.share_groups', 'mqtt.topics.streams', 'kafka.partitions'];
    expect(changedSettings(empty.config, earlier.config)).toEqual(['journal.retention_ms', ...lists]);
    const items = printedSettings(load('journal.retention = "2s"')).map(({ key, value }) => `${key}=${value}`);
    expect(items).toEqual(expect.arrayContaining(['journal.retention_ms=2000', 'journal.retention="2s"']));
  });

  it('of the earlier form can be compared with the current one', () => {
    expect(inCurrentForm('journal.retention_ms', '60000')).toEqual([['journal.retention', '"1m"']]);
    expect(inCurrentForm('mqtt.topics.streams', '["s s/#"]')).toEqual([['streams.s.filter', '"s/#"']]);
  });
});

it.each(['streams = ["s keep=1x a"]', 'share_groups = ["q max_deliveries=0"]'])('only a broker refuses %s', (list) => {
  const toml = `mqtt.topics.${list}`;
  expect(() => load(toml)).toThrow('server.toml');
  expect(load(toml, ['roles=meta']).warnings).toEqual([expect.stringContaining('a broker would not start')]);
});
