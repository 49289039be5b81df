// Devices publish to a share group with a hash strategy, an acknowledgement timeout and a delivery limit. Its workers
// are killed at random, and some messages make every worker crash, hang or reject them. The workers of a declared queue
// have clean sessions and new client ids, and are all absent for a part of the time.
//
// Invariants:
//   - Each acknowledged message is handled or becomes a dead letter. Only poison messages become dead letters.
//   - The first deliveries of a device's acknowledged messages are in order.
//   - With a retry delay, they are also handled in order, although workers reject some of them once.

import type { QueueOptions } from '@robustmq/mqtt-broker';
import { ReasonCode } from '@robustmq/mqtt-broker/client';
import type { Prng } from '@robustmq/stdx/prng';
import { ToldClient, type ToldClientDeps, type ToldConnect } from './told-client.js';

export interface WorkQueueDeps extends ToldClientDeps {
  readonly kind: 'group' | 'declared queue';
  readonly hasRetries: boolean;
  /** Whether several brokers dispatch the queue, which then keeps no order. */
  readonly isParallel: boolean;
  readonly nodes: readonly number[];
  readonly prng: Prng;
  readonly violate: (what: string) => void;
}

const FILTER = '$share/workers/devices/#';
const DEVICES = 6;
const WORKERS = 4;
const POISON = { kinds: ['crash', 'hang', 'reject'], chance: 0.01 };
/** A client gives up on a connection that does not respond for this long. */
const RESPONSE_MS = 3_000;
/** Each cycle begins without workers, for longer than an empty group keeps its cursor. */
const SCALING = { cycleMs: 12_000, absentMs: 7_000 };

export class WorkQueue {
  readonly queues: Readonly<Record<string, QueueOptions>>;
  readonly #deps: WorkQueueDeps;
  /** The payloads of each device, in order. */
  readonly #acknowledged: string[][] = [];
  /** The position of each payload among the first deliveries. */
  readonly #delivered = new Map<string, number>();
  readonly #handled = new Map<string, number>();
  readonly #deadLetters = new Set<string>();
  #isHealed = false;
  #isEnded = false;

  constructor(deps: WorkQueueDeps) {
    this.#deps = deps;
    const strategy = deps.prng.pick(['hash_client', 'hash_client', 'hash_topic'] as const);
    const retries = deps.hasRetries
      ? { deliveriesMax: 6, retryDelayMs: 20, inflightMax: 2 }
      : { deliveriesMax: 4, retryDelayMs: null };
    const dispatch = deps.isParallel
      ? { filter: 'devices/#', parallelDispatch: true }
      : { filter: deps.kind === 'group' ? undefined : 'devices/#', strategy };
    this.queues = { workers: { ackTimeoutMs: 400, ...dispatch, ...retries } };
  }

  get acknowledged(): number {
    return this.#acknowledged.flat().length;
  }

