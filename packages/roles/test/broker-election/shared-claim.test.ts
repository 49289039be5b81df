// Tests brokers that serve together, with real ports and shared metadata: which broker waits, and what each one
// reports.

import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { BrokerPort } from '@robustmq/mqtt-broker/internal';
import { Health, loadConfig, startRpcServer } from '@robustmq/node-runtime';
import type { NodeAnswers } from '@robustmq/node-runtime/rpc-nodes';
import { systemClock as clock, ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, MemoryShards, StorageError } from '@robustmq/storage-adapter';
import { BrokerClaim } from '../../src/broker-election/active-broker-election.js';
import { allowsManyBrokers } from '../../src/broker-election/broker-mode.js';
import { ClusterJoin } from '../../src/broker-election/broker-reachability.js';
import { CLAIM_KEYS } from '../../src/broker-election/claim-record.js';
import type { Node } from '../../src/node/node.js';
import { startClaimedBroker } from '../../src/start/broker/fenced-broker-start.js';

const opened: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close();
});

const json = (value: object) => Buffer.from(JSON.stringify(value));
/** The record that a broker writes about itself (see broker-list.ts in the broker). */
const listed = ({ address }: { address: string }) => json({ epoch: 1, address, state: 'serving', unheard: {} });

const addressOf = ({ join }: BrokerClaim) => join?.cluster.address ?? '';

/** A port that only dials. */
const portWith = (dial: BrokerPort['dial']) => ({ dial, onTransport: () => {}, [Symbol.asyncDispose]: async () => {} });

async function listen(): Promise<{ readonly server: Server; readonly address: string }> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  server.on('connection', (socket) => opened.push(() => socket.destroy()));
  opened.push(() => server.close());
  return { server, address: `127.0.0.1:${(server.address() as { port: number }).port}` }; // it listens
}

async function serveAnswers(broker: NodeAnswers['broker']) {
  const answers: NodeAnswers = {
    broker,
    clients: () => ({ total: 0, clients: [] }),
    ask: () => Promise.reject(new Error('nobody asks')),
    change: async () => {},
  };
  const options = { bind: { host: '127.0.0.1', port: 0 }, services: [], closeDeadlineMs: 0 };
  const rpc = await startRpcServer(options, { health: new Health({ checks: [] }), answers });
  opened.push(() => rpc.close());
  return { address: `127.0.0.1:${rpc.address.port}`, close: () => rpc.close() };
}

class Cluster {
  readonly meta = createMemoryMeta({ clock });
  readonly #waiting = new Map<string, () => void>();
  readonly #said: string[] = [];

  #say(line: string): void {
    this.#said.push(line);
    for (const [part, found] of this.#waiting) if (line.includes(part)) found();
  }

