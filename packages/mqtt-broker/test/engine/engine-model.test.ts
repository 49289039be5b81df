// Checks random histories against a model. Clients follow the protocol, connections break, the broker is killed or
// closed at any point, and storage and metadata fail temporarily. These guarantees must hold:
//
//   acknowledged  → delivered to every matching persistent session
//   one publisher → in order; per topic if topics are spread over several message shards
//   QoS 2         → once
//   retained      → the last acknowledged message, or a later one
//   shared        → at least one member
//   delayed       → after its due time, and once at QoS 2
//   a will        → once for a lost connection, never after DISCONNECT
//   a client id   → one owner: the old connection gets 0x8E, and no message after it
//
// A failing seed prints its number; run one with SEEDS=17 (a variable of the test, not of the product).

import { afterAll, describe, expect, it } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import type { SessionEngine } from '../../src/engine/contract/engine-contract.js';
import { resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import type { QoS } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { topicMatches } from '../../src/protocol/topic-filter.js';
import { KillableMeta, KillableStorage } from '../../src/testing/crash-simulating-stores.js';
import { createTestEngine } from '../support/create-test-engine.js';
import { type ReceivedPacket, ScriptedClient } from '../support/scripted-client.js';

const OPTIONS = {
  sessionLogEntriesMax: 100,
  trimIntervalMs: 2000,
  cursorCommitIntervalMs: 500,
  inflightMax: 16,
};
const turn = () => new Promise((resolve) => setImmediate(resolve));

interface Sent {
  readonly payload: string;
  readonly topic: string;
  readonly qos: 1 | 2;
  readonly retain: boolean;
  readonly delaySeconds: number;
  stage: 'publish' | 'pubrel';
  times: number;
}

/** One client, across all its connections. */
class Actor {
  readonly clientId: string;
  readonly filters: readonly { readonly filter: string; readonly qos: QoS }[];
  readonly topics: readonly string[];
  client: ScriptedClient | undefined;
  subscription: 'none' | 'asked' | 'granted' = 'none';
  /** In arrival order. QoS 2 duplicates are removed by packet id, as a client does. */
  readonly arrived: { readonly payload: string; readonly topic: string; readonly qos: QoS }[] = [];
  readonly acked: Sent[] = [];
  readonly unacked = new Map<number, Sent>();
  wills = 0;
  readonly #world: World;
  readonly #held = new Set<number>();
  #pending: (() => void)[] = [];
  #sequence = 0;
  #leaving: ScriptedClient | undefined;

  constructor(world: World, fields: Pick<Actor, 'clientId' | 'filters' | 'topics'>) {
    this.#world = world;
    this.clientId = fields.clientId;
    this.filters = fields.filters;
    this.topics = fields.topics;
  }

  get isConnected(): boolean {
    return this.client?.state === 'open';
  }

  async connect(): Promise<void> {
    const world = this.#world;
    world.loseWill(this.clientId); // of the connection that this one takes over
    const old = this.isConnected ? this.client : undefined;
    if (old === undefined) this.client?.breakOff();
    this.#leaving = old; // it may receive packets until it is taken over
    const willId = `${this.clientId}/${this.wills}`;
    const client = new ScriptedClient(
      world.clock,
      {
        clientId: this.clientId,
        cleanStart: false,
        expirySeconds: 86_400,
        acks: 'manual',
        receiveMaximum: world.prng.between(1, 20),
        onPacket: (packet) => this.#onPacket(client, packet),
        ...(this.topics.length === 0
          ? {}
          : {
              will: { topicName: 'wills', payload: Buffer.from(willId), qos: 2, retain: false, properties: undefined },
            }),
      },
      this.#held,
    );
    this.client = client;
    this.#pending = [];
    const generation = world.generation;
    await Promise.race([client.connect(world.engine).catch(() => client.breakOff()), world.killed()]);
    this.#leaving = undefined;
    if (world.generation !== generation || client.state !== 'open') {
      old?.breakOff();
      if (this.topics.length > 0) world.maybeWills.add(willId); // the outcome of CONNECT is unknown
      this.wills++;
      client.breakOff();
      return;
    }
    if (old !== undefined) world.takenOver.push(old);
    if (this.topics.length > 0) world.armedWills.set(this.clientId, willId);
    this.wills++;
    if (!client.sessionPresent && this.subscription === 'granted')
      throw new Error(`the session of ${this.clientId} was lost`);
    if (!client.sessionPresent) this.#held.clear();
    if (this.subscription !== 'granted') this.#subscribe(client);
    for (const [packetId, sent] of this.unacked) this.#resend(client, packetId, sent);
  }

  publish(): void {
    if (this.topics.length === 0 || !this.isConnected || this.client === undefined || this.unacked.size >= 8) return;
    const { prng } = this.#world;
    const topic = prng.pick(this.topics);
    const qos = prng.pick([0, 1, 1, 2, 2] as const);
    const delaySeconds = topic.startsWith('later/') ? prng.between(1, 3) : 0;
    const retain = delaySeconds === 0 && prng.chance(0.2);
    const payload = `${this.clientId}:${this.#sequence++}`;
    const terms = { delaySeconds };
    if (delaySeconds > 0) this.#world.delayed.set(payload, this.#world.clock.now() + delaySeconds * 1000);
    if (qos === 0) {
      this.client.publish(topic, payload, { qos, retain: false, terms });
      return;
    }
    let packetId = 1;
    while (this.unacked.has(packetId)) packetId++;
    this.unacked.set(packetId, { payload, topic, qos, retain, delaySeconds, stage: 'publish', times: 1 });
    this.client.publish(topic, payload, { qos, retain, packetId, terms });
  }

  /** Acknowledges some received packets, in order. */
  answer(most: number): void {
    if (!this.isConnected) return;
    for (const answer of this.#pending.splice(0, most)) answer();
  }

  async leave(how: 'drop' | 'disconnect'): Promise<void> {
    const { client } = this;
    if (!this.isConnected || client === undefined) return;
    const world = this.#world;
    const willId = world.armedWills.get(this.clientId);
    if (how === 'drop') world.loseWill(this.clientId);
    world.armedWills.delete(this.clientId);
    const { generation } = world;
    const faulty = world.isFaulty;
    await Promise.race([client[how](), world.killed()]);
    // After a crash or a metadata outage, the removal of a will may not have been recorded.
    if ((world.generation !== generation || faulty) && willId !== undefined && how === 'disconnect')
      world.maybeWills.add(willId);
  }

  /** The broker has closed the connection. */
  noteClosed(): void {
    const { client } = this;
    if (client?.closedWith === undefined || client.isDetached) return;
    this.#world.loseWill(this.clientId);
    void client.drop();
  }

  #subscribe(client: ScriptedClient): void {
    this.subscription = 'asked';
    for (const { filter, qos } of this.filters) client.subscribe(filter, { qos });
  }

  #resend(client: ScriptedClient, packetId: number, sent: Sent): void {
    if (sent.stage === 'pubrel') client.link.onPubrel(packetId, 0);
    else {
      const { topic, payload, qos, retain, delaySeconds } = sent;
      sent.times++;
      client.publish(topic, payload, { qos, retain, packetId, dup: true, terms: { delaySeconds } });
    }
  }

  #onPacket(client: ScriptedClient, { name, packetId, reason, message }: ReceivedPacket): void {
    if (client !== this.client && client !== this.#leaving) return;
    const sent = this.unacked.get(packetId);
    const later = (answer: () => void) => this.#pending.push(answer);
    switch (name) {
      case 'publish':
        if (message) {
          this.arrived.push(message);
          this.#world.noteArrival(message.payload);
        }
        if (message?.qos === 1) later(() => client.link.onPuback(packetId, 0));
        else if (message?.qos === 2 || !message) later(() => client.link.onPubrec(packetId, 0));
        break;
      case 'pubrel':
        later(() => client.link.onPubcomp(packetId, 0));
        break;
      case 'puback':
        if (sent?.qos === 1 && reason < 0x80) this.acked.push(sent);
        this.unacked.delete(packetId);
        break;
      case 'pubrec':
        if (sent?.qos !== 2) break;
        if (reason >= 0x80) {
          this.unacked.delete(packetId);
          break;
        }
        if (sent.stage === 'publish') this.acked.push(sent);
        sent.stage = 'pubrel';
        later(() => client.link.onPubrel(packetId, 0));
        break;
      case 'pubcomp':
        this.unacked.delete(packetId);
        break;
    }
  }

  /** Processes the received SUBACKs. */
  noteSubscribed(): void {
    if (this.subscription !== 'asked' || !this.isConnected) return;
    const subacks = this.client?.log.filter((line) => line.startsWith('suback')).length ?? 0;
    if (subacks === this.filters.length) this.subscription = 'granted';
  }
}

