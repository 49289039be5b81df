// A randomized test of sites in a chain or a ring, the last of which writes to PostgreSQL and a webhook. Links lose
// acknowledgements, stall and break, sites are killed, the first one gets another disk, clocks are wrong and are stepped,
// and devices forge origins. One site may run a release without origins. Invariants:
//
//   - The table has exactly one row for each reading, with the time at which its own site accepted it. The webhook gets
//     exactly one id for it, with that time.
//   - The readings of the earlier release, which no site trusts, arrive at least once.
//   - No message is a dead letter, and none keeps circling.

import { at } from '@robustmq/stdx/at';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { formatOrigin } from '../src/contract/message-origin.js';
import { PostgresSink } from '../src/postgres/postgres-sink.js';
import { WebhookSink } from '../src/webhook/webhook-sink.js';
import { MemoryPostgres } from './memory-postgres.js';
import { Link, type Release, Site, type SiteBridge, THIS_RELEASE } from './sites.js';

/** In a `two-way ring`, each reading reaches the last site on two paths. */
export const SHAPES = ['chain', 'ring', 'two-way ring'] as const;
type Shape = (typeof SHAPES)[number];

const STEPS = 30;
/** Longer than the longest backoff, for each hop. */
const SETTLE_SECONDS_MAX = 400;
const COLUMNS = { time: `\${time}`, id: `\${id}`, topic: `\${topic}`, raw: `\${payload}` };
const FORGED = { userProperties: [['bridge-origin', formatOrigin('site0', '1-1', 1000)]] } as const;
const TODAY_MS = Date.UTC(2027, 0, 1);

const oneOf = <Item>(prng: Prng, items: readonly Item[]): Item => at(items, prng.between(0, items.length - 1));

/** A clock that is right, has booted in 1970, is a day behind, or is ten years ahead. */
const someTime = (prng: Prng): number =>
  oneOf(prng, [TODAY_MS, 5000, TODAY_MS - 86_400_000, Date.UTC(2036, 0, 1)]) + prng.between(0, 3_600_000);

interface Reading {
  readonly topic: string;
  readonly raw: string;
  readonly time: string;
}

class Sites {
  readonly all: readonly Site[];
  readonly links: Link[] = [];
  readonly #prng: Prng;
  readonly #database = new MemoryPostgres(Object.keys(COLUMNS), ['time', 'id']);
  /** The webhook's requests, by idempotency key and time. */
  readonly #calls = new Map<string, Reading>();
  readonly #accepted: Reading[] = [];
  callCount = 0;

