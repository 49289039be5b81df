// Upgrades of the Helm chart, which looks up the installed release. A stand-in for the Kubernetes API serves its objects.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from '@jest/globals';
import { type Document, parseAllDocuments } from 'yaml';
import { itWith } from '../src/it-with.js';
import { CHART, renderChart } from '../src/pods.js';
import { repositoryRoot } from '../src/server-process.js';

const it = itWith('helm', 'upgrades of the Helm chart');
const KINDS = {
  '/apis/apps/v1': ['StatefulSet', 'Deployment'],
  '/apis/policy/v1': ['PodDisruptionBudget'],
  '/apis/autoscaling/v2': ['HorizontalPodAutoscaler'],
  '/api/v1': ['Secret', 'ConfigMap', 'Service'],
};
const GROUPS = Object.keys(KINDS).flatMap((path) => {
  const [, , name, version] = path.split('/');
  return version ? { name, versions: [{ groupVersion: `${name}/${version}`, version }] } : [];
});
const pluralOf = (kind: string) => `${kind.toLowerCase()}s`;
type Objects = readonly ReturnType<Document['toJS']>[];

/** Returns the objects after an upgrade. */
async function render(installed: string | Objects, values: string): Promise<Objects> {
  const owner = { 'meta.helm.sh/release-name': 'robustmq', 'meta.helm.sh/release-namespace': 'iot' };
  const objects = (typeof installed === 'string' ? renderChart(installed).objects : installed).map((one) => ({
    ...one,
    metadata: {
      ...one.metadata,
      annotations: { ...one.metadata.annotations, ...owner },
      labels: { 'app.kubernetes.io/managed-by': 'Helm' },
    },
  }));
  const responses = new Map<string, object>([
    ['/version', { major: '1', minor: '34', gitVersion: 'v1.34.0' }],
    ['/api', { kind: 'APIVersions', versions: ['v1'] }],
    ['/apis', { kind: 'APIGroupList', groups: GROUPS }],
  ]);
  for (const [path, kinds] of Object.entries(KINDS)) {
    const resources = kinds.map((kind) => ({ kind, name: pluralOf(kind), namespaced: true }));
    responses.set(path, { kind: 'APIResourceList', groupVersion: path.replace(/^\/apis?\//, ''), resources });
    for (const one of objects) responses.set(`${path}/namespaces/iot/${pluralOf(one.kind)}/${one.metadata.name}`, one);
  }
  await using api = createServer(({ url = '' }, response) => {
    const found = responses.get(url.replace(/\?.*/, ''));
    response.writeHead(found ? 200 : 404, { 'content-type': 'application/json', connection: 'close' });
    response.end(
      JSON.stringify(found ?? { kind: 'Status', apiVersion: 'v1', status: 'Failure', reason: 'NotFound', code: 404 }),
    );
  }).listen(0, '127.0.0.1');
  await once(api, 'listening');
  const home = await mkdtemp(join(tmpdir(), 'robustmq-chart-'));
  await using _home = { [Symbol.asyncDispose]: () => rm(home, { recursive: true }) };
  await writeFile(join(home, 'values.yaml'), values);
  const server = `http://127.0.0.1:${(api.address() as AddressInfo).port}`;
  const flags = [
    '--dry-run=server',
    '--disable-openapi-validation',
    '--kube-apiserver',
    server,
    '--namespace',
    'iot',
    '--values',
    join(home, 'values.yaml'),
  ];
  const options = { cwd: repositoryRoot, env: { PATH: process.env['PATH'], HOME: home } };
  const { stdout } = await promisify(execFile)('helm', ['template', 'robustmq', CHART, ...flags], options);
  return parseAllDocuments(stdout).flatMap((one) => one.toJS() ?? []);
}

/** Returns the number of pods of each workload after an upgrade. */
async function upgrade(installed: string | Objects, values: string): Promise<Record<string, number>> {
  const workloads = (await render(installed, values)).filter((one) => KINDS['/apis/apps/v1'].includes(one?.kind));
  return Object.fromEntries(workloads.map(({ metadata, spec }) => [metadata.name, spec.replicas]));
}

const JOIN = 'join: { enabled: true }';
const PLAINTEXT = 'settings: { grpc: { tls: { from_secret: false } } }';
const FIVE_IDS = 'nodeIds: [1, 2, 3, 4, 5]';
const SPLIT =
  'join: { enabled: true, replicas: 5 }\nsplit: { enabled: true, journal: { replicas: 4 }, broker: { replicas: 8 } }';

it('an omitted number of pods stays, also when autoscaling begins, and a given one applies', async () => {
  const pods = { 'robustmq-meta': 5, 'robustmq-journal': 4, 'robustmq-broker': 8 };
  expect(await upgrade(SPLIT, `${JOIN}\nsplit: { enabled: true }`)).toEqual(pods);
  expect(await upgrade(SPLIT, `${JOIN}\nsplit: { enabled: true, broker: { autoscaling: { enabled: true } } }`)).toEqual(
    pods,
  );
  expect(await upgrade(SPLIT, SPLIT.replace('4', '3'))).toEqual({ ...pods, 'robustmq-journal': 3 });
});

it('omitted ids drop no pod', async () => {
  await expect(upgrade(FIVE_IDS, '')).rejects.toThrow(
    'robustmq has 5 pods, and this upgrade would leave 3. Set nodeIds',
  );
  expect(await upgrade(FIVE_IDS, 'nodeIds: [1, 2, 3, 4]')).toEqual({ robustmq: 4 });
});

/** A release of the chart of 0.14.0, whose settings had no default for TLS. */
const earlier = (values: string): Objects =>
  JSON.parse(JSON.stringify(renderChart(values).objects).replaceAll(/\[grpc\.tls\]\\n *from_secret = true/g, ''));

it('the pods use TLS and admit no anonymous client, unless the values say otherwise', () => {
  const fileOf = (values: string) => renderChart(values).settings.data['robustmq-0.toml'];
  expect(fileOf('')).toMatch(/from_secret = true.*anonymous = "nowhere"/s);
  const own = 'settings: { grpc: { tls: { from_secret: false } }, mqtt: { auth: { anonymous: loopback } } }';
  expect(fileOf(own)).toMatch(/from_secret = false.*anonymous = "loopback"/s);
});

it('an upgrade does not turn TLS on beside pods without it', async () => {
  const step = 'Set settings.grpc.tls.from_secret to false';
  for (const installed of [earlier(''), PLAINTEXT]) await expect(upgrade(installed, '')).rejects.toThrow(step);
  await expect(upgrade(earlier(''), JOIN)).rejects.toThrow(step);
  await expect(upgrade(`${JOIN}\n${PLAINTEXT}`, JOIN)).rejects.toThrow(step);
  expect(await upgrade(earlier(''), PLAINTEXT)).toEqual({ robustmq: 3 });
  expect(await upgrade(earlier(''), PLAINTEXT.replace('false', 'true'))).toEqual({ robustmq: 3 });
  expect(await upgrade(earlier(JOIN), JOIN)).toEqual({ robustmq: 3 });
  const single = 'nodeIds: [1]\nfounders: [1]';
  expect(await upgrade(earlier(single), single)).toEqual({ robustmq: 1 });
}, 60_000);

it('a move to join keeps the pods', async () => {
  expect(await upgrade(FIVE_IDS, JOIN)).toEqual({ robustmq: 5 });
  const reused = `join: { enabled: true, replicas: 3 }\n${PLAINTEXT}`;
  await expect(upgrade(FIVE_IDS, reused)).rejects.toThrow('Set join.replicas');
});

it('a release cannot leave join', async () => {
  await expect(upgrade(JOIN, '')).rejects.toThrow('this release uses join');
});

it.each([
  ['settings: { start: { deadline_ms: 3600000 } }', 'the setting deadline_ms'],
  ['settings: { mqtt: { topics: { streams: ["a a/#"] } } }', 'the setting streams'],
  ['split: { enabled: true, broker: { settings: { kafka: { partitions: ["a=2"] } } } }', 'the setting partitions'],
  ['env: [{ name: ROBUSTMQ_JOURNAL__RETENTION_MS, value: "5" }]', 'ROBUSTMQ_JOURNAL__RETENTION_MS'],
  ['env: [{ name: ROBUSTMQ_MQTT__TOPICS__STREAMS, value: "a a/#" }]', 'ROBUSTMQ_MQTT__TOPICS__STREAMS'],
])('refuses %s, with which no pod would start', async (values, name) => {
  await expect(upgrade('', values)).rejects.toThrow(name);
});

it('accepts current settings that resemble refused ones', async () => {
  const settings = `settings:
  mqtt: { topics: { streams: [] } }
  kafka: { topics: { a: { partitions: 2 } } }
  queues: { jobs_ms: { filter: a } }
  bridges: { b: { headers: { delay_ms: "5" } } }
env: [{ name: ROBUSTMQ_MQTT__TOPICS__STREAMS, value: "[]" }]`;
  expect(await upgrade('', settings)).toEqual({ robustmq: 3 });
});

it('split.meta.replicas is ignored, with a warning', async () => {
  const values = 'join.enabled=true,split.enabled=true,split.meta.replicas=5';
  const install = ['install', 'robustmq', CHART, '--dry-run=client', '--set', values];
  const { stdout } = await promisify(execFile)('helm', install, { cwd: repositoryRoot });
  expect(stdout).toContain('split.meta.replicas is ignored. Set the number of metadata nodes with join.replicas.');
});

/** Changes an object, as kubectl or a controller does. */
function edited(objects: Objects, kind: string, edit: (one: Objects[number]) => unknown): Objects {
  const copy = structuredClone(objects);
  edit(copy.find((one) => one.kind === kind));
  return copy;
}
const scaled = (objects: Objects, kind: string, replicas: number) =>
  edited(objects, kind, ({ spec }) => Object.assign(spec, { replicas }));

it('with autoscaling, an upgrade neither adds nor removes replicas, because a removal leaves one broker', async () => {
  const values = `${JOIN}\nsplit: { enabled: true, broker: { autoscaling: { enabled: true } } }`;
  const next = async (objects: Objects) => (await upgrade(scaled(objects, 'Deployment', 9), values))['robustmq-broker'];
  expect(await next(renderChart(values).objects)).toBeUndefined();
  const enabled = await render(SPLIT, values);
  expect(await next(enabled)).toBe(9);
  const applied = (owned: object) => {
    const managedFields = [{ manager: 'helm', operation: 'Apply', fieldsV1: { 'f:spec': owned } }];
    return edited(enabled, 'Deployment', ({ metadata }) => Object.assign(metadata, { managedFields }));
  };
  expect([await next(applied({ 'f:replicas': {} })), await next(applied({}))]).toEqual([9, undefined]);
});

it('kubectl scale removes no voter, and an existing cluster never gets bootstrap', async () => {
  const one = 'join: { enabled: true, replicas: 1 }';
  const bootstraps = async (objects: Objects) => JSON.stringify(await render(objects, one)).includes('bootstrap');
  const shrunk = scaled(renderChart(JOIN).objects, 'StatefulSet', 1);
  expect(await upgrade(shrunk, JOIN)).toEqual({ robustmq: 3 });
  const starting = await render([], one);
  const ready = edited(starting, 'StatefulSet', (set) => Object.assign(set, { status: { readyReplicas: 1 } }));
  expect([await bootstraps(shrunk), await bootstraps(starting), await bootstraps(ready)]).toEqual([false, true, false]);
});
