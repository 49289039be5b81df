import { MetaError } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';

/** How soon what is not there is looked for again, in milliseconds. */
const AGAIN_MS = 500;

export interface WaitingNode {
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
  /** Told what a start waits for. */
  readonly steps: { note(waiting: string): void };
}

/**
 * Opens what stands on others, again and again while those are not there yet; the signal is the limit. To do it twice
 * must be harmless.
 */
export async function whenThere<Result>(
  { clock, log, steps }: WaitingNode,
  what: string,
  { signal, open }: { readonly signal: AbortSignal; readonly open: () => Promise<Result> },
): Promise<Result> {
  for (let said = ''; ; ) {
    try {
      return await open();
    } catch (error) {
      if (!mayComeUp(error) || signal.aborted) throw error;
      const why = errorMessage(error);
      const waiting = `waiting for ${what}: ${why}`;
      if (why !== said) log.warn(waiting);
      steps.note(waiting);
      said = why;
    }
    await pause(clock, AGAIN_MS, signal);
  }
}

/** Storage that says `unknown` has failed for good; metadata has lost its leader, and finds another one. */
export function mayComeUp(error: unknown): boolean {
  return error instanceof MetaError ? error.next !== 'never' : error instanceof CodedError && error.next === 'later';
}
