// A randomized test of a target on a fast link that carries large messages, and then hangs while another takes over.
//
//   - A large message, and a small one behind it, arrive within the ordinary timeout and the time to reconnect.
//   - That also holds for the next failover, so the extra time that follows a timeout must have ended.
//   - No message becomes a dead letter.

import { Duplex } from 'node:stream';
import { at } from '@robustmq/stdx/at';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { MemoryKafka } from './memory-kafka.js';
import { payloadOf } from './payload-ids.js';
import { kafkaTarget, Uplink, webhookTarget } from './slow-targets.js';
import { TwoBrokers, texts } from './two-brokers.js';

interface Failover {
  readonly timeoutMs: number;
  /** Makes the target that is in use hang for good on its current connections. */
  readonly hang: () => void;
  /** The ids that have arrived. */
  readonly stored: () => readonly string[];
}

const ROUTE = { out: ['t/# -> all'] };
const RECONNECT_MS = 5000;

/** Connections that can stop carrying bytes without closing. */
class Lines {
  #current = { isHung: false };

  hang(): void {
    this.#current.isHung = true;
    this.#current = { isHung: false };
  }

  to(far: Duplex): Duplex {
    const line = this.#current;
    const near = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        if (!line.isHung && far.writable) far.write(chunk);
        done();
      },
    });
    far.on('data', (chunk: Buffer) => line.isHung || near.push(chunk));
    return near.on('close', () => far.destroy());
  }
}

async function mqtt(two: TwoBrokers, prng: Prng): Promise<Failover> {
  const url = ['mqtt://first', 'mqtt://second'];
  const keepAlive = prng.between(5, 60);
  const lines = new Lines();
  let [used, down] = ['', ''];
  const dial = async (to: string) => {
    if (to === down) throw new TypeError('no route to the host');
    used = to;
    return lines.to(two.cloud.openStream());
  };
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('all');
  const protocol_version = prng.chance(0.5) ? '5' : '3.1.1';
  await two.startBridge({ ...ROUTE, url, keep_alive_seconds: keepAlive, protocol_version }, { dial });
  const stored: string[] = [];
  return {
    timeoutMs: 1500 * keepAlive,
    hang: () => {
      down = used;
      lines.hang();
    },
    stored: () => {
      stored.push(...texts(reader).map((text) => text.slice(1, text.indexOf('>'))));
      return stored;
    },
  };
}

async function webhook(two: TwoBrokers, prng: Prng): Promise<Failover> {
  let hangsNext = false;
  const service = async () => {
    if (!hangsNext) return {};
    hangsNext = false;
    return await new Promise<never>(() => {});
  };
  const { createSink, stored } = webhookTarget(two.clock, service, { batch: prng.chance(0.5) ? 1 : 100 });
  await two.startBridge({ ...ROUTE, url: ['http://target'] }, { createSink });
  const hang = () => {
    hangsNext = true;
  };
  return { timeoutMs: 30_000, hang, stored };
}

async function kafka(two: TwoBrokers): Promise<Failover> {
  const lines = new Lines();
  const server = new MemoryKafka();
  const dial = async () => lines.to(await server.dial());
  const { createSink, stored } = kafkaTarget(two.clock, new Uplink(two.clock, 1e9), server, dial);
  await two.startBridge({ ...ROUTE, url: ['http://target'] }, { createSink });
  return { timeoutMs: 30_000, hang: () => lines.hang(), stored };
}

const TARGETS = [mqtt, webhook, kafka];

/** Resolves with the violated invariant, or undefined. */
export async function runFailoverHistory(seed: number): Promise<string | undefined> {
  const prng = createPrng(seed);
  await using two = await TwoBrokers.start();
  const start = at(TARGETS, seed % TARGETS.length);
  const { timeoutMs, hang, stored } = await start(two, prng);
  let sent = 0;
  /** Publishes messages of these sizes on one topic, and returns whether they arrive in time. */
  const arrive = async (sizes: readonly number[], withinMs: number) => {
    const ids = sizes.map(() => String(sent++));
    for (const [index, id] of ids.entries())
      await two.edge.broker.publish({ topicName: 't/camera', payload: payloadOf(id, sizes[index]), qos: 1 });
    const hasArrived = () => ids.every((id) => stored().includes(id));
    for (let ms = 0; ms < withinMs && !hasArrived(); ms += 1000) await two.advance(1000);
    return hasArrived();
  };
  const picture = () => prng.between(100_000, 400_000);
  let violation: string | undefined;
  for (let round = 1; round <= 2 && violation === undefined; round++) {
    if (!(await arrive(Array.from({ length: prng.between(1, 3) }, picture), RECONNECT_MS)))
      violation = 'large messages did not arrive at a healthy target';
    await two.advance(prng.between(1, 20) * 1000);
    hang();
    if (!(await arrive([picture(), 10], timeoutMs + RECONNECT_MS)))
      violation ??= `failover ${round} took more than ${timeoutMs + RECONNECT_MS} ms`;
    await two.advance(2000);
  }
  const { refused } = two.bridge.stats;
  await Promise.all([two.bridge.close(), two.advance(60_000)]); // requests in flight need the clock to end
  if (refused > 0) violation ??= `${refused} valid messages are dead letters`;
  return violation && `${start.name}: ${violation}`;
}
