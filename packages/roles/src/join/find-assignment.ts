// One attempt to find a node's id and peers. Everything that it does is idempotent, so it can be repeated after a
// failure or a crash at any point. All I/O goes through JoinEnvironment.

import type { MembershipStatus, MetaClient } from '@robustmq/meta-raft/client';
import { type JoinRecord, RuntimeError } from '@robustmq/node-runtime';
import { assertNotDecommissioned } from '../node-table/decommission-record.js';
import { decideFounding, type Probe } from './founding-decision.js';
import {
  allocateNodeId,
  ensureClusterId,
  type JoinedNode,
  listJoinedNodes,
  readClusterId,
  recordJoinedNode,
} from './joined-nodes.js';
import { type DirectoryState, standingOf } from './standing.js';

type Assignment = NonNullable<JoinRecord['assignment']>;
type Roles = Assignment['roles'];

export interface JoiningNode extends DirectoryState {
  /** With the current settings, and the assignment of an earlier start. */
  readonly record: JoinRecord;
  readonly processId: string;
  readonly roles: Roles;
  readonly bootstrap: boolean;
  readonly machine: string;
  /** For a node without the meta role: the Raft cluster that it last reached. */
  readonly knownRaftId: string | undefined;
}

export interface JoinEnvironment {
  probe(address: string): Promise<Probe>;
  /** Undefined if no metadata node responds. */
  membership(): Promise<MembershipStatus | undefined>;
  /** A client of these members. */
  meta(membership: MembershipStatus): MetaClient;
  /** The address of this node, which is not a voter. `entry` is its entry in the list, if it has one. */
  ownAddress(
    membership: MembershipStatus,
    entry: string | undefined,
  ): Promise<Pick<Assignment, 'address' | 'is_detected'>>;
  /** Removes a dead node as an unforced `nodes delete` does, or returns why it cannot. */
  removePredecessor(id: number, membership: MembershipStatus): Promise<string | undefined>;
  newClusterId(): string;
}

/** Either the record to store before the node starts, or what it waits for. */
export type Attempt =
  | { readonly record: JoinRecord; readonly waitingFor?: undefined }
  | { readonly record?: undefined; readonly waitingFor: string };

/** Errors: DATA_PATH_MISMATCH, NODE_DECOMMISSIONED, CONFIG_INVALID; MetaError, after which it can be repeated. */
export async function findAssignment(node: JoiningNode, environment: JoinEnvironment): Promise<Attempt> {
  const { record, processId, roles } = node;
  const probes = await Promise.all(record.list.map((address) => environment.probe(address)));
  const entry = probes.find(({ standing }) => standing?.processId === processId)?.address;
  const { state, nodeId } = standingOf(node, { processId, list: record.list, hasMetaRole: roles.includes('meta') });
  const search = { node, environment, probes, entry };
  if (state === 'founding' || state === 'agreed') {
    // The founders' protocol continues. It has a deadline, so wait here until it can succeed.
    const silent = probes.filter(({ standing }) => standing === undefined);
    const canSucceed = silent.length === 0 || probes.some(({ standing }) => standing?.state === 'member');
    return canSucceed ? { record } : { waitingFor: `waiting for ${describe(silent)}` };
  }
  if (nodeId !== undefined) return await resume(search, nodeId);
  const decision = decideFounding({ processId, list: record.list }, probes, node);
  if (decision.kind === 'wait') return { waitingFor: decision.reason };
  if (decision.kind === 'join') return await enroll(search);
  const peers = Object.fromEntries(record.list.map((address, index) => [index + 1, address]));
  const own = { address: `${entry}`, is_detected: false };
  return { record: { ...record, assignment: { node_id: decision.nodeId, roles, ...own, is_founder: true, peers } } };
}

interface Search {
  readonly node: JoiningNode;
  readonly environment: JoinEnvironment;
  readonly probes: readonly Probe[];
  /** This node's entry in the list. */
  readonly entry: string | undefined;
}

