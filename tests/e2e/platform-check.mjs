// Checks on any platform that acknowledged data survives a kill. Copy it to a project that has installed `robustmq` and
// `mqtt`, and run it there: node platform-check.mjs [server] [libraries] [backup] [disk]
// ROBUSTMQ_NODE selects the Node of the processes under test, such as an emulated one.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { get } from 'node:http';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import mqtt from 'mqtt';

const PAYLOADS = Array.from({ length: 500 }, (_, index) => String(index));
const IS_WINDOWS = process.platform === 'win32';
const SETTINGS = {
  ROBUSTMQ_MQTT__LISTENERS__TCP__BIND: '127.0.0.1:0',
  ROBUSTMQ_MQTT__LISTENERS__WS__BIND: 'off',
  ROBUSTMQ_HTTP__BIND: '127.0.0.1:0',
  ROBUSTMQ_GRPC__BIND: '127.0.0.1:0',
  ROBUSTMQ_MEMORY_LIMIT_MIB: '2048',
};

const library = (name) => import(`robustmq/${name}`);

/** Starts a program, and resolves with its log record `ready`. */
async function start(program, args, options) {
  const child = spawn(program, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
  process.on('exit', () => child.kill('SIGKILL'));
  child.stderr.pipe(process.stderr);
  const closed = once(child, 'close').then(([code]) => code);
  let pid;
  const ready = await new Promise((done, fail) => {
    createInterface(child.stdout).on('line', (line) => {
      const record = line.startsWith('{') ? JSON.parse(line) : {};
      pid ??= record.pid;
      if (record.msg === 'ready') done(record);
    });
    closed.then((code) => fail(new Error(`${program} exited with ${code}`)));
  });
  // On Windows, the child may be the shell that runs the command.
  const kill = () => process.kill(IS_WINDOWS ? pid : child.pid, 'SIGKILL') && closed;
  return { ...ready, child, closed, kill };
}

/** The command as the package manager has installed it. */
function installed(args, options) {
  const program = resolve('node_modules/.bin/robust-server');
  return IS_WINDOWS
    ? [`"${program}.cmd" ${args.join(' ')}`, [], { ...options, shell: true }]
    : [program, args, options];
}

const connect = (address) =>
  mqtt.connect(`mqtt://${address}`, { clientId: 'billing', clean: false, reconnectPeriod: 0 });

async function queueMessages(address) {
  const subscriber = connect(address);
  await subscriber.subscribeAsync('orders/#', { qos: 1 });
  await subscriber.endAsync();
  const publisher = await mqtt.connectAsync(`mqtt://${address}`, { reconnectPeriod: 0 });
  // In batches, because Wine cannot send more than 1,024 buffers in one write.
  for (let at = 0; at < PAYLOADS.length; at += 50)
    await Promise.all(
      PAYLOADS.slice(at, at + 50).map((payload) => publisher.publishAsync('orders/1', payload, { qos: 1 })),
    );
  await publisher.endAsync();
}

async function expectMessages(address) {
  const subscriber = connect(address);
  const payloads = [];
  await new Promise((done) =>
    subscriber.on('message', (_topic, payload) => payloads.push(String(payload)) === PAYLOADS.length && done()),
  );
  await subscriber.endAsync();
  assert.deepEqual(payloads, PAYLOADS);
}

const startServer = (cwd, ...flags) =>
  start(...installed(['start', ...flags], { cwd, env: { ...process.env, ...SETTINGS } }));

function command(cwd, ...args) {
  const { status, stderr } = spawnSync(...installed(args, { cwd, encoding: 'utf8' }));
  assert.equal(status, 0, stderr);
}

const CHECKS = {
  async server(cwd) {
    const first = await startServer(cwd);
    await queueMessages(first.mqtt);
    await first.kill();
    // As after a reboot, the process id in the lock file belongs to another process.
    const lock = fs.readdirSync(join(cwd, 'data')).find((name) => name.startsWith('LOCK-'));
    fs.renameSync(join(cwd, 'data', lock), join(cwd, 'data', lock.replace(/\d+/, process.pid)));
    const second = await startServer(cwd);
    await expectMessages(second.mqtt);
    // Without an agent, because Wine lacks the socket options of TCP keep-alive.
    const [response] = await once(get(`http://${second.http}/metrics`, { agent: false }), 'response');
    const metrics = await text(response);
    assert.equal(/^memory_heap_limit_bytes\S* (\d+)/m.exec(metrics)[1] / 2 ** 20, 1280);
    // QEMU gives a process a wrong start time of its own, so `stop` would not recognize the lock's holder.
    if (process.env.ROBUSTMQ_NODE) second.child.kill('SIGTERM');
    else command(cwd, 'stop');
    assert.equal(await second.closed, 0);
  },

  async libraries(directory) {
    const startEmbedded = () =>
      start(process.env.ROBUSTMQ_NODE ?? process.execPath, [process.argv[1], '--embed', directory]);
    const first = await startEmbedded();
    await queueMessages(first.mqtt);
    await first.kill();
    const second = await startEmbedded();
    await expectMessages(second.mqtt);
    assert.deepEqual([second.records, second.keys], [2, 2]);
    await second.kill();
  },

  async backup(cwd) {
    const original = await startServer(cwd);
    await queueMessages(original.mqtt);
    command(cwd, 'status');
    command(cwd, 'backups', 'add', '--to', 'new/backups');
    await original.kill();
    command(cwd, 'restore', '--from', 'new/backups', '--data-path', 'restored');
    const restored = await startServer(cwd, '--data-path', 'restored');
    await expectMessages(restored.mqtt);
    await restored.kill();
  },

  async disk(directory) {
    const { startMeta } = await library('meta-raft');
    // A virus scanner has the target open during the first attempt to replace a file.
    const scanned = new Set();
    const { rename } = fs.promises;
    fs.promises.rename = async (from, to) => {
      if (scanned.has(to) || !fs.statSync(from).isFile()) return await rename(from, to);
      scanned.add(to);
      const scanner = await fs.promises.open(to, 'a');
      await rename(from, to).finally(() => scanner.close());
    };
    const meta = await startMeta({ directory });
    fs.promises.rename = rename;
    assert(scanned.size > 0);
    await assert.rejects(startMeta({ directory }), { code: 'DIRECTORY_IN_USE' });
    await meta.close();
  },
};

/** Opens the three libraries, and adds a record and a key at each start. */
async function embed(directory) {
  const broker = await (await library('mqtt-broker')).createBroker({ port: 0, directory: join(directory, 'broker') });
  const { storage } = await (await library('journal-engine')).startJournal({
    directory: join(directory, 'log'),
  });
  const { client } = await (await library('meta-raft')).startMeta({ directory: join(directory, 'meta') });
  const shard = await storage.createShard('starts');
  await storage.append(shard, [{ payload: 'started' }]);
  const records = (await storage.read(shard, { from: 0 })).records.length;
  await client.put(`starts/${records}`, 'started');
  const keys = (await client.range({ prefix: 'starts/' })).kvs.length;
  console.log(
    JSON.stringify({ msg: 'ready', pid: process.pid, mqtt: `127.0.0.1:${broker.addresses[0].port}`, records, keys }),
  );
}

const names = process.argv.slice(2);
if (names[0] === '--embed') await embed(names[1]);
else
  for (const name of names.length > 0 ? names : Object.keys(CHECKS)) {
    await CHECKS[name](fs.mkdtempSync(resolve(`${name} é-`)));
    console.log(`${name}: passed`);
  }
