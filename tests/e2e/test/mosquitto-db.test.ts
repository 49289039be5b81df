// A real Mosquitto writes mosquitto.db, `import` converts it, and the same clients continue on the same port.
// ROBUSTMQ_TEST_MOSQUITTO selects another Mosquitto program than the installed one.

import { spawn, spawnSync } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect as connectTcp } from 'node:net';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Duplex, Writable } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { type IClientOptions, type IPublishPacket, MqttClient } from 'mqtt';
import { cleanUp, cleanups, received } from '../src/clients.js';
import { freePort, runCommand, ServerProcess } from '../src/server-process.js';

const MOSQUITTO = process.env['ROBUSTMQ_TEST_MOSQUITTO'] ?? ['/usr/sbin/mosquitto'].find(existsSync) ?? 'mosquitto';
const installed = spawnSync(MOSQUITTO, ['-h']).error === undefined;
if (!installed) process.stderr.write('skipped: mosquitto is not installed (apt-get install mosquitto)\n');

const PacketType = { puback: 4, pubrec: 5, pubrel: 6, pubcomp: 7 } as const;

let directory: string;
let port: number;
const path = (name: string) => join(directory, name);

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'robustmq-mosquitto-'));
  cleanups.push(async () => rmSync(directory, { recursive: true, force: true }));
  port = await freePort();
  writeFileSync(path('passwords'), 'ann:secret\n');
  chmodSync(path('passwords'), 0o600);
  spawnSync('mosquitto_passwd', ['-U', path('passwords')]);
  const lines = [
    ...[`user ${userInfo().username}`, `listener ${port} 127.0.0.1`, 'allow_anonymous true'],
    ...[`password_file ${path('passwords')}`, 'persistence true', `persistence_location ${directory}/`],
  ];
  writeFileSync(path('mosquitto.conf'), `${lines.join('\n')}\n`);
});

afterEach(cleanUp);

