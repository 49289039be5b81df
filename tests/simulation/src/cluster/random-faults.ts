// Runs the plan of a seed under traffic. The cluster must heal after each episode. In the end, one more node fails for
// good, and the clients must get all their messages without it.

import { at } from '@robustmq/stdx/at';
import type { ClusterJob } from '../simulator.mjs';
import { bridgeSettings, startBridgeTarget, startScraping } from './bridges.js';
import { expectConfiguredLinks } from './broker-links.js';
import { Cluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';
import { configurationOf } from './configuration.js';
import { ConnectedSubscribers } from './connected-subscribers.js';
import { type Fault, NOTICED_MS } from './fault.js';
import { FAULTS, type FaultName } from './faults.js';
import { form, heal } from './healing.js';
import { Nemesis } from './nemesis.js';
import { drawPlan, type Episode, type Step } from './plan.js';
import type { Run } from './run.js';
import { CLIENTS, Traffic } from './traffic.js';

/** A clock that is months behind then still counts as set. */
const CALENDAR_OFFSET_MS = 100 * 86_400_000;

export async function playRandomFaults(run: Run, job: ClusterJob, seconds: number): Promise<void> {
  run.runtime.calendarOffsetMs = CALENDAR_OFFSET_MS;
  const plan = drawPlan(run.prng.fork('plan'), seconds, job.faults?.map(faultNamed));
  const releases = plan.releases === 'two' && job.previous ? [job.release, job.previous] : [job.release];
  const { ids, directLink } = plan;
  const hasBridges = releases.length === 1; // a scrape can end a node of the last release that has a bridge
  const settings = {
    ...(hasBridges && bridgeSettings(['a', 'b'])),
    'mqtt.cluster.message_shards': plan.messageShards,
    ...(ids === 'explicit' && { 'journal.replication_factor': 3 }),
  };
  const cluster = new Cluster(run, { nodes: plan.nodes, ids, releases, settings, directLink });
  run.tell(
    'cluster',
    `${plan.nodes.length} nodes, ids: ${ids}, direct link: ${directLink}, ${releases.map(({ isEarlier, version }) => (isEarlier ? version : 'the sources')).join(' and ')}`,
  );
  const episodes = plan.episodes.filter(({ main: { fault } }) => {
    const reason = whyLeftOut(FAULTS[fault], cluster);
    if (reason !== undefined) run.tell('cluster', `${fault} is left out: ${reason}`);
    return reason === undefined;
  });
  const installed = new Map<Episode, ClusterNode>();
  for (const episode of episodes) {
    const { install }: Fault = FAULTS[episode.main.fault];
    if (install === undefined) continue;
    const node = await targetOf(cluster, { ...episode.main, target: 'any' }, []);
    installed.set(episode, node);
    await install({ cluster, node });
  }

  const target = startBridgeTarget(cluster);
  startScraping(cluster);
  await form(cluster);
  await expectConfiguredLinks(cluster);
  const traffic = new Traffic(cluster, { restores: episodes.some(({ main }) => main.fault.startsWith('restore')) });
  const nemesis = new Nemesis(cluster, traffic);
  await Promise.all([traffic.start(CLIENTS), traffic.addIntruder()]);
  if (hasBridges) await run.expect('a bridge delivers', () => target.requests() > 0, NOTICED_MS);
  const connected = new ConnectedSubscribers({ cluster, traffic });
  for (const episode of episodes) {
    await run.pause(3_000);
    await playEpisode({ cluster, nemesis, episode, node: installed.get(episode) });
    await heal(cluster, 1, { isUrgent: traffic.mayLoseData });
    await configurationOf(cluster).untilAdopted(traffic);
  }

  const node = at(cluster.nodes, plan.lastChoice % cluster.nodes.length);
  run.tell(node.name, 'fails for good');
  node.hold('power cut');
  await run.expect(`the cluster serves without ${node.name}`, () => traffic.isServed(), NOTICED_MS);
  await traffic.finish();
  if (releases.length === 1) connected.judge(); // the last release does not wait for a silent peer
}

function faultNamed(name: string): FaultName {
  const found = Object.keys(FAULTS).find((known) => known.replaceAll(/[ -]+/g, '-') === name.replaceAll(/[ -]+/g, '-'));
  if (found === undefined)
    throw new Error(`there is no fault "${name}". Choose from: ${Object.keys(FAULTS).join(', ')}`);
  return found as FaultName; // its own key
}

function whyLeftOut({ needsJoin }: Fault, cluster: Cluster): string | undefined {
  return needsJoin && cluster.layout.ids === 'explicit' ? 'it needs `join`' : undefined;
}

async function playEpisode(given: {
  readonly cluster: Cluster;
  readonly nemesis: Nemesis;
  readonly episode: Episode;
  readonly node: ClusterNode | undefined;
}): Promise<void> {
  const { cluster, nemesis } = given;
  const { main, before, after, overlapMs } = given.episode;
  const fault: Fault = FAULTS[main.fault];
  const hit = [given.node && cluster.nodes.includes(given.node) ? given.node : await targetOf(cluster, main, [])];
  const node = at(hit, 0);
  await fault.prepare?.(nemesis.siteOf(main.fault, node, main.ms));
  const leadMs = before?.ms ?? 0;
  const injectOutages = async () => {
    if (before === undefined) await cluster.run.pause(overlapMs);
    for (const step of [
      before && { ...before, ms: before.ms + overlapMs },
      after && { ...after, ms: main.ms - overlapMs + after.ms },
    ]) {
      if (step === undefined) continue;
      hit.push(await targetOf(cluster, step, hit, fault.role ?? node.roles[0]));
      await nemesis.inject(step.fault, at(hit, hit.length - 1), Math.round(step.ms));
    }
  };
  await Promise.all([injectOutages(), cluster.run.pause(leadMs).then(() => nemesis.inject(main.fault, node, main.ms))]);
}

/** Prefers a node that the episode has not hit. */
async function targetOf(
  cluster: Cluster,
  step: Step,
  hit: readonly ClusterNode[],
  peerRole?: Fault['role'],
): Promise<ClusterNode> {
  const { role = step.target === 'peer' ? peerRole : undefined }: Fault = FAULTS[step.fault];
  // A clone of a voter has the role, but no vote.
  const isPossible = (node: ClusterNode) => role !== 'meta' || cluster.voters.includes(node);
  const possible = role === undefined ? cluster.nodes : cluster.with(role).filter(isPossible);
  const aimed =
    (step.target === 'metadata leader' && (await cluster.metadataLeader())) ||
    (step.target === 'journal writer' && (await cluster.replicas())[0]);
  if (aimed && possible.includes(aimed)) return aimed;
  const spared = possible.filter((node) => !hit.includes(node) && !node.mayBeRefused);
  const candidates = spared.length > 0 ? spared : possible;
  return at(candidates, step.choice % candidates.length);
}
