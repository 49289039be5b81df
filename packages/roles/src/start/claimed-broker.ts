// A broker behind its claim: what must be refused to the brokers before it is refused before it reads anything.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { type BrokerOptions, type RunningBroker, type StartBrokerDeps, startBroker } from '@robustmq/mqtt-broker';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { BrokerClaim } from '../claim/broker-claim.js';
import { type WaitingNode, whenThere } from '../node/when-there.js';

export interface ClaimedBrokerDeps
  extends Pick<
    StartBrokerDeps,
    | 'clock'
    | 'datedBy'
    | 'prng'
    | 'metrics'
    | 'storage'
    | 'storages'
    | 'onProgress'
    | 'openListener'
    | 'onClosed'
    | 'beforeListening'
  > {
  readonly claim: BrokerClaim;
  readonly steps: WaitingNode['steps'];
  readonly meta: MetaClient;
  /** The store of the sessions; may be `meta`. */
  readonly sessions: MetaClient;
  readonly logger: Logger & { level: string };
  /** Whether clients are better served by another broker. */
  readonly isImpaired?: () => boolean;
}

/** Sessions are recovered and the listeners open when it resolves. It closes when the claim is lost. */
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
    return whenThere({ clock, steps, log: logger }, 'the messages', { signal, open });
  });
  const { arrival } = claim;
  const broker = await startBroker(options, {
    ...deps,
    meta: claim.fenced(meta),
    sessions: claim.fenced(sessions),
    ...(arrival
      ? { cluster: { ...arrival.cluster, isImpaired, onLost: (cause: unknown) => claim.lose(cause) } }
      : { soleUntilMs: () => claim.exclusiveUntil.nowMs, soleUntilWallMs: () => claim.exclusiveUntil.wallMs }),
  });
  closeWhenLost(claim, broker, logger);
  if (arrival) await arrival.complete();
  return broker;
}

/** The claim may have been lost while the broker was starting. */
export function closeWhenLost(
  { lost }: Pick<BrokerClaim, 'lost'>,
  broker: Pick<RunningBroker, 'close'>,
  logger: { level: string },
): void {
  onAbort(lost, () => {
    logger.level = 'silent'; // it fails with everything it still tries; that it was replaced has been said
    // In this very turn: what storage refused must not be answered, not even with a reason. Who disposes of it is told
    // of a failure.
    void broker.close().catch(() => {});
  });
}
