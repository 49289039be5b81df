// Tests a broker that is replaced by another one, and then restarts in the same process.

import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { createMetrics, Health, loadConfig, StartupShutdownSequence } from '@robustmq/node-runtime';
import { systemClock as clock, ManualClock } from '@robustmq/stdx/clock';
import { eventually } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { LevelShardStorage, MemoryShardStorage, StorageError } from '@robustmq/storage-adapter';
import { RollbackError } from '@robustmq/storage-adapter/external';
import { nodeDisk } from '@robustmq/wal';
import { CLAIM_KEYS } from '../../src/broker-election/claim-record.js';
import { healthProblems } from '../../src/health/health-problems.js';
import { addressesOf, clientCount, runningBroker } from '../../src/node/broker-instance.js';
import type { Node } from '../../src/node/node.js';
import { keyOf } from '../../src/node-table/node-keys.js';
import { NodeTable } from '../../src/node-table/node-table.js';
import { Reloader } from '../../src/reload/reloader.js';
import { describeSettings } from '../../src/settings/compare-settings.js';
import { readLastSettings, writeLastSettings } from '../../src/settings/last-settings.js';
import { SUPPLIED_KEY } from '../../src/settings/stored-settings.js';
import { serveClients } from '../../src/start/broker/broker-role.js';
import type { RegisteredNode } from '../../src/start/registration/node-startup.js';

const opened: (() => unknown)[] = [];
afterEach(async () => {
  jest.restoreAllMocks();
  for (const close of opened.splice(0).reverse()) await close();
});

const SETTINGS = ['storage.type=memory', 'mqtt.listeners.tcp.bind=127.0.0.1:0', 'mqtt.listeners.ws.bind=off'];

/** A node with local metadata and in-memory messages. */
class ServingNode {
  readonly meta = createMemoryMeta({ clock });
  readonly nodeTable = new NodeTable({ meta: this.meta, clock });
  readonly node: Node;
  readonly reload = (cause: string) => this.node.reloader.reload(cause);
  readonly registration = { record: { addresses: {} }, update: async () => {} } as unknown as RegisteredNode;
  readonly failures: unknown[] = [];
  readonly #stop = new AbortController();
  readonly #waiting: { readonly text: string; readonly heard: () => void }[] = [];
  hangUp = () => {};
  /** Aborted when the metadata is restored. */
  restore = new AbortController();
  /** The current settings in the node's configuration file. */
  set: readonly string[];

  constructor(dataPath: string, set: readonly string[]) {
    this.set = set;
    const load = () => loadConfig({ set: [...this.set, `data_path=${dataPath}`] });
    const loaded = load();
    const settings = { effective: loaded, requested: loaded, own: loaded };
    const say = (...line: readonly unknown[]) => {
      for (const { text, heard } of this.#waiting) if (String(line.at(-1)).includes(text)) heard();
    };
    const log = { ...nullLogger, info: say, warn: say, error: say, setLevel: () => {}, child: () => log };
    const signal = this.#stop.signal;
    const context = {
      stopSignal: signal,
      environment: {},
      fail: (error: unknown) => {
        this.failures.push(error);
        say('the process ends');
      },
      onHangUp: (listener: () => void) => {
        this.hangUp = listener;
      },
    };
    this.node = {
      app: { name: 'test', version: '1' },
      get loaded() {
        return settings.effective;
      },
      get config() {
        return settings.effective.config;
      },
      log,
      clock,
      context,
      metrics: createMetrics(),
      health: new Health({ checks: [] }),
      prng: createPrng('test'),
      steps: new StartupShutdownSequence({ deadlineMs: 10_000, signal }),
      disk: nodeDisk(),
      directory: { id: 'disk-1', inheritsSettings: true },
      recoveryRequested: new AbortController().signal,
      processId: 'one',
      addresses: new Map(),
      facts: {},
      reloadable: [],
      settings,
      roles: new Set(loaded.config.roles),
    } as unknown as Node; // no other member is used
    Object.assign(this.node, { reloader: new Reloader(this.node, load) });
    opened.push(async () => {
      this.#stop.abort();
      await this.node.steps[Symbol.asyncDispose]();
    });
  }

  heard(text: string): Promise<void> {
    return new Promise((heard) => this.#waiting.push({ text, heard }));
  }

  async serve(): Promise<void> {
    const meta = { client: this.meta, clientOf: () => this.meta, [Symbol.asyncDispose]: async () => {} };
    const { nodeTable } = this;
    const cluster = { nodeTable, peers: { observation: {} }, memoryAlarms: {}, onReview: () => {} };
    const status = { members: () => undefined, removedMembers: () => [], disks: () => [] };
    await serveClients(this.node, {
      rpc: { brokerStreams: undefined },
      meta: { ...meta, status, nextRestore: () => this.restore.signal },
      registration: Object.assign(this.registration, { cluster }),
    });
  }

  /** Lets another broker take over. That broker either stops immediately or keeps running. */
  async replace(by: 'one that ends' | 'one that stays' = 'one that ends'): Promise<void> {
    const last = await this.meta.get(BROKER_KEYS.newest);
    await this.meta.put(BROKER_KEYS.newest, Buffer.from(String(Number(last?.value.toString()) + 1)));
    const holder = { node: 2, dataDirectoryId: 'disk-2', left: by === 'one that ends' };
    await this.meta.put(CLAIM_KEYS.claim, Buffer.from(JSON.stringify(holder)));
  }
}

async function newDirectory(): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'robustmq-again-'));
  opened.push(() => rm(path, { recursive: true, force: true }));
  return path;
}

