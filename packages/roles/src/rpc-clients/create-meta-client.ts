// Creates a client for the configured metadata backend: the nodes with the meta role, or etcd.

import {
  type ConnectEtcdOptions,
  type ConnectMetaDeps,
  type ConnectMetaOptions,
  connectEtcd,
  connectMeta,
  type GroupName,
  type MetaClient,
} from '@robustmq/meta-raft/client';
import { type Config, formatAddress } from '@robustmq/node-runtime';
import { type ClusterTls, loadClusterTls, loadTlsFiles } from '@robustmq/node-runtime/tls';
import { readKnownMembers } from '../data-directory/member-address-cache.js';
import { reachable } from './bind-to-connect-address.js';

/**
 * The client connects on first use. `group` defaults to `metadata`. Errors: CONFIG_UNREADABLE, CONFIG_INVALID,
 * MetaError INVALID.
 */
export async function metaClientFor(config: Config, deps: ConnectMetaDeps, group?: GroupName): Promise<MetaClient> {
  if (config.meta.backend === 'etcd') return connectEtcd(await etcdOptions(config), deps);
  return connectMeta(
    {
      endpoints: metaEndpoints(config),
      members: await readKnownMembers(config.data_path),
      ...peerAccess(config, await loadClusterTls(config)),
      ...(group === undefined ? {} : { group }),
    },
    deps,
  );
}

export type PeerAccess = Pick<ConnectMetaOptions, 'secret' | 'credentials'>;

/** Returns the options with which a call authenticates itself to another node. */
export function peerAccess({ grpc: { secret } }: Config, tls: ClusterTls | undefined): PeerAccess {
  return { ...(secret !== undefined && { secret }), ...(tls && { credentials: tls.client }) };
}

/** Returns the configured addresses of the nodes with the meta role, and those that this node has learned since. */
export async function knownMetaEndpoints(config: Config): Promise<string[]> {
  return [...metaEndpoints(config), ...((await readKnownMembers(config.data_path))?.addresses ?? [])];
}

/** Returns the configured addresses of the nodes with the meta role. */
export function metaEndpoints({ meta, grpc, join }: Config): string[] {
  return (meta.peers.size > 0 ? [...meta.peers.values()] : (join ?? [reachable(grpc.bind)])).map(formatAddress);
}

async function etcdOptions({ meta, cluster_name: cluster }: Config): Promise<ConnectEtcdOptions> {
  const { endpoints, namespace, username, password, ...files } = meta.etcd;
  const { ca, cert, key } = await loadTlsFiles(files, 'meta.etcd');
  return {
    endpoints,
    namespace: `${namespace}${cluster}/`,
    ...(username === undefined || password === undefined ? {} : { user: { name: username, password } }),
    ...(ca || cert || key ? { tls: { ...(ca ? { ca } : {}), ...(cert && key ? { cert, key } : {}) } } : {}),
  };
}
