import type { MetaClient, Operation } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { decodeLoss, encodeMessagesLoss, isConfirmed, type Loss, lossesPrefix, lossKey } from './data-loss-record.js';

/**
 * Lists and confirms the data losses that brokers have found. Works from any process that can reach the metadata
 * service.
 */
export class LossStore {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #prefix: string;

  constructor(meta: MetaClient, clock: Clock, tenant = 'default') {
    this.#meta = meta;
    this.#clock = clock;
    this.#prefix = lossesPrefix(tenant);
  }

  /** Returns the losses that no operator has confirmed. Errors: MetaError. */
  async list(): Promise<readonly Loss[]> {
    const { kvs } = await this.#meta.range({ prefix: this.#prefix });
    return kvs
      .map(({ key, value }) => decodeLoss(key.slice(this.#prefix.length), value))
      .filter((loss): loss is Loss => loss !== undefined && !isConfirmed(loss));
  }

  /** Returns an operation that records a loss, for use in the caller's transaction. */
  recording(loss: Exclude<Loss, { kind: 'session' }>): Operation {
    const { why, atMs } = loss;
    const value = loss.kind === 'messages' ? encodeMessagesLoss(loss) : Buffer.from(JSON.stringify({ why, atMs }));
    return { put: { key: this.#prefix + lossKey(loss), value } };
  }

  /** Confirms and returns all losses, which clears them from health checks and metrics. Errors: MetaError. */
  async confirm(): Promise<readonly Loss[]> {
    const losses = await this.list();
    const confirmedAtMs = this.#clock.wallTime();
    for (const loss of losses) {
      const key = this.#prefix + lossKey(loss);
      if (loss.kind !== 'messages') await this.#meta.delete({ key });
      else await this.#meta.put(key, encodeMessagesLoss({ ...loss, confirmedAtMs }));
    }
    return losses;
  }
}