async function nodeThatServes(set = SETTINGS): Promise<ServingNode> {
  const serving = new ServingNode(await newDirectory(), set);
  await serving.serve();
  return serving;
}

/**
 * Connects MQTT 3.1.1 client `a` with a persistent session, and subscribes to `a` at QoS 1. Code 0x80 is a rejection.
 */
async function subscribe(node: Node): Promise<{ readonly socket: Socket; readonly answer: number | undefined }> {
  const [host, port] = (addressesOf(node).get('mqtt') ?? '').split(':');
  const socket = connect(Number(port), host);
  opened.push(() => socket.destroy());
  socket.write(Buffer.from('100d00044d5154540400003c000161', 'hex')); // CONNECT
  await once(socket, 'data');
  socket.write(Buffer.from('8206000100016101', 'hex')); // SUBSCRIBE
  const [suback]: Buffer[] = await once(socket, 'data');
  return { socket, answer: suback?.at(-1) };
}

it('uses the most recently loaded access rules', async () => {
  const serving = await nodeThatServes();
  expect((await subscribe(serving.node)).answer).toBe(1);
  serving.set = [...SETTINGS, 'mqtt.acl.rules=["deny all #"]'];
  const reread = serving.heard('SIGHUP: configuration reloaded');
  serving.hangUp();
  await reread;
  expect((await subscribe(serving.node)).answer).toBe(0x80);

  const again = serving.heard('this node serves clients again');
  await serving.replace();
  await again;
  expect((await subscribe(serving.node)).answer).toBe(0x80);
  expect(serving.failures).toEqual([]);
});

it('reloads access rules even if a file that was read at startup is missing', async () => {
  const keyFile = join(await newDirectory(), 'key.pem');
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await writeFile(keyFile, publicKey.export({ type: 'spki', format: 'pem' }));
  const settings = [...SETTINGS, `mqtt.auth.jwt.key_file=${keyFile}`, 'mqtt.auth.jwt.algorithms=["ES256"]'];
  const serving = await nodeThatServes(settings);
  await rm(keyFile);
  serving.set = [...settings, 'mqtt.acl.rules=["deny all #"]'];
  const answered = serving.heard('SIGHUP: ');
  serving.hangUp();
  await answered;
  expect(serving.node.config.mqtt.acl.rules).toEqual(['deny all #']);
});

it.each([
  ['mqtt.listeners.tls.psk_file', 'pump:00', 'pump:01', ['mqtt.listeners.tls.bind=127.0.0.1:0']],
  ['mqtt.auth.password_file', '', '# no users', []],
  ['mqtt.listeners.tcp.auth.password_file', '', '# no users', []],
  ['mqtt.auth.jwt.key_file', 'a'.repeat(32), 'b'.repeat(32), ['mqtt.auth.jwt.algorithms=HS256']],
])('a failed reload of %s is a health problem until the file is repaired', async (key, before, renewed, more) => {
  const file = join(await newDirectory(), 'file');
  await writeFile(file, before);
  const serving = await nodeThatServes([...SETTINGS, `${key}=${file}`, ...more]);
  const reloadWith = async (text: string) => {
    await writeFile(file, text);
    const { failures, say } = await serving.reload('test');
    return { failures, say, problems: healthProblems(await serving.node.health.report()) };
  };
  const cause = expect.stringContaining(file);
  expect(await reloadWith('invalid')).toEqual({ failures: [cause], say: cause, problems: [cause] });
  const say = `configuration reloaded; new versions in use: ${file}; it has no configuration file, because it was started without one`;
  expect(await reloadWith(renewed)).toEqual({ failures: [], say, problems: [] });
});

