import type { MetaProposalServiceServer } from '../gen/robustmq/raft/v1/proposal.js';
import type { ProposalServiceDeps } from './proposal-handler-interface.js';
import { ProposalStreamServer } from './proposal-stream-server.js';

/** Implements robustmq.raft.v1.MetaProposalService. Like the etcd API, it is served by every member. */
export function createProposalService(deps: ProposalServiceDeps): MetaProposalServiceServer {
  return { submit: (call) => new ProposalStreamServer(deps, call).start() };
}
