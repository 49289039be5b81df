import { type ChannelCredentials, Metadata } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { MaintenanceClient } from '../gen/etcdserverpb/rpc.js';
import { CHANNEL_OPTIONS } from './endpoint-connections.js';
import { channelCredentials } from './first-byte-timeout.js';

export interface AskedNode {
  /** host:port */
  readonly address: string;
  readonly secret?: string | undefined;
  readonly credentials?: ChannelCredentials | undefined;
}

/** A healthy node responds within milliseconds. */
const TIMEOUT_MS = 2_000;

/**
 * Resolves with a node's cluster id, even without a quorum. Undefined if the node does not respond, for example because
 * it is starting or has no metadata role.
 */
export async function clusterIdAt(
  { address, secret, credentials }: AskedNode,
  { clock }: { readonly clock: Clock },
): Promise<string | undefined> {
  const client = new MaintenanceClient(address, channelCredentials(credentials), CHANNEL_OPTIONS);
  const metadata = new Metadata();
  if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
  try {
    return await new Promise((resolve) => {
      client.status({}, metadata, { deadline: clock.wallTime() + TIMEOUT_MS }, (error, answer) =>
        resolve(error ? undefined : answer.header?.clusterId),
      );
    });
  } finally {
    client.close();
  }
}