class World {
  readonly clock = new ManualClock();
  readonly prng: Prng;
  readonly disk: MemoryShardStorage;
  readonly meta: MemoryMeta;
  readonly actors: Actor[] = [];
  readonly armedWills = new Map<string, string>();
  readonly dueWills = new Set<string>();
  readonly maybeWills = new Set<string>();
  /** The earliest due time of each delayed message. */
  readonly delayed = new Map<string, number>();
  readonly early: string[] = [];
  /** Connections whose session was taken over. */
  readonly takenOver: ScriptedClient[] = [];
  engine!: SessionEngine; // set by start(), before anything else
  generation = 0;
  #storage!: KillableStorage; // as above
  #metaClient!: KillableMeta; // as above
  #onKill: (() => void)[] = [];
  /** Every second history uses the default, which is one shard for all topics. */
  readonly messageShards: number | undefined;
  /** In every third history, the node's limit on messages in flight is nearly always reached. */
  readonly #limits: { readonly inflightNodeBytesMax?: number };

  constructor(seed: number) {
    this.#limits = seed % 3 === 0 ? { inflightNodeBytesMax: (seed % 5) * 1000 } : {};
    this.messageShards = seed % 2 === 0 ? 3 : undefined;
    this.prng = createPrng(seed);
    this.disk = new MemoryShardStorage({ clock: this.clock });
    this.meta = createMemoryMeta({ clock: this.clock });
  }

