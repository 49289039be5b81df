// The broker of a node, one life after the other. When the other nodes have taken over from it, it alone ends: the
// metadata and the journal of this node go on, and the next life stands by until it may serve.

import { type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { type NodeRegistration, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { onAbort } from '@robustmq/stdx/on-abort';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import { createPrng } from '@robustmq/stdx/prng';
import { StorageError } from '@robustmq/storage-adapter';
import { STAND_BY_MS_MAX } from '../claim/broker-claim.js';
import { describeRollback } from '../claim/rollback-cause.js';
import type { Node } from '../node/node.js';
import { randomSeed } from '../node/random-seed.js';
import { STEPS } from '../node/steps.js';
import { mayComeUp } from '../node/when-there.js';
import { claimBroker, startBrokerRole } from './broker-role.js';
import type { JournalRole } from './journal-role.js';
import { reportServingAgain } from './listening.js';
import type { MetaRole } from './meta-role.js';
import { startStorageRole } from './storage-role.js';

/**
 * A broker that is cut off waits for several answers of the metadata that do not come, each for a while. The process
 * goes on meanwhile, so this is not what `shutdown.deadline_ms` bounds.
 */
const END_MS_MAX = 60_000;
/** How soon a broker whose start failed for something that may pass is started again, in milliseconds. */
const AGAIN_MS = 500;

export interface BrokerLifeDeps {
  readonly meta: MetaRole;
  readonly registration: NodeRegistration;
  /** That of this process, if it has one. */
  readonly journal?: JournalRole | undefined;
}

/**
 * Resolves when this node serves clients: its broker takes its place among those of the other nodes, or waits until it
 * is its turn, recovers its sessions, then opens its listeners.
 */
export async function serveClients(node: Node, deps: BrokerLifeDeps): Promise<void> {
  let failedMs: number | undefined;
  for (;;) {
    const metrics = node.metrics.part();
    const end = endOfLife(node, metrics);
    // The names that a life gives to what it appends are not those of the one before.
    const life = { ...node, metrics, prng: createPrng(randomSeed()) };
    const begunMs = node.clock.now();
    const onClaimed = () => {
      // It stood by: failures before that have nothing to do with later ones.
      if (node.clock.now() - begunMs > node.config.start.deadline_ms) failedMs = undefined;
    };
    const started = await startLife(life, deps, onClaimed).catch(async (error: unknown) => {
      failedMs ??= node.clock.now();
      await endFailed(node, { end, error, failedMs });
    });
    if (started === undefined) continue;
    const { lost, epoch } = started;
    if (!lost.aborted) {
      onAbort(lost, () => void serveAgain(node, deps, { end, epoch, cause: lost.reason }));
      return;
    }
    // A machine that is too busy may be taken for dead already while it starts.
    await standDown(node, deps, { end, epoch, cause: lost.reason });
  }
}

interface FailedLife {
  readonly end: () => Promise<void>;
  readonly error: unknown;
  /** When the first of those that failed one after the other did. */
  readonly failedMs: number;
}

/**
 * Resolves when the next one may be tried: what a start writes may be written again. Rejects with the error where that
 * would not help, or has not for as long as a step may take.
 */
async function endFailed(node: Node, { end, error, failedMs }: FailedLife): Promise<void> {
  const { clock, context, config, log, steps } = node;
  const isOver = context.stopSignal.aborted || clock.now() - failedMs > config.start.deadline_ms;
  if (isOver || !mayPass(error)) throw error;
  log.warn(`${errorMessage(error)}; trying again`);
  if ((await waitAtMost(clock, END_MS_MAX, end())) === 'late') throw error;
  steps.note(errorMessage(error));
  await pause(clock, AGAIN_MS, context.stopSignal);
}

/** A busy machine or an election may be slower than the calls of a start wait. */
function mayPass(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause)
    if (cause instanceof MetaError || cause instanceof StorageError) return mayComeUp(cause);
  return false;
}

interface StartedLife {
  /** Aborts when the others have taken over. */
  readonly lost: AbortSignal;
  /** Of its claim, where it serves alone. */
  readonly epoch: number | undefined;
}

/** Resolves when clients may come, or when the others have taken over already. */
async function startLife(life: Node, deps: BrokerLifeDeps, onClaimed: () => void): Promise<StartedLife> {
  const { steps } = life;
  const { meta, journal } = deps;
  const claim = await steps.step(STEPS.claim, { deadlineMs: STAND_BY_MS_MAX }, (signal) =>
    claimBroker(life, deps, signal),
  );
  onClaimed();
  const { lost } = claim;
  // Everything that the broker has read from the metadata is outdated then, and so are the revisions that it writes on.
  const restored = meta.nextRestore?.();
  restored?.addEventListener('abort', () => claim.lose(restored.reason), { signal: lost });
  const epoch = claim.arrival ? undefined : claim.epoch;
  try {
    // Alone the broker uses the journal of this process; in a cluster shards are on several nodes, and reached over
    // gRPC.
    const own = journal?.isAlone ? journal.storage : undefined;
    const storages = await steps.step(STEPS.storage, { signal: lost }, (signal) =>
      startStorageRole(life, { meta, journal: own, claim }, signal),
    );
    await steps.step(STEPS.broker, { signal: lost }, (signal) =>
      startBrokerRole(life, { claim, meta, storages }, signal),
    );
    // Behind the broker, which answers nobody from then on, and would wait for appends to a journal out of reach.
    onAbort(lost, () => void storages[Symbol.asyncDispose]().then(undefined, () => {})); // endOfLife() waits for it
  } catch (error) {
    if (!lost.aborted && !wasReplaced(error)) throw error;
    return { lost: lost.aborted ? lost : AbortSignal.abort(error), epoch };
  }
  return { lost, epoch };
}

/** Whether the start failed because the metadata or storage take nothing more of this life. */
export function wasReplaced(error: unknown): boolean {
  return whoRefused(error) !== undefined;
}

function whoRefused(error: unknown): 'metadata' | 'storage' | undefined {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof MetaError && cause.code === 'FENCED') return 'metadata';
    if (cause instanceof StorageError && cause.code === 'CLAIM_FENCED') return 'storage';
  }
  return undefined;
}

