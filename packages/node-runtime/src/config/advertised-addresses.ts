// The addresses at which other nodes reach this one. Behind a port mapping, their ports are not the bound ports.

import type { Address } from './address.js';
import type { Config } from './schema.js';

/** Returns the gRPC address to register. */
export function advertisedGrpcAddress(config: Config, boundPort: number): Address {
  const { grpc, meta, roles, node_id: nodeId, advertise_host: host } = config;
  // With a single voter, nobody connects to its entry in meta.peers, so the port there may be outdated.
  const entry = roles.includes('meta') && meta.peers.size > 1 ? meta.peers.get(nodeId) : undefined;
  return grpc.advertise ?? (entry?.host === host ? entry : { host, port: boundPort });
}

/** Returns the address to register for the direct link between brokers. */
export function advertisedBrokerAddress({ mqtt, advertise_host: host }: Config, boundPort: number): Address {
  return mqtt.cluster.advertise ?? { host, port: boundPort };
}
