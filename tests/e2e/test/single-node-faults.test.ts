// Faults on one of three active-active nodes while clients run: a full disk, a wrong clock, a pause, and foreign
// processes that try to join. No acknowledged message is lost, and both sides log the cause.

import { rmSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { cleanUp, cleanups } from '../src/clients.js';
import { freePort, repositoryRoot, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { canMount, fill, freeze, mountFreezable, mountSmall, thaw, unmount } from '../src/small-disk.js';
import { SteadyFeed } from '../src/steady-feed.js';

afterEach(cleanUp);

const NODES = [1, 2, 3];
const canFill = canMount();
if (!canFill) process.stderr.write('skipped: a full disk, because no file system can be mounted here\n');

async function prepare(): Promise<ServingTogether> {
  const cluster = await ServingTogether.prepare(NODES);
  cleanups.push(async () => cluster[Symbol.asyncDispose]());
  return cluster;
}

/** Resolves when each of the nodes has logged a matching line. */
async function said(cluster: ServingTogether, nodes: readonly number[], what: RegExp): Promise<void> {
  await Promise.all(nodes.map((node) => cluster.serverOf(node).waitFor((line) => what.test(JSON.stringify(line)))));
}

/** Resolves when any of the nodes has logged a matching line. */
async function saidByOne(cluster: ServingTogether, nodes: readonly number[], what: RegExp): Promise<void> {
  await Promise.any(nodes.map((node) => said(cluster, [node], what)));
}

(canFill ? it : it.skip)(
  'a full disk: the peers take over its writes',
  async () => {
    const cluster = await prepare();
    await mkdir(cluster.pathOf(3));
    mountSmall(cluster.pathOf(3), 160);
    cleanups.push(async () => unmount(cluster.pathOf(3)));
    const set = { 'journal.disk_reserve_bytes': '10000000', 'meta.disk_reserve_bytes': '1000000' };
    await Promise.all(NODES.map((node) => cluster.run(node, set)));
    const feed = await SteadyFeed.start(cluster.addresses);

    const filler = join(cluster.pathOf(3), 'filler');
    fill(filler);
    // Either the periodic check or a flush notices the full disk first, and only the first reason is logged.
    await said(cluster, [3], /journal is read-only: (.* has \d+ MiB left, and \d+ MiB are kept in reserve|segment)/);
    await said(
      cluster,
      [1, 2],
      /"otherNode":3.*the disk of a peer is full: nodes with free space take over its writes/,
    );
    await feed.goesOn();
    rmSync(filler);
    await said(cluster, [3], /journal is writable again/);
    await feed.endsWhole();
  },
  180_000,
);

(canFill ? it : it.skip)(
  'a disk that hangs: the peers take over its writes',
  async () => {
    const cluster = await prepare();
    const disk = `${cluster.pathOf(3)}-disk`;
    const directory = join(disk, 'journal');
    await mkdir(disk);
    mountFreezable(disk);
    cleanups.push(async () => {
      thaw(disk);
      unmount(disk);
    });
    await mkdir(directory);
    await Promise.all(NODES.map((node) => cluster.run(node, node === 3 ? { 'journal.data_dirs': directory } : {})));
    const feed = await SteadyFeed.start(cluster.addresses);

    freeze(disk);
    await said(cluster, [3], /the journal disk is hung: a write that started at .* has not completed; check the disk/);
    await said(
      cluster,
      [1, 2],
      /"otherNode":3.*the disk of a peer is hung or was hung recently: other nodes take over its writes/,
    );
    await feed.goesOn();
    thaw(disk);
    await said(cluster, [3], /the journal disk is responding again/);
    await feed.endsWhole();
  },
  180_000,
);

it('a clock that is an hour ahead', async () => {
  const anHourAhead = `const Real = Date;
    const now = () => Real.now() + 3_600_000;
    globalThis.Date = class extends Real {
      constructor(...given) { super(...(given.length === 0 ? [now()] : given)); }
      static now() { return now(); }
    };`;
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(anHourAhead)}` };
  const cluster = await prepare();
  await Promise.all(NODES.map((node) => cluster.run(node, {}, node === 3 ? { env } : {})));
  const feed = await SteadyFeed.start(cluster.addresses);
  const differs = 'the clock of a peer differs from that of this node';
  await said(cluster, [1, 2], new RegExp(`"otherNode":3,"secondsAhead":3[56]\\d\\d,.*${differs}`));
  for (const other of [1, 2])
    await said(cluster, [3], new RegExp(`"otherNode":${other},"secondsAhead":-3[56]\\d\\d,.*${differs}`));
  expect(await (await fetch(`http://${cluster.http.get(1)}/health/ready`)).text()).toMatch(
    /clock of node 3 is 3[56]\d\d s ahead/,
  );
  await feed.goesOn();
  await feed.endsWhole();
}, 180_000);

