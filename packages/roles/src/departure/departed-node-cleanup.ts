// Cleans up in the background after nodes that have left. It finishes the removal of a replaced node once its replicas
// have moved, and deletes the keys of nodes that are gone for good. A broker that was started with `join` and stores
// nothing counts as gone after `forgetAfterMs` offline. The metadata is read only while there is work to do.

import { excludeJournalNode } from '@robustmq/journal-engine/client';
import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { BROKER_KEYS, decodeInstance } from '@robustmq/mqtt-broker/cluster';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { keyOf, NODE_KEYS, prefixesDeletedBy } from '../node-table/node-keys.js';
import type { NodeRow } from '../node-table/node-rows.js';
import { advanceRemoval } from './node-removal.js';

interface CleanupDeps {
  readonly meta: MetaClient;
  /** The Raft group of the sessions; may be `meta`. */
  readonly sessions: MetaClient;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'info'>;
  /** How long a broker that stores nothing may be offline before its keys are deleted. */
  readonly forgetAfterMs: number;
}

export class DepartedNodeCleanup {
  readonly #deps: CleanupDeps;
  /** When this process first saw each node offline, or `deleted` once only its decommission record is left. */
  #offlineSinceMs = new Map<number, number | 'deleted'>();
  readonly #excludedFromJournal = new Set<number>();
  /**
   * Whether to look for nodes that `recover` has given up. True at startup and after the row of an offline node
   * disappears, because a recovery either restarts this node or deletes such rows.
   */
  #mayHaveLostNodes = true;

  constructor(deps: CleanupDeps) {
    this.#deps = deps;
  }

  /** Several nodes may run this at once. Errors: MetaError, JournalError. */
  async run(rows: readonly NodeRow[]): Promise<void> {
    const { clock, forgetAfterMs } = this.#deps;
    const offline = rows.filter(({ state }) => state !== 'active');
    this.#mayHaveLostNodes ||= [...this.#offlineSinceMs.keys()].some((id) => rows.every((row) => row.id !== id));
    this.#offlineSinceMs = new Map(offline.map(({ id }) => [id, this.#offlineSinceMs.get(id) ?? clock.now()]));
    for (const row of offline) {
      const sinceMs = this.#offlineSinceMs.get(row.id);
      if (typeof sinceMs !== 'number') continue;
      const isLongOffline = clock.now() - sinceMs >= forgetAfterMs;
      const hasLeft = isLongOffline || row.decommission === 'removed';
      if (hasLeft && row.settings?.storesData === false) await this.#deleteSettings(row);
      if (await this.#isGone(row, isLongOffline)) await this.#deleteKeys(row);
    }
    if (this.#mayHaveLostNodes) await this.#finishRecovery(rows);
  }

  /** Deletes the remaining keys of the nodes that `recover` has given up, unless a new node has taken the id. */
  async #finishRecovery(rows: readonly NodeRow[]): Promise<void> {
    const { meta } = this.#deps;
    const { prefix } = NODE_KEYS.lost;
    const { kvs } = await meta.range({ prefix });
    this.#mayHaveLostNodes = kvs.length > 0;
    for (const { key } of kvs) {
      const id = Number(key.slice(prefix.length));
      const row = rows.find((one) => one.id === id);
      const isIdReused = (row?.expectation ?? row?.settings ?? row?.joined) !== undefined;
      if (isIdReused) await meta.delete({ key });
      else await this.#deleteKeys(row ?? { id, entries: {} });
    }
  }

  /**
   * Makes the journal continue without deleted members that have stopped. If the remaining nodes are too few for a
   * quorum, it would keep waiting for their disks. Errors: JournalError.
   */
  async excludeFromJournal(removedMembers: readonly number[]): Promise<void> {
    for (const node of removedMembers)
      if (!this.#excludedFromJournal.has(node) && (await excludeJournalNode(this.#deps.meta, node)) === 'left out')
        this.#excludedFromJournal.add(node);
  }

  /**
   * Deletes the settings record of an offline broker that stores nothing, whether or not it was started with `join`.
   * The other brokers then apply their own routes and consumers, and stop keeping messages that only it would retain.
   */
  async #deleteSettings({ id, entries }: NodeRow): Promise<void> {
    const key = keyOf('settings', id);
    const when = [unchanged(keyOf('registration', id), undefined), unchanged(key, entries.settings)];
    await this.#deps.meta.transact({ when, then: [{ delete: { key } }] });
  }

  /** Whether the offline node has left for good. Also advances the removal of a node that was replaced. */
  async #isGone(row: NodeRow, isLongOffline: boolean): Promise<boolean> {
    const { id, joined, decommission, isInJournal } = row;
    // Wait before deleting the keys of a broker-only node: its decommission record goes with them, and `nodes delete`
    // needs that record to report completion.
    if (isOnlyBroker(row) && !isLongOffline) return false;
    if (decommission !== 'removed')
      return (
        isLongOffline && !isInJournal && joined?.roles.includes('broker') === true && !joined.roles.includes('meta')
      );
    if (!isInJournal) return true;
    if (joined === undefined) return false; // it has no successor, so an operator finishes or cancels the removal
    const removal = { node: id, progress: decommission, isMember: false, hasReplicasToMove: false };
    return (await advanceRemoval(removal, this.#deps)) === 'done';
  }

  async #deleteKeys(row: Pick<NodeRow, 'id' | 'entries' | 'joined'>): Promise<void> {
    const { meta, sessions, log } = this.#deps;
    const { id, entries, joined } = row;
    const { kvs: instances } = await meta.range({ prefix: BROKER_KEYS.epochs });
    if (instances.some(({ value }) => decodeInstance(0, value).node === id)) return; // it may still have sessions
    const when = [
      unchanged(keyOf('registration', id), undefined),
      unchanged(keyOf('isInJournal', id), undefined),
      unchanged(keyOf('joined', id), entries.joined),
      unchanged(keyOf('decommission', id), entries.decommission),
    ];
    if (sessions !== meta) {
      if (!(await meta.transact({ when, then: [] })).succeeded) return;
      await sessions.delete({ key: keyOf('fence', id) });
    }
    const keys = prefixesDeletedBy('forget', 'removal', 'adoption').map((prefix) => prefix + id);
    // Other nodes keep their decommission record, so that they cannot rejoin with their old data.
    if (isOnlyBroker(row)) keys.push(keyOf('decommission', id));
    if (!(await meta.transact({ when, then: keys.map((key) => ({ delete: { key } })) })).succeeded) return;
    this.#offlineSinceMs.set(id, 'deleted');
    if (joined) log.info({ departed: id }, `node ${id} has left the cluster`);
  }
}

const isOnlyBroker = ({ joined }: Pick<NodeRow, 'joined'>): boolean => joined?.roles.join() === 'broker';
