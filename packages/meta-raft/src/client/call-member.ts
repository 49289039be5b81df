// Sends one call to one specific metadata node, without failover.

import { type CallOptions, type ChannelCredentials, Metadata, type ServiceError } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { check } from '../errors.js';
import { ClusterClient, KVClient, MaintenanceClient } from '../gen/etcdserverpb/rpc.js';
import { CHANNEL_OPTIONS } from './endpoint-connections.js';
import { channelCredentials } from './first-byte-timeout.js';
import { checkOptions } from './option-types.js';
import { awaitAddress } from './peer-resolver.js';

/** The member to which a call is sent. */
export interface MemberEndpoint {
  /** host:port */
  readonly address: string;
  /** The shared secret of the cluster. Default: none. */
  readonly secret?: string | undefined;
  /** Default: plaintext. */
  readonly credentials?: ChannelCredentials | undefined;
}

export function checkEndpoint(endpoint: MemberEndpoint): MemberEndpoint {
  // A member of fetchMembership() may be passed as it was read.
  check.known('an endpoint', endpoint, ['address', 'secret', 'credentials', 'id', 'role', 'progress', 'error']);
  return checkOptions('endpoint', endpoint, { required: ['address'], optional: ['secret', 'credentials'] });
}

export interface MemberCall<Response> {
  readonly cluster: ClusterClient;
  readonly maintenance: MaintenanceClient;
  readonly kv: KVClient;
  readonly metadata: Metadata;
  readonly options: Partial<CallOptions>;
  readonly done: (failure: ServiceError | null, response: Response) => void;
}

/** Rejects with the ServiceError of the call. */
export async function callMember<Response>(
  { address, secret, credentials }: MemberEndpoint,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
  send: (call: MemberCall<Response>) => void,
): Promise<Response> {
  // A private connection, because the backoff of another channel would hide a node that has just returned.
  await awaitAddress(address);
  const channel = { ...CHANNEL_OPTIONS, 'grpc.use_local_subchannel_pool': 1 };
  const cluster = new ClusterClient(address, channelCredentials(credentials), channel);
  const shared = { channelOverride: cluster.getChannel() };
  const maintenance = new MaintenanceClient(address, channelCredentials(credentials), shared);
  const kv = new KVClient(address, channelCredentials(credentials), shared);
  const metadata = new Metadata();
  if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
  try {
    return await new Promise((resolve, reject) => {
      const options = { deadline: clock.wallTime() + timeoutMs };
      const done: MemberCall<Response>['done'] = (failure, response) => (failure ? reject(failure) : resolve(response));
      send({ cluster, maintenance, kv, metadata, options, done });
    });
  } finally {
    cluster.close();
  }
}
