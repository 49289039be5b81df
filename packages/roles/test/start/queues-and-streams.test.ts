// Follows settings to the options that the broker resolves from them.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { resolveEngineOptions } from '@robustmq/mqtt-broker/internal';
import { type LoadedConfig, loadConfig, readEnvironment } from '@robustmq/node-runtime';
import { storedTextInCurrentForm } from '@robustmq/node-runtime/internal';
import fc from 'fast-check';
import { configuredQueues, effectiveStreams } from '../../src/settings/options/queues-and-streams.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-tables-'));
afterAll(() => rmSync(directory, { recursive: true }));

function load(toml: string, set: string[] = [], variables: Record<string, string> = {}): LoadedConfig {
  const file = join(directory, 'server.toml');
  writeFileSync(file, toml);
  return loadConfig({ file, set, environment: readEnvironment(variables) });
}

const loadStored = (toml: string): LoadedConfig => load(storedTextInCurrentForm(toml));

const resolved = ({ config }: LoadedConfig, warn?: (warning: string) => void) =>
  resolveEngineOptions(
    { queues: configuredQueues(config), streams: effectiveStreams({ ...config, bridges: {} }) },
    warn,
  );

const quoted = (value: unknown): string => JSON.stringify(value);
const table = (name: string, values: object): string =>
  [
    `[${name}]`,
    ...Object.entries(values).flatMap(([key, value]) => (value === undefined ? [] : `${key} = ${quoted(value)}`)),
  ].join('\n');
const words = (options: object): string =>
  Object.entries(options)
    .map(([key, value]) => ` ${key}=${value}`)
    .join('');

const withUnit = (...units: string[]) =>
  fc.tuple(fc.integer({ min: 1, max: 120 }), fc.constantFrom(...units)).map(([halves, unit]) => `${halves / 2}${unit}`);
const filter = fc
  .tuple(
    fc.array(fc.constantFrom('a', '+', 'b c', '"', 'ü', 'keep=1d', '\\'), { minLength: 1, maxLength: 3 }),
    fc.constantFrom('', '/#'),
  )
  .map(([levels, end]) => levels.join('/') + end);

it('a stream is the same as a table, as an entry of a stored revision, and as a string of the library', () => {
  const options = fc.record(
    { keep: withUnit('s', 'm', 'h', 'd'), bytes: withUnit('KiB', 'GiB'), store: fc.constantFrom('relaxed', 'memory') },
    { requiredKeys: [] },
  );
  const name = fc.constantFrom('s', 'A-1', '7', 'constructor', 'NAME', 'a_ms');
  fc.assert(
    fc.property(name, options, filter, fc.boolean(), (name, options, filter, isQuoted) => {
      const entry = `${name}${words(options)} ${isQuoted ? `#${quoted(`t/${filter}`)}` : `t/${filter}`}`;
      const values = { filter: `t/${filter}`, retention: options.keep, max_size: options.bytes, store: options.store };
      const expected = resolveEngineOptions({ streams: [entry] });
      expect(resolved(loadStored(`mqtt.topics.streams = [${quoted(entry)}]`))).toEqual(expected);
      expect(resolved(load(table(`streams.${name}`, values)))).toEqual(expected);
    }),
  );
});

it('a queue is the same as a table and as a stored entry', () => {
  const options = fc.record(
    {
      strategy: fc.constantFrom('sticky', 'hash_topic'),
      ack_timeout: withUnit('s', 'm'),
      retry_delay: withUnit('s', 'm'),
      max_deliveries: fc.integer({ min: 1, max: 1000 }),
      max_inflight: fc.integer({ min: 1, max: 65_535 }),
    },
    { requiredKeys: [] },
  );
  const name = fc.constantFrom('q', '$queue', 'a.b c', 'constructor', 'a_bytes').map(quoted);
  fc.assert(
    fc.property(name, options, fc.option(filter), (name, options, filter) => {
      const entry = `${name}${words({ ...options, ...(filter && { filter: quoted(filter) }) })}`;
      fc.pre(entry !== name);
      const values = { ...(filter && { filter, retry_delay: 'off', max_deliveries: 'off' }), ...options };
      const expected = resolved(load(table(`queues.${name}`, values)));
      expect(resolved(loadStored(`mqtt.topics.share_groups = [${quoted(entry)}]`))).toEqual(expected);
    }),
  );
});

