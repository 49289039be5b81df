// Mistyped or mangled setting values must be understood, rejected or warned about, without printing a password.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { readEnvironment } from '../src/config/environment.js';
import { type LoadedConfig, loadConfig } from '../src/config/load-config.js';
import { givenSettings, printConfig } from '../src/config/print-config.js';
import { reportError } from '../src/fatal-error-report.js';
import { createLogger } from '../src/logger.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-values-'));
afterAll(() => rmSync(directory, { recursive: true }));

function load(toml: string, variables: Record<string, string> = {}, set: readonly string[] = []): LoadedConfig {
  const file = join(directory, 'server.toml');
  writeFileSync(file, toml);
  return loadConfig({ file, set, environment: readEnvironment(variables) });
}

function refusal(...given: Parameters<typeof load>): string {
  try {
    load(...given);
    return 'accepted';
  } catch (error) {
    return String(error);
  }
}

describe('A trailing newline in a variable', () => {
  it('is removed, unless it is quoted', () => {
    const { config, warnings } = load('[bridges.a]\nurl = "mqtt://a"\nout = "a"', {
      ROBUSTMQ_DATA_PATH: `${directory}/new\r`,
      ROBUSTMQ_NODE_ID: '7\r',
      ROBUSTMQ_BRIDGES__A__CA: '"/ca.pem"\r',
      ROBUSTMQ_BRIDGES__A__USERNAME: '"ann\\n"',
      ROBUSTMQ_BRIDGES__A__PASSWORD: 'pw \r\n',
    });
    expect(config).toMatchObject({ data_path: `${directory}/new`, node_id: 7 });
    expect(config.bridges['a']).toMatchObject({ ca: '/ca.pem', username: 'ann\n', password: 'pw ' });
    expect(warnings).toEqual([expect.stringMatching(/password begins or ends with a quote, a space/)]);
  });

  it('is preserved, with a warning, if it is part of storage keys', () => {
    const used = join(directory, 'used\r');
    mkdirSync(used);
    const { config, warnings } = load('', { ROBUSTMQ_DATA_PATH: used, ROBUSTMQ_STORAGE__REDIS__PREFIX: 'a:\r' });
    expect([config.data_path, config.storage.redis.prefix]).toEqual([used, 'a:\r']);
    expect(warnings).toEqual([expect.stringMatching(/PREFIX ends with a newline/), expect.stringMatching(/used\\r"/)]);
  });
});

it('~ is the home directory in paths, and only there', () => {
  const { config } = load('data_path = "~/data"\n[journal]\ndata_dirs = ["~/a", "~b"]\n[mqtt.auth.jwt]\nissuer = "~"');
  expect([config.data_path, ...config.journal.data_dirs]).toEqual([`${homedir()}/data`, `${homedir()}/a`, '~b']);
  expect(config.mqtt.auth.jwt.issuer).toBe('~');
});

it.each([
  ['bridges.a.password', `\${HUNTER2}`, /variables are not expanded/],
  ['data_path', '$HOME/hunter2', /variables are not expanded/],
  ['data_path', 'hunter2 ', /a space/],
  ['bridges.a.password', "'hunter2'", /a quote/],
  ['bridges.a.username', '\u201chunter2\u201d', /a quote/],
  ['grpc.secret', `hunter2\u2013${'x'.repeat(32)}`, /gRPC cannot send/],
])('%s = %s is used literally, with a warning that does not quote it', (setting, value, why) => {
  const variable = `ROBUSTMQ_${setting.replaceAll('.', '__').toUpperCase()}`;
  const { warnings } = load('[bridges.a]\nurl = "mqtt://a"\nout = ["a"]', { [variable]: value });
  expect(warnings).toEqual([expect.stringMatching(why)]);
  expect(String(warnings)).not.toMatch(/hunter2/i);
});

it('A password with spaces, quotes or a dollar sign inside gets no warning', () => {
  const toml = `[bridges.a]\nurl = "mqtt://a"\nout = ["a"]\nusername = "ann"\npassword = "$2 it's a $ECRET"`;
  expect(load(toml).warnings).toEqual([]);
});

it('A point as a thousands separator gets a warning', () => {
  expect(load('[mqtt.limits]\nmax_connections = 10.000').warnings).toEqual([
    expect.stringMatching(/:2: mqtt.limits.max_connections = 10.000 means 10. Write 10000/),
  ]);
  expect(load('mqtt.limits = { max_sessions = 2.000, max_connections = +3.000_000 }').warnings).toHaveLength(2);
  expect(printConfig(load('mqtt.limits.max_connections = 10.000'))).toMatch(/^# warning: .* means 10\./);
  expect(load('[mqtt.limits]\nmax_connections = 10 # not = 10.000').warnings).toEqual([]);
});

it('A variable that ends with PORT gets a warning, unless Kubernetes has set it', () => {
  const { warnings } = load('', {
    ROBUSTMQ_MQTT__LISTENERS__TCP__PORT: '1884',
    ROBUSTMQ_PORT: 'tcp://10.0.0.1:1883',
    ROBUSTMQ_SERVICE_PORT: '1883',
    ROBUSTMQ_PORT_1883_TCP_PORT: '1883',
  });
  expect(warnings).toEqual([expect.stringMatching(/TCP__PORT is ignored: .* did you mean mqtt.listeners.tcp.bind\?/)]);
});

it.each([
  ['[mqtt.listeners.tls]\nmin_version = 1.3', /min_version must be text in quotes: write "1.3"/],
  ['[bridges.a]\npassword = 1234', /password must be text: put it in quotes/],
])('The cause is named for %j', (toml, message) => {
  expect(refusal(toml)).toMatch(message);
});

describe('No password is printed', () => {
  it.each([
    '[bridges.a]\npasword = hunter2',
    '[bridges.a]\nurl = mqtt://ann:hunter2@a',
    '[bridges.a]\nurl = ["mqtt://ann:hunter2@a" "b"]',
    '[bridges]\na = { password = hunter2 }',
    '[bridges.a] password = "hunter2"',
    '[bridges.a]\nurl = { password = "hunter2" }',
    '[meta.etcd]\nendpoints = ["root:hunter2@a"]',
    '[journal.tier]\nendpoint = "s3://key:hunter2@a"',
    '[grpc]\nbind = "http://ann:hunter2@a:1"',
  ])('for %j', (toml) => {
    expect(refusal(toml)).toMatch(/server\.toml:\d/);
    expect(refusal(toml)).not.toContain('hunter2');
  });

  it('for a flag without =', () => {
    expect(refusal('', {}, ['grpc.secret:hunter2'])).toContain('--set grpc.secret:…: must be key.path=value');
  });

  it('with the settings', () => {
    const loaded = load(
      '[bridges.a]\nurl = "postgres://ann:hunter2#@a"\nout = "a"\n[mqtt.auth.http]\nurl = "https://a/?token=hunter2"',
    );
    expect(printConfig(loaded)).toContain('# url = "postgres://ann:********@a"');
    expect(printConfig(loaded) + JSON.stringify(givenSettings(loaded))).not.toContain('hunter2');
  });

  it('with a list of URLs', () => {
    const loaded = load('[bridges.a]\nurl = ["mqtt://ann:hunter2@a", "mqtt://ann:hunter2@b"]\nout = "a"');
    expect(printConfig(loaded)).toContain('# url = ["mqtt://ann:********@a", "mqtt://ann:********@b"]');
    expect(printConfig(loaded) + JSON.stringify(givenSettings(loaded))).not.toContain('hunter2');
  });

  it('in the log, or when the process fails', () => {
    const lines: string[] = [];
    const destination = { isTerminal: false, flush: () => {}, write: (line: string) => void lines.push(line) };
    const error = new Error('cannot reach redis://:hunter2@a');
    const log = createLogger({ log: { level: 'info', format: 'json' }, destination });
    log.warn({ err: error, urls: [error.message], text: error.message }, error.message);
    const written = [...lines, ...reportError(error, { debug: true }).lines].join();
    expect(written).toContain('redis://:********@a');
    expect(written).not.toContain('hunter2');
  });
});