it('a refused configuration is a health problem until a reload succeeds', async () => {
  const serving = await nodeThatServes();
  serving.set = [...SETTINGS, 'mqtt.acl.rules=["permit all #"]'];
  await expect(serving.reload('test')).rejects.toThrow(/permit/);
  expect(healthProblems(await serving.node.health.report())).toEqual([expect.stringMatching(/not reloaded.*permit/)]);
  serving.set = SETTINGS;
  await serving.reload('test');
  expect(healthProblems(await serving.node.health.report())).toEqual([]);
});

it('uses access rules that were loaded while it started', async () => {
  const serving = await nodeThatServes();
  serving.set = [...SETTINGS, 'mqtt.acl.rules=["deny all #"]'];
  const reread = serving.heard('applied: mqtt.acl.rules');
  const { createShard } = MemoryShardStorage.prototype;
  jest.spyOn(MemoryShardStorage.prototype, 'createShard').mockImplementationOnce(async function (
    this: MemoryShardStorage,
    ...shard
  ) {
    serving.hangUp();
    await reread;
    return await createShard.apply(this, shard);
  });
  const again = serving.heard('this node serves clients again');
  await serving.replace();
  await again;
  expect((await subscribe(serving.node)).answer).toBe(0x80);
});

it.each([
  ['storage does not answer in time', new StorageError('UNAVAILABLE', 'journal node 3 did not answer within 5000 ms')],
  ['the metadata does not know any more what it did', new MetaError('FORGOTTEN', 'no longer known')],
  ['the outcome of a write is unknown', new StorageError('UNKNOWN_OUTCOME', 'the journal node has died')],
])('restarts when %s', async (_what, failure) => {
  jest.spyOn(MemoryShardStorage.prototype, 'createShard').mockRejectedValueOnce(failure);
  const serving = await nodeThatServes();
  expect((await subscribe(serving.node)).answer).toBe(1);
});

it('serves even if the metadata becomes unavailable once it listens', async () => {
  const claim = jest.spyOn(MemoryShardStorage.prototype, 'claim');
  const serving = new ServingNode(await newDirectory(), SETTINGS);
  const range = serving.meta.range.bind(serving.meta);
  jest.spyOn(serving.meta, 'range').mockImplementation(async (selector, options) => {
    if (addressesOf(serving.node).has('mqtt')) throw new MetaError('UNAVAILABLE', 'no leader', { next: 'unknown' });
    return await range(selector, options);
  });
  await serving.serve();
  expect(claim).toHaveBeenCalledTimes(1); // another instance would find the port in use
});

it('closes its listeners before it retries a start whose bridges have failed', async () => {
  const target = createServer().listen(0, '127.0.0.1');
  opened.push(() => target.close());
  await once(target, 'listening');
  const bridge = [
    `bridges.erp.url=http://127.0.0.1:${(target.address() as AddressInfo).port}`,
    'bridges.erp.out=["b"]',
  ];
  const serving = new ServingNode(await newDirectory(), [...SETTINGS, ...bridge]);
  const get = serving.meta.get.bind(serving.meta);
  let failedAt: string | undefined;
  jest.spyOn(serving.meta, 'get').mockImplementation(async (key, options) => {
    const address = addressesOf(serving.node).get('mqtt');
    if (key !== 'mqtt/bridges-id' || address === undefined || failedAt !== undefined) return await get(key, options);
    failedAt = address;
    throw new MetaError('UNAVAILABLE', 'no leader', { next: 'unknown' });
  });
  const retrying = serving.heard('no leader; retrying');
  const served = serving.serve();
  await retrying;
  const socket = connect(Number(failedAt?.split(':')[1]), '127.0.0.1');
  opened.push(() => socket.destroy());
  const connected = await once(socket, 'connect').catch((error: unknown) => error);
  await served;
  expect(connected).toMatchObject({ code: 'ECONNREFUSED' });
  expect((await subscribe(serving.node)).answer).toBe(1);
});

it('restarts after a long standby, even if it failed before', async () => {
  const busy = new StorageError('UNAVAILABLE', 'its shards are moving');
  const createShard = jest.spyOn(MemoryShardStorage.prototype, 'createShard').mockRejectedValueOnce(busy);
  const serving = new ServingNode(await newDirectory(), SETTINGS);
  let passedMs = 0;
  Object.assign(serving.node, { clock: { ...clock, now: () => clock.now() + passedMs } });
  const failed = serving.heard('retrying');
  const standsBy = serving.heard('node 2 is the active broker');
  const served = serving.serve();
  await failed;
  await serving.replace('one that stays');
  await standsBy;
  passedMs = 24 * 60 * 60 * 1000;
  createShard.mockRejectedValueOnce(busy);
  await serving.replace('one that ends');
  await served;
  expect((await subscribe(serving.node)).answer).toBe(1);
});

