// A randomized test of a backlog for a target with a finite capacity, which may fall while the backlog drains.
//
//   - Progress: the backlog drains with at least half of the capacity, besides a fixed time to adapt to its fall.
//   - Every message arrives, and none becomes a dead letter.
//   - First deliveries are in order within each topic. Only a webhook gets duplicates.

import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { MemoryKafka } from './memory-kafka.js';
import { payloadOf } from './payload-ids.js';
import {
  behind,
  databaseTarget,
  kafkaTarget,
  oneWorker,
  rateLimit,
  type Target,
  Uplink,
  webhookTarget,
} from './slow-targets.js';
import { TwoBrokers } from './two-brokers.js';

interface Scenario {
  readonly name: string;
  readonly messages: number;
  readonly bytes: number;
  /** The capacity in messages per second, after its fall. */
  readonly rate: number;
  readonly hasDuplicates?: boolean;
  readonly create: (world: { clock: Clock; prng: Prng; link: Uplink; rate: () => number }) => Target;
}

const webhook: Scenario['create'] = ({ clock, link, prng }) =>
  webhookTarget(clock, behind(link), { batch: prng.chance(0.7) ? 1 : 100 });
const kafka: Scenario['create'] = ({ clock, link }) => kafkaTarget(clock, link, new MemoryKafka());

const SCENARIOS: readonly Scenario[] = [
  { name: 'a webhook on a slow link', messages: 150, bytes: 10_000, rate: 0.3, hasDuplicates: true, create: webhook },
  { name: 'large messages for a webhook', messages: 20, bytes: 100_000, rate: 0.012, create: webhook },
  {
    name: 'a webhook with one worker',
    messages: 150,
    bytes: 10,
    rate: 0.25,
    hasDuplicates: true,
    create: ({ clock, rate }) =>
      webhookTarget(
        clock,
        oneWorker(clock, () => Math.ceil(1000 / rate())),
      ),
  },
  {
    name: 'a webhook with a rate limit',
    messages: 200,
    bytes: 10,
    rate: 1,
    create: ({ clock, rate, prng }) => webhookTarget(clock, rateLimit(clock, rate, prng.chance(0.7) ? 1 : 20)),
  },
  { name: 'Kafka on a slow link', messages: 300, bytes: 4000, rate: 1, create: kafka },
  { name: 'large messages for Kafka', messages: 12, bytes: 100_000, rate: 0.012, create: kafka },
  {
    name: 'a database on a slow link',
    messages: 300,
    bytes: 4000,
    rate: 0.7,
    create: ({ clock, link }) => databaseTarget(clock, link),
  },
];

const STEP_MS = 2000;
/** Covers a timeout, and the abandoned requests that the target still runs. */
const ADAPT_MS = 90_000;

/** Resolves with the violated invariant, or undefined. */
export async function runBacklogHistory(seed: number): Promise<string | undefined> {
  const prng = createPrng(seed);
  const { name, messages, bytes, hasDuplicates, create, ...scenario } = at(SCENARIOS, seed % SCENARIOS.length);
  await using two = await TwoBrokers.start();
  const { clock } = two;
  const lowRate = scenario.rate * (1 + prng.next() / 2);
  let rate = prng.chance(0.5) ? lowRate : lowRate * prng.between(5, 20);
  const fallsAfter = prng.between(1, Math.floor(messages / 3));
  const topics = prng.chance(0.2) ? 1 : prng.between(16, 40);
  const link = new Uplink(clock, rate * bytes);
  const { createSink, stored } = create({ clock, prng, link, rate: () => rate });
  const bridge = await two.startBridge({ url: ['http://target'], out: ['t/# -> all'] }, { createSink });
  await Promise.all(
    Array.from({ length: messages }, (_, n) =>
      two.edge.broker.publish({ topicName: `t/${n % topics}`, payload: payloadOf(n, bytes), qos: 1 }),
    ),
  );
  const allowed = 2 * messages + (lowRate * ADAPT_MS) / 1000;
  for (let capacity = 0; capacity < allowed && bridge.stats.sent < messages; capacity += (rate * STEP_MS) / 1000) {
    if (bridge.stats.sent >= fallsAfter) rate = lowRate;
    link.setRate(rate * bytes);
    await clock.advanceAndSettle(STEP_MS);
  }
  const { sent, refused } = bridge.stats;
  await Promise.all([bridge.close(), two.advance(60_000)]); // requests in flight need the clock to end
  if (refused > 0) return `${name}: ${refused} valid messages are dead letters`;
  if (sent < messages) return `${name}: ${sent} of ${messages} were acknowledged in twice the necessary time`;
  const first = [...new Set(stored())].map(Number);
  if (first.length < messages) return `${name}: ${messages - first.length} never arrived`;
  if (!hasDuplicates && stored().length > messages) return `${name}: ${stored().length - messages} arrived twice`;
  const early = first.find((n, index) => first.indexOf(n - topics) > index);
  return early === undefined ? undefined : `${name}: ${early} overtook an earlier message of its topic`;
}
