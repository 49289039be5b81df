import { Server, ServerCredentials } from '@grpc/grpc-js';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { connectMeta } from '../src/client/connect-meta.js';
import { DEFAULT_REQUEST_LIMITS } from '../src/client/connect-options.js';
import { MetaProposalServiceService } from '../src/gen/robustmq/raft/v1/proposal.js';
import { createMemoryMeta } from '../src/memory/memory-meta.js';
import { MemoryStateAccess } from '../src/memory/memory-state-access.js';
import { mountEtcdServices } from '../src/service/mount-etcd-services.js';
import { ProposalCounters } from '../src/service/proposal-handler-interface.js';
import { createProposalService } from '../src/service/proposal-service.js';
import { type ContractSubject, describeMetaClient } from './meta-client-contract.js';

describeMetaClient('memory', async (): Promise<ContractSubject> => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  return {
    client: meta,
    other: meta.connect(),
    advance: (byMs) => clock.advanceAndSettle(byMs),
    compact: (revision) => meta.compact(revision),
    close: () => meta.close(),
  };
});

async function overGrpc(writes: 'calls' | 'streams'): Promise<ContractSubject> {
  const clock = new ManualClock();
  const access = new MemoryStateAccess(clock);
  const server = new Server();
  mountEtcdServices(
    {
      access,
      stamp: () => ({ clusterId: '14841639068965178418', memberId: 1, term: 1 }),
      view: () => ({
        clusterId: '14841639068965178418',
        memberId: 1,
        term: 1,
        leader: 1,
        commitIndex: 1,
        appliedIndex: 1,
        members: [],
        shortMembers: [],
      }),
      transferLeadership: async () => {},
      limits: DEFAULT_REQUEST_LIMITS,
      clock,
      prng: createPrng(1),
    },
    (definition, implementation) => server.addService(definition, implementation),
  );
  if (writes === 'streams') {
    const service = createProposalService({
      target: () => access,
      leader: () => undefined,
      limits: DEFAULT_REQUEST_LIMITS,
      window: { proposalsMax: 3, bytesMax: 1000 },
      measure: new ProposalCounters(),
    });
    server.addService(MetaProposalServiceService, service);
  }
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    );
  });
  const connect = () => connectMeta({ endpoints: [`127.0.0.1:${port}`] });
  const [client, other] = [connect(), connect()];
  return {
    client,
    other,
    advance: (byMs) => clock.advanceAndSettle(byMs),
    compact: async (revision) => {
      await access.propose({ body: { kind: 'compact', revision } });
    },
    close: async () => {
      await client.close();
      await other.close();
      server.forceShutdown();
      access.close();
    },
  };
}

describeMetaClient('gRPC over a state without Raft', () => overGrpc('calls'));

describeMetaClient('streamed proposals to a state without Raft', () => overGrpc('streams'));