it('releases the claim when an attempt misses its deadline, and tries again once that attempt has ended', async () => {
  const serving = new ServingNode(await newDirectory(), SETTINGS);
  const clock = new ManualClock();
  const steps = new StartupShutdownSequence({ deadlineMs: 1000, clock });
  Object.assign(serving.node, { steps: Object.assign(steps, { hasDeadline: false }) });
  let end: (() => void) | undefined;
  opened.push(() => end?.());
  const claim = jest.spyOn(MemoryShardStorage.prototype, 'claim');
  jest.spyOn(MemoryShardStorage.prototype, 'createShard').mockImplementationOnce(
    () =>
      new Promise((_, reject) => {
        end = () => reject(new StorageError('CLOSED', 'closed'));
      }),
  );
  const served = serving.serve();
  await eventually(() => expect(end).toBeDefined());
  await eventually(async () => {
    await clock.advanceAndSettle(1000);
    expect(steps.inWords).toBe('starting retry; the broker did not start within 1000 ms');
  });
  expect(JSON.parse(String((await serving.meta.get(CLAIM_KEYS.claim))?.value))).toMatchObject({ left: true });
  expect(claim).toHaveBeenCalledTimes(1);
  end?.();
  await served;
  expect((await subscribe(serving.node)).answer).toBe(1);
});

it('reports the verification of LevelDB as progress', async () => {
  const [directory, set] = [await newDirectory(), [...SETTINGS, 'storage.type=level']];
  await (await LevelShardStorage.open({ directory: join(directory, 'level') })).close();
  const serving = new ServingNode(directory, set);
  const progress = jest.spyOn(serving.node.steps, 'progress');
  await serving.serve();
  expect(progress).toHaveBeenCalledWith(`verifying ${join(directory, 'level')}, file 1 of 1`);
});

it('exits if the error persists', async () => {
  const failure = new StorageError('REFUSED', 'the shared secret is wrong');
  jest.spyOn(MemoryShardStorage.prototype, 'createShard').mockRejectedValueOnce(failure);
  await expect(nodeThatServes()).rejects.toThrow('the shared secret is wrong');
});

async function nodeThatStandsBy(): Promise<ServingNode> {
  const serving = await nodeThatServes();
  const standsBy = serving.heard('node 2 is the active broker');
  await serving.replace('one that stays');
  await standsBy;
  return serving;
}

it('in standby, rejects settings with which it could not start', async () => {
  const serving = await nodeThatStandsBy();
  serving.set = [...SETTINGS, 'mqtt.acl.rules=["deny everybody #"]'];
  const refused = serving.heard('the configuration was not reloaded');
  serving.hangUp();
  await refused;
  expect(serving.node.config.mqtt.acl.rules).toEqual([]);
});

it('refuses a reload that removes the last stream of a backend, unless a storage rule keeps it open', async () => {
  const serving = new ServingNode(await newDirectory(), [...SETTINGS, 'streams.a.filter=a/#', 'streams.a.store=level']);
  await serving.serve();
  serving.set = SETTINGS;
  const refused = serving.heard('not reloaded: level may hold queued messages');
  serving.hangUp();
  await refused;
  serving.set = [...SETTINGS, 'storage.rules=["level"]'];
  const applied = serving.heard('applied: streams');
  serving.hangUp();
  await applied;
  expect(runningBroker(serving.node)?.streams.status.active).toEqual([]);
});

it('counts a connection as a client only after its CONNECT', async () => {
  const { node } = await nodeThatServes();
  const [host, port] = (addressesOf(node).get('mqtt') ?? '').split(':');
  const bare = connect(Number(port), host);
  opened.push(() => bare.destroy());
  await once(bare, 'connect');
  await subscribe(node);
  expect([runningBroker(node)?.connectionCount, clientCount(node)]).toEqual([2, 1]);
});

it('in standby, accepts settings', async () => {
  const serving = await nodeThatStandsBy();
  serving.set = [...SETTINGS, 'mqtt.acl.rules=["deny all #"]'];
  const reread = serving.heard('applied: mqtt.acl.rules');
  serving.hangUp();
  await reread;
});

/** Blocks appends until their storage is closed. Resolves at the first append. */
function appendWithoutAnswer(): Promise<void> {
  const { close } = MemoryShardStorage.prototype;
  return new Promise((resolve) => {
    jest.spyOn(MemoryShardStorage.prototype, 'append').mockImplementation(() => {
      resolve();
      return new Promise((_, reject) => {
        jest.spyOn(MemoryShardStorage.prototype, 'close').mockImplementation(function (this: MemoryShardStorage) {
          jest.restoreAllMocks();
          reject(new StorageError('UNAVAILABLE', 'no answer'));
          return close.call(this);
        });
      });
    });
  });
}

