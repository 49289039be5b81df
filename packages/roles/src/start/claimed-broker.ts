// A broker behind its claim: what must be refused to the brokers before it is refused before it reads anything.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { type BrokerOptions, type RunningBroker, type StartBrokerDeps, startBroker } from '@robustmq/mqtt-broker';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { BrokerClaim } from '../claim/broker-claim.js';
import type { SharedPlace } from '../claim/shared-place.js';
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
}

/** Sessions are recovered and the listeners open when it resolves. It closes when the claim is lost. */
export async function startClaimedBroker(
  options: BrokerOptions,
  { claim, meta, sessions, steps, ...deps }: ClaimedBrokerDeps,
  signal: AbortSignal,
): Promise<RunningBroker> {
  await claimMessages({ ...deps, steps }, claim, signal);
  await claim.alone();
  const broker = await startBroker(options, {
    ...deps,
    meta: claim.behindFence(meta),
    sessions: claim.behindFence(sessions),
    soleUntilMs: () => claim.soleUntilMs,
    soleUntilWallMs: () => claim.soleUntilWallMs,
  });
  closeWhenLost(claim, broker, deps.logger);
  return broker;
}

/**
 * Starts one of several brokers that serve together. It claims what it needs itself, and closes when the others have
 * taken it off their list.
 */
export async function startBesideOthers(
  options: BrokerOptions,
  {
    shared,
    ...deps
  }: Omit<ClaimedBrokerDeps, 'claim' | 'steps'> & { readonly shared: Pick<SharedPlace, 'place' | 'lost'> },
): Promise<RunningBroker> {
  const broker = await startBroker(options, { ...deps, cluster: shared.place });
  closeWhenLost(shared, broker, deps.logger);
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

/** Makes storage refuse the writes of brokers that served before this one. */
export async function claimMessages(
  { clock, steps, logger, storage, storages = {} }: Omit<ClaimedBrokerDeps, 'claim' | 'meta' | 'sessions'>,
  claim: BrokerClaim,
  signal: AbortSignal,
): Promise<void> {
  const open = async () => {
    for (const one of [storage, ...Object.values(storages)])
      await one.claim(claim.epoch, (refusal) => claim.lose(refusal));
  };
  // The shards of a journal node that has just died are being taken over.
  await whenThere({ clock, steps, log: logger }, 'the messages', { signal, open });
}
