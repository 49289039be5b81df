// The Helm chart and docs/kubernetes.md: the rendered objects match the server, and their pods form a cluster although
// their addresses change.

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import mqtt from 'mqtt';
import { parse as parseToml } from 'smol-toml';
import { cleanUp, cleanups, connect, DASHBOARD } from '../src/clients.js';
import { itWith } from '../src/it-with.js';
import { blocksIn, commandsIn } from '../src/manual.js';
import { CHART, dockerfile, helm, type Pod, Pods, renderChart } from '../src/pods.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';

const it = itWith('helm', 'the Helm chart');
const PAGE = 'docs/kubernetes.md';
const COMMANDS = [PAGE, 'docs/reference/installation.md', 'docs/reference/explicit-ids.md'].flatMap((page) =>
  commandsIn(repositoryRoot, page),
);
const commandWith = (text: string) => COMMANDS.find((line) => line.includes(text)) ?? '';

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-pods-'));
});
afterEach(async () => {
  await cleanUp();
  await rm(directory, { recursive: true, force: true });
});

it("the chart passes helm lint, has the server's version, and is installed by the manual's command", async () => {
  expect(helm(['lint', '--strict', CHART])).toContain('0 chart(s) failed');
  const { version } = JSON.parse(await readFile(join(repositoryRoot, 'package.json'), 'utf8'));
  const [, , ...args] = commandWith('helm install').split(' ');
  expect(helm(['template', ...args])).toContain(`image: "REGISTRY/robustmq:${version}"`);
});

it('misspelled and contradictory values are rejected', () => {
  expect(() => renderChart('backup: { enable: true }')).toThrow('enable');
  expect(() => renderChart('backup: { s3: bucket }')).toThrow('s3');
  expect(() => renderChart('nodeIds: [1]')).toThrow('founders lists more nodes than nodeIds');
});

it('the Service can expose HTTP on any port, and exposes QUIC as UDP', () => {
  const values = 'service: { ports: { http: 80, quic: 14567 } }\nsettings: { http: { bind: "[::]:9090" } }';
  const { clients, set } = renderChart(values);
  expect(clients.spec.ports).toContainEqual({ name: 'http', port: 80, targetPort: 'http', protocol: 'TCP' });
  expect(clients.spec.ports).toContainEqual({ name: 'quic', port: 14567, targetPort: 'quic', protocol: 'UDP' });
  expect(set.spec.template.spec.containers[0].ports.filter(({ name }) => /http|quic/.test(name))).toEqual([
    { name: 'quic', containerPort: 14567, protocol: 'UDP' },
    { name: 'http', containerPort: 9090 },
  ]);
});

it('a pod waits for full replication before it stops, and still has time to shut down', () => {
  const { containers, terminationGracePeriodSeconds } = renderChart().set.spec.template.spec;
  expect(containers[0].lifecycle?.preStop.exec.command.join(' ')).toMatch(/^timeout 300 .* until .* stop --when-safe/);
  expect(terminationGracePeriodSeconds).toBe(330);
  expect(renderChart('replicationWaitSeconds: 0').set.spec.template.spec.containers[0].lifecycle).toBeUndefined();
});

it('the server accepts the rendered settings', async () => {
  const example = blocksIn(repositoryRoot, PAGE).find(({ language }) => language === 'yaml')?.text;
  const single = 'nodeIds: [1]\nfounders: [1]\nsettings: { meta: { disk_reserve_size: 100MiB } }';
  const tables = `settings:
  start: { deadline: 5m }
  queues: { workers: { filter: "jobs/#", max_deliveries: 5, retry_delay: "off" } }
  streams: { sensors: { filter: "sensors/#", retention: 30d, max_size: 50GiB } }`;
  for (const values of [example, single, tables]) {
    const file = join(directory, 'settings.toml');
    await writeFile(file, renderChart(values).settings.data['robustmq-0.toml'] ?? '');
    const env = { ROBUSTMQ_GRPC__SECRET: 'a long random text' };
    const { code, stderr } = await runCommand(['config', 'check', '--config', file], { env, cwd: directory });
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  }
});

