import type { MetaProposalServiceServer } from '../gen/robustmq/raft/v1/proposal.js';
import type { ProposalServiceDeps } from './proposal-handler-interface.js';
import { ProposalReceiver } from './proposal-stream-server.js';

/** Implements robustmq.raft.v1.MetaProposalService. Like the etcd API, it is served by every member. */
export function createProposalService(deps: ProposalServiceDeps): MetaProposalServiceServer {
  return { submit: (call) => new ProposalReceiver(deps, call).start() };
}
