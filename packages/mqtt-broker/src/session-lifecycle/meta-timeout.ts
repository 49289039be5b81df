// How long a client waits for the metadata to write for it, before it is refused and comes again.
//
//   - The metadata is silent: the client waits as long as an election takes, and is then refused. Otherwise it would give
//     up by itself, and come back while this broker still works for its old connection.
//   - The metadata answers, but is far behind: new clients are refused at once, so that those before them are let in.

import { MetaError } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { OtherBrokers } from '../cluster/other-brokers.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { SessionStore } from '../session/session-store.js';

export interface MetaSilenceDeps {
  readonly clock: Clock;
  readonly others: Pick<OtherBrokers, 'isMetaSilent' | 'askMeta'>;
  readonly store: Pick<SessionStore, 'oldestCall' | 'endCalls' | 'writeWaitedMs'>;
}

/**
 * How long a client waits for a metadata that is known to be silent. It has had 3.5 s by then, and an election takes 1
 * to 3 s. A client that is refused comes again: a whole fleet does so at this pace.
 */
const SILENT_MS_MAX = 1_000;
const AGAIN_MS = 250;
/** Longer than an election takes, and half of what clients wait for CONNACK that are in a hurry. */
const BEHIND_MS_MAX = 5_000;

export class MetaSilence {
  readonly #deps: MetaSilenceDeps;
  /** For calls outside of the session store, functions that end their waiting. */
  readonly #ends = new Set<(error: MetaError) => void>();
  /** The call that was the oldest at the last look. */
  #oldest: object | undefined;
  /** When the first look in a row found the metadata silent, or calls were ended for it. */
  #sinceMs = Number.POSITIVE_INFINITY;

  constructor(deps: MetaSilenceDeps) {
    this.#deps = deps;
  }

  /** Ends calls that have waited too long for the metadata. To be called several times a second. */
  look(): void {
    const { clock, others, store } = this.#deps;
    const oldest = store.oldestCall ?? this.#ends.values().next().value;
    // Whether the metadata is there is not left to the next renewal, which may be seconds away.
    if (oldest !== undefined && oldest === this.#oldest) others.askMeta();
    this.#oldest = oldest;
    this.#sinceMs = others.isMetaSilent ? Math.min(this.#sinceMs, clock.now()) : Number.POSITIVE_INFINITY;
    if (clock.now() - this.#sinceMs < SILENT_MS_MAX) return;
    this.#sinceMs = clock.now(); // what begins now has as much time
    const error = silent('unknown');
    store.endCalls(error);
    for (const end of this.#ends) end(error);
  }

  /** Waits for a change of the metadata as long as a client may. Errors: those of the call, and UNAVAILABLE. */
  async waitFor(call: Promise<void>): Promise<void> {
    let end: (error: MetaError) => void = () => {};
    const ended = new Promise<never>((_, reject) => {
      end = reject;
    });
    this.#ends.add(end);
    try {
      await Promise.race([call, ended]);
    } finally {
      this.#ends.delete(end);
    }
  }

  /**
   * Undefined while the metadata can write for a client. Else it resolves when it answers again, or rejects after a
   * second. Errors: UNAVAILABLE, and at once QUOTA_EXCEEDED when too many wait for it.
   */
  untilWritable(): Promise<void> | undefined {
    const { others, store } = this.#deps;
    if (others.isMetaSilent) return this.#untilAnswers();
    return store.writeWaitedMs > BEHIND_MS_MAX ? Promise.reject(tooMany()) : undefined;
  }

  async #untilAnswers(): Promise<void> {
    const { clock, others } = this.#deps;
    const endMs = clock.now() + SILENT_MS_MAX;
    while (others.isMetaSilent) {
      if (clock.now() >= endMs) throw silent('later');
      await pause(clock, AGAIN_MS);
    }
  }
}

/** `unknown`: what was to be written may be yet. */
function silent(next: 'later' | 'unknown'): MetaError {
  const why = 'The metadata does not answer, so that nothing can be written for the client.';
  return new MetaError('UNAVAILABLE', why, { next });
}

function tooMany(): MqttError {
  const why = 'More clients have come than the metadata can write for: the client is let in when it comes again later.';
  return new MqttError('QUOTA_EXCEEDED', why, { reasonCode: ReasonCode.serverBusy });
}
