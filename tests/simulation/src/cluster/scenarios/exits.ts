// A transient failure never ends the process of a node. cluster-node.ts reports an exit as a violation.

import { bridgeSettings, startBridgeTarget, startScraping } from '../bridges.js';
import { times } from '../cluster.js';
import { type ClusterNode, lastWords } from '../cluster-node.js';
import { form } from '../healing.js';
import { type Scenario, type Stage, WAIT_MS_MAX } from './stage.js';

/** More than twice the default of `start.deadline`. */
const OUTAGE_MS = 140_000;

/** Calls `act` once, as soon as the running server of the node logs the text. */
function onLog({ server }: ClusterNode, text: string, act: () => void): void {
  if (server === undefined) throw new Error('the node has not started');
  const { onLine } = server;
  server.onLine = (line) => {
    onLine?.(line);
    if (!line.includes(text)) return;
    server.onLine = onLine;
    act();
  };
}

async function expectWaiting({ run }: Stage, node: ClusterNode, reason: RegExp): Promise<void> {
  const health = await node.health();
  const what = `${node.name} is not ready, and reports ${reason}: ${JSON.stringify(health)}`;
  await run.expect(what, () => health?.status !== 'ready' && reason.test(JSON.stringify(health)));
}

/** Both peers of a restarting voter stall, as soon as it has logged the text. */
const quorumStallsAfter =
  (text: string): Scenario =>
  async (stage) => {
    const { run } = stage;
    const { cluster } = stage.install({ ids: 'explicit' });
    await form(cluster);
    const node = cluster.node(1);
    node.restart('power cut');
    const stalled = new Promise<void>((resolve) =>
      onLog(node, text, () => {
        for (const other of cluster.othersThan(node)) other.server?.pause(OUTAGE_MS);
        resolve();
      }),
    );
    await run.within(WAIT_MS_MAX, stalled);
    await run.pause(OUTAGE_MS - 10_000);
    await expectWaiting(stage, node, /metadata/);
    await run.expect('it serves', () => node.isReady(), 2 * WAIT_MS_MAX);
    await run.expect('it is scraped', async () => (await node.getText('/metrics'))?.includes('journal_') === true);
  };

export const EXITS: Readonly<Record<string, Scenario>> = {
  /** One node dies, and a second one stalls while the sessions are taken over. */
  'scrape-without-a-quorum': async (stage) => {
    const { run } = stage;
    const { cluster } = stage.install({ settings: bridgeSettings(['a', 'b', 'c', 'd', 'e', 'f']) });
    startBridgeTarget(cluster);
    await form(cluster);
    await run.pause(10_000);
    const bridgesOf = async (node: ClusterNode) =>
      (await node.getText('/metrics'))?.match(/^bridge_connected\S* 1/gm)?.length ?? 0;
    const counted = await Promise.all(cluster.nodes.map(async (node) => ({ node, count: await bridgesOf(node) })));
    const [scraped, stalled, killed] = counted.sort((a, b) => a.count - b.count);
    if (!scraped || !stalled || !killed?.count) throw new Error('no bridge has connected');
    startScraping(cluster, 500);
    onLog(scraped.node, 'its sessions are taken over', () => stalled.node.server?.pause(30_000));
    const start = killed.node.hold('SIGKILL');
    await run.pause(WAIT_MS_MAX);
    start();
    await form(cluster);
  },

  /** A voter restarts its broker while the only journal stalls. */
  'broker-restart-without-storage': async (stage) => {
    const { run } = stage;
    const { cluster } = stage.install({
      nodes: [...times(2, 'meta', 'broker'), ['meta', 'journal']],
      ids: 'explicit',
      settings: { 'journal.replication_factor': 1 },
    });
    const [first, second, journal] = [cluster.node(1), cluster.node(2), cluster.node(3)];
    for (const node of cluster.nodes) node.start();
    await run.expect('the brokers serve', async () => (await first.isReady()) && second.isReady(), WAIT_MS_MAX);
    first.server?.pause(20_000);
    await run.pause(20_000);
    journal.server?.pause(OUTAGE_MS);
    await run.pause(OUTAGE_MS - 10_000);
    await expectWaiting(stage, first, /journal|storage/);
    await run.expect('its broker serves again', () => first.isReady(), WAIT_MS_MAX);
  },

  'quorum-stalls-during-start': quorumStallsAfter('(admission) done'),
  'quorum-stalls-after-recovery': quorumStallsAfter('journal is ready'),
  'quorum-stalls-before-readiness': quorumStallsAfter('(broker) done'),

  /** After a power cut, a voter and a broker return long before the quorum. */
  'voter-starts-alone': async (stage) => {
    const { run } = stage;
    const { cluster } = stage.install({
      nodes: [...times(3, 'meta', 'journal', 'broker'), ['broker']],
      ids: 'explicit',
    });
    await form(cluster);
    const early = [cluster.node(1), cluster.node(4)];
    const starts = cluster.othersThan(...early).map((node) => node.hold('power cut'));
    for (const node of early) node.restart('power cut');
    await run.pause(OUTAGE_MS);
    for (const node of early) await expectWaiting(stage, node, /waiting for node 2/);
    for (const start of starts) start();
    await form(cluster);
  },

  /** A wrong address looks like an absent peer. */
  'first-start-without-peers': async ({ run, install }) => {
    const node = install({ ids: 'explicit' }).cluster.node(1);
    node.start();
    const { server } = node;
    await run.expect('it exits', () => server?.exit === 69, 2 * WAIT_MS_MAX);
    await run.expect('it names its peers', () => /node2/.test(lastWords(server)));
  },
};
