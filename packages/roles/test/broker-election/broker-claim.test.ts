// Tests successive brokers on one journal, in one process. Each node can have its own clock.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { startJournal } from '@robustmq/journal-engine';
import { FencedMetaClient, raiseFence } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { startBroker } from '@robustmq/mqtt-broker/internal';
import { memoryLink, TestClient } from '@robustmq/mqtt-broker/testing';
import { type NodeRegistration, type PeerState, registerNode, StartupShutdownSequence } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { type LogMethod, nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { nodeDisk } from '@robustmq/wal';
import { BrokerClaim } from '../../src/broker-election/active-broker-election.js';
import { ActiveBrokerMonitor } from '../../src/broker-election/active-broker-monitor.js';
import { attemptClaim, CLAIM_TTL_MS } from '../../src/broker-election/election-attempt.js';
import { closeWhenLost, startClaimedBroker } from '../../src/start/broker/fenced-broker-start.js';

const opened: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close();
});

/** Longer than a lease. */
const LONG_MS = 15_000;
const WALL_TIME_MS = 1_000_000;

interface TestNode {
  readonly registration: NodeRegistration;
  readonly claiming: Promise<BrokerClaim>;
  /** The response to a liveness probe from a standby node. */
  state: PeerState;
  /** The log messages above debug level. */
  readonly said: string[];
}

class Cluster {
  /** The clock of the metadata, the journal, and every node that is not paused. */
  readonly clock = new ManualClock({ wallTimeMs: WALL_TIME_MS });
  readonly meta = createMemoryMeta({ clock: this.clock });
  /** Where the sessions are stored. */
  sessions = this.meta;
  readonly #nodes = new Map<string, TestNode>();

  /** Creates a node that competes for the broker role. A node that will be paused has its own clock. */
  async node(
    node: number,
    { clock = this.clock, hasLocalMessages = false }: { clock?: ManualClock; hasLocalMessages?: boolean } = {},
  ): Promise<TestNode> {
    const meta = this.meta.connect();
    const dataDirectoryId = `disk-${node}`;
    const record = { nodeId: node, dataDirectoryId, roles: ['broker' as const], addresses: {}, version: '1' };
    const registration = await registerNode({ node: record }, { meta, clock, onReplaced: () => {} });
    const said: string[] = [];
    const say: LogMethod = (...line: readonly unknown[]) => void said.push(String(line.at(-1)));
    const log = { ...nullLogger, info: say, warn: say, error: say };
    const stop = new AbortController();
    const probe = async ({ process }: { process: string }) => this.#nodes.get(process)?.state ?? 'gone';
    const at = { grpc: `node-${node}:1228`, process: dataDirectoryId };
    const claiming = BrokerClaim.take(
      { node, dataDirectoryId, hasLocalMessages, at },
      { meta, sessions: this.sessions === this.meta ? meta : this.sessions, clock, log, probe },
      stop.signal,
    );
    opened.push(async () => {
      stop.abort(new DOMException('the test is over'));
      await claiming.then((claim) => claim[Symbol.asyncDispose]()).catch(() => {}); // it may still be waiting
      await registration.close();
    });
    const added: TestNode = { registration, claiming, said, state: 'answers' };
    this.#nodes.set(dataDirectoryId, added);
    return added;
  }
}

