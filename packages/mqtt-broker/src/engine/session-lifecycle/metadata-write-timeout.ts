// Limits how long a client waits for a metadata write before it is refused and has to reconnect.
//
//   - If the metadata service is unresponsive, the client is refused after the duration of an election. Otherwise the
//     client would time out and reconnect while this broker is still processing its old connection.
//   - If the metadata service responds but is overloaded, new clients are refused immediately, so that earlier clients
//     can finish connecting.

import { MetaError } from '@robustmq/meta-raft/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import { MqttError } from '../../protocol/errors.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import type { SessionStore } from '../../sessions/state/session-store.js';

export interface MetadataWriteTimeoutDeps {
  readonly clock: Clock;
  readonly cluster: Pick<ClusterFacade, 'isMetaUnresponsive' | 'probeMeta'>;
  readonly store: Pick<SessionStore, 'oldestCall' | 'endCalls' | 'writeWaitedMs'>;
}

/**
 * How long a client waits once the metadata service is known to be unresponsive. Including the time to detect the
 * failure, 3.5 s pass, which is longer than an election (1 to 3 s). This value also sets the rate at which refused
 * clients reconnect.
 */
const UNRESPONSIVE_MS_MAX = 1_000;
const RETRY_MS = 250;
/** Longer than an election, but only half of the CONNACK timeout that impatient clients use. */
const CALL_MS_MAX = 5_000;
/** A longer wait slows the admission of new sockets, long before clients have to be refused. */
const BEHIND_MS = 1_000;

export class MetadataWriteTimeout {
  readonly #deps: MetadataWriteTimeoutDeps;
  /** Functions that abort the pending calls made outside the session store. */
  readonly #ends = new Set<(error: MetaError) => void>();
  /** The oldest pending call at the last check. */
  #oldest: object | undefined;
  /** When the metadata service was first seen unresponsive, or when calls were last aborted. */
  #sinceMs = Number.POSITIVE_INFINITY;

  constructor(deps: MetadataWriteTimeoutDeps) {
    this.#deps = deps;
  }

  /** Whether the metadata service responds, but session writes queue up for it. */
  get isBehind(): boolean {
    const { cluster, store } = this.#deps;
    return store.writeWaitedMs > BEHIND_MS && !cluster.isMetaUnresponsive;
  }

  /** Aborts metadata calls that have waited too long. Must be called several times a second. */
  check(): void {
    const { clock, cluster, store } = this.#deps;
    const oldest = store.oldestCall ?? this.#ends.values().next().value;
    // Probe the metadata service now, because the next lease renewal may be seconds away.
    if (oldest !== undefined && oldest === this.#oldest) cluster.probeMeta();
    this.#oldest = oldest;
    this.#sinceMs = cluster.isMetaUnresponsive ? Math.min(this.#sinceMs, clock.now()) : Number.POSITIVE_INFINITY;
    if (clock.now() - this.#sinceMs < UNRESPONSIVE_MS_MAX) return;
    this.#sinceMs = clock.now(); // new calls get the full timeout
    const error = timeoutError('unknown');
    store.endCalls(error);
    for (const end of this.#ends) end(error);
  }

  /** Waits for a metadata write, up to the client timeout. Errors: those of the call, and UNAVAILABLE. */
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
   * Returns undefined if the metadata service accepts writes. Otherwise returns a promise that resolves when the
   * service responds again. Errors: UNAVAILABLE after a second; QUOTA_EXCEEDED immediately if too many writes are
   * queued.
   */
  untilWritable(): Promise<void> | undefined {
    const { cluster, store } = this.#deps;
    if (cluster.isMetaUnresponsive) return this.#untilResponsive();
    return store.writeWaitedMs > CALL_MS_MAX ? Promise.reject(tooMany()) : undefined;
  }

  async #untilResponsive(): Promise<void> {
    const { clock, cluster } = this.#deps;
    const endMs = clock.now() + UNRESPONSIVE_MS_MAX;
    while (cluster.isMetaUnresponsive) {
      if (clock.now() >= endMs) throw timeoutError('later');
      await pause(clock, RETRY_MS);
    }
  }
}

/** `unknown` means that the write may still be applied. */
function timeoutError(next: 'later' | 'unknown'): MetaError {
  const why = 'The metadata does not respond, so the session cannot be stored.';
  return new MetaError('UNAVAILABLE', why, { next });
}

function tooMany(): MqttError {
  const why = 'Clients are connecting faster than the metadata can store their sessions: reconnect later.';
  return new MqttError('QUOTA_EXCEEDED', why, { reasonCode: ReasonCode.serverBusy });
}
