import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { Server, ServerCredentials, type UntypedServiceImplementation } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from '@jest/globals';
import { type Clock, ManualClock, systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import fc from 'fast-check';
import { NO_MEMBERSHIP } from '../src/core/membership.js';
import type { InstallSnapshot, Membership, Message } from '../src/core/types.js';
import { wrongIncarnation } from '../src/driver/peer-incarnations.js';
import type { GroupMessage, PeerReceiver } from '../src/driver/peer-transport.js';
import type { StateSnapshot } from '../src/driver/state-machine-interface.js';
import { DeliverRequest, RaftPeerServiceService } from '../src/gen/robustmq/raft/v1/raft.js';
import { GrpcPeerTransport, type GrpcPeerTransportOptions } from '../src/transport/grpc-peer-transport.js';
import { messageFromWire, messageToWire } from '../src/transport/peer-message-codec.js';

const header = fc.record({
  from: fc.integer({ min: 1, max: 9 }),
  to: fc.integer({ min: 1, max: 9 }),
  term: fc.maxSafeNat(),
});
const position = fc.record({ index: fc.nat(), term: fc.nat() });
const entry = fc.record({
  term: fc.nat(),
  kind: fc.constantFrom('empty' as const, 'command' as const, 'membership' as const),
  payload: fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)),
});
const body: fc.Arbitrary<object> = fc.oneof(
  fc.record({
    type: fc.constantFrom('vote-request', 'pre-vote-request'),
    lastLog: position,
    reason: fc.constantFrom('election', 'transfer'),
  }),
  fc.record({
    type: fc.constantFrom('vote-response', 'pre-vote-response'),
    verdict: fc.constantFrom('granted', 'rejected'),
    committed: position,
  }),
  fc
    .record({ previous: position, commitIndex: fc.nat(), entries: fc.array(entry, { maxLength: 5 }) })
    .map(({ previous, commitIndex, entries }) => ({
      type: 'append-request',
      previous,
      commitIndex,
      entries: entries.map((one, i) => ({ ...one, index: previous.index + 1 + i })),
    })),
  fc.record({
    type: fc.constant('append-response'),
    outcome: fc.oneof(
      fc.record({ result: fc.constant('accepted'), matchIndex: fc.nat() }),
      fc.record({ result: fc.constant('rejected'), rejectedIndex: fc.nat(), hint: position }),
    ),
  }),
  fc.record({ type: fc.constant('heartbeat'), commitIndex: fc.nat(), readToken: fc.nat() }),
  fc.record({ type: fc.constant('heartbeat-response'), readToken: fc.nat() }),
  fc.record({ type: fc.constant('timeout-now') }),
  fc.record({ type: fc.constant('read-index-request'), requestId: fc.nat() }),
  fc.record({
    type: fc.constant('read-index-response'),
    requestId: fc.nat(),
    readIndex: fc.option(fc.nat(), { nil: undefined }),
  }),
);
const message = fc.tuple(header, body).map(([from, rest]) => ({ ...from, ...rest }) as Message); // each is a Message by construction

describe('peer messages', () => {
  it('round-trip every message of the core', () => {
    fc.assert(
      fc.property(fc.array(message, { maxLength: 8 }), fc.integer({ min: 1, max: 255 }), (messages, group) => {
        const sent: GroupMessage[] = messages.map((one) => ({ group, message: one }));
        const bytes = Buffer.from(DeliverRequest.encode({ messages: sent.map(messageToWire) }).finish());
        const received = DeliverRequest.decode(bytes).messages.map(messageFromWire);
        bytes.fill(0xff); // no received message references the receive buffer
        expect(received).toEqual(sent);
      }),
      { numRuns: 300 },
    );
  });

  it('pack small entries into shared memory', () => {
    const header = { type: 'append-request', from: 1, to: 2, term: 1, commitIndex: 0 } as const;
    const memories = new Set<unknown>();
    for (let index = 1; index <= 200; index++) {
      const entries = [{ index, term: 1, kind: 'command', payload: Buffer.alloc(100) }] as const;
      const message = { ...header, previous: { index: index - 1, term: 1 }, entries };
      const bytes = DeliverRequest.encode({ messages: [messageToWire({ group: 1, message })] }).finish();
      const [received] = DeliverRequest.decode(bytes).messages.map(messageFromWire);
      if (received?.message.type !== 'append-request') throw new Error('what was sent is received');
      for (const { payload } of received.message.entries) memories.add(payload.buffer);
    }
    expect(memories.size).toBeLessThanOrEqual(2);
  });
});

