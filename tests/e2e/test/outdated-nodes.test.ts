// 0.14.0 is too old for a rolling upgrade. Whichever node starts beside the other release is refused.

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterEach, describe, expect, it } from '@jest/globals';
import { EtcdServer, etcdInstalled } from '@robustmq/meta-raft/testing';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, resume } from '../src/clients.js';
import { launcherOf, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { leaveSession, publish } from '../src/queued-traffic.js';
import { PLAINTEXT, runCommand, type ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const SETTINGS = { ...PLAINTEXT, 'mqtt.cluster.drain_delay': '0s' };
const launcher = launcherOf('b8b43a8c') ?? '';
const OLD = { launcher };
const SECRET = 'a-secret-of-this-test-0123456789-abcdefgh';
const env = { ROBUSTMQ_GRPC__SECRET: SECRET };
const TIMEOUT_MS = 180_000;
const ADVICE = /runs release 0\.14\.0, .* Upgrade all nodes to 0\.15\.0 first, or stop all nodes/;

afterEach(cleanUp);

async function expectRefusal(server: ServerProcess, code: number, advice: RegExp): Promise<void> {
  expect({ ...(await server.exited), log: server.transcript() }).toMatchObject({
    code,
    log: expect.stringMatching(advice),
  });
}

const expectNewNodeRefused = (server: ServerProcess) => expectRefusal(server, 78, ADVICE);
const expectOldNodeRefused = (server: ServerProcess) =>
  expectRefusal(server, 69, /runs release 0\.14\.0, .* Upgrade node \d, and keep its node_id/);

async function membersOf(cluster: ServingTogether): Promise<string> {
  return (await runCommand(['members', 'list', '--json', '--data-path', cluster.pathOf(1)], OLD)).stdout;
}

(launcher ? describe : describe.skip)('beside running nodes of 0.14.0', () => {
  it(
    'an upgraded node is refused in every role, and 0.14.0 runs on its directory again',
    async () => {
      await using cluster = await ServingTogether.prepare([...NODES, 4]);
      const peers = NODES;
      await Promise.all(NODES.map((node) => cluster.run(node, SETTINGS, { ...OLD, peers })));
      await untilReplicated(cluster.http.values());
      await using load = await CheckedLoad.start(cluster.addresses.slice(0, 2), 1, LIGHT);
      await cluster.end(3, 'SIGTERM');
      await expectNewNodeRefused(cluster.launch(3, SETTINGS, { peers }));
      await expectNewNodeRefused(cluster.launch(4, PLAINTEXT, { app: 'broker-only', peers }));
      await cluster.run(3, SETTINGS, { ...OLD, peers });
      await untilUpdated(cluster.http.get(3) ?? '', cluster.http.values());
      await load.allGoOn();
      expect((await load.end()).faults).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    '`config check`, which precedes the restart in a package upgrade, fails only for a node that has a peer',
    async () => {
      await using cluster = await ServingTogether.prepare([1, 2]);
      const join = cluster.grpcOf(1);
      const check = (node: number) => runCommand(['config', 'check', '--data-path', cluster.pathOf(node)], { env });
      await cluster.run(1, { join }, { ...OLD, peers: 'join', env, args: ['--bootstrap'] });
      expect(await check(1)).toMatchObject({ code: 0 });
      await cluster.run(2, { join, roles: 'journal' }, { ...OLD, peers: 'join', env });
      for (const node of [1, 2])
        expect(await check(node)).toMatchObject({ code: 78, stderr: expect.stringMatching(ADVICE) });
    },
    TIMEOUT_MS,
  );

  it.each(['robust-server', 'meta-only'] as const)(
    'a new member that runs %s is refused before it gets a vote',
    async (app) => {
      await using cluster = await ServingTogether.prepare([1, 2]);
      await cluster.run(1, {}, { ...OLD, peers: [1] });
      const add = ['members', 'add', '2', cluster.grpcOf(2), '--data-path', cluster.pathOf(1)];
      expect(await runCommand(add, OLD)).toMatchObject({ code: 0 });
      await expectNewNodeRefused(cluster.launch(2, { ...PLAINTEXT, 'meta.join': 'true' }, { app }));
      expect(await membersOf(cluster)).toContain('learner');
      await publish(cluster.urlOf(1), 'valve', ['still served']);
    },
    TIMEOUT_MS,
  );

  it(
    'an embedded node is refused',
    async () => {
      await using cluster = await ServingTogether.prepare([1, 2]);
      await cluster.run(1, {}, { ...OLD, peers: [1], env });
      const peers = { 1: cluster.grpcOf(1), 2: cluster.grpcOf(2) };
      const options = { nodeId: 2, peers, join: true, secret: SECRET, peerTls: false, directory: cluster.pathOf(2) };
      const program = fileURLToPath(new URL('../embedded-instance.mjs', import.meta.url));
      await expect(promisify(execFile)(process.execPath, [program, JSON.stringify(options)])).rejects.toThrow(ADVICE);
    },
    TIMEOUT_MS,
  );

  it(
    'a node with `join` is refused before it gets an id',
    async () => {
      await using cluster = await ServingTogether.prepare([1, 2]);
      const join = cluster.grpcOf(1);
      await cluster.run(1, { join }, { ...OLD, peers: 'join', env, args: ['--bootstrap'] });
      await expectNewNodeRefused(cluster.launch(2, { join }, { peers: 'join', env }));
      const { stdout } = await runCommand(['nodes', 'list', '--json', '--data-path', cluster.pathOf(1)], {
        ...OLD,
        env,
      });
      expect(stdout).toContain(cluster.grpcOf(1));
      expect(stdout).not.toContain(cluster.grpcOf(2));
    },
    TIMEOUT_MS,
  );
});

(launcher ? it : it.skip)(
  'a node of 0.14.0 is stopped in every role beside current nodes, and joins once it is upgraded',
  async () => {
    await using cluster = await ServingTogether.prepare(NODES);
    await Promise.all(NODES.map((node) => cluster.run(node, SETTINGS, OLD)));
    await untilReplicated(cluster.http.values());
    await cluster.killAll();
    await Promise.all([1, 2].map((node) => cluster.run(node, SETTINGS)));
    await using load = await CheckedLoad.start(cluster.addresses.slice(0, 2), 1, LIGHT);
    const { reconnects } = load;
    for (const roles of ['meta,journal,broker', 'meta,journal']) {
      await expectOldNodeRefused(cluster.launch(3, { ...SETTINGS, roles }, OLD));
      await load.allGoOn();
    }
    await cluster.run(3, SETTINGS);
    await untilUpdated(cluster.http.get(3) ?? '', cluster.http.values());
    await load.allGoOn();
    expect(load.reconnects).toEqual(reconnects);
    expect((await load.end()).faults).toEqual([]);
  },
  TIMEOUT_MS,
);

(launcher && etcdInstalled('outdated nodes with etcd') ? it : it.skip)(
  'with etcd, each release is refused beside the other, but not after kill -9 of all nodes',
  async () => {
    const etcd = await EtcdServer.start();
    await using _etcd = { [Symbol.asyncDispose]: () => etcd.close() };
    await using cluster = await ServingTogether.prepare(NODES);
    const set = {
      ...SETTINGS,
      'meta.backend': 'etcd',
      'meta.etcd.endpoints': etcd.address,
      'journal.replication_factor': '3',
    };
    const peers: number[] = [];
    await Promise.all(NODES.map((node) => cluster.run(node, set, { ...OLD, peers })));
    await leaveSession(cluster.urlOf(1), 'dashboard', 'valve');
    await publish(cluster.urlOf(2), 'valve', ['before']);
    await untilReplicated(cluster.http.values());
    await cluster.end(3, 'SIGKILL');
    await expectNewNodeRefused(cluster.launch(3, set, { peers }));

    await cluster.killAll();
    await Promise.all([1, 2].map((node) => cluster.run(node, set, { peers })));
    await expectOldNodeRefused(cluster.launch(3, set, { ...OLD, peers }));
    await publish(cluster.urlOf(2), 'valve', ['after']);
    const { until } = await resume(cluster.urlOf(1));
    expect(await until((payloads) => payloads.includes('after'))).toEqual(['before', 'after']);
  },
  TIMEOUT_MS,
);