/** What closes the parts of a life, and has the node forget what they have told it. */
function endOfLife(node: Node, metrics: { end(): void }): () => Promise<void> {
  const { steps, health, addresses, reloadable, firstSteps, facts } = node;
  const closeParts = steps.mark();
  const forgetChecks = health.mark();
  const before = { addresses: new Set(addresses.keys()), facts: { ...facts } };
  const lengths = { reloadable: reloadable.length, firstSteps: firstSteps.length };
  return async () => {
    await closeParts().catch(() => {}); // it is in the log; what was acknowledged is where the others have it
    metrics.end();
    forgetChecks();
    for (const name of addresses.keys()) if (!before.addresses.has(name)) addresses.delete(name);
    reloadable.length = lengths.reloadable;
    firstSteps.length = lengths.firstSteps;
    for (const name of Object.keys(facts) as (keyof typeof facts)[]) delete facts[name]; // keys() says string
    Object.assign(facts, before.facts);
  };
}

interface LostLife extends Pick<StartedLife, 'epoch'> {
  readonly end: () => Promise<void>;
  readonly cause: unknown;
}

/**
 * Rejects with the cause when the life does not end in time: its parts may still hold what the next one needs. Errors:
 * BROKER_TAKEN, when it was no node of this cluster that took over.
 */
async function standDown(node: Node, { meta }: BrokerLifeDeps, { end, epoch, cause }: LostLife): Promise<void> {
  const { clock, health, log } = node;
  health.standBy(errorMessage(cause));
  if ((await waitAtMost(clock, END_MS_MAX, end())) === 'late') throw cause;
  if (
    whoRefused(cause) === 'storage' &&
    describeRollback(cause) === undefined &&
    (await isNewest(epoch, meta.client))
  ) {
    const text =
      'another cluster keeps its messages where this one does: give one of them a bucket, prefix or schema of its own';
    throw new RuntimeError('BROKER_TAKEN', text, { cause });
  }
  log.warn('this node stands by, and serves clients again as soon as it may; its metadata and its journal go on');
}

/**
 * Whether this broker has the newest epoch in the metadata. If so, no broker of this cluster has taken over, and
 * another cluster uses the storage: the two would replace each other for ever.
 */
async function isNewest(epoch: number | undefined, meta: MetaClient): Promise<boolean> {
  const newest = await meta.get(BROKER_KEYS.newest).catch(() => undefined); // the next life will see
  return newest !== undefined && Number(newest.value.toString()) === epoch;
}

/** Where it cannot, the process ends, and what supervises it starts it again. */
async function serveAgain(node: Node, deps: BrokerLifeDeps, lost: LostLife): Promise<void> {
  const { context, recalled } = node;
  const isStopping = () => context.stopSignal.aborted || recalled.aborted;
  if (isStopping()) return;
  try {
    await standDown(node, deps, lost);
    await serveClients(node, deps);
    await reportServingAgain(node, deps.registration);
  } catch (error) {
    if (!isStopping()) context.fail(error);
  }
}
