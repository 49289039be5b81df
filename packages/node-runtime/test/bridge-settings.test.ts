import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { changedSettings } from '../src/changed-settings.js';
import { readEnvironment } from '../src/config/environment.js';
import { loadConfig } from '../src/config/load-config.js';
import { printConfig } from '../src/config/print-config.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-bridge-settings-'));
afterAll(() => rmSync(directory, { recursive: true }));

const load = ({ toml = '', set = [] as string[], variables = {} }) => {
  const file = join(directory, 'a.toml');
  writeFileSync(file, toml);
  return loadConfig({ file, set, hostName: 'this-host', environment: readEnvironment(variables) });
};

const CLOUD = `
[bridges.cloud]
url = "mqtts://mqtt.example.com"
username = "plant7"
out = ["-sensors/debug/#", "sensors/#"]
`;

describe('bridge settings', () => {
  it('are read from the file, the environment and flags', () => {
    const variables = { ROBUSTMQ_BRIDGES__CLOUD__PASSWORD: 'quiet', ROBUSTMQ_BRIDGES__OTHER__URL: 'mqtt://a,mqtt://b' };
    const { config } = load({
      toml: `${CLOUD}\nnodes = [2, 3]`,
      set: ['bridges.other.out=x/#', 'bridges.other.nodes=1,2'],
      variables,
    });
    expect(config.bridges).toMatchObject({
      cloud: {
        url: ['mqtts://mqtt.example.com'],
        username: 'plant7',
        password: 'quiet',
        out: ['-sensors/debug/#', 'sensors/#'],
        nodes: [2, 3],
      },
      other: { url: ['mqtt://a', 'mqtt://b'], out: ['x/#'], nodes: [1, 2] },
    });
  });

  it('have only the default values of 0.9.0, whose brokers compare their digests', () => {
    const bridge = load({ toml: '[bridges.a]\nurl = "mqtt://a"\nout = "a"' }).config.bridges['a'];
    expect(
      Object.keys(bridge ?? {})
        .sort()
        .join(' '),
    ).toBe('batch columns concurrency headers in keep_alive_seconds notify out path preset published_at url');
  });

  it('name nodes by id or by host', () => {
    const nodesOf = (value: string) => load({ toml: `${CLOUD}\nnodes = ${value}` }).config.bridges['cloud']?.nodes;
    expect(['["edge1", "10.0.0.7", "fd00::7", 3]', '3', '"edge1"'].map(nodesOf)).toEqual([
      ['edge1', '10.0.0.7', 'fd00::7', 3],
      [3],
      ['edge1'],
    ]);
    const { config } = load({ toml: CLOUD, set: ['bridges.cloud.nodes=edge1,2'] });
    expect(config.bridges['cloud']?.nodes).toEqual(['edge1', 2]);
    expect(() => nodesOf('[0]')).toThrow('must be at least 1');
    expect(() => nodesOf('[1.5]')).toThrow('must be a whole number, not 1.5');
    expect(() => nodesOf('["edge1:1228"]')).toThrow('must be a node id from 1, or a host name without a port');
  });

  it('are printed under their names, without their secrets', () => {
    const loaded = load({ toml: CLOUD, variables: { ROBUSTMQ_BRIDGES__CLOUD__PASSWORD: 'quiet' } });
    const printed = printConfig(loaded);
    expect(printed).toContain('[bridges.cloud]\nurl = "mqtts://mqtt.example.com"  # ');
    expect(printed).toContain('# password = "********"  # environment ROBUSTMQ_BRIDGES__CLOUD__PASSWORD');
    expect(load({ toml: printed }).config.bridges['cloud']).toMatchObject({ username: 'plant7' });
  });

  it('are compared by name', () => {
    const [before, after] = [load({ toml: CLOUD }).config, load({ toml: CLOUD.replace('plant7', 'plant8') }).config];
    expect(changedSettings(before, after)).toEqual(['bridges.cloud.username']);
    expect(changedSettings(load({}).config, after)).toContain('bridges.cloud.url');
  });

  it.each([
    [`${CLOUD}\nuri = 1`, /unknown setting bridges.cloud.uri; did you mean bridges.cloud.url\?/],
    [
      '[bridges.Cloud-1]\nurl = "a"\nout = ["b"]',
      /bridges.Cloud-1 is not a valid bridge name: use up to 32 characters from a-z, 0-9/,
    ],
    ['[bridges.cloud]\nout = ["b"]', /^bridges.cloud.url is required/],
    ['[bridges.cloud]\nurl = 5\nout = ["b"]', /a.toml:2: bridges.cloud.url must be a list, not 5/],
    [`${CLOUD}max_qos = 2`, /max_qos must be at most 1/],
    [`${CLOUD}notify_topic = "a/#"`, /notify_topic must be a topic name/],
    ['[bridges]\ncloud = 5', /bridges.cloud is a table of settings/],
  ])('report the error in %j', (toml, why) => {
    expect(() => load({ toml })).toThrow(why);
  });
});

it('a bridge has no value for an unset setting that 0.10.0 does not know', () => {
  expect(JSON.stringify(load({ toml: CLOUD }))).not.toMatch(/"(protocol_version|notify_local_only)"/);
});
