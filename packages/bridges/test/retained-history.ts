// A randomized test of retained values that two brokers mirror. Clients of both set, delete and expire them before and
// during outages and crashes. A topic has one writer per round, so the last write is known. After each round:
//
//   - The remote broker has the last write of each topic, whichever side made it.
//   - So has the edge, unless that write was a remote removal, which a bridge can miss.

import type { TestBroker } from '@robustmq/mqtt-broker/testing';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { TwoBrokers } from './two-brokers.js';

const ROUNDS = 4;
const TOPICS = Array.from({ length: 8 }, (_, n) => `s/${n}`);
const REMOTE_QUEUE = 10;
const NONE = 'none';
const EXPIRY_SECONDS = 10;
/** Covers an expiry and the sweep after it, or the longest reconnect delay and the storing of the sync time. */
const SETTLE_MS = 75_000;
/** A deferred write at QoS 0 is stored within this time. */
const STORED_MS = 6_000;

type Side = 'edge' | 'cloud';

interface Write {
  readonly side: Side;
  /** What the topic holds once an expiring value has expired. */
  readonly value: string;
}

const valueAt = ({ running }: TestBroker, topic: string) =>
  String(running.admin.topic(topic).retained?.payload ?? NONE);

class Writers {
  readonly last = new Map<string, Write>();
  readonly #two: TwoBrokers;
  readonly #prng: Prng;
  readonly #canExpire: boolean;
  #sides = new Map<string, Side>();
  #count = 0;

  constructor(two: TwoBrokers, prng: Prng, { canExpire }: { readonly canExpire: boolean }) {
    this.#two = two;
    this.#prng = prng;
    this.#canExpire = canExpire;
  }

  assign(): void {
    this.#sides = new Map(TOPICS.map((topic) => [topic, this.#prng.chance(0.5) ? 'edge' : 'cloud']));
  }

  async write(): Promise<void> {
    const prng = this.#prng;
    for (const [topicName, side] of this.#sides) {
      if (prng.chance(0.4)) continue;
      const payload = prng.chance(0.35) ? '' : `${side} ${++this.#count}`;
      const expires = payload !== '' && this.#canExpire && prng.chance(0.35);
      const expiry = expires ? { messageExpiryInterval: EXPIRY_SECONDS } : {};
      const qos = prng.chance(0.5) ? 0 : 1;
      await this.#two[side].broker.publish({ topicName, payload, qos, retain: true, ...expiry });
      this.last.set(topicName, { side, value: payload === '' || expires ? NONE : payload });
    }
    await this.#two.advance(STORED_MS);
  }

  violation(): string | undefined {
    for (const [topic, { side, value }] of this.last) {
      const [here, there] = [valueAt(this.#two.edge, topic), valueAt(this.#two.cloud, topic)];
      const mayBeMissed = side === 'cloud' && value === NONE;
      if (there !== value || (here !== value && !mayBeMissed))
        return `the ${side} left "${value}" at ${topic}, but the edge has "${here}" and the cloud has "${there}"`;
    }
    return undefined;
  }
}

/** Resolves with the violated invariant, or undefined. */
export async function runRetainedHistory(seed: number): Promise<string | undefined> {
  const prng = createPrng(seed);
  const protocol_version = prng.chance(0.7) ? '5' : '3.1.1';
  const settings = { out: ['s/#'], in: ['s/#'], protocol_version } as const;
  await using two = await TwoBrokers.start({ cloud: { engine: { queuedMessagesMax: REMOTE_QUEUE } } });
  const writers = new Writers(two, prng, { canExpire: protocol_version === '5' }); // MQTT 3.1.1 carries no expiry
  await two.startBridge(settings);
  await two.advance(5_000);
  for (let round = 1; round <= ROUNDS; round++) {
    writers.assign();
    await writers.write();
    two.isLineUp = false;
    if (prng.chance(0.4)) await two.crashEdge(settings);
    else two.cut();
    await two.advance(1_000);
    await writers.write();
    if (prng.chance(0.3))
      for (let n = 0; n < REMOTE_QUEUE; n++)
        await two.cloud.broker.publish({ topicName: 's/meter', payload: `${round}.${n}`, qos: 1 });
    await writers.write();
    await two.advance(SETTLE_MS);
    if (prng.chance(0.3)) await two.crashEdge(settings);
    if (prng.chance(0.2)) await two.cloud.kill();
    two.isLineUp = true;
    await two.advance(SETTLE_MS);
    // A crash repeats the local changes since the stored sync time. That time advances only with traffic.
    await two.edge.broker.publish({ topicName: 's/round', payload: String(round), qos: 1, retain: true });
    await two.advance(SETTLE_MS);
    const violation = writers.violation();
    if (violation !== undefined) return `round ${round} with MQTT ${protocol_version}: ${violation}`;
  }
  return undefined;
}
