// A randomized test of every kind of bridge, with filters that overlap streams, streams that change, expiring messages,
// rejections, key conflicts, outages and kills. The sinks are the real ones. One invariant holds for all:
//
//   An accepted message is delivered, queued, skipped by its rule, a dead letter, or a recorded discard.
//
// A message is accepted if a route matches it, and it has QoS 1 or is in a stream. Further:
//
//   - Only an expired message is discarded, and no expired message is delivered.
//   - A database gets a stream's message once.
//   - With the payload step, no change is lost, and nothing that it must skip or refuse is delivered.

import { topicMatches } from '@robustmq/mqtt-broker/client/internal';
import { at } from '@robustmq/stdx/at';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { BridgeSettings, StartBridgesDeps } from '../src/index.js';
import { PostgresSink } from '../src/postgres/postgres-sink.js';
import { MemoryKafka } from './memory-kafka.js';
import { MemoryPostgres } from './memory-postgres.js';
import { idsIn, payloadOf } from './payload-ids.js';
import { kafkaTarget, Uplink, webhookTarget } from './slow-targets.js';
import { STATES, STEP_SETTINGS, StepModel } from './step-model.js';
import { TwoBrokers, texts } from './two-brokers.js';

const STEPS = 24;
const TOPICS = ['t/a/1', 't/a/2', 't/b/1', 't/c/1'];
const FILTERS = [['t/#'], ['t/+/1'], ['t/+/1', 't/a/#'], ['t/a/#', 't/+/1'], ['t/+/1', '+/a/+']];
const STREAMS = [[], ['a t/a/#'], ['a t/a/#', 'b t/b/#'], ['a t/a/1', 'b t/b/#'], ['all t/#']];
const LAST_TOPIC = 't/last/1';
const REFUSED = 'refused $refused/#';
const EXPIRY_SECONDS = 3;
/** An interval is rounded up to seconds, and arrivals are polled each second. */
const LATE_MS = 2000;
/** Covers a bridge's move to other streams, and its longest backoff. */
const SETTLE_SECONDS = { streams: 25, target: 90 } as const;

/** `rejecting`: the target takes the connection, but no message. */
type Health = 'up' | 'down' | 'rejecting';

interface World {
  readonly two: TwoBrokers;
  health: Health;
}

interface Target {
  readonly settings: Partial<BridgeSettings>;
  readonly deps: Partial<StartBridgesDeps>;
  /** The ids that it has, including duplicates. */
  readonly stored: () => readonly string[];
  readonly onHealth?: () => void;
}

interface Accepted {
  readonly isInStream: boolean;
  readonly expiresAtMs: number;
}

const SINK_URL = { url: ['http://target'] };

async function mqtt(world: World): Promise<Target> {
  const { two } = world;
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('#');
  const stored: string[] = [];
  const onHealth = () => {
    two.isLineUp = world.health !== 'down';
    if (!two.isLineUp) two.cut();
  };
  const poll = () => {
    stored.push(...texts(reader).flatMap(idsIn));
    return stored;
  };
  return { settings: {}, deps: {}, stored: poll, onHealth };
}

async function webhook(world: World): Promise<Target> {
  const service = async () => ({ status: { up: 200, down: 503, rejecting: 422 }[world.health] });
  const { createSink, stored } = webhookTarget(world.two.clock, service);
  return { settings: SINK_URL, deps: { createSink }, stored };
}

async function kafka(world: World): Promise<Target> {
  const { clock } = world.two;
  const server = new MemoryKafka();
  const { createSink, stored } = kafkaTarget(clock, new Uplink(clock, 1e9), server);
  const onHealth = () => server.errors.set('all', { up: 0, down: 19, rejecting: 87 }[world.health]);
  return { settings: SINK_URL, deps: { createSink }, stored, onHealth };
}

