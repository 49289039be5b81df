import { errorMessage } from '@robustmq/stdx/coded-error';
import type { KeyValue } from '../../client/meta-client-interface.js';
import type { MetaStateMachine } from '../../storage/persistent-state-machine.js';
import { checkLinearizability } from '../linearizability.js';
import { registerModel } from '../linearizability-key-model.js';
import { checkWatches, observedValues } from '../watch-validators.js';
import { acknowledgedPuts, checkWrites } from '../write-oracle.js';
import { KEY_PREFIX, type SimClients } from './sim-clients.js';
import type { GroupInstance, SimNode } from './sim-node.js';

export interface Evidence {
  readonly clients: SimClients;
  /** The leader's state after the cluster has healed. */
  readonly machine: MetaStateMachine;
  /** All client keys, read at that point. */
  readonly atTheEnd: readonly KeyValue[];
  /** A lease must have expired if its guaranteed lifetime ended before this simulated time. */
  readonly leasesEndByMs: number;
}

export interface Verdict {
  /** One sentence per violation. */
  readonly faults: readonly string[];
  /** False if the linearizability search reached its step limit. */
  readonly isJudged: boolean;
}

const STEPS_MAX = 2_000_000;

/** Checks the clients' observations after a simulated cluster has healed. */
export function judge({ clients, machine, atTheEnd, leasesEndByMs }: Evidence): Verdict {
  const { history, watches, promises } = clients;
  const { records } = history;
  for (const watch of clients.openWatches) watch.completeTo = machine.state.versions.revision;
  const sightings = observedValues(watches.flatMap(({ batches }) => batches));
  // A lease whose grant was never acknowledged has no guarantee. It was granted before the clients stopped, so it is
  // overdue.
  const overdue = machine.state.leases.all().filter(({ id }) => (promises.get(id) ?? 0) < leasesEndByMs);
  const faults = [
    ...overdue.map(({ id }) => `the lease ${id} ran out and is still there`),
    ...checkWatches(watches, acknowledgedPuts(records)),
    ...checkWrites({ records, atTheEnd, sightings: sightings.filter(({ key }) => key.startsWith(KEY_PREFIX)) }),
  ];
  const found = checkLinearizability(registerModel, history.operations, { stepsMax: STEPS_MAX });
  if (found.verdict === 'violated') {
    faults.push(`${found.partition} is not linearizable: no place for ${JSON.stringify(found.stuckAt)}`);
  }
  return { faults, isJudged: found.verdict !== 'unknown' };
}

/** Describes each node's groups, for diagnosing a stuck cluster. */
export function describeCluster(nodes: readonly SimNode[]): string {
  const lines = nodes.map(({ id, running }) => {
    if (!running) return `${id} is down`;
    return `${id} ${[...running.groups].map(([name, group]) => `${name}: ${describeGroup(group)}`).join(', ')}`;
  });
  return lines.join('; ');
}

function describeGroup({ raft, machine }: GroupInstance): string {
  const { role, term, leader, commitIndex, lastLog, membership } = raft.status;
  const { voters, votersOutgoing, learners } = membership;
  const log = `commit ${commitIndex} last ${lastLog.index}/${lastLog.term} applied ${machine.applied.index}`;
  return `${role} t${term} of ${leader} ${log} voters ${voters}|${votersOutgoing}|${learners}`;
}

/** Returns the text of an error with all its causes. */
export function describe(error: unknown): string {
  const causes: string[] = [];
  for (let cause = error; cause instanceof Error; cause = cause.cause) causes.push(cause.message);
  return causes.join(' <- ') || errorMessage(error);
}
