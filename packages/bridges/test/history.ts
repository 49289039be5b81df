// A randomized test of two bridged brokers, with connection losses, remote errors and rejections, kills of either
// broker, and long outages. Invariants for the messages that the edge has acknowledged:
//
//   - Each one either arrives or becomes a dead letter, never both.
//   - First deliveries are in order.
//   - Duplicates occur only after a connection loss, and only for messages that were in flight.
//   - At the end, both brokers have the same retained messages.

import type { TestClient } from '@robustmq/mqtt-broker/testing';
import { checkedLabelOf, variedPayload } from '@robustmq/stdx/internal/payloads';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { TwoBrokers, taken } from './two-brokers.js';

const STEPS = 40;
const WINDOW = 8;
const DURABLE = { cleanStart: false, properties: { sessionExpiryInterval: 1_000_000 } } as const;
/** A topic that the remote broker rejects. */
const REFUSED = 'x/refused';
const KEYS = ['r/a', 'r/b', 'r/c'];

/** Publishes numbers from 1, and tracks which ones the edge has acknowledged. */
class Device {
  readonly acknowledged: number[] = [];
  readonly #two: TwoBrokers;
  #client: TestClient | undefined;
  #underWay = new Map<number, number>();
  #last = 0;

  constructor(two: TwoBrokers) {
    this.#two = two;
  }

  async publish(topicName: string, retain = false): Promise<void> {
    if (this.#client?.isOpen !== true) {
      this.#underWay = new Map();
      this.#client = await this.#two.edge.connect({ clientId: 'device' });
    }
    const number = ++this.#last;
    this.#underWay.set(
      this.#client.publish({ topicName, payload: variedPayload(String(number)), qos: 1, retain }),
      number,
    );
  }

  /** Deletes a retained message by publishing an empty payload. */
  async forget(topicName: string): Promise<void> {
    await this.#two.edge.broker.publish({ topicName, payload: '', qos: 1, retain: true });
  }

  hear(): void {
    for (const packet of this.#client?.take() ?? []) {
      if (packet.type !== 'puback') continue;
      const number = this.#underWay.get(packet.packetId);
      if (number !== undefined) this.acknowledged.push(number);
    }
  }
}

async function step(two: TwoBrokers, device: Device, prng: Prng): Promise<'break' | 'none'> {
  const chance = prng.next();
  if (chance < 0.55) {
    for (let i = 0; i < 5; i++) await device.publish(prng.chance(0.1) ? REFUSED : `x/${i}`);
    if (prng.chance(0.3)) await device.publish(KEYS[prng.between(0, 2)] ?? '', true);
    if (prng.chance(0.3)) await device.forget(KEYS[prng.between(0, 2)] ?? '');
    return 'none';
  }
  // Run only a few event-loop iterations, so that packets are still in flight.
  for (let turns = prng.between(0, 12); turns > 0; turns--)
    await new Promise<void>((resolve) => two.clock.setImmediate(resolve));
  device.hear();
  if (chance < 0.7) two.cut();
  else if (chance < 0.75) {
    two.isLineUp = false;
    two.cut();
    await two.advance(prng.between(1, 600) * 1000);
    two.isLineUp = true;
  } else if (chance < 0.82) await two.edge.kill();
  else if (chance < 0.89) await two.cloud.kill();
  else if (chance < 0.94) {
    two.cloud.failAppends('UNAVAILABLE');
    await two.advance(1500);
    two.cloud.failAppends(undefined);
  }
  await two.advance(prng.between(0, 8) * 1000);
  return 'break';
}

/** Resolves with the violated invariant, or undefined. */
export async function runHistory(seed: number): Promise<string | undefined> {
  const prng = createPrng(seed);
  const authorizer = {
    mayPublish: (_: unknown, topicName: string) => (topicName === REFUSED ? 'deny' : 'allow') as 'deny' | 'allow',
    maySubscribe: () => 'allow' as const,
  };
  await using two = await TwoBrokers.start({
    edge: { engine: { inflightMax: WINDOW } },
    cloud: { hooks: { authorizer } },
  });
  const topics = ['x/#', 'r/#'];
  await (await two.cloud.connect({ ...DURABLE, clientId: 'reader' })).subscribe(topics, { qos: 1 });
  await (await two.edge.connect({ ...DURABLE, clientId: 'letters' })).subscribe('$refused/#', { qos: 1 });
  await two.startBridge({ out: topics });
  const device = new Device(two);
  let breaks = 0;
  for (let n = 0; n < STEPS; n++) {
    if ((await step(two, device, prng)) === 'break') breaks++;
    device.hear();
  }
  await two.advance(300_000);
  device.hear();
  const arrived = numbersOf(await allOf(two, two.cloud, 'reader'));
  const letters = await allOf(two, two.edge, 'letters');
  const retainedAt = ({ running }: TwoBrokers['edge']) =>
    KEYS.map((key) => checkedLabelOf(String(running.admin.topic(key).retained?.payload ?? 'none'))).join();
  const first = new Set(arrived);
  const refused = new Set(numbersOf(letters));
  const missing = device.acknowledged.filter((number) => !first.has(number) && !refused.has(number));
  if (missing.length > 0) return `${missing.join()} never arrived`;
  if (device.acknowledged.length <= 20) return 'the device was hardly served';
  const both = [...refused].filter((number) => first.has(number));
  if (both.length > 0) return `${both.join()} arrived, and are dead letters`;
  const wrong = letters.find(({ topicName }) => !topicName.endsWith(REFUSED));
  if (wrong !== undefined) return `${wrong.topicName} is a dead letter, and the other side takes it`;
  if ([...first].some((number, at, all) => number < (all[at - 1] ?? 0))) return `the order is ${[...first].join()}`;
  const repeated = arrived.length - first.size;
  if (repeated > 3 * breaks * WINDOW) return `${repeated} came again, after ${breaks} breaks`;
  const [here, there] = [retainedAt(two.edge), retainedAt(two.cloud)];
  return here === there ? undefined : `retained here: ${here}; there: ${there}`;
}

/** Returns the messages that are queued for a client. */
async function allOf(two: TwoBrokers, broker: TwoBrokers['edge'], clientId: string) {
  const client = await broker.connect({ ...DURABLE, clientId });
  const all: ReturnType<typeof taken> = [];
  for (let quiet = 0; quiet < 2; ) {
    await two.idle();
    const some = taken(client);
    quiet = some.length === 0 ? quiet + 1 : 0;
    all.push(...some);
  }
  return all;
}

const numbersOf = (packets: ReturnType<typeof taken>): number[] =>
  packets.flatMap(({ payload }) => (payload.length === 0 ? [] : Number(checkedLabelOf(payload))));