  /** Resolves when a node has logged this text. */
  async heard(part: string): Promise<void> {
    if (this.#said.some((line) => line.includes(part))) return;
    await new Promise<void>((resolve) => this.#waiting.set(part, resolve));
  }

  #of(nodeId: number) {
    const options = { node: nodeId, dataDirectoryId: `disk-${nodeId}`, hasLocalMessages: false } as const;
    const say = (...line: readonly unknown[]) => this.#say(`[${nodeId}] ${line.at(-1)}`);
    const log = { ...nullLogger, info: say, warn: say, error: say };
    const probe = async () => 'answers' as const;
    return { options, deps: { meta: this.meta, sessions: this.meta, clock, log, probe } };
  }

  /** The claim of a node that serves alone. */
  alone(nodeId: number): Promise<BrokerClaim> {
    const { options, deps } = this.#of(nodeId);
    return BrokerClaim.take(options, deps, new AbortController().signal);
  }

  async place(nodeId: number, set: readonly string[] = []): Promise<BrokerClaim> {
    const { options, deps } = this.#of(nodeId);
    const own = [`node_id=${nodeId}`, 'mqtt.cluster.bind=127.0.0.1:0', 'mqtt.listeners.tcp.bind=127.0.0.1:0'];
    const { config } = loadConfig({ set: [...own, 'mqtt.listeners.ws.bind=off', ...set] });
    const stop = new AbortController();
    const join = await ClusterJoin.open({ config, clock, log: deps.log, tls: undefined }, this.meta);
    const taking = BrokerClaim.take(options, { ...deps, join }, stop.signal);
    opened.push(async () => {
      stop.abort();
      await taking.then((place) => place[Symbol.asyncDispose]()).catch(() => {}); // it may still be waiting
    });
    return await taking;
  }

  async claim(): Promise<string | undefined> {
    return (await this.meta.get(CLAIM_KEYS.claim))?.value.toString();
  }
}

describe('a broker that serves together with peers', () => {
  it('does not wait if all start together, and the last one releases the claim', async () => {
    const cluster = new Cluster();
    const [first, second] = await Promise.all([cluster.place(1), cluster.place(2)]);
    expect(await cluster.claim()).toBe('{"many":true}');
    await cluster.meta.put('mqtt/brokers/2', listed({ address: addressOf(second) }));
    await first[Symbol.asyncDispose]();
    expect(await cluster.claim()).toBe('{"many":true}');
    await cluster.meta.delete({ key: 'mqtt/brokers/2' });
    await second[Symbol.asyncDispose]();
    expect(await cluster.claim()).toBeUndefined();
  });

  it('leaves the broker list if its start is abandoned while it cannot fence a stopped broker', async () => {
    const cluster = new Cluster();
    const { meta } = cluster;
    await meta.put(`${BROKER_KEYS.epochs}1`, json({ node: 2 }));
    const storage = new MemoryShardStorage({ shards: new MemoryShards() });
    opened.push(() => storage.close());
    jest.spyOn(storage, 'fence').mockRejectedValue(new StorageError('UNAVAILABLE', 'no quorum'));
    const [step, deadline] = [new AbortController(), new Error('the deadline has passed')];
    const warn = (...line: readonly unknown[]) => {
      if (String(line.at(-1)).includes('could not be evicted')) step.abort(deadline);
    };
    const logger = { ...nullLogger, level: 'warn', warn };
    const claim = await cluster.place(1);
    const deps = { claim, meta, sessions: meta, storage, clock, logger, steps: { note: () => {} } };
    await expect(startClaimedBroker({ listeners: [] }, deps, step.signal)).rejects.toBe(deadline);
    expect(await meta.get(`${BROKER_KEYS.brokers}1`)).toBeUndefined();
    expect(claim.lost.aborted).toBe(false); // the caller would take that for a takeover, which has no deadline
  });

  it('waits for an exclusive broker, and then until the first of the peers has fenced it', async () => {
    const cluster = new Cluster();
    const alone = await cluster.alone(1);
    const places = [2, 3].map((node) => cluster.place(node));
    for (const node of [2, 3]) await cluster.heard(`[${node}] node 1 is the only active broker`);
    await alone[Symbol.asyncDispose]();
    const first = await Promise.any(places);
    await cluster.heard(`node ${first.join?.cluster.nodeId} is taking over as the only active broker`);
    const refused: number[] = [];
    await first.activate(async (epoch) => void refused.push(epoch));
    expect(refused).toEqual([expect.any(Number)]);
    expect(refused[0]).toBeGreaterThan(alone.epoch ?? Number.NaN);
    for (const place of await Promise.all(places)) await place.activate(async () => void refused.push(0));
    expect(refused).toHaveLength(1);
  });

  it.each([
    ['serves', { state: 'serves', runs: true }],
    ['is drained', { state: 'standing by: drained', runs: true }],
  ])(
    'stays in standby while it cannot reach the port of an earlier broker that %s, and both report that',
    async (_, alive) => {
      const cluster = new Cluster();
      await (await cluster.place(1)).join?.complete();
      const summary = { state: 'starting', clients: 0, sessions: 0, unheard: [], runs: false };
      const { address: grpc, close } = await serveAnswers(async () => summary);
      const { server, address } = await listen();
      server.close();
      const addresses = { grpc };
      const record = { nodeId: 1, incarnation: 'a', roles: ['broker'], addresses, version: '1', startedAt: '' };
      await cluster.meta.put('nodes/1', json(record));
      await cluster.meta.put('mqtt/brokers/1', listed({ address }));
      await cluster.place(3); // the entry is from an earlier instance of node 1; the new one is not listed yet
      Object.assign(summary, alive);
      const second = cluster.place(2);
      await cluster.heard(`[2] this node cannot reach the broker port of node 1 at ${address} (`);
      await cluster.heard('[1] node 2 is on standby, because it cannot reach the broker port of this node');
      await close();
      await cluster.meta.delete({ key: 'nodes/1' }); // its registration has expired, so it has stopped
      await second;
    },
  );

  it.each([
    ['one that is registered and refuses connections', '127.0.0.1:1', /connect ECONNREFUSED 127.0.0.1:1/],
    ['one that is registered at the address of this node', 'a:1', /also the address of this node/],
  ])('stays in standby for %s, until its registration expires', async (_, address, wanted) => {
    const meta = createMemoryMeta({ clock });
    const { config } = loadConfig({ set: ['node_id=2', 'mqtt.listeners.tcp.bind=off', 'mqtt.listeners.ws.bind=off'] });
    const node = { config, clock, log: nullLogger } as unknown as Node; // no other member is used
    const port = await BrokerPort.open({ host: '127.0.0.1', port: 0 });
    const addresses = { grpc: '127.0.0.1:1' };
    const record = { nodeId: 1, incarnation: 'a', roles: ['broker'], addresses, version: '1', startedAt: '' };
    await meta.put('nodes/1', json(record));
    await meta.put('mqtt/brokers/1', listed({ address }));
    await using join = new ClusterJoin(node, { meta, address: 'a:1', port });
    const check = async () => (await join.check(new AbortController().signal))?.why;
    expect([await check(), await check()]).toEqual([expect.stringMatching(wanted), expect.stringMatching(wanted)]);
    await meta.delete({ key: 'nodes/1' });
    expect(await check()).toBeUndefined();
  });

  it('stays in standby while the name of a registered node does not resolve, and names the setting', async () => {
    const meta = createMemoryMeta({ clock });
    const { config } = loadConfig({ set: ['node_id=2', 'mqtt.listeners.tcp.bind=off', 'mqtt.listeners.ws.bind=off'] });
    const node = { config, clock, log: nullLogger } as unknown as Node; // no other member is used
    const dial = () => Promise.reject(Object.assign(new Error('getaddrinfo ENOTFOUND pc1'), { code: 'ENOTFOUND' }));
    const record = { nodeId: 1, incarnation: 'a', roles: ['broker'], addresses: {}, version: '1', startedAt: '' };
    await meta.put('nodes/1', json(record));
    await meta.put('mqtt/brokers/1', listed({ address: 'pc1:7000' }));
    await using join = new ClusterJoin(node, { meta, address: 'a:1', port: portWith(dial) });
    const reason = await join.check(new AbortController().signal);
    expect(reason?.why).toMatch(
      /node 1 at pc1:7000 \(getaddrinfo ENOTFOUND pc1\): if it is running, set its advertise_host/,
    );
  });

  it('stays in standby while another node on the machine uses its client port', async () => {
    const cluster = new Cluster();
    const { server, address } = await listen();
    const first = await cluster.place(1);
    await cluster.meta.put('mqtt/brokers/1', listed({ address: addressOf(first) }));
    const second = cluster.place(2, [`mqtt.listeners.tcp.bind=${address}`]);
    await cluster.heard(`[2] ${address} (mqtt.listeners.tcp.bind) is in use by another process`);
    const key = 'mqtt/broker-arriving/2';
    const { lease = '' } = (await cluster.meta.get(key)) ?? {};
    const changes = cluster.meta.watch({ key }, { fromRevision: cluster.meta.revision + 1 });
    await cluster.meta.revokeLease(lease); // it expired while this node could not reach the metadata
    for await (const { events } of changes) if (events.some(({ type }) => type === 'put')) break;
    server.close();
    await second;
  });
});

it.each([
  [[], 'alone'],
  [['meta.peers.1=a:1', 'meta.peers.2=b:1'], 'together'],
  [['meta.peers.1=a:1', 'meta.peers.2=b:1', 'mqtt.cluster.brokers=one'], 'alone'],
  [['meta.peers.1=a:1', 'meta.peers.2=b:1', 'storage.type=level'], 'alone: the storage level (storage.type) supports'],
  [
    ['meta.peers.1=a:1', 'meta.peers.2=b:1', 'streams.s.filter=a/#', 'streams.s.store=memory'],
    'alone: a stream is stored',
  ],
  [['roles=broker', 'meta.peers.2=b:1'], 'together'],
  [['mqtt.cluster.brokers=many'], 'together'],
])('a node with %j serves %s', async (set, wanted) => {
  const said: string[] = [];
  const log = { ...nullLogger, info: (...line: readonly unknown[]) => void said.push(String(line.at(-1))) };
  const node = { loaded: loadConfig({ set }), log } as unknown as Node; // no other member is used
  const state = (await allowsManyBrokers(node, createMemoryMeta({ clock }))) ? 'together' : 'alone';
  expect([state, ...said].join().replace(/,.*on standby/, '')).toContain(wanted);
});

it.each([
  ['those that have joined it', 'nodes/2'],
  ['those that are to join it, when it is what was left of a cluster', 'journal/recovered'],
])('a node whose settings name no peer serves together with %s', async (_, key) => {
  const meta = createMemoryMeta({ clock });
  const record = { nodeId: 2, incarnation: 'a', roles: ['broker'], addresses: {}, version: '1', startedAt: '' };
  await meta.put(key, json(record));
  const node = { loaded: loadConfig({ set: [] }), log: nullLogger } as unknown as Node; // no other member is used
  expect(await allowsManyBrokers(node, meta)).toBe(true);
});

it('a broker that has joined stops announcing its arrival, even if it joins while its expired lease is replaced', async () => {
  const meta = createMemoryMeta({ clock });
  const { config } = loadConfig({ set: ['node_id=1', 'mqtt.listeners.tcp.bind=off', 'mqtt.listeners.ws.bind=off'] });
  const manual = new ManualClock();
  const node = { config, clock: manual, log: nullLogger } as unknown as Node; // no other member is used
  await using join = new ClusterJoin(node, { meta, address: 'a:1', port: portWith(async () => 'refused') });
  const { signal } = new AbortController();
  await join.check(signal);
  const arriving = () => meta.get('mqtt/broker-arriving/1');
  expect(await arriving()).toBeDefined();
  await meta.revokeLease((await arriving())?.lease ?? '');
  const grant = meta.grantLease.bind(meta);
  const granted = jest.spyOn(meta, 'grantLease').mockImplementation(async (...lease) => {
    await join.complete();
    return await grant(...lease);
  });
  await manual.advanceAndSettle(3_000);
  expect(granted).toHaveBeenCalledTimes(1);
  expect(await arriving()).toBeUndefined();
});

describe('a shared claim', () => {
  const setUp = () => {
    const manual = new ManualClock();
    const meta = createMemoryMeta({ clock: manual });
    const take = async (node: number) => {
      const set = [`node_id=${node}`, 'mqtt.listeners.tcp.bind=off', 'mqtt.listeners.ws.bind=off'];
      const connection = meta.connect();
      const join = new ClusterJoin(
        { config: loadConfig({ set }).config, clock: manual, log: nullLogger, tls: undefined },
        { meta: connection, address: `node-${node}:7000`, port: portWith(async () => 'refused') },
      );
      const deps = { meta: connection, sessions: meta, clock: manual, log: nullLogger, join };
      const options = { node, dataDirectoryId: `disk-${node}`, hasLocalMessages: false } as const;
      const claim = await BrokerClaim.take(
        options,
        { ...deps, probe: async () => 'gone' },
        new AbortController().signal,
      );
      return { claim, kill: () => connection.close() };
    };
    return { manual, meta, take, held: () => meta.get(CLAIM_KEYS.claim) };
  };

  it('is restored when its lease expires, and outlives the broker that wrote it', async () => {
    const { manual, meta, take, held } = setUp();
    const [first, second] = [await take(1), await take(2)];
    await meta.revokeLease((await held())?.lease ?? '');
    await manual.advanceAndSettle(2_000);
    const restored = await held();
    expect(restored?.value.toString()).toBe('{"many":true}');
    await first.kill();
    await manual.advanceAndSettle(20_000);
    expect(await held()).toEqual(restored);
    await second.kill();
    await manual.advanceAndSettle(5_000);
    expect(await held()).toBeUndefined();
  });

  it('is not written before the previous exclusive holder is fenced, even if the lease expires meanwhile', async () => {
    const { manual, meta, take, held } = setUp();
    await meta.put(CLAIM_KEYS.epoch, Buffer.from('7'));
    const { claim } = await take(1);
    await manual.advanceAndSettle(900);
    await meta.revokeLease((await held())?.lease ?? '');
    await manual.advanceAndSettle(2_000);
    expect((await held())?.value.toString()).toContain('"forAll":true');
    let onFenced = (_cause: unknown) => {};
    await claim.activate(async (_epoch, callback) => {
      onFenced = callback;
    });
    onFenced(new Error('a peer has claimed storage with its own epoch'));
    await manual.advanceAndSettle(20_000);
    expect([(await held())?.value.toString(), claim.lost.aborted]).toEqual(['{"many":true}', false]);
  });
});