/** The table has the usual key of a time series, so messages of one millisecond conflict. */
async function database(world: World): Promise<Target> {
  const columns = { time: `\${time}`, device: `\${1}`, raw: `\${payload}` };
  const server = new MemoryPostgres(Object.keys(columns), ['time', 'device']);
  const createSink: StartBridgesDeps['createSink'] = (_, { reader, clock }) =>
    new PostgresSink({ url: 'postgres://target', table: 'readings', columns, reader }, clock, server.connect);
  const onHealth = () => {
    server.isUp = world.health === 'up';
  };
  const stored = () => server.rows.flatMap(({ raw = '' }) => idsIn(raw));
  return { settings: SINK_URL, deps: { createSink }, stored, onHealth };
}

const TARGETS = [mqtt, webhook, kafka, database];

const oneOf = <Item>(prng: Prng, items: readonly Item[]): Item => at(items, prng.between(0, items.length - 1));

class Accounts {
  readonly accepted = new Map<string, Accepted>();
  readonly #two: TwoBrokers;
  readonly #target: Target;
  readonly #model: StepModel | undefined;
  /** When each message first arrived. */
  readonly #arrivedMs = new Map<string, number>();
  /** The discards that earlier instances of the edge have recorded. */
  #earlierDiscards = 0;

  constructor(two: TwoBrokers, target: Target, model: StepModel | undefined) {
    this.#model = model;
    this.#two = two;
    this.#target = target;
  }