/** Gets a new id from the running cluster. */
async function enroll({ node, environment, probes, entry }: Search): Promise<Attempt> {
  const { record } = node;
  const clusters = new Set(probes.flatMap(({ standing }) => standing?.clusterId ?? []));
  if (clusters.size > 1)
    return { waitingFor: `waiting, because ${record.list.join(', ')} belong to different clusters: correct join` };
  const silent = probes.filter(({ standing }) => standing === undefined);
  const wantsMeta = node.roles.includes('meta');
  if (wantsMeta && entry === undefined && silent.length > 0)
    return {
      waitingFor: `waiting for ${describe(silent)}, which may be this node. If this node is not listed, it need not wait: start it with --roles journal,broker`,
    };
  const isVoter = wantsMeta && entry !== undefined;
  const roles = rolesOf(node, isVoter);
  const membership = await environment.membership();
  if (membership?.leader === undefined) return { waitingFor: noQuorum(probes, membership) };
  const meta = environment.meta(membership);
  const own = isVoter ? { address: entry, is_detected: false } : await environment.ownAddress(membership, entry);
  const self = joinedNodeOf(record.id, { ...own, roles }, node.machine);
  const joined = await listJoinedNodes(meta);
  const occupants = joined.filter((other) => other.address === self.address && other.directoryId !== self.directoryId);
  const member = isVoter ? membership.members.find(({ address }) => address === entry) : undefined;
  const known = joined.find(({ id }) => id === member?.id);
  if (member && known && !hasSameRoles(known, self))
    return {
      waitingFor: `waiting, because ${entry} is the address of node ${member.id}, whose roles are ${known.roles}, not ${roles}. Start this node with those roles, or remove that one with \`nodes delete ${member.id}\``,
    };
  // A broker that stores nothing needs no successor, and port 0 identifies no node.
  const isReplaceable = roles.join() !== 'broker' && !self.address.endsWith(':0');
  const predecessors = new Set([
    ...(member ? [member.id] : []),
    ...occupants.filter((other) => isReplaceable && isPredecessor(other, self)).map(({ id }) => id),
  ]);
  for (const id of predecessors) {
    // With a record, the other nodes finish the removal.
    if (!joined.some((other) => other.id === id)) await recordJoinedNode(meta, id, { ...self, directoryId: '' });
    const obstacle = await environment.removePredecessor(id, membership);
    if (obstacle !== undefined)
      return { waitingFor: `waiting to replace node ${id}, which had this address (${self.address}): ${obstacle}` };
  }
  const clusterId = await ensureClusterId(meta, environment.newClusterId());
  const members = membership.members.map(({ id }) => id);
  const id = await allocateNodeId(meta, self, members);
  const others = peersIn(membership).filter(([peer]) => !predecessors.has(peer));
  const peers = Object.fromEntries(isVoter ? [...others, [id, entry]] : others);
  const assignment = { node_id: id, roles, ...own, is_founder: false, peers };
  return { record: { ...record, cluster_id: clusterId, assignment } };
}

/** Keeps the id of the directory, whether it was assigned or configured, and updates the peers. */
async function resume(search: Search, id: number): Promise<Attempt> {
  const { node, environment, probes, entry } = search;
  const { record, raft } = node;
  const { assignment } = record;
  const isVoter = node.roles.includes('meta') && (assignment ? id in assignment.peers : raft !== undefined);
  const roles = rolesOf(node, isVoter);
  const membership = await environment.membership();
  const raftId = raft?.clusterId ?? node.knownRaftId;
  // Each listed machine may have run as a cluster of its own before.
  const raftIds = assignment ? [] : probes.map(({ standing }) => standing?.raftClusterId);
  const isForeign = (other: string | undefined) => raftId !== undefined && other !== undefined && other !== raftId;
  if (record.cluster_id === undefined && [membership?.clusterId, ...raftIds].some(isForeign))
    throw foreignCluster(record.list);
  if (membership?.leader !== undefined) {
    const meta = environment.meta(membership);
    if (record.cluster_id !== undefined && (await readClusterId(meta)) !== record.cluster_id)
      throw foreignCluster(record.list);
    await assertNotDecommissioned(meta, id);
  }
  const assigned = (known: Pick<Assignment, 'address' | 'is_detected' | 'peers'>): Attempt => ({
    record: { ...record, assignment: { is_founder: false, ...assignment, ...known, node_id: id, roles } },
  });
  if (!isVoter) {
    if (membership?.leader === undefined) return { waitingFor: noQuorum(probes, membership) };
    const peers = Object.fromEntries(peersIn(membership));
    return assigned({ ...(await environment.ownAddress(membership, entry)), peers });
  }
  // A voter must start without a quorum, because the quorum may need it.
  const isCurrent = membership !== undefined && (membership.leader !== undefined || assignment === undefined);
  const peers = isCurrent ? Object.fromEntries(peersIn(membership)) : (assignment?.peers ?? peersAmong(probes));
  const address = entry ?? peers?.[id] ?? assignment?.address;
  if (peers === undefined || address === undefined) {
    const silent = probes.filter(({ standing }) => standing === undefined);
    if (silent.length > 0) return { waitingFor: `waiting for ${describe(silent)}` };
    throw new RuntimeError('CONFIG_INVALID', `node ${id} stores metadata, but join does not list it: add its address`);
  }
  // A member that never started may still have this address.
  const others = Object.entries(peers).filter(([, other]) => other !== address);
  return assigned({ address, is_detected: false, peers: { ...Object.fromEntries(others), [id]: address } });
}

