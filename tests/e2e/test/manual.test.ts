// Runs every command of the manual in reading order, using the manual and the programs in the release archive. Each
// skipped command has a reason.

import { execFile } from 'node:child_process';
import { copyFile, cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { connect } from 'mqtt';
import { blocksIn, commandsIn, pagesIn, Reader, type Typed } from '../src/manual.js';
import { freePort, repositoryRoot } from '../src/server-process.js';

/** Commands that other test files read from the manual and run, by page and prefix. */
const TYPED_ELSEWHERE = {
  'docs/cluster.md: robust-server start --join': ['join'],
  'docs/cluster.md: robust-server journal': ['replication'],
  'docs/teams.md: robust-server users provision': ['customer-claims'],
  'docs/teams.md: robust-server users set-claims': ['customer-claims'],
  'docs/teams.md: robust-server why': ['customer-claims'],
  'docs/emqx.md: robust-server': ['customer-claims'],
  'docs/plants.md: ': ['plants'],
  'docs/reference/split-roles.md: ': ['split-roles'],
  'docs/reference/replication.md: ': ['replication'],
  'docs/teams.md: robust-server users delete': ['customer-removal'],
  'docs/teams.md: robust-server clients delete': ['customer-removal'],
  'docs/teams.md: robust-server queues delete': ['erasure-cluster'],
  'docs/teams.md: robust-server messages delete': ['erasure-cluster'],
  'docs/reference/erasure.md: ': ['customer-removal'],
  'docs/backup.md: ': ['backup', 'backup-s3', 'libraries'],
  'docs/reference/backup.md: ': ['etcd-postgres'],
  'docs/backends.md: psql': ['etcd-postgres'],
  'docs/backends.md: broker-only': ['etcd-postgres'],
  'docs/backends.md: mosquitto_': ['etcd-postgres'],
  'docs/recovery.md: robust-server': ['cluster-recovery'],
  'docs/reference/recovery.md: robust-server': ['cluster-recovery'],
  'docs/install.md: install robust-server': ['executable'],
  'README.md: install robust-server': ['executable'],
  'docs/install.md: ln -s': ['executable'],
  'docs/install.md: tar': ['platforms'],
  'docs/install.md: cd robustmq-': ['platforms'],
  'docs/install.md: apt install': ['debian'],
  'docs/install.md: robust-server status': ['debian'],
  'docs/install.md: robust-server service': ['debian', 'executable'],
  'docs/install.md: systemctl': ['debian'],
  'docs/reference/rotate-credentials.md: ': ['credential-rotation'],
  'docs/kubernetes.md: helm': ['kubernetes'],
  'docs/reference/installation.md: helm': ['kubernetes'],
  'docs/reference/explicit-ids.md: helm': ['kubernetes'],
  'docs/reference/explicit-ids.md: kubectl exec robustmq-0': ['kubernetes'],
} as const;

/** Commands that no test runs from the manual's text, by prefix. */
const NOT_TYPED = {
  'npm install PATH/TO': 'archive.test.ts installs the package',
  'npm run package -- --executable': 'executable.test.ts builds the file with the same function',
  'README.md: robust-server start --join': 'it names other hosts; join.test.ts forms both kinds of cluster',
  'docs/cluster.md: robust-server backups add': 'backup.test.ts runs the same command of docs/backup.md on clusters',
  'docs/cluster.md: export ROBUSTMQ_GRPC': 'it has a placeholder; join.test.ts sets the variable',
  'docs/embed-cluster.md: node app.mjs': 'archive.test.ts runs the program on free ports',
  'docs/embed-cluster.md: npx mqtt': 'its port is fixed',
  'docs/embed-cluster.md: ROBUSTMQ_GRPC': 'it has a placeholder; this file runs decommission on servers',
  'docs/reference/embedding.md: pm2': 'pm2 is no dependency; host-process.test.ts uses node:cluster, as pm2 does',
  'docs/reference/embedding.md: ROBUSTMQ_GRPC': 'it has a placeholder; this file runs decommission on servers',
  'docs/reference/embedding.md: npx esbuild': 'ecosystem.ts runs the recipe with the esbuild of this repository',
  'docs/reference/embedding.md: mkdir -p dist': 'it is part of that recipe',
  'docs/emqx.md: emqx ': 'there is no EMQX; the page says what was tried',
  'docs/emqx.md: (umask': 'it prepares the file for EMQX',
  'npm test': 'it runs the tests',
  'npm run test:all': 'it runs this file',
  'TEST_COSTS=': 'it runs the tests',
  'npx pnpm fix': 'it would change the sources',
  'npx pnpm mutate': 'it would change the sources, and takes minutes',
  'cd packages/wal': 'every test is run this way',
  'node --experimental-vm-modules': 'scripts/jest.mjs runs this file that way',
  'docker ': 'there is no daemon; debian.test.ts runs the commands for the container in a chroot',
  'echo "ROBUSTMQ_SECRET=': 'it is for Docker',
  'kubectl ': 'there is no Kubernetes',
  systemctl: 'it would change this machine',
} as const;

let scratch = '';
let root = '';
let env: Readonly<Record<string, string>>;
let reader: Reader;
let ports: { readonly [name in 'mqtt' | 'tls' | 'ws' | 'http' | 'grpc' | 'etcd']: string };
const readers: Reader[] = [];
const open: Typed[] = [];

beforeAll(async () => {
  scratch = await mkdtemp(join(tmpdir(), 'robustmq-manual-'));
  root = join(scratch, 'robustmq');
  const write = `import { writeArtefact } from '${repositoryRoot}/scripts/distribution/artefact.mjs'; await writeArtefact('${root}');`;
  await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', write]);
  await copyFile(join(repositoryRoot, 'README.md'), join(root, 'README.md')); // that of a clone

  const [mqtt, tls, ws, http, grpc, etcd] = await Promise.all(
    Array.from({ length: 6 }, async () => `${await freePort()}`),
  );
  ports = { mqtt, tls, ws, http, grpc, etcd } as typeof ports; // as many as names
  const home = join(scratch, 'home');
  await mkdir(join(home, '.config'), { recursive: true });
  for (const client of ['mosquitto_pub', 'mosquitto_sub'])
    await writeFile(join(home, '.config', client), `-p ${ports.mqtt}\n`);
  const bin = join(repositoryRoot, 'tests/e2e/node_modules/.bin');
  env = {
    PATH: `${join(root, 'bin')}:${bin}:${process.env['PATH']}`,
    HOME: home,
    ETCDCTL_API: '3',
    ROBUSTMQ_HTTP__BIND: `127.0.0.1:${ports.http}`,
    ROBUSTMQ_GRPC__BIND: `127.0.0.1:${ports.grpc}`,
    ROBUSTMQ_MQTT__LISTENERS__TCP__BIND: `127.0.0.1:${ports.mqtt}`,
    ROBUSTMQ_MQTT__LISTENERS__WS__BIND: `127.0.0.1:${ports.ws}`,
  };
}, 600_000);

afterAll(() => rm(scratch, { recursive: true, force: true }));

afterEach(async () => {
  for (const one of open.splice(0).reverse()) await one.end();
});

async function arrive(name: string, more: Readonly<Record<string, string>> = {}): Promise<string> {
  const directory = join(scratch, name);
  await mkdir(directory);
  await symlink(join(repositoryRoot, 'tests/e2e/node_modules'), join(directory, 'node_modules'));
  await symlink(join(root, 'bin'), join(directory, 'bin')); // as in a clone
  reader = new Reader({ root, directory, env: { ...env, ...more } });
  readers.push(reader);
  return directory;
}

/** Starts a command that runs until the end of the test. */
function begin(...args: Parameters<Reader['begin']>): Typed {
  const one = reader.begin(...args);
  open.push(one);
  return one;
}

const READY = /"msg":"ready"/;

/** Runs a command that is not in the manual to completion. */
function run(line: string): Typed {
  const one = reader.run(line);
  open.push(one);
  return one;
}

/** Republishes until the subscriber receives the message, because nothing signals that it has subscribed. */
async function untilHeard(subscriber: Typed, pattern: RegExp, publish: () => Promise<unknown>): Promise<void> {
  do await publish();
  while (!pattern.test(subscriber.output));
}

/** Writes the configuration file that a page shows. */
async function writeSettings(directory: string, page: string, about: string): Promise<void> {
  const block = blocksIn(root, page).find(({ language, text }) => language === 'toml' && text.includes(about));
  await writeFile(join(directory, 'robust-server.toml'), block?.text ?? '');
}

it('README: the first message', async () => {
  await arrive('first');
  const server = begin('README.md', 'npm start', { own: { npm: `npm --prefix '${root}'` } });
  await server.until(READY);
  const subscriber = begin('README.md', 'robust-server subscribe');
  await subscriber.until(/waiting for messages/);
  expect(await reader.type('README.md', 'robust-server publish')).toContain('shown by the subscribe command');
  await subscriber.until(/hello\/world it works/);
  await server.end();
  await begin('README.md', 'robust-server start  ').until(READY);
}, 90_000);

async function killAsInTutorial(statusCommand: string): Promise<void> {
  const { pid } = JSON.parse(await reader.type('docs/tutorial.md', statusCommand));
  await reader.type('docs/tutorial.md', 'kill -9', { own: { PID: `${pid}` } });
}

it('Tutorial: a stream and the session of a stock client survive kill -9', async () => {
  const page = 'docs/tutorial.md';
  await arrive('tutorial');
  const start = 'robust-server start --set';
  let server = begin(page, start);
  const crash = async () => {
    await killAsInTutorial('robust-server status');
    await server.ended;
    server = begin(page, start);
    await server.until(READY);
  };
  await server.until(READY);
  for (const order of [1, 2]) await reader.type(page, `robust-server publish orders/${order}`);
  await crash();
  expect(await reader.type(page, 'robust-server subscribe')).toContain('orders/1 first order\norders/2 second order\n');

  const [subscribe = '', publish = '', resume = ''] = commandsIn(root, page).filter((line) => /^mosquitto/.test(line));
  for (const command of [subscribe, publish]) await reader.type(page, command);
  expect(await reader.type(page, 'robust-server clients show')).toContain('offline, 1 queued');
  await crash();
  expect(await reader.type(page, resume)).toBe('first invoice\n');
}, 90_000);

it('Concepts: a session, a queue and a stream store messages while nobody is connected', async () => {
  const page = 'docs/concepts.md';
  await writeSettings(await arrive('concepts'), page, 'queues.workers');
  const [start = '', ...clients] = commandsIn(root, page);
  await begin(page, start).until(READY);
  let received = '';
  for (const command of clients) received += await reader.type(page, command);
  expect(received).toBe('stop\norder 17\n21.5\n');
}, 60_000);

it('Run: start, clients, status, stop', async () => {
  const directory = await arrive('run');
  const server = begin('docs/run.md', 'robust-server start');
  await server.until(READY);
  for (const look of ['status', 'clients list', 'clients kick'])
    await reader.type('docs/run.md', `robust-server ${look}`);
  const publish = () => reader.type('docs/run.md', 'mosquitto_pub');
  await untilHeard(begin('docs/run.md', 'mosquitto_sub', { own: { ' &': '' } }), /hello\/world it works/, publish);

  const textIn = (wanted: string) =>
    blocksIn(root, 'docs/run.md').find(({ language }) => language === wanted)?.text ?? '';
  await writeFile(join(directory, 'client.mjs'), textIn('js').replace('1883', ports.mqtt));
  await run('node client.mjs').until(/hello\/world it works/);
  const [, script = ''] = /<script>([\s\S]*)<\/script>/.exec(textIn('html')) ?? [];
  await writeFile(join(directory, 'page.mjs'), `import mqtt from 'mqtt';\n${script.replace('8083', ports.ws)}`);
  await untilHeard(run('node page.mjs'), /hello\/world it works/, publish);

  await reader.type('docs/run.md', 'robust-server stop');
  expect(await server.ended).toEqual({ code: 0 });
}, 90_000);

it('Configure: check and print', async () => {
  const directory = await arrive('configure');
  await cp(join(root, 'config/robust-server.toml'), join(directory, 'robust-server.toml'));
  const [setVariable = ''] = commandsIn(root, 'docs/configure.md');
  await reader.type('docs/configure.md', setVariable);
  const own = { 'robust-server config': `${setVariable}; robust-server config` }; // each command has its own shell
  expect(await reader.type('docs/configure.md', 'robust-server config check', { own })).toContain('is valid');
  expect(await reader.type('docs/upgrade.md', 'robust-server config check')).toContain('is valid');
  expect(await reader.type('docs/configure.md', 'robust-server config print', { own })).toContain('\ndata_path = ');
  await reader.type('docs/configure.md', 'robust-server config print >');
  expect(await readFile(join(directory, 'new-server.toml'), 'utf8')).toContain('\n# node_id = 1');
}, 30_000);

it('Secure: a user over TLS; users, rules and bans', async () => {
  const directory = await arrive('secure');
  await reader.type('docs/secure.md', 'openssl', { own: { '192.0.2.10': '127.0.0.1' } });
  await writeSettings(directory, 'docs/secure.md', 'broker.pem');
  const tls = `robust-server start --set mqtt.listeners.tls.bind=127.0.0.1:${ports.tls}`;
  const server = begin('docs/secure.md', 'robust-server start', { own: { 'robust-server start': tls } });
  await server.until(READY);
  const password = { input: 'PASSWORD\n' };
  await reader.type('docs/secure.md', 'robust-server users add ann', password);
  const own = { '-h broker.example.net': '-h 127.0.0.1', '-p 8883': `-p ${ports.tls}` };
  for (const client of ['mosquitto_pub -h', 'npx mqtt pub']) await reader.type('docs/secure.md', client, { own });
  await server.until(/"username":"ann"/);

  const isAccessCommand = (line: string) => /^robust-server (users|acls|bans|tokens) /.test(line);
  for (const page of ['docs/secure.md', 'docs/reference/access-rules.md'])
    for (const command of commandsIn(root, page).filter(isAccessCommand)) await reader.type(page, command, password);
}, 120_000);

it('Topics: delayed, shared, replayed, Sparkplug', async () => {
  const directory = await arrive('topics');
  await writeSettings(directory, 'docs/streams.md', 'streams');
  await run('exec robust-server start --config robust-server.toml').until(READY);
  await reader.type('docs/topics.md', 'mosquitto_pub', { own: { 3600: '1' } });
  const publish = () => run("mosquitto_pub -t jobs/1 -q 1 -m 'a job'").ended;
  await untilHeard(begin('docs/topics.md', "mosquitto_sub -t '$share"), /a job/, publish);
  await run('mosquitto_pub -t sensors/1 -q 1 -m 21.5').ended;
  await begin('docs/streams.md', "mosquitto_sub -t '$replay").until(/21\.5/);
  await run('mosquitto_pub -t spBv1.0/plant/NBIRTH/node -m birth').ended;
  await begin('docs/topics.md', "mosquitto_sub -t '$sparkplug").until(/NBIRTH\/node 5 bytes/);
}, 60_000);

it('Silent topics: list, subscribe and forget', async () => {
  const page = 'docs/presence.md';
  const directory = await arrive('silent');
  await writeSettings(directory, page, 'silent=10m');
  await run('sed -i.old s/silent=10m/silent=1s/ robust-server.toml').ended;
  await run('exec robust-server start --config robust-server.toml').until(READY);
  await run('mosquitto_pub -i gateway -t cellar/freezer/temperature -q 1 -m 4').ended;
  await begin(page, 'mosquitto_sub').until(/"client":"gateway"/);
  expect(await reader.type(page, 'robust-server silent')).toContain('cellar/freezer/temperature  silent for');
  expect(await reader.type(page, 'robust-server silent forget')).toContain('Forgot 1 topic');
}, 60_000);

it('Work queues: a worker, its group and the dead letters', async () => {
  const page = 'docs/work-queues.md';
  await writeSettings(await arrive('work-queues'), page, 'queues.workers');
  await run('exec robust-server start --config robust-server.toml').until(READY);
  await reader.type(page, 'mosquitto_pub');
  expect(await reader.type(page, 'robust-server queues list')).toMatch(/workers +jobs\/# +0 +1 /);
  expect(await reader.type(page, 'robust-server queues show')).toMatch(/Max deliveries +10/);
  const reference = 'docs/reference/queues.md';
  expect(await reader.type(reference, 'robust-server queues add')).toContain('was declared');
  expect(await reader.type(reference, 'robust-server queues delete')).toContain('would be deleted');
  await run('robust-server queues add workers --retry-delay 10ms').ended;
  const failing = connect(`mqtt://127.0.0.1:${ports.mqtt}`, {
    protocolVersion: 5,
    customHandleAcks: (_topic, _payload, _packet, done) => done(0x80),
  });
  const hasFailed = new Promise((resolve) => failing.on('message', (topic) => topic.startsWith('$') && resolve(topic)));
  await failing.subscribeAsync('$share/workers/jobs/#', { qos: 1 });
  await failing.subscribeAsync('$replay/earliest/$refused/$share/workers/#');
  await hasFailed;
  await failing.endAsync();
  expect(await reader.type(page, 'robust-server queues dead-letters')).toMatch(/jobs\/1 +10 .*0x80/);
  expect(await reader.type(page, 'robust-server queues retry')).toContain('Returned 1 dead letter');
  expect(await reader.type(page, 'robust-server queues dismiss')).toContain('Dismissed 0');
  expect(await reader.type('docs/disks.md', 'robust-server queues dismiss')).toContain('under $refused/');
  await begin(page, 'mosquitto_sub -t').until(/job/);
}, 60_000);

it('Rewind: a preview, a rewind, and the HTTP API', async () => {
  const page = 'docs/streams.md';
  await writeSettings(await arrive('rewind'), page, 'streams');
  await run('exec robust-server start --config robust-server.toml').until(READY);
  const billing = "mosquitto_sub -c -i billing -t 'sensors/#' -q 1";
  await run(`${billing} -E && mosquitto_pub -t sensors/1 -q 1 -m 'a reading' && ${billing} -C 1`).ended;
  const [preview = '', rewind = ''] = commandsIn(root, page).filter((line) => line.includes('clients rewind'));
  const own = { '14:00': '1h', '127.0.0.1:8080': `127.0.0.1:${ports.http}`, 'curl -u ann': 'curl -u ann:PASSWORD' };
  expect(await reader.type(page, preview, { own })).toContain('"billing" would receive 1 message of sensors/#.');
  await reader.type(page, rewind, { own });
  await run(`${billing} -C 1`).until(/a reading/);
  await run('echo PASSWORD | robust-server users add ann --role operate').ended;
  expect(await reader.type('docs/reference/streams.md', 'curl', { own })).toContain('"messageCount":1');
}, 60_000);

it('Disks and benchmarks: losses, a load, and a repair', async () => {
  await arrive('disks');
  const server = run('exec robust-server start');
  await server.until(READY);
  for (const what of ['list', 'confirm']) await reader.type('docs/disks.md', `robust-server losses ${what}`);
  const own = { '--duration 2': `--duration 1 --port ${ports.mqtt}`, '$(pidof mosquitto)': `${process.pid}` };
  expect(await reader.type('docs/contributing/benchmarking.md', 'robust-bench', { own })).toMatch(/lost +0\n/);
  await server.end();
  for (const command of commandsIn(root, 'docs/disks.md').filter((line) => line.startsWith('robust-server repair')))
    await reader.type('docs/disks.md', command, { own: { DATA_PATH: 'data' } });
}, 60_000);

it('Dashboard: a link, a query, and the HTTP API', async () => {
  const page = 'docs/dashboard.md';
  await arrive('dashboard');
  await run('exec robust-server start').until(READY);
  expect(await reader.type(page, 'robust-server dashboard')).toMatch(/^http:.*#in=/);
  expect(await reader.type('docs/missing-messages.md', 'robust-server why')).toContain('What to do');
  const token = run('robust-server tokens add script --role operate 2>/dev/null');
  await token.ended;
  const own = { '127.0.0.1:8080': `127.0.0.1:${ports.http}`, $TOKEN: token.output.trim() };
  const [list = '', publish = ''] = commandsIn(root, page).filter((line) => line.startsWith('curl'));
  expect(await reader.type(page, list, { own })).toContain('"items":');
  expect(await reader.type(page, publish, { own })).toContain('Not delivered');
}, 60_000);

/** Private loopback addresses. On Linux, all of 127.0.0.0/8 is local. */
const LOOPBACK = `127.${100 + (process.pid % 100)}.${Math.floor(process.pid / 100) % 250}.`;

(process.platform === 'linux' ? describe : describe.skip)('Cluster', () => {
  const PAGE = 'docs/cluster.md';
  const REFERENCE = 'docs/reference/cluster.md';
  const EXPLICIT_IDS = 'docs/reference/explicit-ids.md';
  /** The poll interval. Each poll takes CPU time from the nodes. */
  const LOOK_MS = 2_000;
  const addressOf = (node: number) => `${LOOPBACK}${node + 10}`;

  /** Runs the three `start --local` commands of a page, each on a loopback address of its own. */
  async function startLocalNodes(page: string, replaced: Record<string, string> = {}): Promise<Typed[]> {
    const peers = [1, 2, 3].map((node) => `${node}="${LOOPBACK}${node}:1228"`).join(',');
    const binds = {
      'grpc.bind': 1228,
      'http.bind': 8080,
      'mqtt.listeners.tcp.bind': 1883,
      'mqtt.listeners.ws.bind': 8083,
    };
    const nodes = [1, 2, 3].map((node) => {
      const set = Object.entries(binds).map(([key, port]) => `--set ${key}=${LOOPBACK}${node}:${port}`);
      const local = `--local ${node}/3`;
      const own = { ...replaced, [local]: `${local} ${set.join(' ')} --set 'meta.peers={${peers}}'` };
      return begin(page, `robust-server start ${local}`, { own });
    });
    await Promise.all(nodes.map((node) => node.until(READY)));
    return nodes;
  }

  it('Tutorial: a stored message survives the loss of a node', async () => {
    const page = 'docs/tutorial.md';
    await arrive('tutorial-cluster');
    const [first] = await startLocalNodes(page);
    await reader.type(page, 'robust-server publish orders/3');
    await killAsInTutorial('robust-server status --data-path node1');
    await first?.ended;
    const subscribe = "robust-server subscribe '$replay/earliest/orders/#' --count 1";
    expect(await reader.type(page, subscribe)).toContain('orders/3 third order\n');
    for (;;) {
      const command = begin(page, 'robust-server status --data-path node2');
      await command.ended;
      if (/node 1\b/.test(command.output)) break;
      await pause(systemClock, LOOK_MS);
    }
  }, 120_000);

  it('three nodes on one machine are configured, and one is drained and stopped for an upgrade', async () => {
    const directory = await arrive('three');
    const [first] = await startLocalNodes('docs/tutorial.md', { "--set 'streams.orders.filter=orders/#'": '' });
    const onFirst = (line: string) =>
      reader.type(PAGE, line, { own: { [line]: `${line.replace(/ +#.*/, '')} --data-path node1` } });
    const [dryRun = '', apply = '', exportFile = '', history = '', rollback = ''] = commandsIn(root, PAGE).filter(
      (line) => line.startsWith('robust-server config'),
    );
    const file = join(directory, 'cluster.toml');
    const shared = blocksIn(root, PAGE).find(({ text }) => text.startsWith('# cluster.toml'))?.text ?? '';
    await writeFile(file, shared);
    expect(await onFirst(dryRun)).toContain('journal.retention');
    expect(await onFirst(apply)).toContain(apply.split('# ')[1]);
    await onFirst(exportFile);
    expect(await readFile(file, 'utf8')).toBe(shared);
    await writeFile(file, `${shared}[quotas.devices]\nmessages_per_second = 50\n`);
    await onFirst(apply);
    expect(await onFirst(history)).toContain('quotas.devices');
    expect(await onFirst(rollback)).toContain('Revision 3 is stored');

    const isRoutine = (line: string) => /^robust-server (nodes (?!delete)|clients|status|topics)/.test(line);
    for (const page of [REFERENCE, PAGE])
      for (const line of commandsIn(root, page).filter(isRoutine))
        await reader.type(page, line, { own: { [line]: `${line.replace(/ +#.*/, '')} --data-path node1` } });
    const drained = { 'drain 2': 'drain 1 --data-path node1' };
    expect(await reader.type('docs/upgrade.md', 'robust-server nodes drain', { own: drained })).toContain(
      'node 1 is draining',
    );
    await reader.type('docs/upgrade.md', 'robust-server stop --when-safe', { own: { stop: 'stop --data-path node1' } });
    expect(await first?.ended).toEqual({ code: 0 });
  }, 120_000);

  async function startNode(node: number, change = (settings: string) => settings): Promise<Typed> {
    const at = addressOf(node);
    const directory = await arrive(`node${node}`, {
      ROBUSTMQ_CONFIG: 'robust-server.toml',
      ROBUSTMQ_MQTT__LISTENERS__TCP__BIND: `${at}:1883`,
      ROBUSTMQ_MQTT__LISTENERS__WS__BIND: 'off',
      ROBUSTMQ_HTTP__BIND: `${at}:8080`,
      ROBUSTMQ_GRPC__BIND: `${at}:1228`,
    });
    const [block] = blocksIn(root, EXPLICIT_IDS).filter(({ language }) => language === 'toml');
    const own = (block?.text ?? '')
      .replace(/node(\d)\.example\.net/g, (_, id) => addressOf(Number(id)))
      .replace('replace-this-with-a-long-random-text', 'a secret of this test alone')
      .replace('/var/lib/robustmq', './data');
    await writeFile(join(directory, 'robust-server.toml'), change(own.replace('node_id = 1', `node_id = ${node}`)));
    return begin(EXPLICIT_IDS, 'robust-server start');
  }

  it('three machines; one node is removed, and one is replaced', async () => {
    const nodes = [await startNode(1), await startNode(2), await startNode(3)];
    await Promise.any(nodes.map((node) => node.until(READY)));
    await reader.type(PAGE, 'robust-server users add ann', { input: 'PASSWORD\n' });
    const join4 = `[meta]\njoin = true\n\n[meta.peers]\n4 = "${addressOf(4)}:1228"`;
    await reader.type(EXPLICIT_IDS, 'robust-server members add 4', { own: { 'node4.example.net': addressOf(4) } });
    const fourth = await startNode(4, (settings) => settings.replace('[meta.peers]', join4));
    await fourth.until(/this node is a voting member now/);

    await reader.type(REFERENCE, 'robust-server members transfer-leadership 2');
    await nodes[2]?.end('SIGKILL');
    expect(await reader.type(REFERENCE, 'robust-server members list')).toMatch(/^3 .* unreachable.*\n4 .* healthy$/m);
    await reader.type(REFERENCE, 'robust-server members update 3', { own: { 'node3.example.net': addressOf(5) } });
    expect(await reader.type(PAGE, 'robust-server nodes delete 3')).toContain('node 3 is decommissioned');
    await reader.type('docs/reference/recovery.md', 'robust-server meta snapshot');
    await reader.type(PAGE, 'robust-server nodes delete 3', { own: { 'delete 3': 'delete 2' } });
    await nodes[1]?.ended;
    expect(await reader.type(REFERENCE, 'robust-server members list')).toContain('2 of 2 voters');
  }, 300_000);
});

it('Etcd: external metadata', async () => {
  await arrive('etcd');
  const at = `http://127.0.0.1:${ports.etcd}`;
  const listen = `--listen-client-urls=${at} --advertise-client-urls=${at} --listen-peer-urls=http://127.0.0.1:0`;
  begin('docs/backends.md', 'etcd --data-dir', { own: { ' &': ` ${listen}` } });
  const own = { '127.0.0.1:2379': `127.0.0.1:${ports.etcd}`, 'etcdctl ': `etcdctl --endpoints=${at} ` };
  await begin('docs/backends.md', 'robust-server start', { own }).until(READY);
  for (const command of commandsIn(root, 'docs/reference/backends.md').filter((line) => line.startsWith('etcdctl')))
    await reader.type('docs/reference/backends.md', command, { own, input: 'PASSWORD\nPASSWORD\n' });
}, 60_000);

it('Bridges: importing, retrying and renaming a bridge', async () => {
  const page = 'docs/bridges.md';
  const directory = await arrive('bridges');
  await writeFile(join(directory, 'mosquitto.conf'), 'connection cloud\naddress 127.0.0.1:1\ntopic sensors/# out 1\n');
  await reader.type(page, 'robust-server bridges import', { own: { '/etc/mosquitto/': '' } });
  const server = run('exec robust-server start --config robust-server.toml');
  await server.until(READY);
  await run('robust-server bridges list').until(/^cloud +(connecting|retry in)/m);
  const own = { history: 'cloud' };
  expect(await reader.type(page, 'robust-server bridges retry', { own })).toContain('cloud retries now');
  expect(await reader.type(page, 'robust-server bridges resend', { own })).toContain('no dead letters');

  await run('mosquitto_pub -t sensors/1 -q 1 -m queued').ended;
  await server.end();
  await run('sed -i.old s/bridges.cloud/bridges.head_office/ robust-server.toml').ended;
  await run('exec robust-server start --config robust-server.toml').until(READY);
  expect(await reader.type(page, 'robust-server bridges deliver')).toContain('head_office');
  await reader.type(page, 'robust-server bridges discard');
}, 60_000);

it('Mosquitto: users, rules and queued messages survive the import', async () => {
  const page = 'docs/mosquitto.md';
  const directory = await arrive('mosquitto', { PATH: `${env['PATH']}:/usr/sbin` });
  for (const name of ['config', 'volume']) await mkdir(join(directory, name));
  const confWith = (location: string) => `user ${userInfo().username}
listener ${ports.mqtt} 127.0.0.1
password_file config/passwd
acl_file config/acl
pid_file mosquitto.pid
persistence true
persistence_location ${location}
`;
  await writeFile(join(directory, 'mosquitto.conf'), confWith(`${directory}/volume/`));
  await writeFile(join(directory, 'config/mosquitto.conf'), confWith('/mosquitto/data/'));
  await writeFile(join(directory, 'config/acl'), 'user ann\ntopic plant/#\n');
  await run('mosquitto_passwd -c -b config/passwd ann secret').ended;
  const mosquitto = run('exec mosquitto -c mosquitto.conf');
  await mosquitto.until(/ running/);
  const [publish, subscribe] = [
    'mosquitto_pub -u ann -P secret -q 1',
    'mosquitto_sub -u ann -P secret -q 1 -c -i desk',
  ];
  expect(await run(`${subscribe} -t 'plant/#' -E && ${publish} -t plant/1 -m queued`).ended).toEqual({ code: 0 });

  const settings = join(directory, 'etc.toml');
  await writeFile(settings, `node_id = 1\ndata_path = "${directory}/state"\n`);
  const own = { '/etc/mosquitto/': '', '/etc/robustmq/robust-server.toml': settings };
  const [dryRun = '', real = ''] = commandsIn(root, page).filter((line) => line.includes('/etc/mosquitto/'));
  expect(await reader.type(page, dryRun, { own })).toMatch(/1 user.*nothing was changed/s);
  if (process.platform === 'linux')
    await expect(reader.type(page, real, { own })).rejects.toThrow(/Mosquitto is running/);
  await mosquitto.end();
  expect(await reader.type(page, real, { own })).toContain('1 queued message');
  const inContainer = { 'mosquitto.conf': 'config/mosquitto.conf --map /mosquitto/data=volume' };
  const reference = 'docs/reference/mosquitto.md';
  const report = await reader.type(reference, 'robust-server import mosquitto', { own: inContainer });
  expect(report).toContain('1 queued message');

  await begin(reference, 'robust-server start').until(READY);
  await run(`${subscribe} -t plant/other -C 1`).until(/queued/);
  await run(`${publish} -V 5 -t office/1 -m denied`).until(/Not authorized/);
  await run('mosquitto_pub -t plant/1 -m anonymous').until(/not authori[sz]ed/);
}, 90_000);

/** Returns every command of the manual as `page: command`. */
const allCommands = () =>
  pagesIn(root).flatMap((page) => commandsIn(root, page).map((command) => `${page}: ${command}`));
const matches = (command: string, entry: string) => command.startsWith(entry) || command.includes(`.md: ${entry}`);
const ENTRIES = [...Object.keys(TYPED_ELSEWHERE), ...Object.keys(NOT_TYPED)];

it('every exception matches a command, and names tests that read its page', async () => {
  const commands = allCommands();
  expect(ENTRIES.filter((entry) => !commands.some((command) => matches(command, entry)))).toEqual([]);
  for (const [entry, tests] of Object.entries(TYPED_ELSEWHERE))
    for (const name of tests) {
      const source = await readFile(join(repositoryRoot, `tests/e2e/test/${name}.test.ts`), 'utf8');
      expect([name, source.includes(`'${entry.split(':')[0]}'`)]).toEqual([name, true]);
    }
});

it('every command is covered', () => {
  const typed = new Set(readers.flatMap((one) => [...one.typed]));
  const left = allCommands().filter(
    (command) => !typed.has(command) && !ENTRIES.some((entry) => matches(command, entry)),
  );
  expect(left).toEqual([]);
});
