// Sends each group request to the group's coordinator, on this node or another one.
//
// Kafka would answer NOT_COORDINATOR instead. But behind a load balancer a client cannot choose its node, and common
// clients then never receive a record.

import { pause } from '@robustmq/stdx/pause';
import type { Coordinator } from './coordinator.js';
import type { GroupDeps } from './group.js';
import type { GroupRequest, GroupResult, RequestKind } from './group-requests.js';

const GROUP_ID_BYTES_MAX = 1_000;
/** A request is repeated for this long, so that most failovers go unnoticed. It is below every session timeout. */
const RETRY_MS_MAX = 5_000;
const RETRY_INTERVAL_MS = 100;
/** How often a forwarded request checks that its target is still the coordinator. A paused node never responds. */
const CHECK_INTERVAL_MS = 500;
/** The timeout of a forwarded request, except for JoinGroup and SyncGroup, which wait for other members. */
const FORWARD_MS_MAX = 15_000;

/** Never rejects. */
export type GroupRouter = <Kind extends RequestKind>(request: GroupRequest<Kind>) => Promise<GroupResult<Kind>>;

const isValidGroupId = (id: string): boolean =>
  /^\P{Cc}+$/u.test(id) && id.isWellFormed() && Buffer.byteLength(id) <= GROUP_ID_BYTES_MAX;

export function createGroupRouter(local: Coordinator, { nodes, forward, clock }: GroupDeps): GroupRouter {
  const forwardOnce = async (request: GroupRequest): Promise<GroupResult> => {
    const peer = nodes.coordinatorOf(request.group);
    const mayWait = request.kind === 'join' || request.kind === 'sync';
    const untilMs = mayWait ? Number.POSITIVE_INFINITY : clock.now() + FORWARD_MS_MAX;
    const call = new AbortController();
    const check = (): void => {
      if (local.isClosed || clock.now() > untilMs || nodes.coordinatorOf(request.group).node !== peer.node)
        call.abort();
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
  };
  const route = async (request: GroupRequest): Promise<GroupResult> => {
    if (!isValidGroupId(request.group)) return { error: 'INVALID_GROUP_ID' };
    const untilMs = clock.now() + RETRY_MS_MAX;
    let mayHaveDeleted = false;
    while (!local.isClosed && clock.now() < untilMs) {
      const result = await (nodes.isCoordinator(request.group) ? local.handle(request) : forwardOnce(request));
      if (mayHaveDeleted && result.error === 'GROUP_ID_NOT_FOUND') return {};
      // The response may have been lost after the deletion.
      mayHaveDeleted ||= request.kind === 'delete' && result.error === 'COORDINATOR_NOT_AVAILABLE';
      if (result.error !== 'NOT_COORDINATOR' && result.error !== 'COORDINATOR_NOT_AVAILABLE') return result;
      await pause(clock, RETRY_INTERVAL_MS);
    }
    return { error: 'COORDINATOR_NOT_AVAILABLE' };
  };
  return route as GroupRouter; // the coordinator returns the result of the request's kind
}
