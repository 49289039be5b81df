import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { EngineMessages } from '../../pipeline/message-pipeline.js';
import { MqttError } from '../../protocol/errors.js';

export interface CatchUpDeps {
  readonly clock: Clock;
  readonly messages: Pick<EngineMessages, 'path' | 'handedOut'>;
  /** The ends of the message shards now, whichever brokers have appended. Errors: StorageError. */
  readonly endsNow: () => Promise<readonly number[]>;
}

const LOOK_MS = 2;
/** Storage has a moment; a client whose messages take longer is refused elsewhere, and comes again. */
export const SETTLED_MS_MAX = 3_000;

/** Waits until this broker has handed out as much of the log as other brokers, so that their places lie below. */
export class CatchUp {
  readonly #deps: CatchUpDeps;

  constructor(deps: CatchUpDeps) {
    this.#deps = deps;
  }

  /** Resolves when all that the log holds now was handed out here. Errors: SESSION_ELSEWHERE, StorageError. */
  async all(): Promise<void> {
    await this.to(await this.#deps.endsNow());
  }

  /**
   * Resolves when the log was handed out up to these ends. Errors: SESSION_ELSEWHERE when storage takes too long.
   */
  async to(ends: readonly number[]): Promise<void> {
    const { clock, messages } = this.#deps;
    for (const [shard, end] of ends.entries()) messages.path.onGrown(shard, end);
    const isReached = () => ends.every((end, shard) => messages.handedOut.endOf(shard) >= end);
    await waitUntil(clock, isReached, 'this node is behind with reading messages');
  }
}

/** Errors: SESSION_ELSEWHERE after three seconds. */
export async function waitUntil(clock: Clock, isSo: () => boolean, why: string): Promise<void> {
  const endMs = clock.now() + SETTLED_MS_MAX;
  while (!isSo()) {
    if (clock.now() >= endMs)
      throw new MqttError('SESSION_ELSEWHERE', `a session cannot go on at another node now: ${why}`);
    await pause(clock, LOOK_MS);
  }
}
