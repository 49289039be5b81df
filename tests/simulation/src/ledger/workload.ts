// Creates queues of random kinds. Each gets messages and a few random actions, and then keeps its backlog to the end.

import { takeLabel } from '../brokers/take-label.js';
import { Account } from './account.js';
import { listDeadLetters } from './dead-letter-actions.js';
import { enabled } from './features.js';
import { type Connection, QueueClients, type QueueDeps } from './queue-clients.js';
import { QUEUE_KINDS, type QueueKind } from './queue-kinds.js';
import { MEMORY_ROOT, PRIVATE_QUEUES, PRIVATE_ROOT, SIZE_LIMIT_BYTES, STREAM_ROOT } from './settings.js';

const CONCURRENT_QUEUES = 4;
/** A queue counts as empty after this time without a message. */
const QUIET_MS = 3_000;
const PAUSED_POLL_MS = 500;

export class Workload {
  readonly #deps: QueueDeps;
  readonly #queues = new Map<QueueClients, QueueKind>();
  readonly onOpened = new Set<(account: Account) => void>();
  /** While set, no further action begins. */
  isPaused = false;
  #isStopped = false;

  constructor(deps: QueueDeps) {
    this.#deps = deps;
  }

  /** Resolves after stop(), when the last action has ended. */
  async run(): Promise<void> {
    const useQueues = async () => {
      while (!this.#isStopped) await this.#useQueue();
    };
    await Promise.all(Array.from({ length: CONCURRENT_QUEUES }, useQueues));
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns the queues that have changed since `sinceMs`, and establishes them again before their next message. */
  distrust(sinceMs: number): Account[] {
    const changed = [...this.#queues.keys()].filter(({ account }) =>
      account.events.some(({ toMs }) => toMs >= sinceMs),
    );
    for (const queue of changed) queue.isEstablished = false;
    return changed.map(({ account }) => account);
  }

  /** Fetches all queued messages and dead letters. */
  async drain(): Promise<void> {
    const { features, deployment } = this.#deps;
    const queues = [...this.#queues.keys()];
    await Promise.all(queues.map(({ workers }) => workers?.idle()));
    await Promise.all(Array.from(this.#queues, ([queue, kind]) => this.#drain(queue, kind)));
    if (features.has('dead letters'))
      await deployment.command(async (broker) => {
        for await (const { topicName, payload } of broker.consume('$refused/#', { from: 'earliest', until: 'now' })) {
          const entry = queues
            .find(({ account, isPersistent }) => isPersistent && account.isNamed(topicName))
            ?.receive(takeLabel(payload));
          if (entry) entry.isDeadLetter = true;
        }
      });
    const sentBytes = queues.reduce((sum, queue) => sum + queue.sentBytes, 0);
    // Each shard has a share of the limit, and retention deletes whole segments.
    const isFull = features.has('size limit') && sentBytes > SIZE_LIMIT_BYTES / deployment.settings.shards / 2;
    if (isFull || features.has('short retention')) for (const { account } of queues) account.causes.add('retention');
  }

  async #drain(queue: QueueClients, kind: QueueKind): Promise<void> {
    if (!queue.isPersistent) await this.#establish(queue, kind);
    const during = async ({ client }: Connection) => {
      for (let before = -1; before < client.got.length; await this.#deps.pause(QUIET_MS)) before = client.got.length;
    };
    while (!(await queue.visit({ accepts: Number.POSITIVE_INFINITY, during })));
    if (queue.isPersistent || !(queue.workers || this.#deps.features.has('dead letters'))) return;
    for (const { payload } of await listDeadLetters(queue)) queue.receive(takeLabel(payload)).isDeadLetter = true;
  }

  async #useQueue(): Promise<void> {
    const { features, say, count, pause } = this.#deps;
    const name = `q${this.#queues.size}`;
    const prng = this.#deps.prng.fork(name);
    const kind = prng.pick(enabled(QUEUE_KINDS, this.#deps));
    const isPrivate = features.has('private streams') && PRIVATE_QUEUES.includes(name) && kind.root !== MEMORY_ROOT;
    const account = new Account(name, isPrivate ? PRIVATE_ROOT : (kind.root ?? prng.pick(['t', 't', STREAM_ROOT])));
    const queue = new QueueClients(account, { ...this.#deps, prng });
    const note = (step: string) => {
      say(name, `STEP ${step}`);
      account.steps.push(step);
      count(step);
    };
    this.#queues.set(queue, kind);
    this.#deps.ledger.accounts.push(account);
    for (const listener of this.onOpened) listener(account);
    note(kind.name);
    await kind.prepare?.(queue);
    for (let left = prng.between(1, 5); left > 0 && !this.#isStopped; left--) {
      while (this.isPaused && !this.#isStopped) await pause(PAUSED_POLL_MS);
      await this.#establish(queue, kind);
      await queue.publish();
      await pause(prng.pick([0, 100, 1_500]));
      const action = prng.pick(enabled(kind.actions, this.#deps));
      note(action.name);
      await action.run(queue);
      if (isPrivate && prng.chance(0.5)) {
        note('retention');
        await this.#emptyStream(queue);
      }
      await pause(prng.pick([0, 100, 1_500]));
    }
  }

  /** Deletes without notice, as storage does. The next action may come before or after the brokers find out. */
  async #emptyStream({ account, deps: { deployment, prng, pause } }: QueueClients): Promise<void> {
    account.causes.add('retention');
    await deployment.command(async (broker) => {
      const storage = deployment.serving.find((process) => process.broker === broker)?.storage;
      for (const shard of (await storage?.listShards('mqtt/default/streams/')) ?? [])
        if (shard.endsWith(`only-${account.name}`))
          await storage?.trim(shard, (await storage.describeShard(shard)).end);
    });
    await pause(prng.pick([0, 2_500]));
  }

  async #establish(queue: QueueClients, kind: QueueKind): Promise<void> {
    while (!queue.isEstablished) {
      queue.isEstablished = true; // first, so that distrust() can revoke it
      await queue.event([], () => kind.establish(queue));
    }
  }
}