it('with join, no pod has a node id, and the brokers are a Deployment that can scale', async () => {
  const values = blocksIn(repositoryRoot, PAGE).find(({ text }) => text.includes('autoscaling'))?.text ?? '';
  const { objects, settings } = renderChart(values, 'robustmq-meta');
  const kinds = objects.filter(({ metadata }) => metadata.name === 'robustmq-broker').map(({ kind }) => kind);
  expect(kinds.sort()).toEqual(['Deployment', 'HorizontalPodAutoscaler', 'PodDisruptionBudget']);
  const deployment = objects.find(({ kind }) => kind === 'Deployment');
  expect(deployment).not.toHaveProperty('spec.replicas');
  expect(deployment).toHaveProperty('spec.template.spec.containers.0.args.2', '/etc/robustmq/robustmq-broker-0.toml');
  expect(JSON.stringify(deployment)).toContain('{"name":"data","emptyDir":{}}');
  expect(Object.values(settings.data).join()).not.toMatch(/node_id|peers/);
  const text = settings.data['robustmq-broker-0.toml'] ?? '';
  const list = [0, 1, 2].map((pod) => `robustmq-meta-${pod}.robustmq-nodes:1228`);
  expect(parseToml(text)).toMatchObject({ join: list, roles: ['broker'], journal: { replication_factor: 3 } });
  const file = join(directory, 'settings.toml');
  await writeFile(file, text);
  const env = { ROBUSTMQ_GRPC__SECRET: 'a long random text' };
  const { code, stderr } = await runCommand(['config', 'check', '--config', file], { env, cwd: directory });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(() => renderChart(values.replace('true', 'false'))).toThrow('autoscaling needs join.enabled');
});

it('the backup pod gets a volume unless it writes to S3, and is not selected as a server', () => {
  expect(renderChart().backup).toBeUndefined();
  const { backup, backupClaim, clients } = renderChart('backup: { enabled: true }');
  expect(backupClaim).toBeDefined();
  expect(backup?.metadata.labels).not.toMatchObject(clients.spec.selector);
  const toS3 = renderChart('backup: { enabled: true, s3: "s3://bucket/mq" }');
  expect(toS3.backupClaim).toBeUndefined();
  expect(toS3.backup?.spec.containers[0].args.slice(0, 2)).toEqual(['backups', 'add']);
  expect(toS3.backup?.spec.containers[0].args).toEqual(expect.arrayContaining(['--to=s3://bucket/mq', '--keep=7']));
});

const ANONYMOUS = 'settings: { mqtt: { auth: { anonymous: loopback } } }\n';
const objectOf = (kind: string, values: string) => renderChart(values).objects.find((one) => one.kind === kind);

it('a Job binds the backup claim, under a new name whenever its pod changes', () => {
  const job = objectOf('Job', 'backup: { enabled: true }');
  expect(job).toHaveProperty('spec.template.spec.volumes.0.persistentVolumeClaim.claimName', 'robustmq-backup');
  expect(objectOf('Job', 'backup: { enabled: true }\nimage: { tag: next }')?.metadata.name).not.toBe(
    job?.metadata.name,
  );
  expect(objectOf('Job', 'backup: { enabled: true, volume: { existingClaim: mine } }')).toBeUndefined();
});

it('the common values reach every object and pod, and change no immutable field', () => {
  const values = `
    backup: { enabled: true }
    commonLabels: { team: iot }
    commonAnnotations: { owner: ops }
    podLabels: { tier: "1", app.kubernetes.io/component: other }
    podAnnotations: { mesh: "false" }
    serviceAccount: { create: true, annotations: { identity: s3 } }
    podSecurityContext: { runAsUser: 2000, fsGroup: null }
    securityContext: { readOnlyRootFilesystem: false }
    updateStrategy: { type: OnDelete }
    podMonitor: true
    podMonitorLabels: { release: prometheus }`;
  const { objects, set, backup, clients } = renderChart(values);
  for (const { metadata } of objects)
    expect(metadata).toMatchObject({ labels: { team: 'iot' }, annotations: { owner: 'ops' } });
  for (const pod of [set.spec.template, backup]) {
    expect(pod?.metadata).toMatchObject({ labels: { team: 'iot', tier: '1' }, annotations: { mesh: 'false' } });
    expect(pod?.spec).toMatchObject({
      serviceAccountName: 'robustmq',
      securityContext: { runAsUser: 2000, runAsNonRoot: true },
      containers: [{ securityContext: { readOnlyRootFilesystem: false, allowPrivilegeEscalation: false } }],
    });
    expect(pod?.spec.securityContext).not.toHaveProperty('fsGroup');
  }
  const { selector, volumeClaimTemplates } = renderChart().set.spec;
  expect(set.spec).toEqual(
    expect.objectContaining({ selector, volumeClaimTemplates, updateStrategy: { type: 'OnDelete' } }),
  );
  expect(clients.spec.selector).toEqual(selector.matchLabels);
  for (const [partition, given] of ['', 'updateStrategy: { rollingUpdate: { partition: 1 } }'].entries())
    expect(renderChart(given).set.spec).toMatchObject({
      updateStrategy: { type: 'RollingUpdate', rollingUpdate: { partition } },
    });
  expect(set.spec.template.metadata.labels).toMatchObject(selector.matchLabels);
  expect(objectOf('ServiceAccount', values)).toHaveProperty('metadata.annotations.identity', 's3');
  expect(objectOf('PodMonitor', values)).toHaveProperty('metadata.labels.release', 'prometheus');
});

