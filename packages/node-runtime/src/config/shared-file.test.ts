import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { clusterChanges, overriddenSettings, stricterSettings } from '../changed-settings.js';
import { recordedSettings } from '../compared-settings.js';
import { loadConfig } from './load-config.js';
import { allSettings } from './schema-key-tree.js';
import { CLUSTER_SETTINGS, isAmong, isClusterSetting } from './setting-owners.js';
import {
  checkFileToStore,
  parseSharedFile,
  printClusterSettings,
  withMessageShards,
  withoutBridges,
  withSharedFile,
} from './shared-file.js';

const directory = mkdtempSync(join(tmpdir(), 'shared-file-'));
afterAll(() => rmSync(directory, { recursive: true }));

const own = (...set: string[]) => loadConfig({ set, environment: { settings: {}, noColor: true, debug: false } });
const file = (text: string, secrets?: string[]) => ({ name: 'cluster.toml', text, secrets });
const BRIDGE = '[bridges.cloud]\nurl = "mqtts://mqtt.example.com"\nusername = "plant7"\nout = ["a/#"]\n';

it('names only settings that exist, and every secret among them belongs to the node or is a hash', () => {
  const keys = allSettings().map(({ path }) => path.join('.'));
  const unknown = CLUSTER_SETTINGS.filter((one) => !keys.some((key) => isAmong(key, [one])));
  expect(unknown).toEqual([]);
  const secrets = allSettings().filter(({ secret, path }) => secret && isClusterSetting(path.join('.')));
  expect(secrets.map(({ path }) => path.join('.'))).toEqual([
    'mqtt.auth.users',
    'bridges.NAME.password',
    'bridges.NAME.headers',
  ]);
});

it('takes cluster settings only from the file, and node settings only from the node', () => {
  const node = own(
    'journal.retention=5s',
    'mqtt.acl.rules=allow all #',
    'streams.s.filter=s/#',
    'mqtt.limits.max_connections=7',
  );
  const shared = withSharedFile(node, file('[mqtt.acl]\nrules = ["allow all a/#"]'));
  expect(shared.config).toEqual(own('mqtt.acl.rules=allow all a/#', 'mqtt.limits.max_connections=7').config);
  expect(shared.origins.get('mqtt.acl.rules')).toBe('cluster.toml:2');
  expect(overriddenSettings(node, shared.config)).toEqual(['journal.retention', 'mqtt.acl.rules', 'streams.s.filter']);
});

it.each([
  ['data_path = "/x"', /:1: data_path belongs to each node/],
  ['mqtt.limits.max_node_queued_size = "1GiB"', /max_node_queued_size belongs to each node/],
  ['mqtt.plugins = ["a.js"]', /belongs to each node/],
  ['journal.retension = "1d"', /did you mean/i],
  ['bridges.a.password = "hunter2"', /is a secret.*ROBUSTMQ_BRIDGES__A__PASSWORD/],
  ['bridges.a.headers = { authorization = "hunter2" }', /is a secret/],
  ['bridges.a.url = "mqtt://ann:hunter2@host"', /seems to contain a secret/],
  ['bridges.a.url = ["https://host/a", "https://host/a?token=hunter2"]', /seems to contain a secret/],
  ['bridges.a.url = "https://hooks.slack.com/services/T0/B0/hunter2"', /seems to contain a secret/],
  ['bridges.a.url = "https://host/webhook/hunter2hunter2hunter2"', /seems to contain a secret/],
  ['mqtt.acl.http.url = "https://host/check?key=hunter2"', /ROBUSTMQ_MQTT__ACL__HTTP__URL/],
  ['# password = "hunter2"', /a comment seems to contain a secret/],
  ['bridges.a.url = "mqtt://host"  # was "mqtt://ann:hunter2@host"', /a comment seems/],
])('refuses %s, without quoting a secret', (text, problem) => {
  expect(() => parseSharedFile(file(text))).toThrow(problem);
  expect(() => parseSharedFile(file(text))).not.toThrow('hunter2');
});

it('accepts hashes, paths, plain URLs and filters with #', () => {
  const text = `# The password is on the nodes.\nmqtt.auth.users.ann = "scrypt$1$1$1$a$b"\nmqtt.auth.password_file = "/p"
bridges.a.url = "http://host/api/v2/alarms"\nbridges.a.out = ["a/#"]  # all`;
  expect(parseSharedFile(file(text))).toHaveLength(4);
});

it("adds the node's secrets, and names those that it lacks", () => {
  const node = own('bridges.cloud.password=hunter2', 'bridges.other.password=x');
  expect([node.config.bridges, node.hasSharedSettings, node.warnings?.length]).toEqual([{}, false, 2]);
  const shared = withSharedFile(node, file(BRIDGE));
  expect(shared).toMatchObject({ secrets: ['bridges.cloud.password'], missingSecrets: [], warnings: [] });
  expect(shared.config.bridges).toEqual({
    cloud: expect.objectContaining({ password: 'hunter2', username: 'plant7' }),
  });
  expect(withSharedFile(own(), file(BRIDGE, [...shared.secrets])).missingSecrets).toEqual(shared.secrets);
  const withoutUrl = withSharedFile(own(), file('bridges.hook.out = "a/#"'));
  expect([withoutUrl.missingSecrets, withoutUrl.config.bridges['hook']?.url]).toEqual([['bridges.hook.url'], []]);
  expect(JSON.stringify([clusterChanges(node, shared), [...recordedSettings(shared.config)]])).not.toContain('hunter2');
});