/** An in-memory record of the peers' incarnations. */
function knowing(own: string, known = new Map<number, string>()): GrpcPeerTransportOptions['incarnations'] {
  const isKnown = (peer: number, incarnation: string) => {
    const expected = known.get(peer);
    if (expected !== undefined && expected !== incarnation) throw wrongIncarnation(peer, { expected, incarnation });
    return expected !== undefined;
  };
  return {
    own,
    expected: (peer) => known.get(peer),
    isKnown,
    learn: async (peer, incarnation) => {
      if (!isKnown(peer, incarnation)) known.set(peer, incarnation);
    },
  };
}

class Node {
  readonly transport: GrpcPeerTransport;
  readonly received: GroupMessage[] = [];
  readonly unreachable: number[] = [];
  readonly removedBy: number[] = [];
  readonly said: string[] = [];
  readonly #waiting: { test: () => boolean; resolve: () => void }[] = [];
  server = new Server();
  port = 0;
  snapshots: { message: InstallSnapshot; bytes: Buffer }[] = [];

  constructor(node: number, options: Partial<GrpcPeerTransportOptions> = {}, clock: Clock = systemClock) {
    const incarnations =
      options.incarnations ?? knowing(`of ${node}`, new Map([1, 2, 3].map((id) => [id, `of ${id}`])));
    this.transport = new GrpcPeerTransport(
      { cluster: 'größe', node, incarnations, ...options },
      {
        clock,
        prng: createPrng(node),
        logger: { ...nullLogger, warn: (line) => this.said.push(JSON.stringify(line)) },
      },
    );
    const receiver: PeerReceiver = {
      receive: (messages) => {
        this.received.push(...messages);
        this.#check();
      },
      receiveSnapshot: async (_, message, chunks) => {
        const all: Buffer[] = [];
        for await (const chunk of chunks) all.push(chunk);
        this.snapshots.push({ message, bytes: Buffer.concat(all) });
      },
      removed: (by) => {
        this.removedBy.push(by);
        this.#check();
      },
      disconnected: (peer) => {
        this.unreachable.push(peer);
        this.#check();
      },
      unreachable: (peer) => {
        this.unreachable.push(peer);
        this.#check();
      },
    };
    this.transport.start(receiver);
  }

  async listen(port = 0): Promise<string> {
    this.server = new Server();
    this.server.addService(RaftPeerServiceService, { ...this.transport.service } as UntypedServiceImplementation); // the same handlers
    this.port = await new Promise<number>((resolve, reject) => {
      this.server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), (error, bound) =>
        error ? reject(error) : resolve(bound),
      );
    });
    return `127.0.0.1:${this.port}`;
  }

  until(test: () => boolean): Promise<void> {
    if (test()) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push({ test, resolve }));
  }

  async close(): Promise<void> {
    await this.transport.close();
    this.server.forceShutdown();
  }

  #check(): void {
    for (const waiting of this.#waiting) if (waiting.test()) waiting.resolve();
  }
}

const heartbeat = (from: number, to: number, readToken: number): GroupMessage => ({
  group: 1,
  message: { type: 'heartbeat', from, to, term: 1, commitIndex: 0, readToken },
});

