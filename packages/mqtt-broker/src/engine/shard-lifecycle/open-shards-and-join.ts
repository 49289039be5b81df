// Opens the message shards at startup, determines the streams in effect, and joins the cluster.
//
// A broker follows the stored plan (stream-plan.ts) if a listed peer does, or has run since the plan was written.
// Otherwise its own configuration becomes the plan.

import type { MetaClient, Transaction } from '@robustmq/meta-raft/client';
import { unchanged } from '@robustmq/meta-raft/internal';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { BROKER_KEYS, decodeBroker } from '../../cluster/broker-list.js';
import { fenceUnlisted } from '../../cluster/broker-membership.js';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import { isPaused, raisedTo, withoutRaise } from '../../cluster/shard-count-plan.js';
import { ShardLayout } from '../../cluster/shard-layout.js';
import { decodePlan, digestOf, NO_STREAMS, ownPlan, planKey, type StreamPlan } from '../../cluster/stream-plan.js';
import { resetOffsetsFrom } from '../../sessions/state/load-sessions.js';
import { SessionStore } from '../../sessions/state/session-store.js';
import {
  holdersOf,
  type MessageShards,
  openMessageShards,
  streamSetOf,
  writtenBy,
} from '../../storage/log/message-shards.js';
import { checkStorages } from '../../storage/log/stream-shard-assignment.js';
import { outdatedBridges } from '../../storage/metadata/bridge-queues.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';

interface JoinDeps {
  readonly storage: ShardStorage;
  readonly otherStorages: readonly string[];
  readonly meta: MetaClient;
  readonly sessionMeta: MetaClient;
  readonly cluster: ClusterFacade;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onProgress?: ((text: string) => void) | undefined;
}

export interface JoinedShards {
  readonly shards: MessageShards;
  readonly layout: ShardLayout;
  readonly plan: StreamPlan;
}

/** Errors: StorageError, MetaError, INVALID_OPTION. */
export async function openShardsAndJoin(options: ResolvedEngineOptions, deps: JoinDeps): Promise<JoinedShards> {
  const { cluster, clock, logger } = deps;
  const kept = new SessionStore(deps.sessionMeta, options.tenant, { clock, logger });
  const layout = new ShardLayout(cluster.meta, options.tenant, (n) => resetOffsetsFrom(n, kept, deps.onProgress));
  checkStorages(holdersOf(streamSetOf(options), options), deps.otherStorages);
  const report = { wanted: digestOf(streamSetOf(options)), step: 0, shards: options.publisherShards };
  for (;;) {
    const opened = await openByPlan(options, layout, deps);
    // The join fails if the layout or the plan has changed, as when another starting broker was assigned a slot. In
    // that case, open the shards again.
    if (opened === undefined || (await cluster.join([layout.isUnchanged, ...opened.expected], report)) === undefined)
      continue;
    const { shards, plan } = opened;
    shards.route(plan);
    if (plan !== NO_STREAMS) shards.bridgesMoved = untilBridgesMoved(shards, deps);
    return { shards, plan, layout };
  }
}

/** Gives up after 30 s, because a bridge may be configured only on a node that is down. */
async function untilBridgesMoved({ streams }: MessageShards, { meta, clock }: JoinDeps): Promise<void> {
  const outdated = () => outdatedBridges(meta, (filter) => streams.covering(filter)?.shard).catch(() => []);
  const untilMs = clock.now() + 30_000;
  while (clock.now() < untilMs && (await outdated()).length > 0) await pause(clock, 100);
}

