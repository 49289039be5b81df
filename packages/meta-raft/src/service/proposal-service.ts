import type { MetaProposalServiceServer } from '../gen/robustmq/raft/v1/proposal.js';
import { ProposalReceiver } from './proposal-receiver.js';
import type { ProposalServiceDeps } from './proposal-target.js';

/** Implements robustmq.raft.v1.MetaProposalService. Like the etcd API, it is served by every member. */
export function createProposalService(deps: ProposalServiceDeps): MetaProposalServiceServer {
  return { submit: (call) => new ProposalReceiver(deps, call).start() };
}