const membership: Membership = { voters: [1, 2], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

function snapshotOf(chunks: readonly Buffer[]): StateSnapshot {
  return {
    metadata: { index: 7, term: 2, membership },
    chunks: async function* () {
      yield* chunks;
    },
    release: async () => {},
  };
}

const install: InstallSnapshot = {
  type: 'install-snapshot',
  from: 1,
  to: 2,
  term: 3,
  snapshot: { index: 7, term: 2, membership },
};

describe('GrpcPeerTransport over real sockets', () => {
  const nodes: Node[] = [];
  const node = (id: number, options: Partial<GrpcPeerTransportOptions> = {}, clock?: Clock) => {
    const made = new Node(id, options, clock);
    nodes.push(made);
    return made;
  };
  afterEach(async () => {
    for (const one of nodes.splice(0)) await one.close();
  });

  it('delivers both ways in order, and reconnects after the peer was down', async () => {
    const [one, two] = [node(1), node(2)];
    const [first, second] = [await one.listen(), await two.listen()];
    one.transport.setPeers(new Map([[2, second]]));
    two.transport.setPeers(new Map([[1, first]]));
    for (let i = 0; i < 50; i++) one.transport.send(2, [heartbeat(1, 2, i)]);
    two.transport.send(1, [heartbeat(2, 1, 99)]);
    await two.until(() => two.received.length >= 50);
    await one.until(() => one.received.length >= 1);
    expect(two.received.map(({ message: got }) => got)).toEqual(
      Array.from({ length: 50 }, (_, i) => heartbeat(1, 2, i).message),
    );

    const { port } = two;
    two.server.forceShutdown();
    await one.until(() => one.unreachable.includes(2));
    one.transport.send(2, [heartbeat(1, 2, 1000)]);
    await two.listen(port);
    await until(() => one.transport.statistics[0]?.connected === true);
    one.transport.send(2, [heartbeat(1, 2, 1001)]);
    await two.until(() => two.received.some(({ message: got }) => got.type === 'heartbeat' && got.readToken === 1001));
  });

  it('notifies a removed node, even if it sends nothing', async () => {
    const [one, two] = [node(1), node(2)];
    const [first, second] = [await one.listen(), await two.listen()];
    one.transport.setPeers(new Map([[2, second]]));
    two.transport.setPeers(new Map([[1, first]]));
    one.transport.send(2, [heartbeat(1, 2, 1)]);
    await two.until(() => two.received.length === 1);
    two.transport.setPeers(new Map(), [1]);
    await one.until(() => one.removedBy.includes(2));
  });

  it('responds to an unknown node while that node is connected', async () => {
    const leader = node(4, { ownAddress: () => address });
    const behind = node(1, { incarnations: knowing('of 1') });
    const address = await leader.listen();
    leader.transport.setPeers(new Map([[1, await behind.listen()]]));
    behind.transport.setPeers(new Map());
    await until(() => behind.transport.addressOf(4) === address);
    behind.transport.setPeers(new Map()); // as with every change of the members that it reads
    behind.transport.send(4, [heartbeat(1, 4, 7)]);
    await leader.until(() => leader.received.length === 1);
    leader.transport.setPeers(new Map());
    await until(() => behind.transport.statistics.length === 0);
    expect(leader.received).toEqual([heartbeat(1, 4, 7)]);
  });

  it('reconnects without delay to a peer that has just connected', async () => {
    const one = node(1, {}, new ManualClock()); // its clock never advances, so it would never retry
    const two = node(2);
    const [first, second] = [await one.listen(), await two.listen()];
    const { port } = two;
    two.server.forceShutdown();
    one.transport.setPeers(new Map([[2, second]]));
    await one.until(() => one.unreachable.includes(2));
    await two.listen(port);
    two.transport.setPeers(new Map([[1, first]]));
    await until(() => one.transport.statistics[0]?.connected === true);
    one.transport.send(2, [heartbeat(1, 2, 1)]);
    await two.until(() => two.received.length === 1);
  });

  it('dials a peer that has just connected at its last working address, without waiting elsewhere', async () => {
    const sockets: Socket[] = [];
    const elsewhere = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1'); // never responds
    await once(elsewhere, 'listening');
    const clock = new ManualClock();
    const configured = new Map([[2, `127.0.0.1:${(elsewhere.address() as AddressInfo).port}`]]);
    const [one, two] = [node(1, { configured }, clock), node(2)];
    const [first, second] = [await one.listen(), await two.listen()];
    const isConnected = () => one.transport.statistics[0]?.connected === true;
    one.transport.setPeers(new Map([[2, second]]));
    await until(isConnected);
    const { port } = two;
    two.server.forceShutdown();
    await one.until(() => one.unreachable.length === 1);
    clock.advance(50); // it is tried there again
    await one.until(() => one.unreachable.length === 2);
    const tried = once(elsewhere, 'connection');
    clock.advance(100);
    await tried;

    await two.listen(port);
    two.transport.setPeers(new Map([[1, first]]));
    await until(isConnected);
    expect(one.transport.addressOf(2)).toBe(second);
    for (const socket of sockets) socket.destroy();
    elsewhere.close();
  });

  it('drops a peer that accepts connections but stays silent, and reconnects when it recovers', async () => {
    // A stalled process whose machine is then reset, so that its connections are never closed.
    const standing: Socket[] = [];
    const still = createServer((socket) => standing.push(socket));
    const port = await new Promise<number>((resolve) => {
      still.listen(0, '127.0.0.1', () => resolve((still.address() as AddressInfo).port));
    });
    const one = node(1);
    one.transport.setPeers(new Map([[2, `127.0.0.1:${port}`]]));
    await once(still, 'connection');
    await until(() => standing.some((socket) => socket.bytesRead > 0));
    still.close();
    const two = node(2);
    await two.listen(port);
    await until(() => one.transport.statistics[0]?.connected === true);
    one.transport.send(2, [heartbeat(1, 2, 1)]);
    await two.until(() => two.received.length === 1);
    for (const socket of standing) socket.destroy();
  });

  it('ignores a peer that does not acknowledge, until it does again', async () => {
    const clock = new ManualClock();
    const [one, two] = [node(1, {}, clock), node(2, {}, clock)];
    const first = await one.listen();
    await two.listen();
    const relay = await relayTo(two.port);
    const isConnected = () => one.transport.statistics[0]?.connected === true;
    one.transport.setPeers(new Map([[2, relay.address]]));
    two.transport.setPeers(new Map([[1, first]]));
    await until(isConnected);
    /** As a leader and its follower do. */
    const talk = async (forMs: number) => {
      for (const endMs = clock.now() + forMs; clock.now() < endMs && isConnected(); clock.advance(100)) {
        const { received } = one.transport;
        one.transport.send(2, [heartbeat(1, 2, received)]);
        two.transport.send(1, [heartbeat(2, 1, received)]);
        await until(() => one.transport.received > received);
      }
    };
    await talk(20_000);
    expect(one.unreachable).toEqual([]);

    relay.answers('are lost');
    const sinceMs = clock.now();
    await talk(20_000);
    expect(one.unreachable).toEqual([2]);
    expect(clock.now() - sinceMs).toBeLessThanOrEqual(2_500);
    const { length } = one.received;
    const { received } = one.transport;
    two.transport.send(1, [heartbeat(2, 1, 1)]);
    await until(() => one.transport.received > received);
    expect(one.received).toHaveLength(length);

    relay.answers('come');
    await until(() => {
      clock.advance(100);
      return isConnected();
    });
    two.transport.send(1, [heartbeat(2, 1, 2)]);
    await one.until(() => one.received.length > length);
    relay.close();
  });

  it('reports what it cannot send, and drops it', async () => {
    const one = node(1);
    one.transport.send(5, [heartbeat(1, 5, 1)]);
    expect(one.unreachable).toEqual([5]);
    const two = node(2);
    const address = await two.listen();
    const small = node(3, { queueBytesMax: 10_000 });
    small.transport.setPeers(new Map([[2, address]]));
    const payload = Buffer.alloc(4_000);
    const large: GroupMessage = {
      group: 1,
      message: {
        type: 'append-request',
        from: 3,
        to: 2,
        term: 1,
        previous: { index: 0, term: 0 },
        commitIndex: 0,
        entries: [{ index: 1, term: 1, kind: 'command', payload }],
      },
    };
    for (let i = 0; i < 10; i++) small.transport.send(2, [large]);
    expect(small.unreachable.length).toBeGreaterThan(5);
    const [statistics] = small.transport.statistics;
    expect(statistics).toMatchObject({ sent: 2, dropped: 8 });
    await two.until(() => two.received.length === 2);
  });

  it('rejects a caller from another cluster, for another node, or with the same id', async () => {
    const two = node(2);
    const address = await two.listen();
    const strangers = [node(1, { cluster: 'other' }), node(2), node(4)];
    for (const [i, peer] of [2, 2, 3].entries()) {
      const stranger = strangers[i];
      stranger?.transport.setPeers(new Map([[peer, address]]));
      stranger?.transport.send(peer, [heartbeat(i + 1, peer, 1)]);
      await stranger?.until(() => stranger.unreachable.includes(peer));
    }
    await expect(strangers[0]?.transport.sendSnapshot(1, install, snapshotOf([]))).rejects.toMatchObject({
      code: 'INVALID',
    });
    expect(two.received).toEqual([]);
    expect(two.snapshots).toEqual([]);
    expect(two.said[0]).toContain('The caller belongs to cluster');
  });

  it('rejects messages sent on behalf of another node', async () => {
    const [one, two] = [node(1), node(2)];
    one.transport.setPeers(new Map([[2, await two.listen()]]));
    one.transport.send(2, [heartbeat(3, 2, 1)]);
    await one.until(() => one.unreachable.length > 0);
    expect(two.received).toEqual([]);
  });

  it('sends nothing to a peer before its incarnation is pinned', async () => {
    const known = new Map<number, string>();
    const [one, two] = [node(1, { incarnations: knowing('of 1', known) }), node(2)];
    one.transport.setPeers(new Map([[2, await two.listen()]]));
    one.transport.send(2, [heartbeat(1, 2, 1)]);
    expect(one.transport.statistics[0]).toMatchObject({ sent: 0, dropped: 1 });
    await until(() => one.transport.statistics[0]?.connected === true);
    expect(known.get(2)).toBe('of 2');
    one.transport.send(2, [heartbeat(1, 2, 2)]);
    await two.until(() => two.received.length === 1);
  });

  it('rejects a known id with another incarnation, on every kind of call and on both sides', async () => {
    const two = node(2);
    const second = await two.listen();
    // Node 1 was wiped, and node 2 knows its previous incarnation.
    const wiped = node(1, { incarnations: knowing('emptied', new Map([[2, 'of 2']])) });
    wiped.transport.setPeers(new Map([[2, second]]));
    wiped.transport.send(2, [heartbeat(1, 2, 1)]);
    await wiped.until(() => wiped.unreachable.includes(2));
    const install: InstallSnapshot = {
      type: 'install-snapshot',
      from: 1,
      to: 2,
      term: 1,
      snapshot: { index: 1, term: 1, membership: NO_MEMBERSHIP },
    };
    await expect(wiped.transport.sendSnapshot(1, install, snapshotOf([]))).rejects.toMatchObject({
      code: 'WRONG_INCARNATION',
      message: expect.stringMatching(/If data_path of node 1 was changed .* meta.join/),
    });
    expect(two.received).toEqual([]);
    // Node 3 expects the previous incarnation of node 2, and finds another one.
    const three = node(3, { incarnations: knowing('of 3', new Map([[2, 'lost']])) });
    three.transport.setPeers(new Map([[2, second]]));
    three.transport.send(2, [heartbeat(3, 2, 1)]);
    await three.until(() => three.unreachable.includes(2));
    await expect(three.transport.sendSnapshot(1, { ...install, from: 3 }, snapshotOf([]))).rejects.toMatchObject({
      message: expect.stringContaining('different data directory (incarnation lost)'),
    });
    expect(two.received).toEqual([]);
    expect(two.snapshots).toEqual([]);
  });

  it('abandons a snapshot when the message stream to its receiver breaks', async () => {
    const [one, two] = [node(1), node(2)];
    let messages: { emit(event: 'error', failure: object): unknown } | undefined;
    const { deliver } = two.transport.service;
    const installing = new Promise((installSnapshot) => {
      const onDeliver: typeof deliver = (call) => {
        messages = call;
        deliver(call);
      };
      Object.assign(two.transport.service, { deliver: onDeliver, installSnapshot }); // which never responds
    });
    one.transport.setPeers(new Map([[2, await two.listen()]]));
    await until(() => one.transport.addressOf(2) !== undefined);
    const sent = one.transport.sendSnapshot(1, install, snapshotOf([Buffer.alloc(1000)]));
    await installing;
    messages?.emit('error', { code: 14, details: 'the connection is lost' });
    await expect(sent).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  it('streams a snapshot alongside the messages, atomically', async () => {
    const [one, two] = [node(1), node(2)];
    one.transport.setPeers(new Map([[2, await two.listen()]]));
    const chunks = Array.from({ length: 40 }, (_, i) => Buffer.alloc(200_000, i));
    await one.transport.sendSnapshot(1, install, snapshotOf(chunks));
    expect(two.snapshots).toHaveLength(1);
    expect(two.snapshots[0]?.message).toEqual(install);
    expect(two.snapshots[0]?.bytes.equals(Buffer.concat(chunks))).toBe(true);

    const breaking: StateSnapshot = {
      ...snapshotOf([]),
      chunks: async function* () {
        yield Buffer.alloc(1000);
        throw new Error('the disk is gone');
      },
    };
    await expect(one.transport.sendSnapshot(1, install, breaking)).rejects.toBeDefined();
    expect(two.snapshots).toHaveLength(1);
    two.server.forceShutdown();
    await expect(one.transport.sendSnapshot(1, install, snapshotOf(chunks))).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    });
  });
});

/** A local proxy that can drop responses. */
async function relayTo(port: number) {
  const pairs: (readonly [near: Socket, far: Socket])[] = [];
  let state: 'come' | 'are lost' = 'come';
  const pass = ([near, far]: readonly [Socket, Socket]) => {
    if (state === 'come') far.pipe(near);
    else far.unpipe(near).resume();
  };
  const server = createServer((near) => {
    const pair = [near, connect(port, '127.0.0.1')] as const;
    for (const socket of pair) socket.on('error', () => {}).on('close', () => pair.map((one) => one.destroy()));
    near.pipe(pair[1]);
    pairs.push(pair);
    pass(pair);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    answers: (are: typeof state) => {
      state = are;
      for (const pair of pairs) pass(pair);
    },
    close: () => {
      server.close();
      for (const [near] of pairs) near.destroy();
    },
  };
}