it('uses the secret URL of a login service only if the revision needs it', () => {
  const node = own('mqtt.acl.http.url=https://host/check?key=hunter2');
  expect(withSharedFile(node, file('')).secrets).toEqual(['mqtt.acl.http.url']);
  expect(withSharedFile(node, file('', [])).config.mqtt.acl.http.url).toBeUndefined();
  expect(withSharedFile(own(), file('', ['mqtt.acl.http.url'])).missingSecrets).toEqual(['mqtt.acl.http.url']);
});

it.each([
  ['', true],
  ['# nothing\n', true],
  ['data_path = "/x"\nmqtt.limits.max_connections = 5', false],
  ['mqtt.acl.rules = []', true],
  ['mqtt.plugins = ["a.js"]', true],
])('the file %j has shared settings: %s', (text, expected) => {
  writeFileSync(join(directory, 'a.toml'), text);
  expect(loadConfig({ file: join(directory, 'a.toml') }).hasSharedSettings).toBe(expected);
});

it('prints the cluster settings so that another node reads the same', () => {
  const inherited = ['journal.retention=1234ms', 'queues.q.filter="a b/#"'];
  const node = own(...inherited, 'mqtt.acl.default=deny', 'mqtt.limits.max_connections=7');
  const { config } = withSharedFile(own(), file(printClusterSettings(node, ['mqtt.acl'])));
  expect(config).toEqual(own(...inherited).config);
});

it('describes changes, and finds the stricter ones', () => {
  const before = own(
    'mqtt.acl.rules=allow all a,allow all b',
    'streams.s.filter=s',
    'journal.retention_total_size=1GiB',
  );
  const after = withSharedFile(
    before,
    file(`journal.retention = "1d"\nmqtt.acl = { rules = ["allow all a"], default = "deny" }\n${BRIDGE}`),
  );
  expect(clusterChanges(before, after)).toEqual([
    { type: 'changed', key: 'journal.retention', before: '"7d"', after: '"1d"' },
    { type: 'changed', key: 'journal.retention_total_size', before: '"1GiB"', after: '"0B"' },
    { type: 'removed', key: 'mqtt.acl.rules', before: '["allow all b"]' },
    { type: 'changed', key: 'mqtt.acl.default', before: '"deny-with-rules"', after: '"deny"' },
    { type: 'removed', key: 'streams.s' },
    { type: 'added', key: 'bridges.cloud' },
  ]);
  expect(stricterSettings(before.config, after.config)).toEqual(['journal.retention_ms', 'mqtt.acl.default']);
  expect(stricterSettings(after.config, before.config)).toEqual(['journal.retention_total_bytes']);
});

it('removes the bridges of a file', () => {
  const { names, text } = withoutBridges(`journal.retention = "1d"\n${BRIDGE}`);
  expect([names, withSharedFile(own(), file(text)).config]).toEqual([['cloud'], own('journal.retention=1d').config]);
});

it.each([
  [`${BRIDGE}# authorization = "Bearer hunter2"`, 'CLOUD__HEADERS__AUTHORIZATION'],
  [`${BRIDGE}notify = true #password: hunter2`, 'CLOUD__PASSWORD'],
  [`${BRIDGE}# was mqtt://ann:hunter2@host`, 'CLOUD__URL'],
  ['bridges.a.url = "https://host/hunter2Zk9Lw-4RfVn8sYc1H_pD6gJ"', 'A__URL'],
])('only warns of %j, and names the variable', (text, variable) => {
  const warnings = checkFileToStore(file(text));
  expect(warnings).toEqual([expect.stringContaining(`ROBUSTMQ_BRIDGES__${variable}`)]);
  expect(warnings.join()).not.toContain('hunter2');
});

it('takes a path of plain words for no secret', () => {
  expect(checkFileToStore(file('bridges.a.url = "https://host/receiveTelemetryEvents" # Basic settings'))).toEqual([]);
  expect(() => checkFileToStore(file('bridges.a.url = "https://host/qZkLwRfVnsYcHpDgJeUaK"'))).toThrow('secret');
});

const numbered = (line: (n: number) => string): string => Array.from({ length: 500 }, (_, n) => line(n)).join('\n');

it.each([
  ['a deep key', `quotas.${'a.'.repeat(3000)}a = 1`, /^cluster.toml: .*more than 16 levels/],
  ['a large file', '['.repeat(300_000), /larger than 256 ?KiB/],
  [
    'a mistyped table',
    `[mqtt.auth.clientids]\n${numbered((n) => `p${n} = "p"`)}`,
    /^.*500 entries; did you mean \[mqtt.auth.client_ids\]\?$/,
  ],
  ['many unknown keys', numbered((n) => `key${n} = 1`), /unknown setting key99\n {2}and 400 more$/],
])('refuses %s briefly', (_, text, problem) => {
  expect(() => checkFileToStore(file(text))).toThrow(problem);
});

it.each(['# ours\n', '# ours\nmqtt.cluster.message_shards = 2', '# ours\nmqtt.acl.rules = []', 'mqtt = { acl = {} }'])(
  'sets the message shards in %j',
  (text) => {
    const edited = withMessageShards(text, 4);
    expect(withSharedFile(own(), file(edited)).config.mqtt.cluster.message_shards).toBe(4);
    expect(edited.includes('# ours')).toBe(text.includes('# ours'));
  },
);

it.each(['aB3_dE5-gH7_jK9-mN1_pQ3x', 'receiveTelemetryEvents'])(
  'lets a node have only the URL /%s of a bridge',
  (path) => {
    const url = `https://example.com/${path}`;
    const { secrets, missingSecrets } = withSharedFile(
      own(`bridges.erp.url=${url}`),
      file('bridges.erp.out = ["a/#"]'),
    );
    expect([secrets, missingSecrets]).toEqual([['bridges.erp.url'], []]);
  },
);