describe('a broker that was paused while another one took over', () => {
  it('acknowledges nothing that the other one lacks, disconnects its clients, and knows the cause', async () => {
    const cluster = new Cluster();
    const directory = await mkdtemp(join(tmpdir(), 'claim-'));
    opened.push(() => rm(directory, { recursive: true, force: true }));
    const { clock, meta } = cluster;
    const journal = await startJournal({ directory, offsetCommitIntervalMs: 0 }, { disk: nodeDisk(), clock, meta });
    opened.push(() => journal.close());
    const still = new ManualClock({ wallTimeMs: WALL_TIME_MS });
    const first = await serve(1, still);
    const sensor = await first.connect('sensor');
    await sensor.subscribe('line/#', { qos: 1 });
    const press = await first.connect('press');
    press.publish({ topicName: 'line/1', payload: 'before', qos: 1 });
    await press.receive('puback');
    expect((await sensor.receive('publish')).payload.toString()).toBe('before');

    await clock.advanceAndSettle(LONG_MS);
    const second = await serve(2, clock);
    press.publish({ topicName: 'line/1', payload: 'late', qos: 1 });
    press.publish({ topicName: 'line/1', payload: 'retained late', qos: 1, retain: true });
    await press.closed;
    expect(press.pending.map(({ type }) => type)).toEqual(['disconnect']);
    expect(first.claim.lost.reason).toMatchObject({ code: 'BROKER_TAKEN' });

    const again = await second.connect('sensor');
    expect((await again.receive('publish')).payload.toString()).toBe('before'); // it had not announced its claim
    const other = await second.connect('press');
    other.publish({ topicName: 'line/1', payload: 'after', qos: 1 });
    await other.receive('puback');
    expect((await again.receive('publish')).payload.toString()).toBe('after');

    /** Assembles a broker as startBrokerRole() does. */
    async function serve(node: number, ownClock: ManualClock) {
      const claim = await (await cluster.node(node, { clock: ownClock })).claiming;
      const storage = journal.claims.storageOf(undefined);
      await claim.activate((epoch, onFenced) => storage.claim(epoch, onFenced));
      const broker = await startBroker(
        { listeners: [], sysIntervalMs: 0 },
        {
          storage,
          meta: claim.fenced(meta),
          clock: ownClock,
          leaseExpiresAtMs: () => claim.exclusiveUntil.nowMs,
          leaseExpiresAtWallMs: () => claim.exclusiveUntil.wallMs,
        },
      );
      closeWhenLost(claim, broker, { level: 'info' });
      opened.push(async () => {
        const closed = broker.close();
        await ownClock.advanceAndSettle(LONG_MS); // test clients read nothing more
        await closed;
      });
      const connect = async (clientId: string): Promise<TestClient> => {
        const link = memoryLink({ later: setImmediate });
        broker.accept(link.transport);
        const client = new TestClient(link, 5);
        const properties = { sessionExpiryInterval: 3600 };
        expect(await client.connect({ clientId, cleanStart: false, properties })).toMatchObject({ reasonCode: 0 });
        return client;
      };
      return { claim, connect };
    }
  }, 30_000);
});

