import type { KeySelector, MetaClient, RangeOptions, RangeResult } from '@robustmq/meta-raft/client';

/**
 * Runs a sequence of reads with one round trip to the quorum. Each read sees every change that was acknowledged before
 * the first one, and no older revision than the previous one.
 */
export class MonotonicReader {
  readonly #meta: Pick<MetaClient, 'range'>;
  #revision: number | undefined;

  constructor(meta: Pick<MetaClient, 'range'>) {
    this.#meta = meta;
  }

  /** Calls must not overlap. Rejects with a MetaError. */
  async range(selector: KeySelector, options: Pick<RangeOptions, 'limit' | 'after'> = {}): Promise<RangeResult> {
    const previous = this.#revision;
    let result = await this.#meta.range(
      selector,
      previous === undefined ? options : { ...options, consistency: 'serializable' },
    );
    // The client may have failed over to a member that lags.
    if (previous !== undefined && result.revision < previous) result = await this.#meta.range(selector, options);
    this.#revision = result.revision;
    return result;
  }
}
