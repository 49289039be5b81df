// Runs the client contract against a real etcd.

import { setTimeout as realTime } from 'node:timers/promises';
import { credentials } from '@grpc/grpc-js';
import { describe } from '@jest/globals';
import { connectEtcd } from '../src/client/connect-etcd.js';
import type { ConnectEtcdOptions } from '../src/client/connect-options.js';
import { KVClient } from '../src/gen/etcdserverpb/rpc.js';
import { EtcdServer, etcdInstalled } from '../src/testing/etcd-server.js';
import { type ContractSubject, describeMetaClient } from './meta-client-contract.js';

const installed = etcdInstalled('the metadata contract on a real etcd');

async function compact(address: string, revision: number): Promise<void> {
  const kv = new KVClient(address, credentials.createInsecure());
  await new Promise<void>((resolve, reject) =>
    kv.compact({ revision, physical: false }, (error) => (error ? reject(error) : resolve())),
  );
  kv.close();
}

async function subject(more: Partial<ConnectEtcdOptions>): Promise<ContractSubject> {
  const etcd = await EtcdServer.start();
  const connect = () => connectEtcd({ endpoints: [`http://${etcd.address}`], ...more });
  const [client, other] = [connect(), connect()];
  return {
    client,
    other,
    advance: (byMs) => realTime(byMs), // etcd uses its own clock
    compact: (revision) => compact(etcd.address, revision),
    close: async () => {
      await client.close();
      await other.close();
      await etcd.close();
    },
  };
}

(installed ? describe : describe.skip)('etcd', () => {
  describeMetaClient('a real etcd', () => subject({}));
  describeMetaClient('a namespace of a real etcd', () => subject({ namespace: 'robustmq/ünïcødé/' }));
});
