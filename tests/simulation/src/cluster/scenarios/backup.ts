// A slow backup under traffic and faults. Then all machines are lost, the backup is restored, and the clients resume.
// backup-history.ts has the invariants.

import { at } from '@robustmq/stdx/at';
import type { Prng } from '@robustmq/stdx/prng';
import type { ClientPlan } from '../../brokers/sim-client.js';
import { BackupHistory } from '../backup-history.js';
import { ALL_ROLES, IDENTICAL, type Layout } from '../cluster.js';
import { DATA_PATH } from '../cluster-node.js';
import { configurationOf } from '../configuration.js';
import { form, heal } from '../healing.js';
import { BACKUP_PATH, backUp, resumeAfterRestore } from '../operator.js';
import { Directory, type Inode } from '../runtime/file-system.js';
import type { SimProcess } from '../runtime/machine.js';
import { clientPlan } from '../traffic.js';
import { type Scenario, WAIT_MS_MAX } from './stage.js';

/** The backup runs for so long at a time. Its pauses let trims, due messages and session moves overtake it. */
const SLICE_MS = 1;
const PAUSES_MS = [5, 50, 150];

function drawPlans(prng: Prng): ClientPlan[] {
  const publisher = (name: string) =>
    clientPlan(name, {
      topics: [`t/${name}/a`, `t/${name}/a`, `t/${name}/b`, `later/${name}`],
      publishMs: prng.pick([60, 200]),
      answerMs: prng.pick([5, 200]),
    });
  const all = ['t/#', 'later/#'].map((filter) => ({ filter, qos: 2 as const }));
  return [
    clientPlan('all', { filters: all, stayMs: 5_000 }),
    clientPlan('slow', { filters: all, answerMs: 50 }),
    clientPlan('worker', { filters: [{ filter: 't/pub0/#', qos: 1, group: 'g' }] }),
    ...['pub0', 'pub1', 'latepub'].map(publisher),
    clientPlan('late', { filters: all }),
  ];
}

const backUpAndRestore =
  (nodes: Layout['nodes']): Scenario =>
  async (stage) => {
    const { run, prng } = stage;
    const parts = stage.install({ nodes, ids: nodes.length === 1 ? 'explicit' : 'join' }, { restores: true });
    const { cluster, traffic, nemesis } = parts;
    const tolerated = nodes.length === 1 ? 0 : 1;
    const plans = drawPlans(prng);
    await form(cluster, tolerated);
    await traffic.start(plans.slice(0, -2));
    await run.pause(prng.between(1_000, 4_000));
    if (nodes.length > 1) await configurationOf(cluster).apply(cluster.node(2));
    // An offline subscriber prevents trimming, so every other seed has none.
    const offlineChance = prng.pick([0, 0.4]);
    for (const client of traffic.clients.filter(() => prng.chance(offlineChance))) traffic.takeOffline(client);
    for (const plan of plans.slice(-2)) traffic.add(plan); // these create their sessions during the backup

    const node = cluster.node(1);
    const { disk } = node.machine;
    /** The files at the moment when a manifest first appeared. The command may be killed at any later time. */
    let published: Inode | undefined;
    const notePublished = () => {
      const files = disk.find(BACKUP_PATH);
      if (files instanceof Directory && [...files.entries.keys()].some((name) => name.endsWith('.json')))
        published ??= disk.copyOf(files);
    };
    const meanPauseMs = prng.pick(PAUSES_MS);
    const slowDown = async (command: SimProcess) => {
      for (; command.isRunning; notePublished()) {
        const pauseMs = -Math.log(1 - prng.next()) * meanPauseMs;
        command.pause(pauseMs);
        await run.pause(pauseMs + SLICE_MS);
      }
    };
    const interrupt = async () => {
      await run.pause(prng.between(0, 3_000));
      if (prng.chance(0.4))
        await nemesis.inject(prng.pick(['crash', 'shutdown']), at(cluster.nodes, nodes.length - 1), 300);
    };
    await Promise.all([backUp(cluster, traffic, node, { onStart: (command) => void slowDown(command) }), interrupt()]);
    notePublished();
    await run.pause(prng.pick([0, 500, 3_000]) * prng.next());

    run.tell('cluster', 'is lost');
    for (const client of traffic.clients) client.suspend();
    const starts = cluster.nodes.map((one) => one.hold('power cut'));
    for (const { machine } of cluster.nodes) machine.disk.put(DATA_PATH, undefined);
    disk.put(BACKUP_PATH, published);
    for (const line of [`backups check --from ${BACKUP_PATH}`, `restore --from ${BACKUP_PATH} --take-over`]) {
      const { exit, text } = await node.command(line);
      if (exit !== 0) throw new Error(`\`${line}\` fails: ${text}`);
    }
    for (const start of starts) start();
    await heal(cluster, tolerated);
    await configurationOf(cluster).checkRules(traffic);

    const reader = traffic.add(clientPlan('reader', { expirySeconds: 0, filters: [{ filter: 't/#', qos: 0 }] }));
    await run.expect('the restored cluster serves', () => reader.isSettled, WAIT_MS_MAX);
    await run.pause(1_000);
    if (traffic.history instanceof BackupHistory) traffic.history.judgeRetainedOf('reader');
    const { arrivals, messages } = traffic.history;
    const { beganMs, endedMs } = traffic.timeline;
    run.count(
      'acknowledged during the backup',
      [...messages.values()].filter(({ ackedMs = 0 }) => beganMs < ackedMs && ackedMs < endedMs).length,
    );
    resumeAfterRestore(cluster, traffic);
    // The first messages reuse packet ids of the backup, and are sent twice.
    await run.until(
      () => traffic.clients.every(({ isOpen, plan }) => isOpen || traffic.offline.has(plan.clientId)),
      1_000,
      1,
    );
    await nemesis.inject('pause', node, 500, () => run.pause(499).then(() => node.restart('SIGKILL')));
    await run.pause(3_000);
    await traffic.finish();
    run.count('arrived after the restore', traffic.history.arrivals - arrivals);
  };

export const BACKUP: Readonly<Record<string, Scenario>> = {
  'backup-of-one-node': backUpAndRestore([ALL_ROLES]),
  'backup-of-three-nodes': backUpAndRestore(IDENTICAL),
};
