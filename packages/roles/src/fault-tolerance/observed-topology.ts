// Corrects the topology in the metadata with what the nodes report, and advises on their problems. Pure.

import { nodeList } from '@robustmq/stdx/internal/wording';
import { CREDENTIAL_ADVICE, describeLinks, LINK_ADVICE } from '../node-state/broken-links.js';
import { canTakeClients, lacksWritableDisk, type NodeState } from '../node-state/node-state.js';
import type { Observation } from '../node-state/peer-monitor.js';
import { describeMissingRole } from '../node-table/missing-roles.js';
import type { ClusterTopology } from './outages.js';

/**
 * Applies the nodes' own reports to the topology. For a node that has not reported, the state in the metadata stays.
 */
export function withObservation(
  { nodes, metadata, journal, brokers, missingRoles = [] }: ClusterTopology,
  { states, unresponsive, brokenLinks, mismatched = [] }: Observation,
): ClusterTopology {
  const responds = (id: number) => !unresponsive.includes(id);
  const reports = (id: number, problem: (state: NodeState) => boolean) => {
    const state = states.get(id);
    return state !== undefined && problem(state);
  };
  const isFull = (id: number, role: 'meta' | 'journal') => reports(id, (state) => lacksWritableDisk(state, role));
  return {
    nodes: nodes.map((node) => ({ ...node, isOnline: node.isOnline && responds(node.id), state: states.get(node.id) })),
    metadata: metadata && {
      ...metadata,
      healthy: metadata.healthy.filter((id) => responds(id) && !isFull(id, 'meta')),
    },
    journal: {
      ...journal,
      disks: journal.disks.map((disk) => ({
        ...disk,
        standing: responds(disk.replica.node) ? disk.standing : 'gone',
        full: isFull(disk.replica.node, 'journal') || disk.full,
      })),
    },
    brokers: {
      ...brokers,
      healthy: brokers.healthy.filter((id) => responds(id) && !reports(id, (state) => !canTakeClients(state))),
    },
    brokenLinks,
    missingRoles,
    mismatched,
  };
}

/** Returns a remedy for each kind of problem that needs an operator. */
export function repairAdvice({
  nodes,
  journal,
  brokenLinks = [],
  missingRoles = [],
  mismatched = [],
}: ClusterTopology): string[] {
  const idsWhere = (matches: (node: (typeof nodes)[number]) => boolean | undefined) =>
    nodes.filter(matches).map(({ id }) => id);
  const isCutOff = (id: number) => brokenLinks.some(({ fromNodeId, toNodeId }) => fromNodeId === id || toNodeId === id);
  const offline = idsWhere(({ id, isOnline }) => !isOnline && !isCutOff(id) && !mismatched.includes(id));
  const lowOnMemory = idsWhere(({ state }) => state?.memoryPressure === 'critical');
  const unwritable = idsWhere(
    ({ id, state }) =>
      journal.disks.some(({ replica, full }) => replica.node === id && full) ||
      state?.disks.some(({ status }) => status !== 'writable'),
  );
  return [
    offline.length > 0 && offlineAdvice(offline),
    mismatched.length > 0 && `${CREDENTIAL_ADVICE}: check ${nodeList(mismatched)}.`,
    brokenLinks.length > 0 && `${LINK_ADVICE}: ${describeLinks(brokenLinks)}.`,
    unwritable.length > 0 && `Check the disks of ${nodeList(unwritable)}: free space, or replace a failed disk.`,
    lowOnMemory.length > 0 &&
      `Memory is too low for more clients on ${nodeList(lowOnMemory)}: add memory, or delete unused sessions and retained messages.`,
    ...missingRoles.map((missing) => `${describeMissingRole(missing).advice}.`),
  ].filter((advice) => advice !== false);
}

export const offlineAdvice = (offline: readonly number[]): string =>
  `Start ${nodeList(offline)}, or decommission ${offline.length === 1 ? 'it' : 'them'} with \`nodes delete\` if permanently lost.`;
