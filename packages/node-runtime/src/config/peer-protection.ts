// Decides from the settings how a node protects its gRPC port: where its secret comes from, and whether it uses TLS.

import { RuntimeError } from '../errors.js';
import { isLoopback } from './address.js';
import type { Settings } from './schema.js';

type NodeSettings = Pick<Settings, 'grpc' | 'join' | 'meta' | 'roles'>;

export const STOP_ALL_ADVICE =
  'A cluster that has run without a secret cannot be upgraded one node at a time: stop all of its nodes first';

/** Encrypts the traffic of a node that has a secret, unless nothing in its settings suggests other nodes. */
export function withDefaultTls<Config extends NodeSettings>(config: Config): Config {
  const { grpc, meta, roles } = config;
  if (grpc.secret === undefined || grpc.tls.ca !== undefined || grpc.tls.from_secret !== undefined) return config;
  const mayHavePeers =
    meta.peers.size > 0 || meta.backend === 'etcd' || !isLoopback(grpc.bind.host) || !roles.includes('broker');
  return mayHavePeers ? { ...config, grpc: { ...grpc, tls: { ...grpc.tls, from_secret: true } } } : config;
}

/**
 * Returns where the secret of a starting node comes from. A single server generates its `own`, and the nodes of
 * `--local` a `shared` one. Errors: CONFIG_INVALID for any other node without a credential.
 */
export function secretSource({
  config: { grpc, join, meta, roles },
  isLocalCluster,
}: {
  readonly config: NodeSettings;
  readonly isLocalCluster?: boolean | undefined;
}): 'settings' | 'own' | 'shared' {
  // assertClusterSecret() covers `join`.
  if (grpc.secret !== undefined || grpc.tls.ca !== undefined || join !== undefined) return 'settings';
  // Whether a node with etcd is alone shows only when it starts.
  if (meta.backend === 'etcd' || (roles.includes('meta') && meta.peers.size <= 1 && !meta.join)) return 'own';
  if (isLocalCluster) return 'shared';
  throw secretRequired('meta.peers lists other nodes');
}

export const secretRequired = (because: string): RuntimeError =>
  new RuntimeError(
    'CONFIG_INVALID',
    `grpc.secret is required because ${because}, also on one machine: set ROBUSTMQ_GRPC__SECRET or grpc.secret to the same value on every node, such as the output of openssl rand -hex 32. ${STOP_ALL_ADVICE}`,
  );