export function joinedNodeOf(
  directoryId: string,
  { address, is_detected: isDetected, roles }: Pick<Assignment, 'address' | 'is_detected' | 'roles'>,
  machine: string,
): JoinedNode {
  return { directoryId, address, machine: isDetected ? machine : undefined, roles: roles.toSorted() };
}

/** Containers reuse IP addresses, so a detected address counts only together with the host name. */
function isPredecessor(other: JoinedNode, self: JoinedNode): boolean {
  const isSameMachine = self.machine === undefined || other.machine === undefined || other.machine === self.machine;
  return isSameMachine && hasSameRoles(other, self);
}

const hasSameRoles = (one: JoinedNode, other: JoinedNode): boolean => one.roles.join() === other.roles.join();

function rolesOf({ roles, record }: JoiningNode, isVoter: boolean): Roles {
  const possible = roles.filter((role) => isVoter || role !== 'meta');
  if (possible.length > 0) return possible;
  throw new RuntimeError(
    'CONFIG_INVALID',
    `this node has only the meta role, but is none of ${record.list.join(', ')}. To add a metadata node, add its address to join, and start it with an empty data directory`,
  );
}

const peersIn = ({ members }: MembershipStatus): (readonly [number, string])[] =>
  members.flatMap(({ id, address }) => (address === '' ? [] : [[id, address] as const]));

/** For a cluster that is stopped while it moves from meta.peers to `join`. Undefined until all listed nodes answer. */
function peersAmong(probes: readonly Probe[]): Record<string, string> | undefined {
  if (probes.some(({ standing }) => standing === undefined)) return undefined;
  return Object.fromEntries(
    probes.flatMap(({ address, standing }) =>
      standing?.nodeId && standing.hasMetaRole ? [[standing.nodeId, address]] : [],
    ),
  );
}

const describe = (probes: readonly Probe[]): string =>
  probes.map(({ address, standing, error }) => `${address} (${error ?? `it is ${standing.state}`})`).join(', ');

function noQuorum(probes: readonly Probe[], membership: MembershipStatus | undefined): string {
  const missing = probes.filter(({ standing }) => standing?.state !== 'member');
  if (missing.length === 0 || (membership === undefined && missing.length * 2 < probes.length))
    return `waiting for ${probes.map(({ address }) => address).join(', ')} to elect a leader`;
  return `waiting for a quorum of the metadata, which needs ${describe(missing)}. Start those nodes with their data. If a majority has lost its data for good, stop the empty nodes, and run \`recover\` on a node that has its data (docs/recovery.md)`;
}

export function foreignCluster(list: readonly string[]): RuntimeError {
  return new RuntimeError(
    'DATA_PATH_MISMATCH',
    `the data directory belongs to another cluster than the one at ${list.join(', ')}; nothing was changed. Correct join. To add this machine to that cluster, move its data directory aside, and start it with an empty one`,
  );
}
