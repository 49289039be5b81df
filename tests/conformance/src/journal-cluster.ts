// Three built nodes with metadata and journal, on real sockets and disks, and a journal client in this process.

import { CLUSTER_ACCESS } from '@robustmq/e2e/server-process';
import type { ServingTogether } from '@robustmq/e2e/serving-together';
import { RemoteShardStorage } from '@robustmq/journal-engine/client';
import { connectMeta, type MetaClient } from '@robustmq/meta-raft/client';
import { listNodes } from '@robustmq/node-runtime';

export const JOURNAL_NODES = [1, 2, 3] as const;
export const JOURNAL_ROLES = { roles: 'meta,journal' };

export interface JournalClient {
  readonly meta: MetaClient;
  readonly storage: RemoteShardStorage;
  close(): Promise<void>;
}

export async function connectJournal(cluster: ServingTogether): Promise<JournalClient> {
  const meta = connectMeta({ endpoints: JOURNAL_NODES.map((node) => cluster.grpcOf(node)), ...CLUSTER_ACCESS });
  const findNodes = async () => {
    const nodes = await listNodes(meta);
    return nodes.flatMap(({ nodeId: node, addresses: { grpc: address = '' } }) => [{ node, address }]);
  };
  const storage = await RemoteShardStorage.open({ clusterName: 'robustmq', ...CLUSTER_ACCESS }, { meta, findNodes });
  return {
    meta,
    storage,
    close: async () => {
      await storage.close();
      await meta.close();
    },
  };
}
