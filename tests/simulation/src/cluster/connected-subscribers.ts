// A client with a clean session on each broker, which publishes and subscribes at QoS 1.
//
// Invariant: a connection gets every acknowledged message that is published after its SUBACK, or ends. So it does once
// it has got an earlier message of that publisher.

import { isFailure } from '@robustmq/mqtt-broker/client/internal';
import type { ToldClient } from '../brokers/told-client.js';
import type { ClusterNode } from './cluster-node.js';
import type { Site } from './fault.js';

const TOPIC = 'connected';
const PUBLISH_MS = 1_000;
/** MQTT orders no messages of different publishers, and the brokers learn of an eviction at different times. */
const OVERTAKEN_MS_MAX = 5_000;
/** An evicted broker that reaches nobody delivers its own clients' messages until it disconnects them. */
const CUT_OFF_MS_MAX = 15_000;

interface Sent {
  readonly label: string;
  readonly from: ToldClient;
  readonly publishedMs: number;
  acknowledgedMs?: number;
}

export class ConnectedSubscribers {
  readonly #parts: Pick<Site, 'cluster' | 'traffic'>;
  readonly #sent = new Map<string, Sent>();
  readonly #clients: ToldClient[] = [];
  readonly #subackMs = new Map<ToldClient, number>();
  readonly #served = new Set<ClusterNode>();
  #attempts = 0;
  #isJudged = false;

  constructor(parts: Pick<Site, 'cluster' | 'traffic'>) {
    this.#parts = parts;
    void this.#followBrokers();
  }

  async #followBrokers(): Promise<void> {
    const { cluster } = this.#parts;
    for (; !this.#isJudged; await cluster.run.pause(PUBLISH_MS))
      for (const node of cluster.with('broker')) {
        if (!node.isRunning || this.#served.has(node)) continue;
        this.#served.add(node);
        this.#serve(node).then(() => this.#served.delete(node), cluster.run.violate);
      }
  }

  /** Resolves when the connection has ended. */
  async #serve(node: ClusterNode): Promise<void> {
    const { cluster, traffic } = this.#parts;
    const { run } = cluster;
    const from = await traffic.connect(node, { clientId: `connected ${++this.#attempts} on ${node.name}` });
    if (from === undefined) return;
    this.#clients.push(from);
    void from.subscribe(TOPIC, 1).then((reason) => isFailure(reason) || this.#subackMs.set(from, run.nowMs));
    for (; from.isOpen && !this.#isJudged; await run.pause(PUBLISH_MS)) {
      const sent: Sent = { label: `message ${this.#sent.size + 1}`, from, publishedMs: run.nowMs };
      this.#sent.set(sent.label, sent);
      void from.publish({ topic: TOPIC, payload: sent.label, qos: 1 }).then((reason) => {
        if (!isFailure(reason)) sent.acknowledgedMs = run.nowMs;
      });
    }
  }

  /** Disconnects the clients, and throws for a violation. */
  judge(): void {
    this.#isJudged = true;
    for (const client of this.#clients) {
      client.leave();
      const got = new Set(client.got.flatMap((label) => this.#sent.get(label) ?? []));
      const graceMs = ({ from }: Sent) => (from === client ? CUT_OFF_MS_MAX : OVERTAKEN_MS_MAX);
      const dueMs = Math.max(...Array.from(got, (sent) => sent.publishedMs - graceMs(sent)));
      const lastOf = new Map(Array.from(got, ({ from, publishedMs }) => [from, publishedMs]));
      const subackMs = this.#subackMs.get(client) ?? Number.POSITIVE_INFINITY;
      const heard = new Set<ToldClient>();
      for (const sent of this.#sent.values()) {
        const { label, from, publishedMs, acknowledgedMs } = sent;
        if (got.has(sent)) heard.add(from);
        if (acknowledgedMs === undefined || !(heard.has(from) || publishedMs > subackMs)) continue;
        if (got.has(sent)) this.#parts.cluster.run.count('messages for connected subscribers');
        else if (publishedMs < (lastOf.get(from) ?? 0) || acknowledgedMs < dueMs)
          throw new Error(
            `${client.clientId} stayed connected, but never got ${label} of ${from.clientId}, acknowledged at ${Math.round(acknowledgedMs)} ms`,
          );
      }
    }
  }
}
