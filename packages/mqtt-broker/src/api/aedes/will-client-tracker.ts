// Remembers each disconnected client until its will is published, because handlers and events receive the client along
// with the will.

import type { Client } from './client.js';

/**
 * Above this limit, the oldest clients are forgotten. Handlers then get null as the client of those wills, as they do
 * after a restart.
 */
const CLIENTS_MAX = 100_000;
/**
 * Extra time for which a client is remembered after its will delay. It covers the retries if storage rejects the will.
 */
const GRACE_MS = 90_000;

interface PendingWill {
  readonly client: Client;
  readonly untilMs: number;
}

export class WillClientTracker {
  readonly #byClientId = new Map<string, PendingWill>();

  add(client: Client, nowMs: number): void {
    if (client.willSettings === undefined) return;
    const { delaySeconds } = client.willSettings;
    const untilMs = nowMs + delaySeconds * 1000 + GRACE_MS;
    this.#byClientId.delete(client.id);
    this.#byClientId.set(client.id, { client, untilMs });
    if (this.#byClientId.size <= CLIENTS_MAX) return;
    const [oldest = ''] = this.#byClientId.keys();
    this.#byClientId.delete(oldest);
  }

  clientOf(clientId: string): Client | undefined {
    return this.#byClientId.get(clientId)?.client;
  }

  /** If a message to this topic is the client's will, returns the client and forgets it. */
  take(clientId: string, topicName: string): Client | undefined {
    const pending = this.#byClientId.get(clientId);
    if (pending?.client.willSettings?.topicName !== topicName) return undefined;
    this.#byClientId.delete(clientId);
    return pending.client;
  }

  expire(nowMs: number): void {
    for (const [clientId, { untilMs }] of this.#byClientId) if (untilMs <= nowMs) this.#byClientId.delete(clientId);
  }
}
