// Creates a client for the configured metadata backend: the nodes with the meta role, or etcd.

import {
  type ConnectEtcdOptions,
  type ConnectMetaDeps,
  connectEtcd,
  connectMeta,
  type GroupName,
  type MetaClient,
} from '@robustmq/meta-raft/client';
import { type Config, formatAddress } from '@robustmq/node-runtime';
import { loadPeerAccess, loadTlsFiles } from '@robustmq/node-runtime/tls';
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
      ...(await loadPeerAccess(config)),
      ...(group === undefined ? {} : { group }),
    },
    deps,
  );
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
