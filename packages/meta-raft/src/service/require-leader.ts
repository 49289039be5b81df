// Implements the "hasleader: true" call metadata (clientv3.WithRequireLeader). Such a call is served only while a
// leader is known. A stream ends after a period without a leader, or if this member's state stalls on a full disk.

import type { UntypedHandleCall, UntypedServiceImplementation } from '@grpc/grpc-js';
import type { Timer } from '@robustmq/stdx/clock';
import { REQUIRE_LEADER_KEY } from '../client/grpc-metadata-keys.js';
import { toRpcFailure } from '../client/rpc-status.js';
import { MetaError } from '../errors.js';
import type { AnyCall, AnyHandler } from './require-cluster.js';
import type { ServiceContext } from './service-context.js';

/**
 * The check interval for streams. A stream ends after two failed checks in a row. An election takes less time than
 * that.
 */
const CHECK_INTERVAL_MS = 2_000;

/** Wraps a service so that it honors the require-leader metadata. */
export function requiringLeader<Service extends UntypedServiceImplementation>(
  context: ServiceContext,
  implementation: Service,
): Service {
  const guarded: UntypedServiceImplementation = {};
  for (const [name, handler] of Object.entries(implementation)) {
    const serve = handler as AnyHandler; // see AnyHandler
    const guard: AnyHandler = (call, callback) => {
      if (!isRequired(call)) return serve(call, callback);
      if (context.view().leader === undefined)
        return callback ? callback(noLeader()) : void call.emit('error', noLeader());
      if (!callback) watchLeader(context, call);
      return serve(call, callback);
    };
    guarded[name] = guard as unknown as UntypedHandleCall; // as above
  }
  return guarded as Service; // same method names and handler kinds
}

function isRequired({ metadata }: AnyCall): boolean {
  return metadata.get(REQUIRE_LEADER_KEY)[0]?.toString() === 'true';
}

function watchLeader(context: ServiceContext, call: AnyCall): void {
  let missed = 0;
  let timer: Timer | undefined;
  let isOver = false;
  const judge = (failure: object | undefined) => {
    if (isOver) return;
    missed = failure ? missed + 1 : 0;
    if (failure && missed >= 2) call.emit('error', failure);
    else timer = context.clock.setTimer(CHECK_INTERVAL_MS, check, 'aligned');
  };
  const check = () => {
    const { leader, memberId, shortMembers } = context.view();
    if (leader === undefined) judge(noLeader());
    else if (!shortMembers.includes(memberId)) judge(undefined);
    else {
      // The barrier rejects if the state lags because of a full disk.
      context.access.readBarrier().then(
        () => judge(undefined),
        (error: unknown) => judge(toRpcFailure(error)),
      );
    }
  };
  timer = context.clock.setTimer(CHECK_INTERVAL_MS, check);
  const end = () => {
    isOver = true;
    timer?.cancel();
  };
  for (const event of ['cancelled', 'close'] as const) call.once(event, end);
}

function noLeader(): object {
  return toRpcFailure(new MetaError('UNAVAILABLE', 'This member has no leader, and the call requires one.'));
}