it('does not wait for unreachable storage', async () => {
  const serving = await nodeThatServes();
  const { socket } = await subscribe(serving.node);
  const appended = appendWithoutAnswer();
  socket.write(Buffer.from('3206000161000178', 'hex')); // PUBLISH at QoS 1
  await appended;
  const again = serving.heard('this node serves clients again');
  await serving.replace();
  await again;
  expect(serving.failures).toEqual([]);
});

it('waits for unreachable metadata, even when it looks up the broker nodes', async () => {
  const serving = await nodeThatServes();
  const range = serving.meta.range.bind(serving.meta);
  jest.spyOn(serving.meta, 'range').mockImplementation(async (selector, options) => {
    if (!('prefix' in selector) || selector.prefix !== 'nodes/') return await range(selector, options);
    jest.restoreAllMocks();
    throw new MetaError('UNAVAILABLE', 'no leader', { next: 'unknown' }); // it was lost in flight
  });
  const waiting = serving.heard('waiting for the metadata: no leader');
  const again = serving.heard('this node serves clients again');
  await serving.replace();
  await waiting;
  await again;
});

it('publishes its addresses to the cluster, even if the metadata does not respond at first', async () => {
  const serving = await nodeThatServes();
  const lost = new MetaError('UNAVAILABLE', 'no leader', { next: 'unknown' });
  const update = jest.spyOn(serving.registration, 'update').mockRejectedValueOnce(lost);
  const again = serving.heard('this node serves clients again');
  await serving.replace();
  await again;
  expect(addressesOf(serving.node).has('mqtt')).toBe(true);
  expect(update).toHaveBeenLastCalledWith({ addresses: Object.fromEntries(addressesOf(serving.node)) });
  expect(serving.failures).toEqual([]);
});

it('closes its bridges before its broker, which must accept their last acknowledgements', async () => {
  const target = createServer().listen(0, '127.0.0.1');
  opened.push(() => target.close());
  await once(target, 'listening');
  const url = `http://127.0.0.1:${(target.address() as AddressInfo).port}`;
  const { node } = await nodeThatServes([...SETTINGS, `bridges.erp.url=${url}`, 'bridges.erp.out=["a"]']);
  const broker = runningBroker(node);
  const [bridge] = node.facts.brokerInstance?.bridges?.all ?? [];
  if (broker === undefined || bridge === undefined) throw new Error('the node has not started both');
  const close = bridge.close.bind(bridge);
  let wasBrokerOpen = false;
  bridge.close = async () => {
    await close();
    wasBrokerOpen = broker.openLink()?.destroy() !== undefined;
  };
  await node.steps[Symbol.asyncDispose]();
  expect(wasBrokerOpen).toBe(true);
});

const ERP = ['bridges.erp.url=http://127.0.0.1:1', 'bridges.erp.out=["a"]'];
const publishTo = (node: Node) => runningBroker(node)?.publish({ topicName: 'a', payload: '1', qos: 1 });
const queuedFor = (node: Node, name: string) => runningBroker(node)?.admin.bridges.queuedFor(`$bridge/${name}`);

it('reloads its first bridge, keeps it when the broker restarts, and keeps its backlog when it is removed', async () => {
  const serving = await nodeThatServes();
  const { node } = serving;
  const streams = () => runningBroker(node)?.streams.status.active.map(({ name }) => name);
  serving.set = [...SETTINGS, 'bridges.erp.url=ftp://a', 'bridges.erp.out=["a"]'];
  await expect(serving.reload('test')).rejects.toThrow('bridges.erp: ftp://a has an unsupported scheme');
  serving.set = [...SETTINGS, ...ERP];
  expect(await serving.reload('test')).toMatchObject({ applied: ['bridges.erp'], waiting: [], pending: [] });
  expect(streams()).toEqual(['refused']);
  serving.set = SETTINGS;
  await serving.reload('test');
  expect([streams(), await runningBroker(node)?.admin.bridges.clientIds()]).toEqual([[], []]);

  serving.set = [...SETTINGS, ...ERP];
  await serving.reload('test');
  const again = serving.heard('this node serves clients again');
  await serving.replace();
  await again;
  expect(node.facts.brokerInstance?.bridges?.all).toMatchObject([{ name: 'erp' }]);
  await publishTo(node);
  serving.set = SETTINGS;
  await serving.reload('test');
  await publishTo(node);
  expect(await node.facts.brokerInstance?.bridges?.orphanedQueues()).toMatchObject([{ queued: 1, isGrowing: false }]);
  expect(streams()).toEqual(['refused']);
});

