// Limits the concurrent metadata requests that MQTT clients cause. Some kinds of subscription need a request for each
// topic filter: shared ones, replays (which read a stream from an earlier point), and exclusive ones (which only one
// client may have at a time).
//
// One packet may have 8,192 filters, but a node can have only 1,024 metadata requests in flight. Further ones are
// rejected, whoever has caused them. Session records use up to 512 (session-store.ts), and this queue 256. One MQTT
// client gets half of that, and waiting clients take turns. A client's requests start in the order of their submission.

import { BoundedQueue } from '@robustmq/stdx/bounded-queue';

export const REQUESTS_MAX = { node: 256, client: 128 } as const;

interface ClientRequests {
  running: number;
  /** Bounded by the client's subscriptions and its pending packets. */
  readonly waiting: BoundedQueue<() => void>;
}

export class ClientRequestQueue {
  readonly #clients = new Map<string, ClientRequests>();
  /** The clients that wait only for the node's limit, in the order of their turns. */
  readonly #ready = new Set<ClientRequests>();
  #running = 0;

  /** Calls `request` at once if there is room. It must not wait for another request of this queue. */
  async run<Result>(clientId: string, request: () => Promise<Result>): Promise<Result> {
    const client = this.#clients.get(clientId) ?? { running: 0, waiting: new BoundedQueue(Number.MAX_SAFE_INTEGER) };
    this.#clients.set(clientId, client);
    if (this.#running < REQUESTS_MAX.node && client.running < REQUESTS_MAX.client) this.#count(client, 1);
    else
      await new Promise<void>((start) => {
        client.waiting.push(start);
        this.#markIfReady(client);
      });
    try {
      return await request();
    } finally {
      this.#count(client, -1);
      if (client.running + client.waiting.length === 0) this.#clients.delete(clientId);
      this.#markIfReady(client);
      this.#startNext();
    }
  }

  #count(client: ClientRequests, change: 1 | -1): void {
    client.running += change;
    this.#running += change;
  }

  #markIfReady(client: ClientRequests): void {
    if (client.waiting.length > 0 && client.running < REQUESTS_MAX.client) this.#ready.add(client);
  }

  #startNext(): void {
    const [client] = this.#ready;
    if (client === undefined) return;
    this.#ready.delete(client);
    this.#count(client, 1);
    client.waiting.shift()?.();
    this.#markIfReady(client);
  }
}
