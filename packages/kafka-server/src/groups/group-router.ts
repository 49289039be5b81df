// Sends each group request to the group's coordinator, on this node or another one.
//
// Kafka would answer NOT_COORDINATOR instead. But behind a load balancer a client cannot choose its node, and common
// clients then never receive a record.

import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { GroupRequest, GroupResult, RequestKind } from './group-requests.js';

const GROUP_ID_BYTES_MAX = 1_000;
/** A request is repeated for this long, so that most failovers go unnoticed. It is below every session timeout. */
const RETRY_MS_MAX = 5_000;
const RETRY_INTERVAL_MS = 100;
/** How often a forwarded request checks that its target is still the coordinator. A paused node never responds. */
const CHECK_INTERVAL_MS = 500;
/** The timeout of a forwarded request, except for JoinGroup and SyncGroup, which wait for other members. */
const FORWARD_MS_MAX = 15_000;

export interface Peer {
  readonly node: number;
  /** The gRPC address of the node. */
  readonly rpc: string;
}

/** Sends JSON to another node, and resolves with its JSON response. */
export type Forward = (to: Peer, request: string, signal: AbortSignal) => Promise<string>;

export interface GroupRouterDeps {
  readonly node: number;
  readonly coordinatorOf: (group: string) => Peer;
  readonly local: (request: GroupRequest) => Promise<GroupResult>;
  readonly forward: Forward;
  readonly clock: Clock;
  /** Aborts on shutdown. */
  readonly signal: AbortSignal;
}

/** Never rejects. */
export type GroupRouter = <Kind extends RequestKind>(request: GroupRequest<Kind>) => Promise<GroupResult<Kind>>;

const isValidGroupId = (id: string): boolean =>
  /^\P{Cc}+$/u.test(id) && id.isWellFormed() && Buffer.byteLength(id) <= GROUP_ID_BYTES_MAX;

export function createGroupRouter(deps: GroupRouterDeps): GroupRouter {
  const { node, coordinatorOf, local, clock, signal } = deps;
  const route = async (request: GroupRequest): Promise<GroupResult> => {
    if (!isValidGroupId(request.group)) return { error: 'INVALID_GROUP_ID' };
    const untilMs = clock.now() + RETRY_MS_MAX;
    while (!signal.aborted && clock.now() < untilMs) {
      const coordinator = coordinatorOf(request.group);
      const result = await (coordinator.node === node ? local(request) : forwardTo(coordinator, request, deps));
      if (result.error !== 'NOT_COORDINATOR' && result.error !== 'COORDINATOR_NOT_AVAILABLE') return result;
      await pause(clock, RETRY_INTERVAL_MS);
    }
    return { error: 'COORDINATOR_NOT_AVAILABLE' };
  };
  return route as GroupRouter; // the coordinator returns the result of the request's kind
}

async function forwardTo(peer: Peer, request: GroupRequest, deps: GroupRouterDeps): Promise<GroupResult> {
  const { coordinatorOf, forward, clock, signal } = deps;
  const mayWait = request.call.kind === 'join' || request.call.kind === 'sync';
  const untilMs = mayWait ? Number.POSITIVE_INFINITY : clock.now() + FORWARD_MS_MAX;
  const call = new AbortController();
  const check = (): void => {
    if (signal.aborted || clock.now() > untilMs || coordinatorOf(request.group).node !== peer.node) call.abort();
    else timer = clock.setTimer(CHECK_INTERVAL_MS, check);
  };
  let timer = clock.setTimer(CHECK_INTERVAL_MS, check);
  try {
    return JSON.parse(await forward(peer, JSON.stringify(request), call.signal));
  } catch {
    return { error: 'COORDINATOR_NOT_AVAILABLE' };
  } finally {
    timer.cancel();
  }
}