it('the reused values of a chart without the common values render their defaults', () => {
  const names =
    'commonLabels commonAnnotations podLabels podAnnotations serviceAccount podSecurityContext securityContext updateStrategy';
  expect(renderChart(names.replace(/(\w+) ?/g, '$1: null\n'))).toEqual(renderChart());
});

it.each([
  ['settings: { kafka: { bind: "[::]:9094" } }', 'robustmq-0.robustmq-nodes.iot.svc:9094'],
  ['settings: { kafka: { bind: "[::]:9092", advertise: "mq:1" } }', 'mq:1'],
  ['settings: { kafka: { bind: "127.0.0.1:9092" } }', undefined],
  ['settings: { kafka: { bind: "[::]:9092" } }\nnodeIds: [1]\nfounders: [1]', undefined],
])('with %j, kafka.advertise is %s', (values, advertise) => {
  const { kafka } = parseToml(renderChart(values).settings.data['robustmq-0.toml'] ?? '');
  expect(kafka).toEqual({ bind: expect.any(String), advertise });
});

it('the objects match each other, and the ports and directories of the server', async () => {
  const { service, clients, budget, settings, set } = renderChart();
  const { template, selector, volumeClaimTemplates } = set.spec;
  const [container] = template.spec.containers;
  // Otherwise pod 1 would wait until pod 0 is ready, and pod 0 for the name of pod 1.
  expect(set.spec).toMatchObject({ podManagementPolicy: 'Parallel', serviceName: service.metadata.name });
  expect(service.spec).toMatchObject({ clusterIP: 'None', publishNotReadyAddresses: true });
  const { labels } = template.metadata;
  for (const chosen of [
    service.spec.selector,
    clients.spec.selector,
    selector.matchLabels,
    budget.spec.selector.matchLabels,
  ])
    expect(chosen).toEqual(labels);
  expect(budget.spec.maxUnavailable).toBe(1);

  await writeFile(join(directory, 'settings.toml'), settings.data['robustmq-0.toml'] ?? '');
  const { stdout } = await runCommand(['config', 'print', '--config', 'settings.toml'], {
    env: { ROBUSTMQ_GRPC__SECRET: 'a long random text' },
    cwd: directory,
  });
  const listens = [...stdout.matchAll(/^(?:# )?bind = "(.*):(\d+)"/gm)].map(([, host, port]) => [Number(port), host]);
  const hosts = Object.fromEntries(listens);
  const published = [...service.spec.ports, ...clients.spec.ports].map(({ port }) => port);
  const probed = container.ports.map(({ containerPort }) => containerPort);
  for (const port of [...published, ...probed])
    expect([port, hosts[port]]).toEqual([port, expect.stringMatching(/^(0\.0\.0\.0|\[::\])$/)]);
  expect(published).toEqual([1228, 1883, 8083]);

  const names = Array.from({ length: set.spec.replicas }, (_, pod) => `${set.metadata.name}-${pod}`);
  expect(Object.keys(settings.data)).toEqual(names.map((name) => `${name}.toml`));
  const peers = Object.fromEntries(names.map((name, pod) => [pod + 1, `${name}.${service.metadata.name}:1228`]));
  for (const [pod, text] of Object.values(settings.data).entries())
    expect(parseToml(text)).toMatchObject({ node_id: pod + 1, meta: { peers } });

  const [data] = volumeClaimTemplates;
  const mount = container.volumeMounts.find(({ name }) => name === data?.metadata.name);
  expect(dockerfile()).toContain(`ROBUSTMQ_DATA_PATH=${mount?.mountPath}\n`);
  // The image's user must own the volume.
  expect(template.spec.securityContext).toMatchObject({ runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 });
  expect(template.spec.terminationGracePeriodSeconds).toBeGreaterThan(20); // shutdown.deadline
});

(process.platform === 'linux' ? it : test.skip)(
  'the pods form a cluster that survives a new address, a crash of all pods and a lost volume, and can be backed up',
  async () => {
    const manifest = renderChart(`${ANONYMOUS}backup: { enabled: true }`);
    const [container] = manifest.set.spec.template.spec.containers;
    await using pods = new Pods(manifest, directory);
    const probe = async ({ address }: Pod, { httpGet: { path, port } }: typeof container.livenessProbe) => {
      const number = container.ports.find(({ name }) => name === port)?.containerPort;
      return (await fetch(`http://${address}:${number}${path}`)).status;
    };
    const first = await pods.start(0);
    await first.server.waitFor(({ msg }) => msg.includes('waiting for'));
    expect(await probe(first, container.livenessProbe)).toBe(200);
    expect(await probe(first, container.readinessProbe)).toBe(503);

    const others = [await pods.start(1), await pods.start(2)];
    await Promise.all([first, ...others].map(({ server }) => server.ready()));
    for (const pod of [first, ...others]) expect(await probe(pod, container.readinessProbe)).toBe(200);
    const urlOf = ({ address }: Pod) => `mqtt://${address}:1883`;
    const dashboard = await connect(urlOf(first), DASHBOARD);
    await dashboard.subscribeAsync('plant/#', { qos: 1 });
    await dashboard.endAsync();

    const preStop = ['stop', '--when-safe', '--config', join(directory, 'robustmq-1.toml')];
    // Like the hook, repeat the command if the metadata does not respond in time.
    let stopped = await pods.exec(1, preStop);
    for (let attempt = 0; stopped.code === 69 && attempt < 5; attempt++) stopped = await pods.exec(1, preStop);
    expect(stopped).toEqual({ code: 0, stdout: expect.stringContaining('stopped'), stderr: expect.any(String) });
    await pods.end(1, 'SIGTERM');
    const moved = await pods.start(1);
    await moved.server.ready();
    const publish = async (pod: Pod, payload: string) => {
      const feed = await connect(urlOf(pod), { clientId: 'feed', reconnectPeriod: 0 });
      await feed.publishAsync('plant/press', payload, { qos: 1 });
      await feed.endAsync();
    };
    await publish(moved, 'at another address');

    await Promise.all([0, 1, 2].map((pod) => pods.end(pod, 'SIGKILL')));
    const back = [await pods.start(2), await pods.start(0), await pods.start(1)] as const;
    await Promise.all(back.map(({ server }) => server.ready()));
    await publish(back[2], 'after all were gone');
    const again = mqtt.connect(urlOf(back[0]), DASHBOARD);
    cleanups.push(() => again.endAsync(true).catch(() => {}));
    const got: string[] = [];
    await new Promise<void>((resolve) => {
      again.on('message', (_topic, payload) => {
        got.push(payload.toString());
        if (got.length === 2) resolve();
      });
    });
    expect(got).toEqual(['at another address', 'after all were gone']);

    expect(await pods.backUp()).toEqual({
      code: 0,
      stdout: expect.stringContaining('.json'),
      stderr: expect.any(String),
    });

    await pods.lose(1);
    const remove = () => pods.exec(0, commandWith('nodes delete').split('robust-server ')[1]?.split(' ') ?? []);
    // As the manual says, the command may be retried. It exits with 69 if the cluster is briefly unavailable.
    const retry = (result: Awaited<ReturnType<typeof remove>>) => (result.code === 69 ? remove() : result);
    const removal = remove().then(retry).then(retry);
    const replaced = renderChart(`${ANONYMOUS}nodeIds: [${/nodeIds=\{(.*)\}/.exec(commandWith('nodeIds='))?.[1]}]`);
    expect(replaced.set).toEqual(manifest.set); // the other pods are not restarted
    // The kubelet restarts the pod, which exits until node 2 is removed from the membership.
    for (let hasJoined = false; !hasJoined; ) {
      const { server } = await pods.start(1, replaced.settings.data['robustmq-1.toml']);
      const joined = server.waitFor(({ msg }) => msg === 'this node is a voting member now');
      hasJoined = await joined.then(Boolean, () => false);
      if (!hasJoined) expect(server.text).toContain('is the address of node 2');
    }
    expect(await removal).toMatchObject({ code: 0 });
  },
  600_000,
);

const SPLIT = `split: { enabled: true, journal: { storage: { size: 200Gi } }, broker: { nodeIds: [201, 202] } }
zones: { spread: required }`;
const ROLES = ['meta', 'journal', 'broker'];

it('each split role has its own pods, disruption budget and zone constraint, and only brokers get clients', () => {
  for (const role of ROLES) {
    const { set, budget, service, clients, settings } = renderChart(SPLIT, `robustmq-${role}`);
    const { metadata, spec } = set.spec.template;
    const selector = { matchLabels: metadata.labels };
    expect(metadata.labels).toEqual({ ...service.spec.selector, 'robustmq/role': role });
    expect(clients.spec.selector).toEqual({ ...metadata.labels, 'robustmq/role': 'broker' });
    expect([set.spec.selector, budget.spec]).toEqual([selector, { maxUnavailable: 1, selector }]);
    expect(spec).toMatchObject({
      topologySpreadConstraints: [{ whenUnsatisfiable: 'DoNotSchedule', labelSelector: selector }],
    });
    expect(JSON.stringify(set.spec.volumeClaimTemplates).includes('200Gi')).toBe(role === 'journal');
    expect(parseToml(settings.data[`robustmq-${role}-1.toml`] ?? '')).toMatchObject({
      roles: [role],
      advertise_host: `robustmq-${role}-1.robustmq-nodes`,
    });
  }
  expect(() => renderChart('split: { enabled: true, broker: { nodeIds: [3] } }')).toThrow('a node id occurs twice');
});

it('zones can be listed, and values without `split` and `zones` render no trace of them', () => {
  const { settings, set } = renderChart('zones: { spread: required, byNodeId: { "2": west } }');
  expect(parseToml(settings.data['robustmq-1.toml'] ?? '')).toMatchObject({ zone: 'west' });
  expect(JSON.stringify(set)).not.toContain('ROBUSTMQ_ZONE'); // it would override the file
  const plain = renderChart();
  expect(JSON.stringify(plain)).not.toMatch(/zone|role/i);
  expect(renderChart('split: null\nzones: null')).toEqual(plain);
});

(process.platform === 'linux' ? it : test.skip)(
  'the pods of split roles form a cluster in any order, know their zones, and can be backed up',
  async () => {
    const values = `${ANONYMOUS}nodeIds: [1]\nfounders: [1]\nbackup: { enabled: true }\nsplit: { enabled: true, broker: { nodeIds: [201] } }`;
    await using pods = new Pods(renderChart(values, 'robustmq-meta'), directory);
    const started: (Pod & { readonly path: string })[] = [];
    for (const role of ROLES.toReversed()) {
      const { set } = renderChart(values, `robustmq-${role}`);
      const { path } = set.spec.template.spec.containers[0].readinessProbe.httpGet;
      for (let pod = 0; pod < set.spec.replicas; pod++)
        started.push({ ...(await pods.start(pod, undefined, set)), path });
    }
    await Promise.all(started.map(({ server }) => server.ready()));
    const client = await connect(`mqtt://${started[0]?.address}:1883`, DASHBOARD);
    await client.subscribeAsync('plant/#', { qos: 1 });
    const received = new Promise((resolve) => client.once('message', (_topic, payload) => resolve(String(payload))));
    await client.publishAsync('plant/press', 'stored', { qos: 1 });
    expect(await received).toBe('stored');
    for (const { address, path } of started) expect((await fetch(`http://${address}:8080${path}`)).status).toBe(200);
    expect(await pods.exec(0, ['journal', 'nodes', '--json'])).toEqual({
      code: 0,
      stdout: expect.stringMatching(/zone-0.*zone-1.*zone-2/s),
      stderr: expect.any(String),
    });
    expect(await pods.backUp()).toMatchObject({ code: 0 });
  },
  300_000,
);
