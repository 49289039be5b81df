// Rebuilds the Raft core from the log and the state found at startup.
//
//   both empty         a founder writes the bootstrap entry, which is identical on all founders; other nodes wait for
//                      the leader's log
//   state within log   the remaining entries are replayed
//   state after log    a snapshot was installed, but the log was not yet reset; it is reset now
//   state before log   the log was compacted, but the state that covered it is missing; the directory is damaged

import type { Prng } from '@robustmq/stdx/prng';
import type { RaftConfig } from '../core/config.js';
import { encodeMembershipChange } from '../core/membership-codec.js';
import { Raft } from '../core/raft.js';
import type { Entry, HardState, NodeId } from '../core/types.js';
import { MetaError, REPAIR_OR_REPLACE } from '../errors.js';
import type { GroupId } from './group-id.js';
import type { LogStore, LogWrite, RecoveredLog } from './log-store-interface.js';
import type { Incarnations } from './node-identity-codec.js';
import type { AppliedState } from './state-machine-interface.js';

export interface RecoveryOptions {
  readonly group: GroupId;
  readonly node: NodeId;
  /** The cluster's founders, which may include this node. */
  readonly founders: readonly NodeId[];
  /** The founders' incarnations. Empty if the directory had format 1. */
  readonly incarnations?: Incarnations;
  readonly logStore: LogStore;
  readonly applied: AppliedState;
  readonly config: RaftConfig;
  readonly prng: Prng;
}

const EMPTY_LOG: RecoveredLog = {
  base: { index: 0, term: 0 },
  entries: [],
  hardState: { term: 0, votedFor: undefined, commitIndex: 0 },
};

export async function recoverRaft(options: RecoveryOptions): Promise<Raft> {
  const { group, node, logStore, applied, config, prng } = options;
  const recovered = logStore.takeRecovered(group);
  const log = recovered ? await reconcile(options, recovered) : await begin(options);
  const last = log.entries.at(-1)?.index ?? log.base.index;
  // The stored commit index may lag, but every applied entry is committed.
  const commitIndex = Math.min(last, Math.max(log.hardState.commitIndex, applied.index));
  return new Raft({
    id: node,
    config,
    prng,
    log: { base: log.base, entries: log.entries, commitIndex, appliedIndex: applied.index },
    hardState: log.hardState,
    membership: applied.membership,
  });
}

async function begin(options: RecoveryOptions): Promise<RecoveredLog> {
  const { group, node, founders, applied, incarnations = new Map() } = options;
  if (applied.index > 0) {
    throw damaged(`group ${group} has a state (index ${applied.index}) but no log`);
  }
  if (!founders.includes(node)) return EMPTY_LOG;
  const named = [...incarnations].sort(([a], [b]) => a - b).map(([id, incarnation]) => ({ node: id, incarnation }));
  const payload = encodeMembershipChange({
    kind: 'initial',
    voters: [...founders].sort((a, b) => a - b),
    incarnations: named,
  });
  const entries: readonly Entry[] = [{ index: 1, term: 1, kind: 'membership', payload }];
  const hardState: HardState = { term: 1, votedFor: undefined, commitIndex: 1 };
  await write(options, { group, reset: undefined, entries, hardState });
  return { base: EMPTY_LOG.base, entries, hardState };
}

async function reconcile(options: RecoveryOptions, log: RecoveredLog): Promise<RecoveredLog> {
  const { group, applied } = options;
  if (applied.index < log.base.index) {
    throw damaged(
      `group ${group} has a log that starts at index ${log.base.index}, but its state is only at index ${applied.index}`,
    );
  }
  const { index, term } = applied;
  const termInLog = index === log.base.index ? log.base.term : log.entries[index - log.base.index - 1]?.term;
  if (termInLog === term) return log;
  const base = { index, term };
  const hardState: HardState = {
    // The leader that sent the snapshot had at least the snapshot's term.
    term: Math.max(log.hardState.term, term),
    votedFor: log.hardState.term >= term ? log.hardState.votedFor : undefined,
    commitIndex: index,
  };
  await write(options, { group, reset: base, entries: [], hardState });
  return { base, entries: [], hardState };
}

function write(options: RecoveryOptions, part: LogWrite): Promise<void> {
  return new Promise((resolve, reject) => {
    options.logStore.write([part], (error) => (error ? reject(error) : resolve()));
  });
}

function damaged(what: string): MetaError {
  return new MetaError('DAMAGED', `The data directory is damaged: ${what}. ${REPAIR_OR_REPLACE}`);
}