/** Returns the shards, the plan, and the conditions of the join. Returns undefined if a starting peer interfered. */
async function openByPlan(options: ResolvedEngineOptions, agreement: ShardLayout, deps: JoinDeps) {
  const { storage, otherStorages, meta, cluster, clock, logger } = deps;
  const warn = (text: string) => logger.warn(text);
  if (options.streams.length + options.storageRules.length === 0 && options.publisherShards === 1) {
    // Without slots there is no plan to read. The first change alters the layout, which the join checks.
    const shards = await openMessageShards(options, { storage, otherStorages, agreement, warn, clock });
    if (shards.ids.length === shards.spread) return { shards, plan: NO_STREAMS, expected: [] };
  }
  const { stored, revision, replace } = await readPlan(options.tenant, { meta, cluster });
  // The peers must not hold their publishers for as long as this broker takes to start.
  if (isPaused(stored)) return void (await replace(withoutRaise(stored)));
  const { kvs } = await cluster.meta.range({ prefix: BROKER_KEYS.brokers });
  const isFollowed = kvs.some((one) => decodeBroker(0, one.value)?.streams || one.createRevision < revision);
  // A broker that has lost its lease may still append by the old plan, after the log ends have been read.
  const isOutdated = stored.change !== undefined || digestOf(stored.active) !== digestOf(streamSetOf(options));
  const isRaised = options.publisherShards > (stored.publisherShards ?? 1);
  if (!isFollowed && (isOutdated || isRaised)) await fenceUnlisted(cluster.meta, storage);
  const set = isFollowed ? writtenBy(stored) : undefined;
  const shards = await openMessageShards(options, { storage, otherStorages, agreement, set, warn, clock });
  const last = isFollowed ? stored : await newestPlan(meta, options.tenant);
  const plan = isFollowed ? stored : firstPlan(last, options, shards, Math.floor(clock.wallTime()));
  const modRevision = plan.step === (cluster.admitsPeers ? stored : last).step ? revision : await replace(plan);
  if (modRevision === undefined) return undefined;
  return { shards, plan, expected: [unchanged(planKey(options.tenant), { modRevision })] };
}

/**
 * Returns the plan of a broker that starts without peers. Storage may be ahead of the last plan, after a restore or the
 * crash of a standalone broker. It lacks the plan's shards if it is volatile.
 */
function firstPlan(last: StreamPlan, options: ResolvedEngineOptions, shards: MessageShards, nowMs: number): StreamPlan {
  const ifOpen = (generation = 1) => shards.shardsOf(generation)?.length ?? 1;
  const own = ownPlan(last, streamSetOf(options), shards, nowMs);
  const isLost = ifOpen(own.publisherShards) < (own.publisherShards ?? 1);
  const plan = isLost ? { ...withoutRaise(own), publisherShards: undefined } : own;
  return raisedTo(plan, Math.max(ifOpen(options.publisherShards), shards.lastWritten), nowMs);
}

/** Returns the plan that was in effect last, in a cluster or on a standalone broker. */
async function newestPlan(meta: MetaClient, tenant: string): Promise<StreamPlan> {
  const found = await Promise.all([planKey(tenant), copyKey(tenant)].map((key) => meta.get(key)));
  return found.map((kv) => decodePlan(kv?.value)).reduce((a, b) => (b.step > a.step ? b : a));
}

/**
 * A standalone broker has its plan in memory, and stores a copy to remember the history of its streams. A cluster must
 * not follow that copy, because its slots are not in the shard layout and may be gone.
 */
const copyKey = (tenant: string): string => `mqtt/${tenant}/own-streams`;

/** Reads the plan and the newest epoch. `replace` returns the new revision, unless one of them has changed since. */
export async function readPlan(tenant: string, { meta, cluster }: Pick<JoinDeps, 'meta' | 'cluster'>) {
  const key = planKey(tenant);
  const [kv, newest] = await Promise.all([cluster.meta.get(key), cluster.meta.get(BROKER_KEYS.newest)]);
  const replace = async (plan: StreamPlan, { when = [], then = [] }: Partial<Transaction> = {}) => {
    const value = Buffer.from(JSON.stringify(plan));
    const { succeeded, revision } = await cluster.meta.transact({
      when: [unchanged(key, kv), unchanged(BROKER_KEYS.newest, newest), ...when],
      then: [{ put: { key, value } }, ...then],
    });
    if (!cluster.admitsPeers) meta.put(copyKey(tenant), value).catch(() => {}); // a full disk must not stop the broker
    return succeeded ? revision : undefined;
  };
  return { stored: decodePlan(kv?.value), revision: kv?.modRevision ?? 0, newest: Number(`${newest?.value}`), replace };
}
