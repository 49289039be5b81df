import type { ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import { AuthService } from './gen/etcdserverpb/rpc.js';
import { MetaProposalServiceService } from './gen/robustmq/raft/v1/proposal.js';
import { MetaForwardServiceService, RaftPeerServiceService } from './gen/robustmq/raft/v1/raft.js';
import { ETCD_SERVICES } from './service/mount-etcd-services.js';

/** The node's gRPC server, which verifies the shared secret. Services are mounted when they are ready. */
export interface RpcMount {
  mount(definition: ServiceDefinition, implementation: UntypedServiceImplementation): void;
}

/** The method paths that verify the secret themselves, and so must be reachable without it. */
export const META_OPEN_METHODS: readonly string[] = [AuthService.authenticate.path];

/** All services that startMeta() mounts, for servers that must declare them in advance. */
export const META_SERVICES: readonly ServiceDefinition[] = [
  ...ETCD_SERVICES,
  RaftPeerServiceService,
  MetaForwardServiceService,
  MetaProposalServiceService,
];
