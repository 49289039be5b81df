// Opens the message shards at startup, determines the streams in effect, and joins the cluster.
//
// A broker follows the stored plan (stream-plan.ts) if a listed peer does, or has run since the plan was written.
// Otherwise its own configuration becomes the plan, except for streams that get no slot beside an earlier version.

import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { BROKER_KEYS, decodeBroker } from '../cluster/broker-list.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import { ShardLayout } from '../cluster/shard-numbering.js';
import {
  decodePlan,
  digestOf,
  encodePlan,
  NO_STREAMS,
  ownPlan,
  planKey,
  type StreamPlan,
} from '../cluster/stream-plan.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import {
  holdersOf,
  type MessageShards,
  openMessageShards,
  streamSetOf,
  writtenBy,
} from '../log/open-message-shards.js';
import { checkStorages } from '../log/stream-shard-assignment.js';
import { resetOffsetsFrom } from '../session/load-sessions.js';
import { SessionStore } from '../session/session-store.js';

export interface JoinDeps {
  readonly storage: ShardStorage;
  readonly otherStorages: readonly string[];
  readonly meta: MetaClient;
  readonly sessions?: MetaClient;
  readonly others: ClusterFacade;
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
  const { meta, others, clock, logger } = deps;
  const kept = new SessionStore(deps.sessions ?? meta, options.tenant, { clock, logger });
  const layout = new ShardLayout(others.meta, options.tenant, (n) => resetOffsetsFrom(n, kept, deps.onProgress));
  checkStorages(holdersOf(streamSetOf(options), options), deps.otherStorages);
  const report = { wanted: digestOf(streamSetOf(options)), step: 0 };
  for (;;) {
    const opened = await openByPlan(options, { ...deps, agreement: layout });
    // The join fails if the layout or the plan has changed, as when another starting broker was assigned a slot. In
    // that case, open the shards again.
    if (opened === undefined || (await others.join([layout.isUnchanged, ...opened.expected], report)) === undefined)
      continue;
    opened.shards.route(opened.plan);
    return { shards: opened.shards, plan: opened.plan, layout };
  }
}

/** Returns the shards, the plan, and the conditions of the join. Returns undefined if a starting peer interfered. */
async function openByPlan(options: ResolvedEngineOptions, deps: JoinDeps & { readonly agreement: ShardLayout }) {
  const { meta } = deps.others;
  const key = planKey(options.tenant);
  if (options.streams.length + options.storageRules.length === 0) {
    // Without slots there is no plan to read. The first change alters the layout, which the join checks.
    const shards = await openMessageShards(options, deps);
    if (shards.ids.length === shards.spread) return { shards, plan: NO_STREAMS, expected: [] };
  }
  const [kv, newest] = await Promise.all([meta.get(key), meta.get(BROKER_KEYS.newest)]);
  const { kvs } = await meta.range({ prefix: BROKER_KEYS.brokers });
  const isFollowed = kvs.some(
    (one) => decodeBroker(0, one.value)?.streams || one.createRevision < (kv?.modRevision ?? 0),
  );
  const stored = decodePlan(kv?.value);
  const shards = await openMessageShards(options, { ...deps, set: isFollowed ? writtenBy(stored) : undefined });
  const last = isFollowed ? stored : await newestPlan(deps.meta, options.tenant);
  const plan = isFollowed ? stored : ownPlan(last, streamSetOf(options), shards, Math.floor(deps.clock.wallTime()));
  if (plan.step === stored.step) return { shards, plan, expected: [unchanged(key, kv)] };
  const { succeeded, revision } = await meta.transact({
    when: [unchanged(key, kv), unchanged(BROKER_KEYS.newest, newest)],
    then: [{ put: { key, value: encodePlan(plan) } }],
  });
  if (!succeeded) return undefined;
  if (plan !== last) copyIfStandalone(plan, options.tenant, deps);
  return { shards, plan, expected: [{ key, target: 'modRevision', is: 'equal', than: revision } as const] };
}

/** Returns the plan that was in effect last, in a cluster or on a standalone broker. */
async function newestPlan(meta: MetaClient, tenant: string): Promise<StreamPlan> {
  const [own, shared] = await Promise.all([meta.get(copyKey(tenant)), meta.get(planKey(tenant))]);
  const [copy, plan] = [decodePlan(own?.value), decodePlan(shared?.value)];
  return copy.step > plan.step ? copy : plan;
}

/** A cluster must not follow the copy, because its slots are not in the shard layout and may be gone. */
const copyKey = (tenant: string): string => `mqtt/${tenant}/own-streams`;

/** A standalone broker has its plan in memory. It stores a copy to remember the history of its streams. */
export function copyIfStandalone(plan: StreamPlan, tenant: string, { meta, others }: JoinDeps): void {
  if (!others.admitsPeers) meta.put(copyKey(tenant), encodePlan(plan)).catch(() => {}); // a full disk is tolerated
}