  async start(): Promise<void> {
    this.#storage = new KillableStorage(this.disk);
    this.#metaClient = new KillableMeta(this.meta);
    const spread = this.messageShards === undefined ? {} : { messageShards: this.messageShards };
    this.engine = await createTestEngine(resolveEngineOptions({ ...OPTIONS, ...spread, ...this.#limits }), {
      storage: this.#storage,
      meta: this.#metaClient,
      clock: this.clock,
    });
  }

  killed(): Promise<void> {
    return new Promise((resolve) => this.#onKill.push(resolve));
  }

  async kill(): Promise<void> {
    this.#storage.kill();
    this.#metaClient.kill();
    this.#lostConnections();
    await this.start();
  }

  async closeAndStart(): Promise<void> {
    this.#lostConnections();
    await this.engine.close();
    await this.start();
  }

  #lostConnections(): void {
    this.generation++;
    for (const clientId of [...this.armedWills.keys()]) this.loseWill(clientId);
    for (const actor of this.actors) actor.client?.breakOff();
    for (const resolve of this.#onKill.splice(0)) resolve();
  }

  async settle(turns: number): Promise<void> {
    for (let i = 0; i < turns; i++) {
      await turn();
      for (const actor of this.actors) {
        actor.noteSubscribed();
        actor.noteClosed();
      }
    }
  }

  noteArrival(payload: string): void {
    if ((this.delayed.get(payload) ?? 0) > this.clock.now()) this.early.push(payload);
  }

  get isFaulty(): boolean {
    return this.#storage.failAppends !== undefined || this.#metaClient.answers !== 'given';
  }

  /** Makes storage or metadata fail for a while. Messages due meanwhile may be lost unless they are guaranteed. */
  break(): void {
    if (this.prng.chance(0.5)) this.#storage.failAppends = this.prng.pick(['DISK_FULL', 'UNAVAILABLE']);
    else this.#metaClient.answers = this.prng.pick(['refused', 'lost']);
    for (const willId of this.dueWills) this.maybeWills.add(willId);
  }

  repair(): void {
    this.#storage.failAppends = undefined;
    this.#metaClient.answers = 'given';
  }

  /** The connection is lost, and its will is due. */
  loseWill(clientId: string): void {
    const willId = this.armedWills.get(clientId);
    if (willId === undefined) return;
    this.armedWills.delete(clientId);
    this.dueWills.add(willId);
    if (this.isFaulty) this.maybeWills.add(willId);
  }

  /** Reconnects all clients and acknowledges until the broker is idle. */
  async quiesce(): Promise<void> {
    this.repair();
    await this.settle(10);
    for (const actor of this.actors) if (!actor.isConnected) await actor.connect();
    for (let second = 0; second < 5; second++) {
      for (const actor of this.actors) actor.answer(1000);
      await this.clock.advanceAndSettle(1000); // the delayed messages are due
    }
    for (let still = 0; still < 30; still++) {
      const before = this.actors.map(({ arrived }) => arrived.length).join();
      for (const actor of this.actors) actor.answer(1000);
      await this.settle(4);
      if (this.actors.map(({ arrived }) => arrived.length).join() !== before) still = 0;
    }
  }
}

async function step(world: World): Promise<void> {
  const { prng, actors } = world;
  const actor = prng.pick(actors);
  const dice = prng.next();
  if (dice < 0.5) for (let i = prng.between(1, 6); i > 0; i--) prng.pick(actors).publish();
  else if (dice < 0.72) actor.answer(prng.between(1, 10));
  else if (dice < 0.82)
    await (actor.isConnected ? actor.leave(prng.pick(['drop', 'drop', 'disconnect'])) : actor.connect());
  else if (dice < 0.84)
    void actor.leave('drop'); // and the broker may crash meanwhile
  else if (dice < 0.9) await (actor.isConnected ? Promise.resolve() : actor.connect());
  else if (dice < 0.92)
    await actor.connect(); // takes over any existing connection
  else if (dice < 0.94) world.clock.advance(prng.between(100, 1500));
  else if (dice < 0.95) world.break();
  else if (dice < 0.98) await world.kill();
  else await world.closeAndStart();
  await world.settle(prng.between(0, 3));
  if (prng.chance(0.2)) world.repair();
}

async function run(seed: number): Promise<World> {
  const world = new World(seed);
  await world.start();
  const topicsOf = (publisher: number) => [`t/${publisher}`, `t/${publisher}/x`, 'shared', 'later/x'];
  for (let i = 0; i < 3; i++)
    world.actors.push(new Actor(world, { clientId: `pub${i}`, filters: [], topics: topicsOf(i) }));
  const filters: Actor['filters'][] = [
    [
      { filter: 't/#', qos: 2 },
      { filter: 'shared', qos: 2 },
    ],
    [
      { filter: 't/+', qos: 1 },
      { filter: 't/1', qos: 2 },
      { filter: 'shared', qos: 1 },
    ],
    [
      { filter: 'wills', qos: 2 },
      { filter: 't/0/x', qos: 2 },
      { filter: 'later/+', qos: 2 },
    ],
  ];
  for (const [i, own] of filters.entries())
    world.actors.push(new Actor(world, { clientId: `sub${i}`, filters: own, topics: [] }));
  for (const clientId of ['job0', 'job1'])
    world.actors.push(new Actor(world, { clientId, filters: [{ filter: '$share/g/shared', qos: 1 }], topics: [] }));
  for (const actor of world.actors) {
    await actor.connect();
    // an unused session may be lost in a crash
    if (actor.filters.length === 0) actor.client?.subscribe('nobody');
  }
  await world.settle(20);
  for (const actor of world.actors) if (actor.filters.length === 0) actor.subscription = 'granted';
  for (let i = 0; i < 250; i++) await step(world);
  await world.quiesce();
  return world;
}

function qosFor({ filters }: Actor, topic: string): QoS {
  return Math.max(0, ...filters.map(({ filter, qos }) => (topicMatches(filter, topic) ? qos : 0))) as QoS;
}

function checkDeliveries(world: World): void {
  const subscribers = world.actors.filter(({ filters }) => filters.length > 0);
  const publishers = world.actors.filter(({ topics }) => topics.length > 0);
  for (const subscriber of subscribers) {
    const arrived = new Set(subscriber.arrived.map(({ payload }) => payload));
    for (const publisher of publishers)
      for (const { payload, topic, qos } of publisher.acked)
        if (qosFor(subscriber, topic) > 0 && !arrived.has(payload))
          throw new Error(
            `${payload} on ${topic} at QoS ${qos} was acknowledged and never reached ${subscriber.clientId}`,
          );
    const once = subscriber.arrived
      .filter(({ qos, topic }) => qos === 2 && topic !== 'wills')
      .map(({ payload }) => payload);
    expect(once.filter((payload, i) => once.indexOf(payload) !== i)).toEqual([]);
    // The protocol requires ordering per topic and QoS [MQTT-4.6.0-6]. QoS 0 does not wait for a full window. QoS 1 and
    // 2 stay in order except after a restart, which resends in-flight QoS 2 messages first.
    const ordered = subscriber.arrived.filter(({ qos, topic }) => qos > 0 && !topic.startsWith('later/'));
    const keyOf = ({ topic, payload, qos }: Actor['arrived'][number]) =>
      `${world.messageShards === undefined ? 'all topics' : topic} ${payload.split(':')[0]} ${qos}`;
    if (subscriber.clientId.startsWith('job')) continue; // a group has no order
    for (const key of new Set(ordered.map(keyOf))) {
      const sequence = [
        ...new Set(
          ordered.filter((message) => keyOf(message) === key).map(({ payload }) => Number(payload.split(':')[1])),
        ),
      ];
      expect([key, sequence]).toEqual([key, sequence.toSorted((a, b) => a - b)]);
    }
  }
}

/** Counted over all histories, to prove that they exercise delayed messages. */
let delayedInAll = 0;

function checkDelayed(world: World): void {
  expect(world.early).toEqual([]);
  delayedInAll += world.delayed.size;
}

/**
 * Checks that each message of a share group reaches one member, or several only after a connection or broker failed.
 */
function checkShares(world: World): void {
  const members = world.actors.filter(({ clientId }) => clientId.startsWith('job'));
  const arrived = new Set(members.flatMap((member) => member.arrived.map(({ payload }) => payload)));
  const acked = world.actors.flatMap((actor) => actor.acked.filter(({ topic }) => topic === 'shared'));
  expect(acked.filter(({ payload }) => !arrived.has(payload))).toEqual([]);
}

async function checkRetained(world: World): Promise<void> {
  const reader = await new ScriptedClient(world.clock, { clientId: 'reader' }).connect(world.engine);
  reader.subscribe('t/#', { qos: 0 });
  await world.settle(10);
  const retained = new Map(reader.received.map(({ topic, payload }) => [topic, payload]));
  for (const { acked } of world.actors)
    for (const topic of new Set(acked.map((sent) => sent.topic))) {
      // with several publishers, the last message is undefined
      if (topic === 'shared' || topic.startsWith('later/')) continue;
      const own = acked.filter((sent) => sent.topic === topic && sent.retain);
      const last = own.at(-1);
      // A resent QoS 1 message is a new message, and so can follow a QoS 2 message, which is deduplicated.
      if (last?.qos === 2 && own.some(({ qos, times }) => qos === 1 && times > 1)) continue;
      if (last) expect(sequenceOf(retained.get(topic))).toBeGreaterThanOrEqual(sequenceOf(last.payload));
    }
}

const sequenceOf = (payload: string | undefined) => Number(payload?.split(':')[1] ?? -1);

function checkWills(world: World): void {
  const watcher = world.actors.find(({ clientId }) => clientId === 'sub2');
  const arrived = watcher?.arrived.filter(({ topic }) => topic === 'wills').map(({ payload }) => payload) ?? [];
  expect(arrived.filter((will, i) => arrived.indexOf(will) !== i)).toEqual([]);
  expect([...world.dueWills].filter((will) => !arrived.includes(will) && !world.maybeWills.has(will))).toEqual([]);
  expect(arrived.filter((will) => !world.dueWills.has(will) && !world.maybeWills.has(will))).toEqual([]);
}

function checkOwners(world: World): void {
  for (const { closedWith, lateMessages, options } of world.takenOver)
    expect([options.clientId, closedWith, lateMessages]).toEqual([options.clientId, ReasonCode.sessionTakenOver, 0]);
}

const [only, count] = (process.env['SEEDS'] ?? '1:60').split(':').map(Number);
const seeds = Array.from({ length: count ?? 1 }, (_, i) => (only ?? 1) + i);

describe('any history', () => {
  afterAll(() => expect(delayedInAll).toBeGreaterThanOrEqual(seeds.length > 1 ? 1 : 0));

  // [MQTT-3.1.2-10] [MQTT-4.3.3-10] [MQTT-4.5.0-1] [MQTT-4.6.0-5] [MQTT-4.6.0-6]
  it.each(seeds)('keeps the delivery guarantees (seed %i)', async (seed) => {
    const world = await run(seed);
    checkDeliveries(world);
    checkWills(world);
    checkShares(world);
    checkOwners(world);
    checkDelayed(world);
    await checkRetained(world);
    await world.engine.close();
    await world.meta.close();
  });
});
