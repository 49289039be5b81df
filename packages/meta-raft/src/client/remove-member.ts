import { Metadata } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { MetaError } from '../errors.js';
import { ClusterClient } from '../gen/etcdserverpb/rpc.js';
import { CHANNEL_OPTIONS } from './endpoint-connections.js';
import type { AskedNode } from './fetch-cluster-id.js';
import { channelCredentials } from './first-byte-timeout.js';
import { fromRpcFailure } from './rpc-status.js';

/** A removal needs a leader and a quorum. */
const TIMEOUT_MS = 10_000;

/**
 * Removes a node from the metadata membership, so that it no longer counts toward the quorum. Any member can serve the
 * request. Rejects with a MetaError; retry if the outcome is unknown.
 */
export async function removeMember(
  node: number,
  { address, secret, credentials }: AskedNode,
  { clock }: { readonly clock: Clock },
): Promise<'removed' | 'unknown'> {
  const client = new ClusterClient(address, channelCredentials(credentials), CHANNEL_OPTIONS);
  const metadata = new Metadata();
  if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
  try {
    return await new Promise((resolve, reject) => {
      client.memberRemove({ ID: String(node) }, metadata, { deadline: clock.wallTime() + TIMEOUT_MS }, (failure) => {
        const error = failure ? fromRpcFailure(failure, address) : undefined;
        if (error === undefined) resolve('removed');
        else if (error instanceof MetaError && error.code === 'MEMBER_NOT_FOUND') resolve('unknown');
        else reject(error);
      });
    });
  } finally {
    client.close();
  }
}