/** Returns a function that stops Mosquitto, which then saves its database. */
async function startMosquitto(): Promise<() => Promise<unknown>> {
  const child = spawn(MOSQUITTO, ['-c', path('mosquitto.conf')], { stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(child, 'close');
  const stop = () => {
    child.kill();
    return closed;
  };
  cleanups.push(stop);
  const lines: string[] = [];
  await new Promise((resolve, reject) => {
    createInterface({ input: child.stderr }).on('line', (line) =>
      / running$/.test(line) ? resolve(0) : lines.push(line),
    );
    void closed.then(() => reject(new Error(lines.join('\n'))));
  });
  return stop;
}

function runImport(...flags: string[]) {
  const targets = ['--config', path('robust-server.toml'), '--data-path', path('data')];
  return runCommand(
    ['import', path('mosquitto.conf'), ...targets, '--accept', 'persistent_client_expiration', ...flags],
    { cwd: directory },
  );
}

async function startServer(): Promise<ServerProcess> {
  const set = { 'mqtt.listeners.tcp.bind': `127.0.0.1:${port}` };
  const server = new ServerProcess({ args: ['--config', path('robust-server.toml')], set });
  cleanups.push(() => server.end('SIGKILL'));
  await server.ready();
  return server;
}

/**
 * Connects a persistent MQTT.js client that reconnects by itself. Its first connection loses the acknowledgements of
 * type `losing`, which leaves handshakes open.
 */
async function connect(clientId: string, options: IClientOptions = {}, losing?: keyof typeof PacketType) {
  const losses = new EventEmitter();
  const lost = once(losses, 'lost');
  let isFirst = true;
  const open = () => {
    const socket = connectTcp(port, '127.0.0.1').setNoDelay();
    const type = isFirst && losing !== undefined ? PacketType[losing] : undefined;
    isFirst = false;
    let pending = Buffer.alloc(0);
    const write = (chunk: Buffer, _: unknown, done: () => void) => {
      pending = Buffer.concat([pending, chunk]);
      // The packets of this test have a length of one byte.
      for (let size = 2 + (pending[1] ?? 0); pending.length >= size; size = 2 + (pending[1] ?? 0)) {
        if (pending.readUInt8(0) >> 4 === type) losses.emit('lost');
        else socket.write(pending.subarray(0, size));
        pending = pending.subarray(size);
      }
      done();
    };
    if (type === undefined) return socket;
    const stream = Duplex.from({ readable: socket, writable: new Writable({ write }) });
    socket.on('close', () => stream.destroy());
    return stream;
  };
  const client = new MqttClient(open, { clientId, clean: false, resubscribe: false, reconnectPeriod: 100, ...options });
  cleanups.push(() => client.endAsync(true));
  client.on('error', () => {}); // no server is listening during the import
  const packets: IPublishPacket[] = [];
  client.on('message', (_topic, _payload, packet) => packets.push(packet));
  const inbox = received(client);
  const sessionPresent = await new Promise((resolve) => client.once('connect', (ack) => resolve(ack.sessionPresent)));
  /** Returns what arrives before a final message, which follows everything that was queued. */
  const untilEnd = async () => (await inbox.until((all) => all.includes('end'))).slice(0, -1);
  return { client, packets, sessionPresent, untilEnd, lost, ...inbox };
}

const ANN = { username: 'ann', password: 'secret' };
const V5 = { protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } } as const;
const PROPERTIES = { contentType: 'text/plain', userProperties: { unit: 'kg' }, correlationData: Buffer.from('id') };

/** Leaves queues for the offline clients `named`, `anonymous`, `modern` and `worker`. */
async function fillQueues(publisher: MqttClient): Promise<void> {
  const named = await connect('named', ANN);
  await named.client.subscribeAsync({ 'q/#': { qos: 1 }, end: { qos: 1 } });
  await named.client.endAsync();
  const anonymous = await connect('anonymous');
  await anonymous.client.subscribeAsync(['q/#', 'end'], { qos: 2 });
  await publisher.publishAsync('q/a', 'first', { qos: 2 });
  await anonymous.until((all) => all.length > 0);
  await anonymous.client.subscribeAsync('end', { qos: 2 }); // a round trip after PUBCOMP
  await anonymous.client.endAsync();
  const modern = await connect('modern', { ...V5, ...ANN });
  await modern.client.subscribeAsync('q/#', { qos: 1, rap: true, properties: { subscriptionIdentifier: 5 } });
  await modern.client.subscribeAsync(['q/b', 'end'], { qos: 2 });
  await modern.client.endAsync();
  const worker = await connect('worker', V5);
  await worker.client.subscribeAsync(['$share/g/jobs', 'end'], { qos: 1 });
  await worker.client.endAsync();
  const properties = { ...PROPERTIES, messageExpiryInterval: 600 };
  await publisher.publishAsync('q/b', 'second', { qos: 2, retain: true, properties });
  await publisher.publishAsync('jobs', 'job', { qos: 1 });
}

/** Returns four connected clients, each with an open handshake. */
async function openHandshakes(publisher: MqttClient) {
  const subscribers = [];
  for (const losing of ['puback', 'pubrec', 'pubcomp'] as const) {
    const one = await connect(`no-${losing}`, {}, losing);
    await one.client.subscribeAsync([losing, 'end'], { qos: 2 });
    await publisher.publishAsync(losing, losing, { qos: losing === 'puback' ? 1 : 2 });
    await one.lost;
    subscribers.push(one);
  }
  const sender = await connect('no-pubrel', ANN, 'pubrel');
  const sent = sender.client.publishAsync('q/c', 'unreleased', { qos: 2 });
  await sender.lost;
  return { subscribers, sent };
}

(installed ? describe : describe.skip)('import of mosquitto.db', () => {
  it('lets unchanged clients continue with their queues and open handshakes, also after a restart', async () => {
    const stopMosquitto = await startMosquitto();
    const { client: publisher } = await connect('publisher', { protocolVersion: 5, clean: true });
    await fillQueues(publisher);
    const { subscribers, sent } = await openHandshakes(publisher);
    await stopMosquitto();

    const dryRun = await runImport('--dry-run');
    expect([existsSync(path('data')), existsSync(path('robust-server.toml'))]).toEqual([false, false]);
    const result = await runImport();
    expect(result).toMatchObject({ code: 0, stderr: '' });
    for (const { stdout } of [dryRun, result]) {
      expect(stdout).toMatch(/8 sessions, 14 subscriptions, 1 retained message/);
      expect(stdout).toMatch(/7 queued messages, 4 unfinished handshakes/);
      expect(stdout).toMatch(/1 session \("worker"\): the queue of a shared/);
    }

    const first = await startServer();
    await sent;
    await publisher.publishAsync('end', 'end', { qos: 2 });
    const arrived = await Promise.all(subscribers.map(({ untilEnd }) => untilEnd()));
    expect(arrived).toEqual([['puback', 'puback'], ['pubrec'], ['pubcomp']]); // QoS 1 is at least once
    const [original, resent] = subscribers[0]?.packets ?? [];
    expect(resent).toMatchObject({ dup: true, messageId: original?.messageId });
    const anonymous = await connect('anonymous');
    expect([anonymous.sessionPresent, await anonymous.untilEnd()]).toEqual([true, ['second', 'unreleased']]);
    await first.end();
    const again = [
      'import',
      path('mosquitto.conf'),
      '--dry-run',
      '--accept',
      'persistent_client_expiration',
      '--data-path',
      path('data'),
    ];
    expect((await runCommand([...again, '--config', path('other.toml')])).stderr).toMatch(/is not empty/);
    // Earlier releases would misread the imported queues, and refuse this format.
    expect(JSON.parse(readFileSync(path('data/identity.json'), 'utf8'))).toMatchObject({ format: 2 });

    await startServer();
    const named = await connect('named', ANN);
    expect(await named.untilEnd()).toEqual(['first', 'second', 'unreleased']);
    expect(named.packets.map(({ qos, retain }) => [qos, retain])).toEqual(Array(4).fill([1, false]));
    expect(await (await connect('worker', V5)).untilEnd()).toEqual(['job']);
    const modern = await connect('modern', { ...V5, ...ANN });
    await modern.until((all) => all.length === 3); // MQTT.js emits QoS 2 messages on PUBREL, so QoS 1 overtakes them
    expect(modern.payloads.toSorted()).toEqual(['end', 'second', 'unreleased']);
    const second = modern.packets.find(({ topic }) => topic === 'q/b');
    expect(second).toMatchObject({ qos: 2, retain: true, properties: { ...PROPERTIES, subscriptionIdentifier: 5 } });
    expect(second?.properties?.messageExpiryInterval).toBeLessThanOrEqual(600);
    const late = await connect('late', { clean: true });
    await late.client.subscribeAsync('q/#');
    expect(await late.until((all) => all.length > 0)).toEqual(['second']);
  }, 120_000);

  it('asks before it delivers a retained message that Mosquitto withholds', async () => {
    const stopMosquitto = await startMosquitto();
    await (await connect('client', ANN)).client.publishAsync('door', 'open', { qos: 1, retain: true });
    await stopMosquitto();
    writeFileSync(path('acl'), 'user ann\ntopic read door\n');
    writeFileSync(path('mosquitto.conf'), `acl_file ${path('acl')}\n`, { flag: 'a' });
    expect((await runImport()).stderr).toMatch(/1 retained message \(such as door\).*--accept check_retain_source/);
    expect(existsSync(path('data'))).toBe(false);
    expect(await runImport('--dry-run', '--accept', 'check_retain_source')).toMatchObject({ code: 0 });
  }, 60_000);

  it('rejects a truncated file and creates no data directory', async () => {
    const stopMosquitto = await startMosquitto();
    await (await connect('client')).client.subscribeAsync('t');
    await stopMosquitto();
    writeFileSync(path('mosquitto.db'), readFileSync(path('mosquitto.db')).subarray(0, -1));
    const { code, stderr } = await runImport();
    expect(stderr).toMatch(/mosquitto\.db is truncated/);
    expect([code === 0, existsSync(path('data')), existsSync(path('robust-server.toml'))]).toEqual([
      false,
      false,
      false,
    ]);
  }, 60_000);
});
