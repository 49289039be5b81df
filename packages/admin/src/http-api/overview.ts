// GET /overview: the state of the whole cluster, available from any node.

import type { Config } from '@robustmq/node-runtime';
import {
  type ClusterHealth,
  describeClients,
  listenersOf,
  localAddress,
  type MetadataStatus,
  type MissingNode,
  offlineVoters,
  type Redundancy,
  type UnreachableNode,
} from '@robustmq/roles';
import type { BackupReport, Figures, NodeRow, Overview, OverviewNow, Problem } from '../api-schemas/index.js';
import type { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import type { Input, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { leadingReport, silenceProblems } from '../peer-queries/silent-topics.js';
import { withProgramName } from '../peer-queries/status-descriptions.js';
import { SPANS, wholeSteps } from '../peer-queries/time-series.js';
import type { MassDisconnects } from './mass-disconnect-detector.js';
import { backupProblems, problemsOf } from './overview-problems.js';

export interface OverviewDeps {
  /** The name of the running program, for suggested commands. */
  readonly program: string;
  readonly config: Config;
  readonly addresses: () => ReadonlyMap<string, string>;
  readonly cluster: ClusterQueries;
  readonly disconnects: MassDisconnects;
  readonly wallTime: () => number;
  /** Returns the nodes that became unreachable without a graceful shutdown. */
  readonly silentNodes: () => Promise<readonly UnreachableNode[]>;
  /** Returns undefined until this node is registered. */
  readonly health: () => ClusterHealth | undefined;
  /** Returns undefined while the state of backups is unknown. */
  readonly backups: () => Promise<BackupReport | undefined>;
}

type NodeResponse = QueryResult<'node'> & { readonly node: number };

interface ClusterSnapshot {
  readonly answers: readonly NodeResponse[];
  readonly missing: readonly MissingNode[];
  readonly silent: readonly UnreachableNode[];
  readonly metadata: MetadataStatus | undefined;
  readonly lostRedundancy: Redundancy | undefined;
  readonly backup: BackupReport | undefined;
}

export async function currentOverview(deps: OverviewDeps): Promise<OverviewNow> {
  return await toOverviewNow(await queryNodes(deps), deps);
}

export async function overview(deps: OverviewDeps, span: Input<'history'>['span']): Promise<Overview> {
  const { config, addresses, cluster, wallTime } = deps;
  const [found, asked] = await Promise.all([queryNodes(deps), cluster.query('history', { span }, 'everybody')]);
  const nowMs = wallTime();
  const responses = asked.answers.map((response) => toLocalClock(response, wholeSteps(nowMs - response.nowMs, span)));
  const points = sumSamples(responses);
  const { everyMs, steps } = SPANS[span];
  const beginMs = nowMs - everyMs * steps;
  return {
    ...(await toOverviewNow(found, deps)),
    answeredBy: config.node_id,
    cluster: config.cluster_name,
    mqtt: listenersOf({ config, addresses: addresses() }).map(
      ({ scheme, address, path }) => `${scheme}://${localAddress(address)}${path}`,
    ),
    anonymous: describeClients(config),
    history: {
      everyMs,
      endMs: points.at(-1)?.atMs ?? nowMs,
      points: evenly(points, everyMs),
      begins: responses.flatMap(({ node, sinceMs }) => (sinceMs > beginMs ? [{ node, atMs: sinceMs }] : [])),
    },
  };
}

async function queryNodes({ cluster, silentNodes, health, backups }: OverviewDeps): Promise<ClusterSnapshot> {
  const [{ answers, missing }, silent, backup] = await Promise.all([
    cluster.query('node', {}, 'everybody'),
    silentNodes(),
    backups(),
  ]);
  const answered = new Set(answers.map(({ node }) => node)); // such a node has only lost the metadata
  const { metadata, lostRedundancy } = health() ?? {};
  return {
    answers,
    missing,
    silent: silent.filter(({ node }) => !answered.has(node)),
    metadata,
    lostRedundancy,
    backup,
  };
}

/** Detects mass disconnects. Only nodes that report both their current and their past client counts are included. */
async function massDisconnects(
  now: readonly NodeResponse[],
  { cluster, disconnects, wallTime }: OverviewDeps,
): Promise<Problem[]> {
  const atMs = wallTime();
  const { answers } = await cluster.query('history', { span: '15min' }, 'everybody');
  const clientsOf = new Map(now.map(({ node, clients }) => [node, clients]));
  const known = answers.filter(({ node }) => clientsOf.has(node));
  const moments = sumSamples(
    known.map((response) => toLocalClock(response, wholeSteps(atMs - response.nowMs, '15min'))),
  );
  const clients = known.reduce((sum, { node }) => sum + (clientsOf.get(node) ?? 0), 0);
  const before = moments.map((moment) => ({ atMs: moment.atMs, clients: moment.clients ?? 0 }));
  return await disconnects.problems([...before.filter((count) => count.atMs < atMs), { atMs, clients }]);
}

async function toOverviewNow(snapshot: ClusterSnapshot, deps: OverviewDeps): Promise<OverviewNow> {
  const { answers, missing, backup } = snapshot;
  const { program, wallTime } = deps;
  const nodes = nodeRows(snapshot);
  const clients = answers.reduce((sum, one) => sum + one.clients, 0);
  const add = (name: 'in' | 'out') => answers.reduce((sum, { now }) => sum + now[name], 0);
  const ackMs = answers.flatMap(({ now }) => now.ackMs ?? []);
  const silence = leadingReport(answers.flatMap(({ silent }) => silent ?? []));
  const problems = [
    ...problemsOf(nodes, answers, snapshot.lostRedundancy?.underReplicatedSegments),
    ...(await massDisconnects(answers, deps)),
    ...backupProblems(backup),
    ...silenceProblems(silence),
  ];
  problems.sort((one, other) => Number(other.grave) - Number(one.grave));
  return {
    atMs: wallTime(),
    problems: problems.map((one) => ({
      ...one,
      todo: one.todo.map((advice) => withProgramName(program, advice)),
    })),
    now: { clients, in: add('in'), out: add('out'), ackMs: ackMs.length === 0 ? null : Math.max(...ackMs) },
    away: answers.reduce((sum, { away }) => sum + away, 0),
    silentTopics: silence?.silent,
    nodes,
    missing: [...missing],
    ...(backup && { backup }),
  };
}

type NodeState = Pick<NodeRow, 'state'> & Partial<Pick<NodeRow, 'sinceMs' | 'roles'>>;

function nodeRows({ answers, missing, silent, metadata, lostRedundancy }: ClusterSnapshot): NodeRow[] {
  const answering = answers.map(({ node, isReady, state, roles, version, clients, diskUsed, isDrained }) => ({
    node,
    isReady,
    state,
    roles,
    version,
    clients,
    ...(diskUsed === undefined ? {} : { diskUsed }),
    ...(isDrained ? { isDrained } : {}),
  }));
  const absent = new Map<number, NodeState>();
  for (const { node, reason } of missing) absent.set(node, { state: `silent: ${reason}` });
  for (const node of offlineVoters(lostRedundancy?.metadata))
    if (!answers.some((answer) => answer.node === node)) absent.set(node, { state: 'offline', roles: ['meta'] });
  for (const { node, since, roles } of silent)
    absent.set(node, { state: 'silent', sinceMs: Date.parse(since), roles: [...roles] });
  const others = Array.from(absent, ([node, standing]) => ({ node, isReady: false, roles: [], ...standing }));
  const { voters = [], learners = [] } = metadata ?? {};
  const withMetaRole = (row: NodeRow): NodeRow => {
    if (learners.includes(row.node)) return { ...row, metaRole: 'learner' };
    if (!voters.includes(row.node) || voters.length + learners.length === 1) return row;
    return {
      ...row,
      metaRole: answers.some(({ node, isLeader }) => node === row.node && isLeader) ? 'leader' : 'voter',
    };
  };
  return [...answering, ...others].map(withMetaRole).sort((one, other) => one.node - other.node);
}

/** Shifts a node's history to the local clock, because that node's clock may be wrong. */
function toLocalClock<Of extends QueryResult<'history'>>(response: Of, aheadMs: number): Of {
  const points = response.points.map((point) => ({ ...point, atMs: point.atMs + aheadMs }));
  return { ...response, sinceMs: response.sinceMs + aheadMs, points };
}

type Sample = Figures & { readonly atMs: number };

/** Sums the samples of all nodes, up to the latest time that every node has recorded. */
function sumSamples(responses: readonly QueryResult<'history'>[]): Sample[] {
  const sums = new Map<number, Sample>();
  const newest = Math.min(...responses.map(({ points }) => points.at(-1)?.atMs ?? Number.POSITIVE_INFINITY));
  for (const { points } of responses)
    for (const { atMs, ...point } of points) {
      if (atMs > newest) continue; // not yet recorded by all nodes
      const sum = sums.get(atMs);
      sums.set(atMs, {
        atMs,
        clients: (sum?.clients ?? 0) + point.clients,
        in: (sum?.in ?? 0) + point.in,
        out: (sum?.out ?? 0) + point.out,
        ackMs: sum?.ackMs == null ? point.ackMs : Math.max(sum.ackMs, point.ackMs ?? 0),
      });
    }
  return [...sums.values()].sort((one, other) => one.atMs - other.atMs);
}

const UNKNOWN: Figures = { clients: null, in: null, out: null, ackMs: null };

/** Returns one point per step. Steps during which no node was running are unknown. */
function evenly(moments: readonly Sample[], everyMs: number): Figures[] {
  const points: Figures[] = [];
  let beforeMs = moments[0]?.atMs ?? 0;
  for (const { atMs, ...figures } of moments) {
    for (let missing = (atMs - beforeMs) / everyMs; missing > 1; missing--) points.push(UNKNOWN);
    points.push(figures);
    beforeMs = atMs;
  }
  return points;
}