it('queues messages for a bridge whose secret it lacks, and runs it once it has the secret', async () => {
  const serving = await nodeThatServes();
  const { node } = serving;
  const { bridges } = node.facts.brokerInstance ?? {};
  serving.set = [...SETTINGS, ...ERP];
  const { config } = (await node.reloader.preview({ isConfirmed: true })).loaded;
  Object.assign(node.settings, { withheldBridges: new Map([['erp', 'its URL is not set']]) });
  await bridges?.apply({ ...config, bridges: { erp: { ...config.bridges['erp'], url: [] } } } as never);
  await publishTo(node);
  expect([bridges?.all, await queuedFor(node, 'erp'), await bridges?.orphanedQueues()]).toEqual([[], 1, []]);
  expect(healthProblems(await node.health.report())).toEqual(['node 1 cannot run the bridge erp: its URL is not set']);
  Object.assign(node.settings, { withheldBridges: new Map() });
  await serving.reload('test');
  expect([bridges?.all.length, await queuedFor(node, 'erp')]).toEqual([1, 1]);
  expect(healthProblems(await node.health.report())).toEqual([]);
}, 15_000);

it('refuses to report a reload as done if the queue of a new bridge is missing, and repeats it', async () => {
  const serving = await nodeThatServes();
  serving.set = [...SETTINGS, ...ERP];
  const put = serving.meta.put.bind(serving.meta);
  const spy = jest
    .spyOn(serving.meta, 'put')
    .mockImplementation((key, ...rest) =>
      key.includes('/queues/') ? Promise.reject(new Error('full')) : put(key, ...rest),
    );
  await expect(serving.reload('test')).rejects.toThrow('the queue of bridges.erp could not be updated');
  spy.mockRestore();
  await serving.reload('test');
  expect(await serving.meta.get('mqtt/bridges/queues/erp')).toBeDefined();
});

it.each(['joins', 'has served'])(
  'a broker that %s gets its routes and consumers when a differing one leaves',
  async (past) => {
    const own = [...SETTINGS, ...ERP, 'queues.mail.filter=mail', 'queues.mail.consumers=["ann"]'];
    const serving = new ServingNode(await newDirectory(), own);
    const { meta, node, nodeTable } = serving;
    const put = (key: string, value: object) => meta.put(key, Buffer.from(JSON.stringify(value)));
    const read = async (key: string) => JSON.parse(String((await meta.get(key))?.value));
    const [routesKey, queueKey] = ['mqtt/bridges/queues/erp', 'mqtt/default/queues/mail'];
    const inEffect = async () => [(await read(routesKey)).out, (await read(queueKey)).queue.consumers];
    const inherited = async () => (await read(SUPPLIED_KEY)).text;

    await meta.put(keyOf('lastZone', 3), Buffer.from('a')); // a single node records nothing
    await nodeTable.refresh();
    if (past === 'has served') await serving.serve();
    const digests = { 'bridges.erp.out': 'other', 'queues.mail.consumers': 'other' };
    const record = { source: 'own', hasFile: true, supplies: [], storesData: true, retention: {}, restartRequired: [] };
    await put(keyOf('settings', 2), { ...record, digests });
    await put(routesKey, { out: ['b'], previous: [], filters: [] });
    await put(queueKey, { queue: { group: 'mail', filter: 'mail', consumers: ['bob'] }, state: 'active' });
    await put(SUPPLIED_KEY, { nodeId: 2, supplies: [], text: '# bob' });
    await nodeTable.refresh();
    if (past === 'joins') {
      await serving.serve();
      expect(await inherited()).toBe('# bob'); // a broker without a file would write its consumers
      expect([await inEffect(), node.facts.brokerInstance?.bridges?.all]).toEqual([[['b'], ['bob']], []]);
      expect(healthProblems(await node.health.report())).toEqual([
        expect.stringMatching(/erp: it has joined with other routes/),
      ]);
    }

    await meta.delete({ key: keyOf('settings', 2) });
    await nodeTable.refresh();
    await eventually(async () => expect(await inEffect()).toEqual([['a'], ['ann']]));
    await eventually(() => expect(node.facts.brokerInstance?.bridges?.all).toHaveLength(1));
    await eventually(async () => expect(await inherited()).toContain('"ann"'));
  },
);