describe('the claim', () => {
  it('is awaited, and has a higher epoch each time', async () => {
    const cluster = new Cluster();
    const first = await cluster.node(1);
    const { epoch = 0 } = await first.claiming;
    expect(epoch).toBeGreaterThanOrEqual(WALL_TIME_MS); // storage may remember the epochs of metadata that was lost
    const second = await cluster.node(2);
    await cluster.clock.advanceAndSettle(LONG_MS);
    expect(second.said).toEqual(['node 1 is the active broker of this single-broker cluster; this node is on standby']);
    await (await first.claiming)[Symbol.asyncDispose](); // it still responds, and has reported that it stopped
    await cluster.clock.advanceAndSettle(500);
    expect((await second.claiming).epoch).toBeGreaterThan(epoch);
  });

  it('is reacquired immediately after a crash, by the next process on the same data directory', async () => {
    const cluster = new Cluster();
    const crashed = await (await cluster.node(1, { clock: new ManualClock({ wallTimeMs: WALL_TIME_MS }) })).claiming;
    const restarted = await cluster.node(1);
    const claim = await restarted.claiming;
    await claim.activate(async () => {}); // the clock never advances
    expect(restarted.said).toEqual([]);
    await expect(crashed.fenced(cluster.meta).put('a', Buffer.from('b'))).rejects.toMatchObject({ code: 'FENCED' });
  });

  it('moves within a second if its holder is dead, and within four if it is unresponsive', async () => {
    for (const [state, withinMs] of [
      ['gone', 1_000],
      ['silent', 4_000],
    ] as const) {
      const cluster = new Cluster();
      const still = new ManualClock({ wallTimeMs: WALL_TIME_MS });
      const first = await cluster.node(1, { clock: still });
      await first.claiming;
      const second = await cluster.node(2);
      let taken = false;
      void second.claiming.then(() => {
        taken = true;
      });
      first.state = state; // its clock, which renews its lease, is paused
      await cluster.clock.advanceAndSettle(withinMs);
      expect({ state, taken }).toEqual({ state, taken: true });
    }
  });

  it("that was taken from a dead broker is not used before that broker's lease would have expired", async () => {
    const cluster = new Cluster();
    const first = await cluster.node(1, { clock: new ManualClock({ wallTimeMs: WALL_TIME_MS }) });
    await first.claiming;
    const second = await cluster.node(2);
    await cluster.clock.advanceAndSettle(1);
    first.state = 'gone';
    await cluster.clock.advanceAndSettle(1_000);
    const claim = await second.claiming;
    let alone = false;
    void claim
      .activate(async () => {})
      .then(() => {
        alone = true;
      });
    await cluster.clock.advanceAndSettle(1_000);
    expect(alone).toBe(false);
    await cluster.clock.advanceAndSettle(1_000);
    expect(alone).toBe(true);
  });

  it('stays with a live broker that was too busy to renew its lease', async () => {
    const cluster = new Cluster();
    const busy = new ManualClock({ wallTimeMs: WALL_TIME_MS });
    const first = await cluster.node(1, { clock: busy });
    const claim = await first.claiming;
    const second = await cluster.node(2);
    await cluster.clock.advanceAndSettle(5_000);
    expect(await cluster.meta.get('mqtt/broker')).toBeUndefined();
    expect(claim.exclusiveUntil.nowMs - WALL_TIME_MS).toBeLessThan(5_000); // it knows that its claim is uncertain
    await busy.advanceAndSettle(5_000);
    expect((await cluster.meta.get('mqtt/broker'))?.value.toString()).toContain('"node":1');
    await cluster.clock.advanceAndSettle(1_000);
    expect(claim.lost.aborted).toBe(false);
    expect(second.said).toHaveLength(1);
  });

  it('is confirmed again soon after the machine was suspended or its clock jumped forward', async () => {
    const cluster = new Cluster();
    const claim = await (await cluster.node(1)).claiming;
    const isSole = () => cluster.clock.wallTime() < claim.exclusiveUntil.wallMs;
    expect(isSole()).toBe(true);
    cluster.clock.suspend('1h');
    expect(isSole()).toBe(false);
    await cluster.clock.advanceAndSettle(500);
    expect([isSole(), claim.lost.aborted]).toEqual([true, false]);
  });

  it('does not stay with a live broker that cannot reach the metadata', async () => {
    const cluster = new Cluster();
    await (await cluster.node(1, { clock: new ManualClock({ wallTimeMs: WALL_TIME_MS }) })).claiming;
    const second = await cluster.node(2);
    await cluster.clock.advanceAndSettle(LONG_MS);
    await second.claiming;
  });

  it('survives a metadata outage, whether it is held or awaited', async () => {
    const cluster = new Cluster();
    const held = await (await cluster.node(1)).claiming;
    const { claiming } = await cluster.node(2);
    cluster.meta.setReachability('unreachable');
    await cluster.clock.advanceAndSettle(LONG_MS); // the registrations expire meanwhile
    expect(held.exclusiveUntil.nowMs).toBeLessThan(cluster.clock.now());
    cluster.meta.setReachability('reachable');
    await cluster.clock.advanceAndSettle(LONG_MS);
    const winner = held.lost.aborted ? await claiming : held; // whichever was faster
    expect(winner.exclusiveUntil.nowMs).toBeGreaterThan(cluster.clock.now());
    await winner.fenced(cluster.meta).put('a', Buffer.from('b'));
  });

  it('is left to brokers that serve together, until the last of them has stopped', async () => {
    const cluster = new Cluster();
    await cluster.meta.put('mqtt/broker', Buffer.from('{"many":true}'));
    const node = await cluster.node(1);
    await cluster.clock.advanceAndSettle(LONG_MS);
    expect(node.said).toEqual([
      expect.stringMatching(/^the other nodes run active brokers together .* is on standby$/),
    ]);
    await cluster.meta.delete({ key: 'mqtt/broker' });
    await cluster.clock.advanceAndSettle(LONG_MS);
    await node.claiming;
  });

  it('is left to the node whose disk has the messages', async () => {
    const cluster = new Cluster();
    const first = await cluster.node(1, { hasLocalMessages: true });
    await (await first.claiming)[Symbol.asyncDispose]();
    await first.registration.close();
    const second = await cluster.node(2);
    await cluster.clock.advanceAndSettle(LONG_MS);
    expect(second.said).toEqual([
      expect.stringMatching(/^the messages of this cluster are on the disk of node 1, .* mqtt\/broker-disk/),
    ]);
    await (await cluster.node(1, { hasLocalMessages: false })).claiming; // they are stored elsewhere from now on
    expect(await cluster.meta.get('mqtt/broker-disk')).toBeUndefined();
  });
});

