import type { MetaClient, Operation } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { decodeLoss, encodeMessagesLoss, isConfirmed, type Loss, lossesPrefix, lossKey } from './loss.js';

/** Lists and confirms what brokers found lost, from any process that reaches the meta service. */
export class LossStore {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #prefix: string;

  constructor(meta: MetaClient, clock: Clock, tenant = 'default') {
    this.#meta = meta;
    this.#clock = clock;
    this.#prefix = lossesPrefix(tenant);
  }

  /** Losses that no operator has confirmed. Errors: MetaError. */
  async list(): Promise<readonly Loss[]> {
    const { kvs } = await this.#meta.range({ prefix: this.#prefix });
    return kvs
      .map(({ key, value }) => decodeLoss(key.slice(this.#prefix.length), value))
      .filter((loss): loss is Loss => loss !== undefined && !isConfirmed(loss));
  }

  /** The operation that records a loss, for a transaction of the caller. */
  recording(loss: Exclude<Loss, { kind: 'session' }>): Operation {
    const { why, atMs } = loss;
    const value = loss.kind === 'messages' ? encodeMessagesLoss(loss) : Buffer.from(JSON.stringify({ why, atMs }));
    return { put: { key: this.#prefix + lossKey(loss), value } };
  }

  /** Confirms all losses and returns them: health and metrics do not show them any more. Errors: MetaError. */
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
