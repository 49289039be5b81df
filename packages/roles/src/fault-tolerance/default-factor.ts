// Raises the replication factor to the number of journal nodes, up to three, unless the operator has chosen one. It only
// writes the cluster's replication policy, as `journal set-replication-factor` does; the journal nodes do the copying.
//
// Invariants:
//   - No shard gets fewer replicas than it has. A node that leaves lowers nothing.
//   - Every expected node runs, and so has reported whether it sets the factor.
//   - Every journal node has room for its copies. A full disk would stop a cluster that works.

import { type ReplicationPolicy, updateReplicationPolicy } from '@robustmq/journal-engine/client';
import { type ClusterState, readClusterState, reassignmentProgress } from '@robustmq/journal-engine/internal';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { formatByteSize } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { NodeRow } from '../node-table/node-rows.js';
import { replicationFactorCommand } from './fault-tolerance.js';

const DEFAULT_FACTOR_MAX = 3;
/** A check reads all of the journal's metadata, so the pause between two doubles while the nodes stay the same. */
const RETRY_MS = { first: 1_000, max: 60_000 } as const;

export interface DefaultFactorOptions {
  readonly segmentBytes: number;
  readonly diskReserveBytes: number;
}

interface DefaultFactorDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

type Decision =
  | { readonly kind: 'keep' | 'wait' | 'raise' }
  | { readonly kind: 'lacksSpace'; readonly node: number; readonly neededBytes: number };

export class DefaultFactor {
  readonly #options: DefaultFactorOptions;
  readonly #deps: DefaultFactorDeps;
  /** The nodes of the last check, and when to repeat it for the same nodes. */
  #last: { readonly nodes: string; readonly dueMs: number; readonly retryMs: number } | undefined;
  #hasWarned = false;

  constructor(options: DefaultFactorOptions, deps: DefaultFactorDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Several nodes may run this at once. Errors: JournalError UNAVAILABLE. */
  async update(rows: readonly NodeRow[]): Promise<void> {
    const { meta, clock, log } = this.#deps;
    const factor = factorFor(rows);
    if (factor === 1) return;
    const nodes = [factor, ...rows.map(({ registration }) => registration?.incarnation)].join();
    const last = this.#last?.nodes === nodes ? this.#last : undefined;
    if (last && clock.now() < last.dueMs) return;
    const retryMs = last ? Math.min(2 * last.retryMs, RETRY_MS.max) : RETRY_MS.first;
    this.#last = { nodes, retryMs, dueMs: clock.now() + retryMs };

    const decision = decide(await readClusterState(meta), factor, this.#options);
    if (decision.kind === 'keep') this.#last = { nodes, retryMs, dueMs: Number.POSITIVE_INFINITY };
    else if (decision.kind === 'raise') {
      await updateReplicationPolicy(meta, (policy) =>
        mayRise(policy, factor) ? { ...policy, replicationFactor: factor, factorSource: 'nodes' } : undefined,
      );
      this.#hasWarned = false;
      log.info(`the replication factor rises to ${factor}, and the stored messages are copied`);
    } else if (decision.kind === 'lacksSpace' && !this.#hasWarned) {
      this.#hasWarned = true;
      log.warn(
        `the replication factor does not rise to ${factor}, because node ${decision.node} may need ${formatByteSize(decision.neededBytes)} of free space for its copies. Free that much, or run \`${replicationFactorCommand(factor)}\` if the messages fit`,
      );
    }
  }
}

/** Returns the factor that the nodes call for, or 1 if a node has the setting or may have it. */
function factorFor(rows: readonly NodeRow[]): number {
  const expected = rows.filter(
    ({ state, journalMode, decommission }) =>
      decommission !== 'removed' && (state !== 'stopped' || journalMode === 'serves'),
  );
  const leavesItOpen = ({ registration, journalMode }: NodeRow) =>
    registration !== undefined && !(registration.isFactorSet && journalMode === 'serves');
  const journals = expected.filter(({ journalMode }) => journalMode === 'serves').length;
  return expected.every(leavesItOpen) ? Math.max(1, Math.min(journals, DEFAULT_FACTOR_MAX)) : 1;
}

/** A stored factor of 1 is always a choice, because only higher ones are derived. */
const mayRise = ({ replicationFactor, factorSource }: ReplicationPolicy, factor: number): boolean =>
  replicationFactor === undefined
    ? factorSource !== 'operator'
    : factorSource === 'nodes' && replicationFactor > 1 && replicationFactor < factor;

function decide(state: ClusterState, factor: number, options: DefaultFactorOptions): Decision {
  const { shards, segments, nodes, policy } = state;
  if (!mayRise(policy, factor)) return { kind: 'keep' };
  if (shards.length === 0) return { kind: 'wait' }; // the first shards may get a higher factor from the voters
  const factors = shards.map(({ record }) => record.replication ?? 1);
  if (factors.some((one) => one > factor) || factors.every((one) => one === factor)) return { kind: 'keep' };

  const serving = nodes.filter(({ mode }) => mode === 'serves');
  const progress = reassignmentProgress({ ...state, policy: { ...policy, replicationFactor: factor } });
  for (const node of new Set(serving.map(({ replica }) => replica.node))) {
    const disks = serving.filter(({ replica, standing }) => replica.node === node && standing === 'live');
    if (disks.length === 0) return { kind: 'wait' }; // also a node that was started without peers
    const closedBytes = (progress.plannedBytesByNode.get(node) ?? 0) - (progress.bytesByNode.get(node) ?? 0);
    // The metadata does not have the size of an open segment, so each counts as full.
    const open = [...segments.values()].filter((chain) => !chain.at(-1)?.replicas.some((one) => one.node === node));
    const neededBytes = closedBytes + open.length * options.segmentBytes + options.diskReserveBytes;
    const freeBytes = disks.reduce((sum, disk) => sum + (disk.full ? 0 : disk.freeBytes), 0);
    if (freeBytes <= neededBytes) return { kind: 'lacksSpace', node, neededBytes };
  }
  return { kind: 'raise' };
}