describe('identical nodes', () => {
  const secret = { 'grpc.secret': 'the secret of this cluster' };
  let cluster: ServingTogether;
  beforeAll(async () => {
    cluster = await ServingTogether.start(NODES, secret);
  });
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  it('a node that pauses, and resumes after its peers have taken over', async () => {
    const feed = await SteadyFeed.start(cluster.addresses);
    cluster.serverOf(3).signal('SIGSTOP');
    await saidByOne(cluster, [1, 2], /a broker has stopped or is partitioned: its sessions are taken over/);
    await feed.goesOn();
    cluster.serverOf(3).signal('SIGCONT');
    await said(cluster, [3], /its peers have taken over from this broker/);
    await said(cluster, [3], /this node serves clients again/);
    await feed.goesOn();
    await feed.endsWhole();
  }, 180_000);

  it('foreign processes are rejected, and both they and the cluster log the reason', async () => {
    const feed = await SteadyFeed.start(cluster.addresses);
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-strangers-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true }));
    const turnsAway = async (node: number, stranger: Stranger) => {
      const address = `127.0.0.1:${await freePort()}`;
      const joins = node > NODES.length ? { 'meta.join': 'true', [`meta.peers.${node}`]: address } : {};
      const own = { node_id: String(node), 'grpc.bind': address, 'mqtt.cluster.bind': '127.0.0.1:0' };
      const server = new ServerProcess({
        dataPath: join(directory, String(node)),
        ...(stranger.launcher === undefined ? {} : { launcher: stranger.launcher }),
        set: { ...cluster.peers, ...secret, ...joins, ...own, ...stranger.set },
      });
      cleanups.push(() => server.end('SIGKILL'));
      const isTold = server
        .waitFor((line) => stranger.told.test(JSON.stringify(line)))
        .catch(() => {
          expect(server.text).toMatch(stranger.told); // it has exited
        });
      await Promise.all([isTold, saidByOne(cluster, NODES, stranger.said)]);
      await server.end('SIGKILL');
    };
    const wrongPeer = /expects node 1 at the address of node 2: correct its list of peers/;
    await Promise.all([
      turnsAway(3, {
        told: /Node 3 has a different data directory .* give this node its own node_id/,
        said: /"caller":3.*rejected a node with an empty directory that tried to bootstrap/,
      }),
      turnsAway(4, {
        set: { 'grpc.secret': 'the secret of another one' },
        told: /the shared secret is wrong: grpc.secret must be the same on every node/,
        said: /the shared secret is wrong.*rejected an unauthenticated gRPC call/,
      }),
      turnsAway(5, {
        set: { cluster_name: 'elsewhere' },
        told: /to join cluster "elsewhere", but this is cluster "robustmq"/,
        said: /to join cluster .*elsewhere.*rejected a request to join the cluster/,
      }),
      turnsAway(6, { set: { 'meta.peers.1': cluster.grpcOf(2) }, told: wrongPeer, said: wrongPeer }),
    ]);
    const tooOld = /speaks protocol 1, this node 2: run the same version on both/;
    await turnsAway(7, { launcher: await earlierVersion(directory), told: tooOld, said: tooOld });
    await feed.goesOn();
    await feed.endsWhole();
  }, 180_000);
});

interface Stranger {
  readonly launcher?: string;
  readonly set?: Readonly<Record<string, string>>;
  /** The error that the foreign process receives, and the message that a cluster node logs. */
  readonly told: RegExp;
  readonly said: RegExp;
}

/** Creates a copy of the build that uses the previous protocol version. Resolves with its launcher. */
async function earlierVersion(directory: string): Promise<string> {
  const home = join(directory, 'earlier');
  await cp(join(repositoryRoot, 'apps/robust-server/dist'), home, { recursive: true });
  const bundle = join(home, 'robust-server.mjs');
  const program = await readFile(bundle, 'utf8');
  const earlier = program.replace(/\b(PROTOCOL\d*)=2\b/, '$1=1');
  expect(earlier).not.toBe(program);
  await writeFile(bundle, earlier);
  return join(home, 'bin/robust-server');
}
