// A continuous load of keyed jobs for remote workers, which checks that none is lost or out of order.

import { setTimeout } from 'node:timers/promises';
import { connect } from '../../../packages/mqtt-broker/src/client/index.js';
import { cleanups } from './clients.js';
import { eventually, until } from './eventually.js';

export const KEYED_QUEUE = 'queues.billing = { filter = "orders/#", strategy = "hash_topic", consumers = ["*"] }\n';
const KEYS = ['orders/a', 'orders/b', 'orders/c', 'orders/d'];
const JOBS_PER_ROUND = 3;
/** Without a pause between rounds, the jobs take the CPU time that a starting node needs. */
const PAUSE_MS = 1_000;

export interface KeyedJobs {
  /** Resolves when jobs that are published from now on have finished. */
  untilProgress(): Promise<void>;
  /** Runs jobs without a pause from before `action` until it ends, so that a node that it stops has jobs in flight. */
  during(action: () => Promise<void>): Promise<void>;
  /** Returns the jobs that ran before their key's previous job. Rejects if a job was lost. */
  end(): Promise<string[]>;
}

/** Starts a worker on each broker, and a producer. The brokers must have {@link KEYED_QUEUE}. */
export async function startKeyedJobs(urls: readonly string[]): Promise<KeyedJobs> {
  const open = async (first: number) => {
    const client = await connect({ url: [...urls.slice(first), ...urls.slice(0, first)], logger: {} });
    cleanups.push(() => client.close({ timeoutMs: 1_000 }));
    return client;
  };
  const highest = new Map<string, number>();
  const outOfOrder: string[] = [];
  for (const first of urls.keys()) {
    const worker = await open(first);
    await worker.work('billing', 'orders/#', ({ topicName, payload }) => {
      const [previous, number] = [highest.get(topicName) ?? 0, Number(String(payload))];
      if (number > previous + 1) outOfOrder.push(`${topicName}: ${number} after ${previous}`);
      highest.set(topicName, Math.max(previous, number)); // a repeated job is not out of order
    });
  }

  const producer = await open(0);
  let [published, rounds, isPaced, isEnding] = [0, 0, true, false];
  const produce = async (): Promise<void> => {
    for (; !isEnding; rounds++) {
      for (let i = 0; i < JOBS_PER_ROUND; i++) {
        const payload = String(++published);
        // A pending call may reject when its broker stops.
        const publish = (topicName: string) => eventually(() => producer.publish({ topicName, payload, qos: 1 }));
        await Promise.all(KEYS.map(publish));
      }
      await until(() => KEYS.every((key) => highest.get(key) === published));
      if (isPaced) await setTimeout(PAUSE_MS);
    }
  };
  const producing = produce();
  producing.catch(() => {}); // each method reports it
  const untilProgress = async (): Promise<void> => {
    const before = rounds;
    await Promise.race([producing, until(() => rounds > before + 1)]);
  };
  return {
    untilProgress,
    async during(action) {
      isPaced = false;
      await untilProgress();
      await action();
      isPaced = true;
    },
    async end() {
      isEnding = true;
      await producing;
      return outOfOrder;
    },
  };
}
