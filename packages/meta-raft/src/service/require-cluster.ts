// Refuses the calls of a client that is pinned to another cluster. The address of a metadata node may be reused by a
// restored or a new cluster while the nodes of the former one still run.

import type { Metadata, UntypedHandleCall, UntypedServiceImplementation } from '@grpc/grpc-js';
import { CLUSTER_ID_KEY } from '../client/grpc-metadata-keys.js';
import { toRpcFailure } from '../client/rpc-status.js';
import { MetaError } from '../errors.js';

/** The common part of unary and streaming calls. */
export interface AnyCall {
  readonly metadata: Metadata;
  emit(event: 'error', failure: object): void;
  once(event: 'cancelled' | 'close', listener: () => void): void;
}

/** grpc-js passes every handler a call, plus a callback if the response is unary. */
export type AnyHandler = (call: AnyCall, callback?: (failure: object) => void) => void;

/** The refusal is UNAVAILABLE, so that the client tries its other endpoints. */
export function requiringCluster(
  clusterId: string,
  implementation: UntypedServiceImplementation,
): UntypedServiceImplementation {
  const guarded: UntypedServiceImplementation = {};
  for (const [name, handler] of Object.entries(implementation)) {
    const guard: AnyHandler = (call, callback) => {
      const [wanted = clusterId] = call.metadata.get(CLUSTER_ID_KEY);
      if (wanted === clusterId) return (handler as AnyHandler)(call, callback);
      const failure = toRpcFailure(new MetaError('UNAVAILABLE', 'This node belongs to another cluster.'));
      return callback ? callback(failure) : void call.emit('error', failure);
    };
    guarded[name] = guard as unknown as UntypedHandleCall; // see AnyHandler
  }
  return guarded;
}