/** Every configuration in the manual and the examples of 0.5.0, with what that release made of it. */
const RECORDED: {
  page: string;
  text: string;
  values: object;
  warnings: number;
  streams: object[];
  queues: object[];
}[] = readFileSync(new URL('manual-0.5.0.jsonl', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line));

const asJson = (value: object): unknown =>
  JSON.parse(JSON.stringify(value, (_, one) => (one instanceof Map ? [...one] : (one ?? undefined))));

it.each(RECORDED)(
  'a configuration in $page of 0.5.0 keeps its meaning as a stored revision',
  ({ text, values, warnings, streams, queues }) => {
    const loaded = loadStored(text);
    const [config, engine] = [asJson(loaded.config), resolved(loaded)];
    for (const [key, value] of Object.entries(values))
      if (key === 'kafka.partitions') expect(config).toHaveProperty('kafka.topics.sensors.partitions', 4);
      else if (!/^mqtt\.topics\.(streams|share_groups)$/.test(key)) expect(config).toHaveProperty(key, value);
    expect(asJson([engine.streams, engine.shareGroups])).toEqual([streams, queues]);
    // The filter loses the quotes of its entry, because other nodes compare its value.
    expect(loaded.warnings).toHaveLength(text.includes('"living room/#"') ? 1 : warnings);
  },
);

it.each([
  [true, true],
  [false, null],
  [undefined, undefined],
])('job_properties = %s reaches the broker as %s', (value, expected) => {
  const [entry] = resolved(load(table('queues.q', { filter: 'q', job_properties: value }))).shareGroups;
  expect(entry?.jobProperties).toBe(expected);
});

it('every form of a filter gets the same verdict, and one warning at most', () => {
  type Verdict = 'accepted' | 'warned' | 'refused';
  function verdictOn(filter: string, read: (warn: (warning: string) => void) => ReturnType<typeof resolved>): Verdict {
    const warnings: string[] = [];
    let engine: ReturnType<typeof resolved>;
    try {
      engine = read((warning) => void warnings.push(warning));
    } catch {
      return 'refused';
    }
    expect(engine.shareGroups[0]?.filter ?? engine.streams[0]?.topicFilter).toBe(filter);
    expect(warnings.length).toBeLessThan(2);
    return warnings.length === 0 ? 'accepted' : 'warned';
  }
  const server =
    (...sources: Parameters<typeof load>) =>
    (warn: (warning: string) => void) => {
      const loaded = load(...sources);
      for (const warning of loaded.warnings ?? []) warn(warning);
      return resolved(loaded, warn);
    };
  const level = fc.constantFrom(
    'a',
    'b1',
    '+',
    '#',
    '*',
    '>',
    'a,b',
    'a b',
    '%c',
    '{id}',
    'a\\b',
    'a\u2013b',
    '$1',
    'é',
  );
  const filters = fc.array(level, { minLength: 1, maxLength: 3 }).map((levels) => `jobs/${levels.join('/')}`);
  const property = fc.property(filters, fc.constantFrom('queues', 'streams'), (filter, kind) => {
    const wanted = verdictOn(filter, (warn) => resolveEngineOptions({ streams: [`x ${filter}`] }, warn));
    const options =
      kind === 'queues' ? { queues: { x: { filter } } } : { streams: [{ name: 'x', topicFilter: filter }] };
    const forms = [
      server(table(`${kind}.x`, { filter })),
      server('', [`${kind}.x.filter=${filter}`]),
      server('', [], { [`ROBUSTMQ_${kind.toUpperCase()}__X__FILTER`]: filter }),
      (warn: (warning: string) => void) => resolveEngineOptions(options, warn),
    ];
    expect(forms.map((form) => verdictOn(filter, form))).toEqual(forms.map(() => wanted));
    if (wanted !== 'warned') return;
    expect(verdictOn(filter, server(table(`${kind}.x`, { filter: `#${quoted(filter)}` })))).toBe('accepted');
  });
  fc.assert(property, {
    numRuns: 40,
    examples: [
      ['jobs/*', 'queues'],
      ['jobs/*', 'streams'],
    ],
  });
});