it.each([
  ['no edit', {}, [['b'], ['bob'], 9]],
  ['an edit that a failed start has not written', { 'bridges.erp.out': 'old' }, [['a'], ['bob'], 9]],
  ['an edit of one option', { 'queues.mail.max_inflight': 'old' }, [['b'], ['bob'], 3]],
])('beside another file, a restart with %s writes nothing else until the files agree', async (_, edits, expected) => {
  const own = [
    ...SETTINGS,
    ...ERP,
    'queues.mail.filter=mail',
    'queues.mail.consumers=["ann"]',
    'queues.mail.max_inflight=3',
    'queues.new.filter=new',
  ];
  const serving = new ServingNode(await newDirectory(), own);
  const { meta, node, nodeTable } = serving;
  const put = (key: string, value: object) => meta.put(key, Buffer.from(JSON.stringify(value)));
  const read = async (key: string) => JSON.parse(String((await meta.get(key))?.value));
  const [routesKey, queueKey] = ['mqtt/bridges/queues/erp', 'mqtt/default/queues/mail'];
  const inEffect = async () => {
    const { queue } = await read(queueKey);
    return [(await read(routesKey)).out, queue.consumers, queue.inflightMax];
  };
  const { target } = JSON.parse(String((await (await nodeThatServes(own)).meta.get(routesKey))?.value));
  const { digests } = describeSettings(node.config);
  const record = {
    source: 'own',
    hasFile: true,
    supplies: [],
    storesData: true,
    retention: {},
    restartRequired: [],
    digests,
  };
  const newer = {
    'bridges.erp.out': 'b',
    'queues.mail.consumers': 'bob',
    'queues.mail.max_inflight': '9',
    'queues.new.filter': undefined,
  };
  await put(keyOf('settings', 1), { ...record, written: { ...digests, ...edits } });
  await put(keyOf('settings', 2), { ...record, digests: { ...digests, ...newer } });
  await put(routesKey, { out: ['b'], target, previous: [], filters: [] });
  await put(queueKey, {
    queue: { group: 'mail', filter: 'mail', consumers: ['bob'], inflightMax: 9 },
    state: 'active',
  });
  await put(SUPPLIED_KEY, { nodeId: 2, supplies: [], text: '# bob' });
  await nodeTable.refresh();
  await serving.serve();
  expect([await inEffect(), (await read(SUPPLIED_KEY)).text]).toEqual([expected, '# bob']);
  expect(await meta.get('mqtt/default/queues/new')).toBeDefined();
  expect(await read(keyOf('settings', 1))).not.toHaveProperty('written');

  await put(keyOf('settings', 2), record);
  await nodeTable.refresh();
  await eventually(async () => expect(await inEffect()).toEqual([['a'], ['ann'], 3]));
});

it('remembers an edit of a bridge that it could not write', async () => {
  const serving = await nodeThatServes();
  const { meta } = serving;
  await meta.put(keyOf('lastZone', 3), Buffer.from('a')); // a single node records nothing
  await serving.nodeTable.refresh();
  const written = async () => JSON.parse(String((await meta.get(keyOf('settings', 1)))?.value)).written;
  const put = meta.put.bind(meta);
  const spy = jest
    .spyOn(meta, 'put')
    .mockImplementation((key, ...rest) =>
      key.includes('/queues/') ? Promise.reject(new Error('full')) : put(key, ...rest),
    );
  serving.set = [...SETTINGS, ...ERP];
  await expect(serving.reload('test')).rejects.toThrow('could not be updated');
  expect(await written()).toEqual({});
  spy.mockRestore();
  await serving.reload('test');
  expect(await written()).toBeUndefined();
});

it('stores which access settings its file has, for the brokers that join after it is forgotten', async () => {
  const serving = new ServingNode(await newDirectory(), [...SETTINGS, 'mqtt.acl.default=deny', 'journal.retention=1d']);
  await serving.meta.put(keyOf('lastZone', 3), Buffer.from('a')); // a single node records nothing
  await serving.nodeTable.refresh();
  await serving.serve();
  const { digests } = JSON.parse(String((await serving.meta.get(SUPPLIED_KEY))?.value));
  expect(digests).toEqual({ 'mqtt.acl.default': expect.any(String) });
});

it.each([
  ['can', /"site", which no login supplies/],
  ['cannot', /^serves$/],
])('a claim that the record lacks fails a start only if the record %s be written', async (ability, outcome) => {
  const serving = new ServingNode(await newDirectory(), [...SETTINGS, `mqtt.acl.rules=allow all \${claim.site}/#`]);
  const { meta } = serving;
  await new AccessStore(meta).generatePasswords(['ann'], { claimsOf: () => ({ tenant: 'acme' }) });
  await meta.put('settings/had-rules/1', Buffer.from(JSON.stringify({ hasRules: true, claims: [] })));
  const put = meta.put.bind(meta);
  if (ability === 'cannot')
    jest
      .spyOn(meta, 'put')
      .mockImplementation((key, ...rest) =>
        key.startsWith('settings/') ? Promise.reject(new Error('the disk is full')) : put(key, ...rest),
      );
  expect(await serving.serve().then(() => 'serves', String)).toMatch(outcome);
});

