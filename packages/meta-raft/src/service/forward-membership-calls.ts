// Runs Cluster service calls on the leader. Other members forward a call, at most one hop.
//
// A membership change can fail transiently: there may be no leader, or another change or a leadership transfer may be
// in progress. The call is then retried from the start, because it depends on the current membership. The caller sees
// the error only after the timeout.
//
// If a leader fails before it responds, the retry is marked as repeated. The next leader then reports success if the
// work is already done.

import type { handleUnaryCall, ServerUnaryCall, ServiceError, UntypedHandleCall } from '@grpc/grpc-js';
import { type Attempt, retrying } from '../client/retry.js';
import { fromRpcFailure } from '../client/rpc-status.js';
import { MetaError } from '../errors.js';
import type { ClusterClient } from '../gen/etcdserverpb/rpc.js';
import type { ClusterAccess } from './membership-operations-interface.js';
import type { ServiceContext } from './service-context.js';
import { unary } from './unary-handler.js';

const FORWARDED_KEY = 'robustmq-forwarded';
const REPEATED_KEY = 'robustmq-repeated';

/** The timeout for a change including retries. It is below etcdctl's 5 s timeout, so that etcdctl shows the reason. */
const CHANGE_MS = 4_000;

/** The margin between the last attempt and the caller's deadline, so that the error reaches the caller. */
const RESPONSE_MARGIN_MS = 500;

export type ClusterMethod = 'memberAdd' | 'memberRemove' | 'memberUpdate' | 'memberPromote' | 'memberList';
export type ClusterCall<Request, Response> = ServerUnaryCall<Request, Response>;

export interface ServedCall<Request, Response> {
  readonly cluster: ClusterAccess;
  readonly call: ClusterCall<Request, Response>;
  /** Whether an earlier attempt may have succeeded. */
  readonly isRepeated: boolean;
  /** Milliseconds until the call's deadline. */
  readonly remainingMs: number;
}

/** Serves a call on the leader. It runs once per attempt, and must re-evaluate the call each time. */
export type ServeOnLeader<Request, Response> = (served: ServedCall<Request, Response>) => Promise<Response>;

export function onLeader<Request, Response>(
  context: ServiceContext,
  method: ClusterMethod,
  here: ServeOnLeader<Request, Response>,
): handleUnaryCall<Request, Response> {
  return unary(async (_request, call) => {
    const { cluster, clock, prng } = context;
    if (!cluster)
      throw new MetaError('NOT_SUPPORTED', 'This node is standalone: it has no address at which peers could reach it.');
    const isForwarded = call.metadata.get(FORWARDED_KEY).length > 0;
    const serve = async ({ ambiguous, remainingMs }: Attempt): Promise<Response> => {
      const leader = cluster.leader();
      const isRepeated = ambiguous > 0 || call.metadata.get(REPEATED_KEY).length > 0;
      if (leader === 'here')
        return confirmed(cluster, remainingMs, () => here({ cluster, call, isRepeated, remainingMs }));
      if (leader !== undefined && !isForwarded) {
        return forward(leader, {
          method,
          call,
          isRepeated,
          deadline: clock.wallTime() + remainingMs + RESPONSE_MARGIN_MS,
        });
      }
      throw new MetaError('UNAVAILABLE', 'This node knows no reachable leader; nothing was changed. Try again.');
    };
    if (method === 'memberList') {
      // `linearizable` is the only field of this request.
      const isLinearizable = (call.request as { linearizable?: boolean }).linearizable === true;
      const once = { ambiguous: 0, remainingMs: CHANGE_MS };
      return isLinearizable ? serve(once) : here({ cluster, call, isRepeated: false, remainingMs: CHANGE_MS });
    }
    // If the call was forwarded here, it is up to the forwarding node to find the next leader.
    const isRetryable = (error: MetaError) => isTransient(error) && (!isForwarded || cluster.leader() === 'here');
    const given = Number(call.getDeadline()) - clock.wallTime() - RESPONSE_MARGIN_MS;
    const cancelled = new AbortController();
    call.once('cancelled', () => cancelled.abort(new MetaError('CLOSED', 'The caller cancelled the request.')));
    const options = { clock, prng, timeoutMs: Math.min(CHANGE_MS, given), signal: cancelled.signal, isRetryable };
    return retrying(options, serve).catch((error: unknown) => {
      const isRefused = method === 'memberAdd' && error instanceof MetaError && error.next === 'never';
      if (isRefused && !isForwarded)
        context.refusals?.log(
          { caller: call.getPeer(), reason: error.message },
          'rejected a request to join the cluster',
        );
      throw error;
    });
  });
}

export interface ForwardedCall<Request, Response> {
  readonly method: ClusterMethod;
  readonly call: ClusterCall<Request, Response>;
  readonly isRepeated: boolean;
  /** The wall-clock deadline for the leader's response. */
  readonly deadline: number;
}

type AnyMethod<Request, Response> = (
  request: Request,
  metadata: ClusterCall<Request, Response>['metadata'],
  options: { readonly deadline: number },
  callback: (failure: ServiceError | null, response: Response) => void,
) => UntypedHandleCall;

export function forward<Request, Response>(
  leader: ClusterClient,
  { method, call, isRepeated, deadline }: ForwardedCall<Request, Response>,
): Promise<Response> {
  const metadata = call.metadata.clone();
  metadata.set(FORWARDED_KEY, '1');
  if (isRepeated) metadata.set(REPEATED_KEY, '1');
  return new Promise((resolve, reject) => {
    // The stub's overloads differ by method, but the request arrived through this same method.
    const send = leader[method].bind(leader) as unknown as AnyMethod<Request, Response>;
    send(call.request, metadata, { deadline }, (failure, response) => {
      if (failure) reject(fromRpcFailure(failure, 'the leader'));
      else resolve(response);
    });
  });
}

/**
 * Returns whether the error is transient, such as a leader change or a concurrent change. Errors that need a node or an
 * operator to act are reported immediately.
 */
function isTransient({ code, next }: MetaError): boolean {
  return next === 'unknown' || code === 'UNAVAILABLE' || code === 'NOT_LEADER' || code === 'OVERLOADED';
}

/**
 * Before rejecting a request permanently, confirms that the membership is current and evaluates the request again. A
 * new leader may not have applied the latest changes, and a deposed leader does not receive them.
 */
async function confirmed<Response>(
  cluster: ClusterAccess,
  timeoutMs: number,
  serve: () => Promise<Response>,
): Promise<Response> {
  try {
    return await serve();
  } catch (error) {
    if (!(error instanceof MetaError) || error.next !== 'never') throw error;
    await cluster.confirm(timeoutMs);
    return await serve();
  }
}
