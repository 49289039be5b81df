// While a hub is offline, its devices retain "offline" at QoS 1, which is queued, then "online" at QoS 0, which is not.
// The hub returns to any broker, subscribes again and sends itself a marker. It may move again before it has everything.
//
// Invariants, unless a broker was lost or impaired:
//   - The hub ends with "online" for each device, also for one that changes while the hub subscribes.
//   - On one connection, the queue precedes the retained messages, and those precede a marker that has not waited long.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { ToldConnect } from '../brokers/told-client.js';
import { type Connection, connectToAny, type QueueDeps } from '../ledger/queue-clients.js';
import { STREAM_ROOT } from '../ledger/settings.js';
import { Disturbance } from './disturbance.js';

/** A broker waits this long for its peers, and then sends the retained messages that it knows. */
const ORDERED_MS = 1_000;
const COMPLETE_MS = 8_000;
const POLL_MS = 50;
/** Outlasts the lag of a feed. */
const STAY_MS = 300;

export async function checkRetainedPositions(deps: QueueDeps, isOver: () => boolean): Promise<void> {
  for (let round = 0; !isOver(); round++) await new Round(round, deps).play();
}

class Round {
  readonly #deps: QueueDeps;
  readonly #root: string;
  readonly #devices: readonly string[];
  readonly #disturbance: Disturbance;

  constructor(round: number, deps: QueueDeps) {
    this.#deps = deps;
    this.#root = `${deps.prng.pick(['home', STREAM_ROOT])}/hub${round}`;
    this.#devices = Array.from({ length: deps.prng.between(1, 4) }, (_, n) => `d${n}`);
    this.#disturbance = new Disturbance(deps.deployment);
  }

  async play(): Promise<void> {
    const { prng, world, pause, count } = this.#deps;
    if (this.#disturbance.hasOccurred) return await pause(STAY_MS);
    const [isPersistent, filter] = [prng.chance(0.8), `${this.#root}/#`];
    const onMessage: ToldConnect['onMessage'] = (_, acknowledge) =>
      void pause(5).then(() => acknowledge(ReasonCode.success));
    const login = { resumes: isPersistent, expirySeconds: isPersistent ? 600 : 0, receiveMaximum: prng.pick([1, 20]) };
    const connect = () => connectToAny(this.#deps, { clientId: this.#root, onMessage, ...login });
    const devices = await connectToAny(this.#deps, { clientId: `devices of ${this.#root}` });
    await this.#retain(devices, 'c0', 'config', 1);
    const first = await connect();
    await this.#disturbance.await(first, first.client.subscribe(filter, 1, { retainHandling: 2 }));
    first.client.leave();
    for (const name of this.#devices) {
      await this.#retain(devices, name, 'offline', 1);
      await this.#retain(devices, name, 'online', 0);
    }
    await this.#retain(devices, 'c1', 'config', 1); // its acknowledgement also covers QoS 0
    const hub = await connect();
    const startMs = world.nowMs;
    const subscribed = this.#disturbance.await(hub, hub.client.subscribe(filter, 1));
    void hub.client.publish({ topic: `${this.#root}/marker`, payload: 'marker', qos: prng.pick([0, 1] as const) });
    await subscribed;
    const moves = isPersistent && prng.chance(0.3);
    const last = moves ? await connect() : hub;
    for (const value of ['offline', 'online']) await this.#retain(devices, 'late', value, 1);
    const seen = () => (moves ? [...hub.client.got, ...last.client.got] : hub.client.got);
    const isComplete = () => this.#stale(seen()).length === 0 && (moves || seen().includes('marker'));
    while (!isComplete() && !this.#disturbance.hasOccurred && world.nowMs < startMs + COMPLETE_MS) await pause(POLL_MS);
    const isOrdered = !moves && world.nowMs - startMs < ORDERED_MS;
    await pause(STAY_MS);
    await this.#disturbance.await(last, last.client.ping());
    for (const { client } of [devices, hub, last]) client.leave();
    if (this.#disturbance.hasOccurred) return;
    if (!isComplete()) this.#deps.violate(`${this.#root} lacks a last value or its marker: [${seen()}]`);
    if (moves) count('interrupted retained reads');
    if (isOrdered) this.#checkOrder(seen());
  }

  #stale(seen: readonly string[]): string[] {
    return [...this.#devices, 'late'].filter(
      (name) => seen.findLast((one) => one.startsWith(name)) !== `${name} online`,
    );
  }

  #checkOrder(seen: readonly string[]): void {
    const { count, violate, deployment } = this.#deps;
    count(deployment.serving.length > 1 ? 'retained positions in a cluster' : 'retained positions on one broker');
    const queued = this.#devices.map((name) => seen.lastIndexOf(`${name} offline`));
    const state = ['c0 config', 'c1 config', ...this.#devices.map((name) => `${name} online`)];
    const retained = state.map((one) => seen.lastIndexOf(one)); // it may also have been queued
    if (Math.max(...queued) >= Math.min(...retained) || Math.max(...retained) > seen.indexOf('marker'))
      violate(`the retained messages of ${this.#root} are not between its queue and its marker: [${seen}]`);
  }

  #retain(from: Connection, name: string, value: string, qos: 0 | 1): Promise<void> {
    const message = { topic: `${this.#root}/${name}`, payload: `${name} ${value}`, qos, retain: true };
    return this.#disturbance.await(from, from.client.publish(message));
  }
}