it('refuses a mistyped claim before it stands by, instead of at a takeover', async () => {
  const serving = new ServingNode(await newDirectory(), [...SETTINGS, `mqtt.acl.rules=allow all \${claim.site}/#`]);
  const { meta } = serving;
  await new AccessStore(meta).generatePasswords(['ann'], { claimsOf: () => ({ tenant: 'acme' }) });
  await writeLastSettings(meta, { nodeId: 1, record: { hasRules: true, claims: [], limits: {} } });
  await meta.put(BROKER_KEYS.newest, Buffer.from('1'));
  await serving.replace('one that stays');
  const standsBy = serving.heard('node 2 is the active broker').then(() => 'stands by');
  expect(await Promise.race([standsBy, serving.serve().catch(String)])).toMatch(/"site", which no login supplies/);
});

it('records the limits with which it stands by, so that its next start recognizes a shorter one', async () => {
  const serving = new ServingNode(await newDirectory(), [...SETTINGS, 'journal.retention=30d']);
  const { meta } = serving;
  await writeLastSettings(meta, { nodeId: 1, record: { hasRules: false, limits: { 'journal.retention': 1000 } } });
  await meta.put(BROKER_KEYS.newest, Buffer.from('1'));
  await serving.replace('one that stays');
  const standsBy = serving.heard('node 2 is the active broker');
  serving.serve().catch(() => {}); // it is stopped on standby
  await standsBy;
  await eventually(async () =>
    expect((await readLastSettings(meta, 1))?.record.limits?.['journal.retention']).toBe(30 * 86_400_000),
  );
});

it('needs the access rules that it has recorded as a broker of a cluster of 0.14.0', async () => {
  const serving = new ServingNode(await newDirectory(), SETTINGS);
  const record = { source: 'own', hasFile: true, supplies: [], storesData: true, retention: {}, restartRequired: [] };
  const value = JSON.stringify({ ...record, digests: { 'mqtt.acl.rules': 'some' } });
  await serving.meta.put(keyOf('settings', 1), Buffer.from(value));
  await expect(serving.serve()).rejects.toThrow('Pass their file with --config');
});

it('keeps the queue of a bridge open when it starts without a file', async () => {
  const serving = await nodeThatServes([...SETTINGS, ...ERP]);
  const { node } = serving;
  const withoutFile = loadConfig({ set: [...SETTINGS, `data_path=${node.config.data_path}`] });
  Object.assign(node.settings, { effective: withoutFile });
  const again = serving.heard('this node serves clients again');
  await serving.replace();
  await again;
  await publishTo(node);
  expect(await node.facts.brokerInstance?.bridges?.orphanedQueues()).toMatchObject([{ queued: 1, isGrowing: true }]);
  expect(String((await serving.meta.get('mqtt/bridges/nodes/1'))?.value)).toBe('erp,erp:unconfigured');
});

it('restarts when the storage has lost records', async () => {
  const claim = jest.spyOn(MemoryShardStorage.prototype, 'claim');
  const serving = await nodeThatServes();
  const said = serving.heard('redis has lost the newest records. The broker restarts');
  const again = serving.heard('this node serves clients again');
  claim.mock.calls[0]?.[1]?.(new RollbackError('redis', []));
  await Promise.all([said, again]);
  expect(serving.failures).toEqual([]);
});

it('restarts when the metadata was restored', async () => {
  const serving = await nodeThatServes();
  const again = serving.heard('this node serves clients again');
  const { restore } = serving;
  serving.restore = new AbortController();
  restore.abort(new MetaError('FUTURE_REVISION', 'etcd was restored'));
  await again;
  expect(serving.failures).toEqual([]);
});

it('exits if storage fences it but the metadata names no other broker, which indicates another cluster', async () => {
  const claim = jest.spyOn(MemoryShardStorage.prototype, 'claim');
  const serving = await nodeThatServes();
  const failed = serving.heard('the process ends');
  claim.mock.calls[0]?.[1]?.(new StorageError('CLAIM_FENCED', 'a higher epoch has claimed the storage'));
  await failed;
  expect(serving.failures).toMatchObject([{ code: 'BROKER_TAKEN' }]);
  expect(String(serving.failures[0])).toContain('another cluster uses the same message storage');
});
