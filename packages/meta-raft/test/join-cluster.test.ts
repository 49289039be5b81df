// Tests which responses make a joining node give up, and which make it retry.

import { Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { toRpcFailure } from '../src/client/rpc-status.js';
import { MetaError, type MetaErrorCode } from '../src/errors.js';
import { type ClusterServer, ClusterService } from '../src/gen/etcdserverpb/rpc.js';
import { plainText } from '../src/rpc-credentials.js';
import { joinCluster } from '../src/service/join-cluster.js';

const servers: Server[] = [];

afterEach(() => {
  for (const server of servers.splice(0)) server.forceShutdown();
});

/** A member that rejects successive calls with the given codes, and then admits the node. */
async function member(...refusals: readonly MetaErrorCode[]): Promise<string> {
  const left = [...refusals];
  const header = { clusterId: '7', memberId: '1', revision: 0, raftTerm: 1 };
  const cluster = {
    memberAdd: (_call, answer) => {
      const code = left.shift();
      if (code === undefined) answer(null, { header, members: [], member: undefined });
      else answer(toRpcFailure(new MetaError(code, `The member says ${code}.`)));
    },
  } satisfies Pick<ClusterServer, 'memberAdd'>;
  return listen((server) => server.addService(ClusterService, cluster));
}

async function listen(prepare: (server: Server) => void): Promise<string> {
  const server = new Server();
  servers.push(server);
  prepare(server);
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, at) =>
      error ? reject(error) : resolve(at),
    );
  });
  return `127.0.0.1:${port}`;
}

const join = (members: readonly string[], timeoutMs = 20_000) =>
  joinCluster({
    node: 4,
    cluster: 'c',
    address: '127.0.0.1:1',
    members,
    incarnation: 'a',
    credentials: plainText(),
    secret: undefined,
    clock: systemClock,
    logger: nullLogger,
    timeoutMs,
    signal: undefined,
  });

it('a node keeps trying if a member is stopping, has no services yet, or is itself waiting', async () => {
  const withoutServices = await listen(() => {});
  const members = [withoutServices, await member('CLOSED', 'UNAVAILABLE')];
  expect(await join(members)).toMatchObject({ clusterId: '7' });
});

it('a node fails if no address is a member, or a member rejects it permanently', async () => {
  await expect(join([await listen(() => {})])).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  await expect(join([await member('REMOVED'), await member()])).rejects.toMatchObject({ code: 'REMOVED' });
});

it('a node that times out while joining reports the last error', async () => {
  const refused = join([await member('UNAVAILABLE', 'UNAVAILABLE')], 400);
  await expect(refused).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.stringMatching(/must be running and reachable\. Last error: The member says UNAVAILABLE/),
  });
});
