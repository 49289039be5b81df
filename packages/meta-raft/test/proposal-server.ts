// A metadata server that offers only proposal streams, backed by a state or a test's stub.

import { type Metadata, Server, ServerCredentials, status } from '@grpc/grpc-js';
import { DEFAULT_REQUEST_LIMITS } from '../src/client/connect-options.js';
import type { KnownMembers } from '../src/client/member-discovery.js';
import { type ClusterServer, ClusterService, type Member } from '../src/gen/etcdserverpb/rpc.js';
import { MetaProposalServiceService } from '../src/gen/robustmq/raft/v1/proposal.js';
import {
  ProposalCounters,
  type ProposalTarget,
  type ProposalWindow,
} from '../src/service/proposal-handler-interface.js';
import { createProposalService } from '../src/service/proposal-service.js';

export interface ProposalServer {
  readonly address: string;
  /** The host:port that it reports as the leader. */
  leader: string | undefined;
  /** The size of each proposal message received, across all streams. */
  readonly batches: number[];
  readonly measure: ProposalCounters;
  /** The response to a member list request; by default none. */
  members: KnownMembers | undefined;
  /** Breaks every stream. */
  stop(): void;
}

export async function startProposalServer(
  target: ProposalTarget,
  window: ProposalWindow = { proposalsMax: 100, bytesMax: 1_000_000 },
): Promise<ProposalServer> {
  const server = new Server();
  const measure = new ProposalCounters();
  const state: Omit<ProposalServer, 'address' | 'stop'> = {
    leader: undefined,
    members: undefined,
    batches: [],
    measure,
  };
  const service = createProposalService({
    target: (group) => (group === 1 ? target : undefined),
    leader: () => state.leader,
    limits: DEFAULT_REQUEST_LIMITS,
    window,
    measure: state.measure,
  });
  server.addService(MetaProposalServiceService, {
    submit: (call: Parameters<typeof service.submit>[0] & { readonly metadata: Metadata }) => {
      call.on('data', ({ proposals }) => state.batches.push(proposals.length));
      service.submit(call);
    },
  });
  server.addService(ClusterService, {
    memberList: ((_call, answer) => {
      if (!state.members) return answer({ code: status.UNIMPLEMENTED });
      const { clusterId, addresses } = state.members;
      const members = addresses.map(
        (address): Member => ({ ID: '1', name: '', peerURLs: [], clientURLs: [address], isLearner: false }),
      );
      answer(null, { header: { clusterId, memberId: '1', revision: 0, raftTerm: 1 }, members });
    }) satisfies ClusterServer['memberList'],
  } as Partial<ClusterServer> as ClusterServer);
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    );
  });
  return Object.assign(state, { address: `127.0.0.1:${port}`, stop: () => server.forceShutdown() });
}