  async start(): Promise<void> {
    // An offline member keeps the group while all workers are down.
    if (this.#deps.kind === 'group')
      (await this.#connect({ clientId: 'standby', expirySeconds: 3600 }, FILTER)).leave();
    (await this.#connect({ clientId: 'operator', expirySeconds: 3600 }, '$refused/#')).leave();
    for (let n = 0; n < WORKERS; n++) void this.#work(n);
    for (let n = 0; n < DEVICES; n++) void this.#publish(`device${n}`);
  }

  async heal(): Promise<void> {
    this.#isHealed = true;
    const onMessage: ToldConnect['onMessage'] = (payload, acknowledge) => {
      if (payload.endsWith('valid')) this.#deps.violate(`${payload} became a dead letter`);
      this.#deadLetters.add(payload);
      acknowledge(ReasonCode.success);
    };
    while (!this.#isEnded) {
      const client = await this.#connect({ clientId: 'operator', expirySeconds: 3600, resumes: true, onMessage });
      await this.#pause(RESPONSE_MS);
      client.leave();
    }
  }

  /** Returns the acknowledged messages that are neither handled nor dead letters. */
  pending(): string[] {
    return this.#acknowledged.flat().filter((one) => !this.#handled.has(one) && !this.#deadLetters.has(one));
  }

  /** Stops the clients, and checks the order. */
  end(): void {
    this.#isEnded = true;
    if (this.#deps.isParallel) return;
    this.#checkOrder(this.#delivered, 'first delivered');
    if (this.#deps.hasRetries) this.#checkOrder(this.#handled, 'handled');
  }

  #checkOrder(positions: ReadonlyMap<string, number>, event: string): void {
    const positionOf = (payload = '') => positions.get(payload) ?? Number.NaN;
    for (const payloads of this.#acknowledged)
      for (const [n, payload] of payloads.entries())
        if (positionOf(payload) < positionOf(payloads[n - 1]))
          this.#deps.violate(`${payload} was ${event} before ${payloads[n - 1]}`);
  }

  async #publish(clientId: string): Promise<void> {
    const prng = this.#deps.prng.fork(clientId);
    const acknowledged: string[] = [];
    this.#acknowledged.push(acknowledged);
    for (let sequence = 0; !this.#isHealed; ) {
      const client = await this.#connect({ clientId });
      while (!this.#isHealed) {
        const payload = `${clientId} ${sequence++} ${prng.chance(POISON.chance) ? prng.pick(POISON.kinds) : 'valid'}`;
        const reason = await this.#inTime(client.publish({ topic: `devices/${clientId}`, payload, qos: 1 }));
        if (reason !== ReasonCode.success && reason !== ReasonCode.noMatchingSubscribers) break;
        acknowledged.push(payload);
        if (prng.chance(0.2)) await this.#pause(prng.between(1, 1_000));
      }
      client.leave();
    }
  }

  async #work(n: number): Promise<void> {
    const clientId = `worker${n}`;
    const prng = this.#deps.prng.fork(clientId);
    for (let run = 0; !this.#isEnded; run++) {
      while (this.#isScaledToZero()) await this.#pause(100);
      const session =
        this.#deps.kind === 'group'
          ? { clientId, resumes: true, expirySeconds: n % 2 === 0 ? 3600 : 0 }
          : { clientId: `${clientId}-${run}` };
      let state = 'working';
      let work = Promise.resolve();
      const onMessage: ToldConnect['onMessage'] = (payload, acknowledge) => {
        const failsOnce = this.#deps.hasRetries && !this.#delivered.has(payload) && prng.chance(0.1);
        if (!this.#delivered.has(payload)) this.#delivered.set(payload, this.#delivered.size);
        const kind = failsOnce ? 'reject' : (payload.split(' ')[2] ?? '');
        work = work.then(async () => {
          await this.#pause(prng.between(1, 30));
          if (state !== 'working') return;
          if (kind === 'valid' && !this.#handled.has(payload)) this.#handled.set(payload, this.#handled.size);
          if (kind === 'crash' || kind === 'hang') state = kind;
          else acknowledge(kind === 'valid' ? ReasonCode.success : ReasonCode.unspecifiedError);
        });
      };
      const client = await this.#tryConnect({ ...session, receiveMaximum: prng.pick([1, 3, 20]), onMessage }, FILTER);
      const untilMs = this.#deps.world.nowMs + prng.between(200, 8_000);
      while (client?.isOpen && state !== 'crash' && this.#deps.world.nowMs < untilMs && !this.#isScaledToZero())
        await this.#pause(50);
      if (this.#deps.hasRetries && state === 'working' && prng.chance(0.5)) client?.disconnect();
      else client?.leave();
      state = 'crash';
      await this.#pause(prng.pick([0, 20, 500]));
    }
  }

  #isScaledToZero(): boolean {
    const { kind, world } = this.#deps;
    return kind === 'declared queue' && !this.#isHealed && world.nowMs % SCALING.cycleMs < SCALING.absentMs;
  }

  /** Tries random machines until one accepts the connection and the subscription. */
  async #connect(connect: Omit<ToldConnect, 'to'>, filter?: string): Promise<ToldClient> {
    return (await this.#tryConnect(connect, filter)) ?? (await this.#connect(connect, filter));
  }

  async #tryConnect(connect: Omit<ToldConnect, 'to'>, filter?: string): Promise<ToldClient | undefined> {
    const { prng, nodes } = this.#deps;
    const connecting = ToldClient.connect(this.#deps, { ...connect, to: prng.pick(nodes) }).catch(() => undefined);
    const client = await this.#inTime(connecting);
    if (
      client instanceof ToldClient &&
      (filter === undefined || (await this.#inTime(client.subscribe(filter, 1))) === 1)
    )
      return client;
    void connecting.then((late) => late instanceof ToldClient && late.leave());
    return await this.#pause(100);
  }

  #inTime<T>(response: Promise<T>): Promise<T | undefined> {
    return Promise.race([response, this.#pause(RESPONSE_MS)]);
  }

  #pause(ms: number): Promise<undefined> {
    return new Promise((resolve) =>
      this.#deps.world.schedule(ms, { source: 'script', fire: () => resolve(undefined) }),
    );
  }
}
