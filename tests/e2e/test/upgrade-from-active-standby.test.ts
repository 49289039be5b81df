// A rolling upgrade of three active-standby nodes from an earlier version to the built server, on the same data
// directories and under load from stock clients. The first node is rolled back and upgraded again. Once all nodes are
// upgraded, a rollback is impossible. If build-earlier.mjs cannot build the earlier version, this test is skipped with
// a notice.

import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT, outcomeOf } from '../src/checked-load.js';
import { cleanUp, cleanups, connect, connectToAny, DASHBOARD, resume } from '../src/clients.js';
import { launcherOf, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { freePort, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
/** A node that shuts down disconnects its clients at once. */
const AT_ONCE = { 'mqtt.cluster.drain_delay_seconds': '0' };
/** The release whose clusters and data must keep working. */
const EARLIER = '5789f08';

const launcher = launcherOf(EARLIER) ?? '';

afterEach(cleanUp);

interface EarlierNode {
  readonly node: number;
  readonly server: ServerProcess;
}

function firstToServe(nodes: readonly EarlierNode[]): Promise<EarlierNode> {
  return Promise.any(nodes.map((one) => one.server.ready().then(() => one)));
}

/** Exit code of a start that failed for a transient reason; a service manager starts the program again. */
const UNAVAILABLE = 69;
const STARTS_MAX = 4;

/**
 * Starts the nodes until one of them exits for good, kills the others and returns that one. While the journal still
 * takes over shards, the earlier broker may give up before it has read a session.
 */
async function firstToRefuse(start: () => readonly EarlierNode[]): Promise<ServerProcess> {
  for (let starts = 1; ; starts++) {
    const servers = start().map(({ server }) => server);
    const first = await Promise.any(servers.map((server) => server.exited.then(() => server)));
    await Promise.all(servers.map((server) => server.end('SIGKILL'))); // a lone node has no metadata quorum
    if ((await first.exited).code !== UNAVAILABLE || starts === STARTS_MAX) return first;
  }
}

(launcher === '' ? it.skip : it)(
  'a rolling upgrade with a rollback loses no message, and all nodes serve afterwards',
  async () => {
    const cluster = await ServingTogether.prepare(NODES);
    cleanups.push(() => cluster[Symbol.asyncDispose]());
    const http = new Map<number, string>();
    for (const node of NODES) http.set(node, `127.0.0.1:${await freePort()}`);
    const startEarlier = (node: number): EarlierNode => {
      const set = {
        node_id: `${node}`,
        'grpc.bind': cluster.grpcOf(node),
        'mqtt.listeners.tcp.bind': cluster.mqtt.get(node) ?? '',
        'http.bind': http.get(node) ?? '',
        ...cluster.peers,
      };
      const server = new ServerProcess({ launcher, dataPath: cluster.pathOf(node), set });
      cleanups.push(() => server.end('SIGKILL'));
      return { node, server };
    };
    const all = NODES.map(startEarlier);
    const serving = await firstToServe(all);
    const [first, second] = all.filter((one) => one !== serving);
    if (!first || !second) throw new Error('two nodes are to stand by');

    const away = await connect(cluster.urlOf(serving.node), DASHBOARD);
    await away.subscribeAsync('plant/#', { qos: 2 });
    await away.endAsync();
    const waiting: string[] = [];
    const leaveMessage = async (payload: string) => {
      const client = await connectToAny(cluster.addresses, {});
      for (const qos of [1, 2] as const)
        for (let attempt = 1, outcome = ''; outcome !== 'acknowledged'; attempt++) {
          const text = `${payload}, QoS ${qos}, attempt ${attempt}`;
          outcome = await client.publishAsync('plant/press', text, { qos }).then(() => 'acknowledged', outcomeOf);
          if (outcome === 'acknowledged') waiting.push(text);
        }
      await client.endAsync();
    };
    await leaveMessage('before');
    await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
    await load.allGoOn();

    const update = async ({ node, server }: EarlierNode) => {
      await server.end('SIGTERM');
      // The upgraded node is a standby, and can be rolled back.
      cluster.run(node, { ...AT_ONCE, 'http.bind': http.get(node) ?? '' }).catch(() => {});
      await load.allGoOn();
      await leaveMessage(`${waiting.length} after the update of node ${node}`);
      await untilUpdated(http.get(node) ?? '', http.values());
    };
    await update(first);
    await cluster.end(first.node, 'SIGTERM');
    const putBack = startEarlier(first.node);
    await putBack.server.waitFor(({ msg }) => msg.includes('stands by'));
    await load.allGoOn();
    await untilReplicated(http.values());
    const next = firstToServe([putBack, second]);
    await update(serving); // a node of the earlier version takes over
    const last = await next;
    await update(last === second ? putBack : second);
    await update(last);

    await Promise.all(NODES.map((node) => cluster.serverOf(node).ready()));
    for (const node of NODES) await connect(cluster.urlOf(node), { reconnectPeriod: 0 });
    expect((await load.end()).faults).toEqual([]);

    // From here on, the earlier server refuses to start and changes nothing. All nodes start, because its broker gives
    // up before it reads a session if a shard waits for a node that is down.
    await Promise.all(NODES.map((node) => cluster.end(node, 'SIGTERM')));
    const refusing = await firstToRefuse(() => NODES.map(startEarlier));
    expect(refusing.text).toMatch(/the session of client "dashboard" cannot be read from meta/);
    expect(await refusing.exited).toEqual({ code: 1, signal: null });
    await Promise.all(NODES.map((node) => cluster.run(node)));
    const back = await resume(cluster.urlOf(2));
    const found = await back.until((got) => waiting.every((text) => got.includes(text)));
    expect(new Set(found).size).toBe(found.length);
  },
  360_000,
);