describe('a takeover', () => {
  it('fences the sessions, even if they have their own metadata group', async () => {
    const cluster = new Cluster();
    cluster.sessions = createMemoryMeta({ clock: cluster.clock });
    const stalled = new ManualClock({ wallTimeMs: WALL_TIME_MS });
    const first = await (await cluster.node(1, { clock: stalled })).claiming;
    await cluster.clock.advanceAndSettle(LONG_MS);
    const second = await (await cluster.node(2)).claiming;
    const sessionsOf = ({ epoch = 0 }: BrokerClaim) =>
      new FencedMetaClient(cluster.sessions, { key: BROKER_KEYS.newest, epoch });
    await sessionsOf(second).put('session', Buffer.from('new'));
    await expect(sessionsOf(first).put('session', Buffer.from('stale'))).rejects.toMatchObject({ code: 'FENCED' });
  });

  it('gets a higher epoch, even on a node whose clock is behind', async () => {
    const cluster = new Cluster();
    const ahead = new ManualClock({ wallTimeMs: 2 * WALL_TIME_MS });
    const first = await (await cluster.node(1, { clock: ahead })).claiming;
    await cluster.clock.advanceAndSettle(LONG_MS);
    const second = await (await cluster.node(2)).claiming;
    expect(second.epoch).toBeGreaterThan(first.epoch ?? Number.NaN);
  });

  it('has one winner when two nodes find the claim free at the same time', async () => {
    const cluster = new Cluster();
    const winners: number[] = [];
    const nodes = await Promise.all([cluster.node(1), cluster.node(2)]);
    for (const [index, { claiming }] of nodes.entries()) claiming.then(() => winners.push(index)).catch(() => {});
    await cluster.clock.advanceAndSettle(1_000);
    expect(winners).toHaveLength(1);
  });

  it('is not undone when the stalled broker resumes and gets a new lease', async () => {
    const cluster = new Cluster();
    const stalled = new ManualClock({ wallTimeMs: WALL_TIME_MS });
    const first = await (await cluster.node(1, { clock: stalled })).claiming;
    await cluster.clock.advanceAndSettle(LONG_MS);
    await (await cluster.node(2)).claiming;
    await stalled.advanceAndSettle(1_000);
    expect(first.lost.aborted).toBe(true);
    expect(first.exclusiveUntil.nowMs).toBeLessThan(stalled.now());
    expect((await cluster.meta.get('mqtt/broker'))?.value.toString()).toContain('"node":2');
  });

  /** Node 2 has just taken over from node 1, which refuses connections but still runs and has its lease. */
  async function takeOverFromLiving(cluster: Cluster) {
    const first = await cluster.node(1, { clock: new ManualClock({ wallTimeMs: WALL_TIME_MS }) });
    const replaced = await first.claiming;
    first.state = 'gone';
    const { claiming } = await cluster.node(2);
    await cluster.clock.advanceAndSettle(500);
    return { replaced, claim: await claiming };
  }

  it('is not undone when the replaced broker shuts down', async () => {
    const cluster = new Cluster();
    const { replaced } = await takeOverFromLiving(cluster);
    await replaced[Symbol.asyncDispose]();
    expect((await cluster.meta.get('mqtt/broker'))?.value.toString()).toContain('"node":2');
  });

  it('is required before brokers serve together, although the lease of a single broker has expired', async () => {
    const cluster = new Cluster();
    await (await cluster.node(1, { clock: new ManualClock({ wallTimeMs: WALL_TIME_MS }) })).claiming;
    await cluster.clock.advanceAndSettle(LONG_MS);
    const { meta, clock } = cluster;
    const grant = await attemptClaim(
      { holder: { node: 2, dataDirectoryId: 'disk-2', forAll: true }, hasLocalMessages: false },
      {
        meta,
        sessions: meta,
        clock,
        monitor: new ActiveBrokerMonitor(async () => 'gone', clock),
        signal: new AbortController().signal,
      },
    );
    expect(grant).toMatchObject({ kind: 'exclusive' });
  });

  it('fences all storages and waits out the old lease before the broker starts, which is then fenced itself', async () => {
    const cluster = new Cluster();
    const { clock, meta } = cluster;
    const sessions = createMemoryMeta({ clock });
    cluster.sessions = sessions;
    const { claim } = await takeOverFromLiving(cluster);
    const [storage, archive] = [new MemoryShardStorage({ clock }), new MemoryShardStorage({ clock })];
    const claims = [jest.spyOn(storage, 'claim'), jest.spyOn(archive, 'claim')];
    const { signal } = new AbortController();
    const starting = startClaimedBroker(
      { listeners: [], sysIntervalMs: 0 },
      {
        claim,
        clock,
        meta,
        sessions,
        storage,
        storages: { archive },
        prng: createPrng('claim'),
        steps: new StartupShutdownSequence({ deadlineMs: 10_000, signal }),
        logger: { ...nullLogger, level: 'info' },
      },
      signal,
    );
    await clock.advanceAndSettle(CLAIM_TTL_MS / 2);
    expect(claims.map(({ mock }) => mock.calls[0]?.[0])).toEqual([claim.epoch, claim.epoch]);
    expect(await storage.listShards()).toEqual([]);
    await clock.advanceAndSettle(CLAIM_TTL_MS);
    const broker = await starting;
    opened.push(() => broker.close());

    await raiseFence(sessions, { key: BROKER_KEYS.newest, epoch: Number(claim.epoch) + 1 });
    const { revision } = sessions;
    const link = memoryLink({ later: setImmediate });
    broker.accept(link.transport);
    const properties = { sessionExpiryInterval: 3600 };
    const connecting = new TestClient(link, 5).connect({ clientId: 'late', cleanStart: false, properties });
    void connecting.catch(() => {});
    await clock.advanceAndSettle(LONG_MS);
    link.cut();
    expect(sessions.revision).toBe(revision);
  });
});
