// Starts a broker under its claim. Earlier brokers are fenced before it reads anything.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { BrokerOptions } from '@robustmq/mqtt-broker';
import type { RunningBroker, StartBrokerDeps } from '@robustmq/mqtt-broker/internal';
import { startBroker } from '@robustmq/mqtt-broker/internal';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { BrokerClaim } from '../../broker-election/active-broker-election.js';
import { retryUntilReady, type WaitingNode } from '../../rpc-clients/retry-until-ready.js';

export interface ClaimedBrokerDeps
  extends Pick<
    StartBrokerDeps,
    | 'clock'
    | 'prng'
    | 'hooks'
    | 'refusalLogLevel'
    | 'metrics'
    | 'storage'
    | 'storages'
    | 'onProgress'
    | 'memoryPressure'
    | 'memoryLimitBytes'
    | 'socketCapacity'
    | 'openListener'
    | 'onClosed'
    | 'beforeListening'
    | 'willsUntilMs'
    | 'accessDifferences'
  > {
  readonly claim: BrokerClaim;
  readonly steps: WaitingNode['steps'];
  readonly meta: MetaClient;
  /** The session store; may be `meta`. */
  readonly sessions: MetaClient;
  readonly logger: Logger & { level: string };
  /** Whether clients are better served by another broker. */
  readonly isImpaired?: () => boolean;
}

/** Resolves when sessions are recovered and the listeners are open. The broker closes when the claim is lost. */
export async function startClaimedBroker(
  options: BrokerOptions,
  { claim, meta, sessions, steps, isImpaired = () => false, ...deps }: ClaimedBrokerDeps,
  signal: AbortSignal,
): Promise<RunningBroker> {
  const { clock, logger, storage, storages = {} } = deps;
  await claim.activate((epoch, onFenced) => {
    const open = async () => {
      for (const one of [storage, ...Object.values(storages)]) await one.claim(epoch, onFenced);
    };
    // Retried while the shards of a journal node that has just died fail over.
    return retryUntilReady({ clock, steps, log: logger }, 'the messages', { signal, open });
  });
  const { join } = claim;
  const broker = await startBroker(options, {
    ...deps,
    callerTracksClockSteps: true,
    callerKeepsProcessAlive: true,
    servesDuringAdoption: true, // open-storages.ts ensures that offsets are not reused
    batchSessionWrites: join !== undefined,
    meta: claim.fenced(meta),
    sessions: claim.fenced(sessions),
    ...(join
      ? { cluster: { ...join.cluster, isImpaired, startSignal: signal, onLost: (cause: unknown) => claim.lose(cause) } }
      : {
          leaseExpiresAtMs: () => claim.exclusiveUntil.nowMs,
          leaseExpiresAtWallMs: () => claim.exclusiveUntil.wallMs,
        }),
  });
  closeWhenLost(claim, broker, logger);
  if (join) await join.complete();
  return broker;
}

/** The claim may have been lost while the broker was starting. */
export function closeWhenLost(
  { lost }: Pick<BrokerClaim, 'lost'>,
  broker: Pick<RunningBroker, 'close'>,
  logger: { level: string },
): void {
  onAbort(lost, () => {
    logger.level = 'silent'; // every pending operation now fails; the cause is already logged
    // Close synchronously, so that a client gets no response at all to a write that storage rejected. If closing fails,
    // the error is reported when the broker is disposed of.
    void broker.close().catch(() => {});
  });
}