  async pass(seconds: number): Promise<void> {
    for (let left = seconds; left >= 0; left--) {
      await this.#two.advance(left === seconds ? 1 : 1000);
      for (const id of this.#target.stored())
        if (!this.#arrivedMs.has(id)) this.#arrivedMs.set(id, this.#two.clock.now());
    }
  }

  get #discards(): number {
    const counts = Object.values(this.#two.edge.broker.stats.messagesDiscarded);
    return counts.reduce((sum, count) => sum + count, this.#earlierDiscards);
  }

  async kill(): Promise<void> {
    this.#earlierDiscards = this.#discards;
    await this.#two.edge.kill();
  }

  async #deadLetters(): Promise<Set<string>> {
    const ids = new Set<string>();
    for await (const { payload } of this.#two.edge.broker.consume('$refused/#', { from: 'earliest', until: 'now' }))
      for (const id of idsIn(String(payload))) ids.add(id);
    return ids;
  }

  /** The queue and the discard records give only counts. With `isDrained`, nothing may be queued. */
  async violation({ isDrained, isOnce }: Record<'isDrained' | 'isOnce', boolean>): Promise<string | undefined> {
    const letters = await this.#deadLetters();
    const queued = isDrained ? 0 : await this.#two.edge.running.admin.bridges.queuedFor('$bridge/cloud');
    const where = (test: (message: Accepted, id: string) => boolean) =>
      [...this.accepted].flatMap(([id, message]) => (test(message, id) ? id : []));
    const isSeen = (id: string) => this.#arrivedMs.has(id) || letters.has(id);
    const skippable = this.#model?.skippable(isSeen);
    const isOpen = (id: string) => !isSeen(id) && !skippable?.has(id);
    const forbidden = this.#model?.forbidden.filter((id) => this.#arrivedMs.has(id)) ?? [];
    if (forbidden.length > 0) return `${forbidden.join()} have passed the step`;
    const open = where((_, id) => isOpen(id));
    const unexpired = where(({ expiresAtMs }, id) => isOpen(id) && expiresAtMs > this.#two.clock.now());
    if (unexpired.length > queued) return `${unexpired.join()} are unaccounted for, with ${queued} queued`;
    if (open.length > queued + this.#discards)
      return `${open.join()} are unaccounted for, with ${queued} queued and ${this.#discards} discards`;
    const late = where(({ expiresAtMs }, id) => (this.#arrivedMs.get(id) ?? 0) > expiresAtMs + LATE_MS);
    if (late.length > 0) return `${late.join()} arrived after they had expired`;
    // A row that is sent again conflicts with itself.
    const twice = where(({ isInStream }, id) => isOnce && isInStream && this.#arrivedMs.has(id) && letters.has(id));
    return twice.length > 0 ? `${twice.join()} were inserted again` : undefined;
  }
}

/** Resolves with the violated invariant, or undefined. */
export async function runAccountingHistory(seed: number, { hasStep = false } = {}): Promise<string | undefined> {
  const prng = createPrng(seed);
  const filters = oneOf(prng, FILTERS);
  const engine = { streams: [...oneOf(prng, STREAMS), REFUSED] };
  const authorizer = {
    mayPublish: () => (world.health === 'rejecting' ? ('deny' as const) : ('allow' as const)),
    maySubscribe: () => 'allow' as const,
  };
  await using two = await TwoBrokers.start({ edge: { engine }, cloud: { hooks: { authorizer } } });
  const world: World = { two, health: 'up' };
  const start = at(TARGETS, seed % TARGETS.length);
  const target = await start(world);
  const model = hasStep ? new StepModel(oneOf(prng, STEP_SETTINGS)) : undefined;
  const stepSettings = model && { ...model.settings, ...(start === mqtt && { retain: false }) };
  const out = filters.map((filter) => `${filter} -> all`);
  await two.startBridge({ out, ...target.settings, ...stepSettings }, target.deps);
  const accounts = new Accounts(two, target, model);
  await accounts.pass(1);
  let count = 0;
  const publish = async (topicName: string, qos: 0 | 1, messageExpiryInterval?: number) => {
    const id = String(++count);
    const expiry = messageExpiryInterval === undefined ? {} : { messageExpiryInterval };
    const isInStream = engine.streams.some((stream) => topicMatches(at(stream.split(' '), 1), topicName));
    if (model && qos === 0 && !isInStream) return; // it may be lost, and has no order with the others
    const mayExpire = messageExpiryInterval !== undefined;
    const state = model && topicName !== LAST_TOPIC ? oneOf(prng, STATES) : 'fault';
    const payload = model?.publish(topicName, { id, state, mayExpire }, payloadOf(id)) ?? payloadOf(id);
    await two.edge.broker.publish({ topicName, payload, qos, ...expiry });
    const expiresAtMs = two.clock.now() + 1000 * (messageExpiryInterval ?? Number.POSITIVE_INFINITY);
    if ((qos > 0 || isInStream) && filters.some((filter) => topicMatches(filter, topicName)))
      accounts.accepted.set(id, { isInStream, expiresAtMs });
  };
  const setHealth = (health: Health) => {
    world.health = health;
    target.onHealth?.();
  };
  const isOnce = start === database;
  let violation: string | undefined;
  for (let step = 0; step < STEPS && violation === undefined; step++) {
    const chance = prng.next();
    if (chance < 0.55)
      for (let left = prng.between(1, 30); left > 0; left--) {
        await publish(oneOf(prng, TOPICS), prng.chance(0.3) ? 0 : 1, prng.chance(0.3) ? EXPIRY_SECONDS : undefined);
        if (prng.chance(0.5)) await accounts.pass(0);
      }
    else if (chance < 0.8) setHealth(oneOf(prng, ['up', 'up', 'down', 'rejecting']));
    else if (chance < 0.9) await accounts.kill();
    else {
      engine.streams = [...oneOf(prng, STREAMS), REFUSED];
      void two.edge.broker.streams.set(engine.streams);
      await accounts.pass(SETTLE_SECONDS.streams);
    }
    await accounts.pass(prng.between(0, 8));
    violation = await accounts.violation({ isDrained: false, isOnce });
  }
  if (violation === undefined) {
    setHealth('up');
    await publish(LAST_TOPIC, 1); // an accepted message ends a hold
    await accounts.pass(SETTLE_SECONDS.target);
    violation = await accounts.violation({ isDrained: true, isOnce });
  }
  await Promise.all([two.bridge.close(), two.advance(60_000)]); // requests in flight need the clock to end
  return violation && `${start.name}${model ? ` with ${Object.keys(model.settings)}` : ''}: ${violation}`;
}
