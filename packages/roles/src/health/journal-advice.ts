// Chooses the remedy for a journal that does not respond. An overloaded node or a slow link has the same symptoms as a
// stopped node, so only the node table can tell whether there is a node to start. Pure.

import { type NodeRow, runningIds } from '../node-table/node-rows.js';

export const BUSY_JOURNAL_ADVICE = 'Check the CPU load and the disks of the journal nodes, and the network to them';

export const hasOfflineJournalNode = (rows: readonly NodeRow[]): boolean =>
  rows.some(({ journalMode, state }) => journalMode !== undefined && state !== 'active');

export const journalAdvice = (rows: readonly NodeRow[]): string =>
  hasOfflineJournalNode(rows)
    ? 'Start the journal nodes that are offline (`journal nodes`), or check their disks and network'
    : BUSY_JOURNAL_ADVICE;

/** For a starting broker, whose cluster may not have all its journal nodes yet. */
export function journalStartupAdvice(rows: readonly NodeRow[], replicationFactor: number): string {
  const hasMajority = runningIds(rows, 'journal').length > replicationFactor / 2;
  return hasMajority
    ? journalAdvice(rows)
    : 'Start more nodes that store messages (broker-only, or the journal role): a majority of journal.replication_factor must run';
}