  constructor(prng: Prng, shape: Shape, earlier: Release | undefined) {
    this.#prng = prng;
    const count = prng.between(3, 4);
    const earlierAt = prng.between(1, count - 2);
    this.all = Array.from({ length: count }, (_, n) => {
      const release = (n === earlierAt && earlier) || THIS_RELEASE;
      return new Site(`site${n}`, release, { prng: prng.fork(`site${n}`), wallTimeMs: someTime(prng) });
    });
    for (const [n, site] of this.all.entries()) {
      const others = this.all.filter((other) => other !== site && other.release === THIS_RELEASE);
      const trust = { trust_origin: others.map(({ name }) => `uns/${name}/#`) };
      const next = shape === 'chain' && n === count - 1 ? [] : [n + 1];
      for (const to of shape === 'two-way ring' ? [...next, n + count - 1] : next) {
        const link = new Link(at(this.all, to % count));
        this.links.push(link);
        site.configured.push({ settings: { url: ['mqtt://next'], ...trust }, deps: { dial: link.dial } });
      }
      if (n === count - 1)
        for (const deps of this.#sinks())
          site.configured.push({ settings: { url: ['http://target'], ...trust }, deps });
    }
  }

  #sinks(): SiteBridge['deps'][] {
    const accepted = async () => ({ status: 200, retryAfter: undefined, text: '' });
    const post: ConstructorParameters<typeof WebhookSink>[2] = {
      head: accepted,
      send: ({ headers, body }) => {
        const [topic, time] = [String(headers['mqtt-topic']), String(headers['mqtt-time'])];
        this.#calls.set(`${headers['idempotency-key']} ${time}`, { topic, time, raw: [...body()].join('') });
        this.callCount++;
        return accepted();
      },
      close: () => {},
    };
    const table = { url: 'postgres://target', table: 'readings', columns: COLUMNS };
    const webhook = { url: 'http://target', batch: 1, concurrency: 16, headers: {} };
    return [
      { createSink: (_, { reader, clock }) => new PostgresSink({ ...table, reader }, clock, this.#database.connect) },
      { createSink: (_, { clock }) => new WebhookSink(webhook, clock, post) },
    ];
  }

  /** Some readings equal others in topic and payload, and even in time. */
  async publish({ name, broker: { broker } }: Site): Promise<void> {
    const prng = this.#prng;
    for (let left = prng.between(1, 4); left > 0; left--) {
      const topic = `uns/${name}/${prng.between(1, 2)}`;
      const raw = prng.chance(0.4) ? 'unchanged' : `reading ${this.#accepted.length}`;
      await broker.publish({ topicName: topic, payload: raw, qos: 1, ...(prng.chance(0.3) && { properties: FORGED }) });
      // A broker does not use a clock that is unset, so only its stream knows the time.
      let acceptedAtMs = Number.NaN;
      for await (const entry of broker.consume(topic, { from: 'earliest', until: 'now' }))
        acceptedAtMs = entry.publishedAtMs;
      this.#accepted.push({ topic, raw, time: new Date(acceptedAtMs).toISOString() });
    }
  }

  async advance(seconds: number): Promise<void> {
    for (let left = seconds; left >= 0; left--)
      for (const { broker } of this.all) await broker.advance(left === 0 ? 0 : 1000);
  }

  /** Repairs the links, and waits until no bridge has had anything to send for a while. Returns whether that happens. */
  async settle(): Promise<boolean> {
    for (const link of this.links) link.set('up');
    const bridges = this.all.flatMap((site) => site.bridges);
    const sent = () => bridges.reduce((sum, { stats }) => sum + stats.sent, 0);
    for (let seconds = 0; seconds < SETTLE_SECONDS_MAX; seconds += 3) {
      const [before, wereConnected] = [sent(), bridges.every(({ state }) => state.kind === 'connected')];
      for (const bridge of bridges) bridge.retryNow();
      await this.advance(3);
      if (wereConnected && sent() === before) return true;
    }
    return false;
  }

  get violation(): string | undefined {
    if (this.all.some(({ bridges }) => bridges.some(({ stats }) => stats.refused > 0)))
      return 'a reading is a dead letter';
    if (this.callCount <= this.#calls.size) return 'no reading was repeated';
    const rows = this.#database.rows.map(({ topic = '', raw = '', time = '' }) => ({ topic, raw, time }));
    return this.#differenceTo(rows, 'rows') ?? this.#differenceTo([...this.#calls.values()], 'ids at the webhook');
  }

  #differenceTo(arrived: readonly Reading[], what: string): string | undefined {
    const untrusted = this.all.filter(({ release }) => release !== THIS_RELEASE).map(({ name }) => `uns/${name}/`);
    const counts = new Map<string, { accepted: number; arrived: number; readonly isTrusted: boolean }>();
    for (const [side, readings] of [
      ['accepted', this.#accepted],
      ['arrived', arrived],
    ] as const)
      for (const { topic, raw, time } of readings) {
        const isTrusted = !untrusted.some((prefix) => topic.startsWith(prefix));
        const key = `"${raw}" on ${topic}${isTrusted ? ` at ${time}` : ''}`;
        const count = counts.get(key) ?? { accepted: 0, arrived: 0, isTrusted };
        count[side]++;
        counts.set(key, count);
      }
    for (const [key, count] of counts)
      if (count.isTrusted ? count.arrived !== count.accepted : count.arrived < count.accepted)
        return `${count.arrived} ${what} for ${count.accepted} of ${key}`;
    return undefined;
  }
}

async function step(sites: Sites, prng: Prng): Promise<void> {
  const site = oneOf(prng, sites.all);
  const chance = prng.next();
  if (chance < 0.4) await sites.publish(site);
  else if (chance < 0.75) oneOf(prng, sites.links).set(oneOf(prng, ['up', 'up', 'deaf', 'stalled', 'down'] as const));
  else if (chance < 0.88) await site.kill();
  else site.clock.setWallTime(someTime(prng));
  if (prng.chance(0.6)) await sites.advance(prng.between(0, 3));
}

/** The first site's readings arrive, but it learns that too late. */
async function loseAcknowledgements(sites: Sites): Promise<void> {
  const link = at(sites.links, 0);
  link.set('deaf');
  await sites.publish(at(sites.all, 0));
  await sites.advance(1);
  link.set('down');
}

/** Resolves with the violated invariant, or undefined. `earlier` runs on one site between the first and the last. */
export async function runSiteHistory(seed: number, shape: Shape, earlier?: Release): Promise<string | undefined> {
  const prng = createPrng(`${seed} ${shape}`);
  const sites = new Sites(prng, shape, earlier);
  const first = at(sites.all, 0);
  for (const site of sites.all) await site.format(site.name);
  for (const site of sites.all) site.startBridges();
  let violation: string | undefined;
  for (const disk of ['first', 'second']) {
    if (disk === 'second') {
      // A restored disk keeps the cluster id. Either way, the offsets are used again.
      await first.format(prng.chance(0.5) ? first.clusterId : 'replaced');
      first.startBridges();
      await first.broker.advance(prng.between(1, 999)); // no two boots take the same time
    }
    await sites.settle();
    await loseAcknowledgements(sites);
    for (let n = 0; n < STEPS / 2; n++) await step(sites, prng);
    violation ??= (await sites.settle()) ? sites.violation : 'the bridges never come to rest';
  }
  for (const site of sites.all) await site.close();
  return violation && `${shape}${earlier ? ' with the earlier release' : ''}: ${violation}`;
}
