// One attempt to find a node's assignment: its id, address, roles and peers. Everything that it does is idempotent, so
// it can be repeated after a failure or a crash at any point. All I/O goes through JoinEnvironment.
//
// "The list" is the `join` setting, and an "entry" is one of its addresses.
//
//   if the data directory      it is handled by
//   is empty                   foundCluster() or enroll(), as decideFounding() says
//   began to found a cluster   continueFounding()
//   has a voter's id           resumeVoter()
//   has another id             resumeNonVoter()

import type { KnownMembers, MembershipStatus, MetaClient } from '@robustmq/meta-raft/client';
import { type JoinRecord, RuntimeError } from '@robustmq/node-runtime';
import { CREDENTIAL_ADVICE } from '../node-state/broken-links.js';
import { assertNotDecommissioned } from '../node-table/decommission-record.js';
import { decideFounding } from './founding-decision.js';
import {
  allocateNodeId,
  ensureClusterId,
  hasRun,
  type JoinedNode,
  listJoinedNodes,
  readClusterId,
  recordJoinedNode,
} from './joined-nodes.js';
import { describeAmbiguousName, describeProbes, hasSeveralResponders, type Probe, reachesProcess } from './probes.js';
import { type DirectoryState, isOfCluster, type Standing, standingOf } from './standing.js';
import {
  type Answers,
  addressesToConfirm,
  isLocalOnly,
  isShortList,
  locateVoter,
  locateVoters,
  type Voters,
} from './voter-addresses.js';

type Assignment = NonNullable<JoinRecord['assignment']>;
type Roles = Assignment['roles'];
export type OwnAddress = Pick<Assignment, 'address' | 'is_detected'>;

export interface JoiningNode extends DirectoryState {
  /** The content for join.json: the current settings, and the assignment of an earlier start. */
  readonly record: JoinRecord;
  /** Whether join.json was unreadable, so that `record` lacks what an earlier start has stored. */
  readonly isRecordDamaged?: boolean;
  readonly processId: string;
  /** Without `meta` if the node has joined without a vote. */
  readonly roles: Roles;
  /** Whether its settings ask for the meta role, as they do by default. */
  readonly wantsVote: boolean;
  /** Whether --bootstrap allows it to found a cluster of one node. */
  readonly bootstrap: boolean;
  /** The host name. */
  readonly machine: string;
  /** For a node without the meta role: the metadata nodes that it last reached. */
  readonly known: KnownMembers | undefined;
}

export interface JoinEnvironment {
  probe(address: string): Promise<Probe>;
  /** Asks the listed nodes and `others`. Undefined if no metadata node responds. */
  membership(others: readonly string[]): Promise<MembershipStatus | undefined>;
  /** A client of these members. */
  meta(membership: MembershipStatus): MetaClient;
  /** The address of this node, which is not a voter. `entry` is its entry in the list, if it has one. */
  ownAddress(membership: MembershipStatus, entry: string | undefined): Promise<OwnAddress>;
  /** Errors: RELEASE_TOO_OLD. */
  assertNoOutdatedNode(meta: MetaClient): Promise<void>;
  /** Removes a dead node as an unforced `nodes delete` does, or returns why it cannot. */
  removePredecessor(id: number, membership: MembershipStatus): Promise<string | undefined>;
  /** Returns a UUID. */
  newId(): string;
}

/**
 * The result of one attempt: the record to store in join.json, or what the node waits for. The node can start once the
 * record has an assignment.
 */
export type Attempt =
  | { readonly record: JoinRecord; readonly warning?: string | undefined; readonly waitingFor?: undefined }
  | { readonly record?: undefined; readonly warning?: undefined; readonly waitingFor: string };

interface Search {
  readonly node: JoiningNode;
  readonly environment: JoinEnvironment;
  readonly probes: readonly Probe[];
  /** The entries of the list at which no node has answered. */
  readonly silent: readonly Probe[];
  /** The first entry of the join list at which this node, and no other, responds. */
  readonly entry: string | undefined;
}

/**
 * Errors: DATA_PATH_MISMATCH, NODE_DECOMMISSIONED, NODE_ID_TAKEN, RELEASE_TOO_OLD, CONFIG_INVALID; MetaError, after
 * which it can be repeated.
 */
export async function findAssignment(node: JoiningNode, environment: JoinEnvironment): Promise<Attempt> {
  const probes = await Promise.all(node.record.list.map((address) => environment.probe(address)));
  const entry = probes.find((probe) => reachesProcess(probe, node.processId) && !hasSeveralResponders(probe))?.address;
  const silent = probes.filter(({ standing }) => standing === undefined);
  const attempt = await attemptByDirectoryState({ node, environment, probes, silent, entry });
  const advice = silent.flatMap(({ bindAdvice }) => bindAdvice ?? []).join('; ');
  if (advice === '' || entry !== undefined || !node.roles.includes('meta')) return attempt;
  return attempt.record ? { warning: advice, ...attempt } : { waitingFor: `${attempt.waitingFor}; ${advice}` };
}

async function attemptByDirectoryState(search: Search): Promise<Attempt> {
  const { node, probes } = search;
  const { record, processId, roles, raft } = node;
  const hasMetaRole = roles.includes('meta');
  const { state, nodeId } = standingOf(node, { processId, list: record.list, hasMetaRole });
  if (state === 'founding' || state === 'agreed') return continueFounding(search);
  if (nodeId === undefined) {
    const decision = decideFounding({ processId, list: record.list }, probes, node);
    if (decision.kind === 'wait') return { waitingFor: decision.reason };
    return decision.kind === 'join' ? await enroll(search) : foundCluster(search, decision.nodeId);
  }
  const membership = await membershipOf(search);
  if (await hasWrongId(search, membership))
    return {
      record: { ...record, assignment: undefined },
      warning: `join.json is damaged: it names node ${nodeId}, but identity.json and the cluster name node ${node.nodeId}. It is rebuilt`,
    };
  await assertStillMember(search, nodeId, membership);
  // join.json still lists a node whose vote was removed while it ran without the meta role.
  const hasGivenUpVote =
    record.assignment?.roles.includes('meta') === false &&
    membership?.leader !== undefined &&
    membership.members.every(({ id }) => id !== nodeId);
  const isVoter =
    hasMetaRole && !hasGivenUpVote && (record.assignment ? nodeId in record.assignment.peers : raft !== undefined);
  return isVoter ? await resumeVoter(search, nodeId, membership) : await resumeNonVoter(search, nodeId, membership);
}

/** Whether join.json has the wrong node id. If it disagrees with identity.json, the cluster's record decides. */
async function hasWrongId({ node, environment }: Search, membership: MembershipStatus | undefined): Promise<boolean> {
  const { record, nodeId } = node;
  const isDisputed = record.assignment !== undefined && nodeId !== undefined && nodeId !== record.assignment.node_id;
  if (!isDisputed || membership?.leader === undefined) return false;
  const joined = await listJoinedNodes(environment.meta(membership));
  return joined.some(({ id, directoryId }) => id === nodeId && directoryId === record.id);
}

/** Makes this node a founder of a new cluster, in which each node's id is its position in the list. */
function foundCluster({ node: { record, roles }, entry }: Search, id: number): Attempt {
  const peers = Object.fromEntries(record.list.map((address, index) => [index + 1, address]));
  const own = { address: `${entry}`, is_detected: false };
  return { record: { ...record, assignment: { node_id: id, roles, ...own, is_founder: true, peers } } };
}

/** Waits until all founders respond or the cluster exists, because the Raft bootstrap that follows has a deadline. */
function continueFounding({ node, probes, silent }: Search): Attempt {
  const canSucceed = silent.length === 0 || probes.some(({ standing }) => standing?.state === 'member');
  return canSucceed ? { record: node.record } : { waitingFor: `waiting for ${describeProbes(silent)}` };
}

/** Gets a new id from the running cluster. */
async function enroll(search: Search): Promise<Attempt> {
  const { node, environment, probes, silent, entry } = search;
  const { record } = node;
  const clusters = new Set(probes.flatMap(({ standing }) => standing?.clusterId ?? []));
  if (clusters.size > 1)
    return { waitingFor: `waiting, because ${record.list.join(', ')} belong to different clusters: correct join` };
  const wantsMeta = node.roles.includes('meta');
  if (wantsMeta && entry === undefined && silent.length > 0)
    return {
      waitingFor: `waiting for ${describeProbes(silent)}, which may be this node. If this node is not listed, it need not wait: start it with --roles journal,broker`,
    };
  const membership = await membershipOf(search);
  const unusable = membership && whyEntryIsUnusable(search, membership);
  if (unusable !== undefined) return { waitingFor: `waiting for ${unusable}` };
  const isVoter = wantsMeta && entry !== undefined;
  const roles = rolesOf(node, isVoter);
  if (membership?.leader === undefined) return { waitingFor: describeMissingQuorum(probes, membership) };
  const meta = environment.meta(membership);
  await environment.assertNoOutdatedNode(meta);
  const own = isVoter ? { address: entry, is_detected: false } : await addressOfNonVoter(search, membership);
  const self = joinedNodeOf(record.id, { ...own, roles }, node.machine);
  const joined = await listJoinedNodes(meta);
  const earlier = joined.find(({ directoryId }) => directoryId === record.id);
  // The damaged join.json may have held an id that was allocated but never used. If so, take that id again.
  const unusedAllocation =
    node.isRecordDamaged &&
    !earlier &&
    joined.find((other) => other.directoryId !== '' && other.address === self.address && isPredecessor(other, self));
  if (unusedAllocation && !(await hasRun(meta, unusedAllocation.id)))
    return { record: { ...record, id: unusedAllocation.directoryId } };
  // A node stores its id in join.json before it runs. This directory has none, so it is a copy of the one that ran.
  if (earlier && (await hasRun(meta, earlier.id))) throw copiedImageError(earlier.id, earlier.address);
  // Either this node has a new address after a crash, or a copy of its directory is joining right now. A new directory
  // id is safe in both cases.
  if (earlier && (earlier.address !== self.address || earlier.machine !== self.machine))
    return { record: { ...record, id: environment.newId() } };
  const removal = await removePredecessors(search, { self, joined, membership });
  if ('waitingFor' in removal) return { waitingFor: removal.waitingFor };
  const clusterId = await ensureClusterId(meta, environment.newId());
  const members = membership.members.map(({ id }) => id);
  const id = await allocateNodeId(meta, self, members);
  const others = Object.entries(votersIn(membership)).filter(([peer]) => !removal.removedIds.has(Number(peer)));
  const peers = Object.fromEntries(isVoter ? [...others, [id, entry]] : others);
  const assignment = { node_id: id, roles, ...own, is_founder: false, peers };
  return { record: { ...record, cluster_id: clusterId, assignment } };
}

/** Returns why the entry that leads to this empty node cannot be its address. */
function whyEntryIsUnusable({ node, probes, entry }: Search, { members }: MembershipStatus): string | undefined {
  const addresses = members.map(({ address }) => address);
  const wantsMeta = node.roles.includes('meta');
  if (wantsMeta && entry !== undefined && isLocalOnly(entry, addresses))
    return `a corrected join: it lists this node as ${entry}, at which ${addresses.join(', ')} cannot reach it`;
  const shared = probes.find((probe) => hasSeveralResponders(probe) && reachesProcess(probe, node.processId));
  if (shared === undefined || entry !== undefined) return undefined;
  const mayReplaceVoter = wantsMeta && members.some(({ progress }) => progress === undefined);
  return mayReplaceVoter || addresses.includes(shared.address) ? describeAmbiguousName(shared) : undefined;
}

interface PredecessorSearch {
  readonly self: JoinedNode;
  readonly joined: Awaited<ReturnType<typeof listJoinedNodes>>;
  readonly membership: MembershipStatus;
}

/** Removes the dead nodes that had this node's address. Returns their ids, or what to wait for. */
async function removePredecessors(
  { environment }: Search,
  { self, joined, membership }: PredecessorSearch,
): Promise<{ readonly removedIds: ReadonlySet<number> } | { readonly waitingFor: string }> {
  const { address, roles } = self;
  const member = roles.includes('meta') ? membership.members.find((one) => one.address === address) : undefined;
  const known = joined.find(({ id }) => id === member?.id);
  if (known && !hasSameRoles(known, self))
    return {
      waitingFor: `waiting, because ${address} is the address of node ${known.id}, whose roles are ${known.roles}, not ${roles}. Start this node with those roles, or remove that one with \`nodes delete ${known.id}\``,
    };
  // A broker that stores nothing needs no successor, and port 0 identifies no node.
  const isReplaceable = roles.join() !== 'broker' && !address.endsWith(':0');
  const occupants = joined.filter((other) => other.address === address && other.directoryId !== self.directoryId);
  const predecessors = new Set([
    ...(member ? [member.id] : []),
    ...occupants.filter((other) => isReplaceable && isPredecessor(other, self)).map(({ id }) => id),
  ]);
  for (const id of predecessors) {
    // Make sure that the predecessor has a join record, because the background cleanup finishes the removal only for
    // such nodes.
    if (!joined.some((other) => other.id === id))
      await recordJoinedNode(environment.meta(membership), id, { ...self, directoryId: '' });
    const obstacle = await environment.removePredecessor(id, membership);
    if (obstacle !== undefined)
      return { waitingFor: `waiting to replace node ${id}, which had this address (${address}): ${obstacle}` };
  }
  return { removedIds: predecessors };
}

/**
 * Rejects a directory of another cluster or of a decommissioned node, before join.json is changed. Without a quorum
 * this cannot be checked, and start/meta/admission.ts does it later.
 */
async function assertStillMember(
  { node, environment, probes }: Search,
  id: number,
  membership: MembershipStatus | undefined,
): Promise<void> {
  const { record } = node;
  const raftId = node.raft?.clusterId ?? node.known?.clusterId;
  // Each listed machine may have run as a cluster of its own before.
  const raftIds = record.assignment ? [] : probes.map(({ standing }) => standing?.raftClusterId);
  const isForeign = (other: string | undefined) => raftId !== undefined && other !== undefined && other !== raftId;
  if (record.cluster_id === undefined && [membership?.clusterId, ...raftIds].some(isForeign))
    throw foreignCluster(record.list);
  if (membership?.leader === undefined) return;
  const meta = environment.meta(membership);
  if (record.cluster_id !== undefined && (await readClusterId(meta)) !== record.cluster_id)
    throw foreignCluster(record.list);
  await assertNotDecommissioned(meta, id);
}

/** A voter starts without a quorum, because the quorum may need it. */
async function resumeVoter(search: Search, id: number, membership: MembershipStatus | undefined): Promise<Attempt> {
  const { node, silent, entry } = search;
  const { record } = node;
  const isOwnRaft = membership?.clusterId === node.raft?.clusterId;
  // If a member with this id responds, it is another process, because this one has not started its metadata yet.
  const original = isOwnRaft ? membership?.members.find((member) => member.id === id)?.progress : undefined;
  if (original) throw copiedVoterError(id, original.endpoint);
  const known = knownVoters(search, membership?.leader !== undefined || isOwnRaft ? membership : undefined);
  const stored = record.assignment;
  // Whether the address that the cluster has stored leads to this node. An operator may have changed it since the move.
  const isStoredUsable = async (voters: Voters) =>
    voters[id] === entry || locateVoter(`${id}`, voters, await answersOf(search, voters)).kind === 'short list';
  const isMovePublished =
    stored?.has_moved &&
    membership?.leader !== undefined &&
    entry !== undefined &&
    known &&
    (await isStoredUsable(known));
  // The address to which this node has moved, until the cluster has stored it.
  const unpublishedAddress =
    stored?.has_moved && !isMovePublished && record.list.includes(stored.address) ? stored.address : undefined;
  const current = unpublishedAddress ?? known?.[id] ?? stored?.address ?? entry;
  if (known === undefined || current === undefined) {
    if (silent.length > 0) return { waitingFor: `waiting for ${describeProbes(silent)}` };
    throw new RuntimeError('CONFIG_INVALID', `node ${id} stores metadata, but join does not list it: add its address`);
  }
  const voters = { ...known, [id]: current };
  const answers = await answersOf(search, voters);
  const location = locateVoter(`${id}`, voters, answers);
  if (location.kind === 'taken')
    return {
      waitingFor: `waiting, because ${location.entry} is the address of node ${location.holder}. Start that node at its new address, or start this one at its former address, ${current}`,
    };
  const located = locateVoters(voters, answers);
  const address = located[id] ?? current;
  // Omit any other member that is still stored with this node's address, such as one that never started.
  const peers = Object.fromEntries(Object.entries(located).filter(([peer, at]) => peer === `${id}` || at !== address));
  const moved = location.kind === 'moved' && { has_moved: true };
  const assignment = { node_id: id, roles: node.roles, address, is_detected: false, is_founder: false, peers };
  return {
    record: { ...record, assignment: { ...assignment, ...stored, roles: node.roles, address, peers, ...moved } },
    ...(location.kind === 'short list' && {
      warning: `${location.entry} leads to this node, which keeps the address ${current}, because join has fewer entries than the cluster has voters. To change its address, list all voters`,
    }),
    ...(location.kind === 'stale name' && {
      warning: `${location.entry} leads to this node, whose address is ${current}, so a name record is outdated. Correct it; or, if this node has moved for good, run \`members update ${id} ${location.entry}\` and restart it`,
    }),
  };
}

/**
 * Returns the addresses of the voters as far as they are known. Without a leader, both the members' answers and
 * join.json may be outdated, so they are merged.
 */
function knownVoters({ node, probes, silent }: Search, membership: MembershipStatus | undefined): Voters | undefined {
  const stored = node.record.assignment?.peers;
  if (membership !== undefined) {
    const reported = votersIn(membership);
    const isKept = ([id, address]: [string, string]) =>
      membership.members.some((member) => `${member.id}` === id) ||
      (membership.leader === undefined && !Object.values(reported).includes(address));
    return { ...Object.fromEntries(Object.entries(stored ?? {}).filter(isKept)), ...reported };
  }
  if (stored !== undefined || silent.length > 0) return stored;
  // The cluster was restored, or is stopped while it moves from meta.peers to `join`.
  return Object.fromEntries(
    probes.flatMap(({ address, standing }) =>
      standing?.nodeId && standing.hasMetaRole ? [[standing.nodeId, address]] : [],
    ),
  );
}

async function resumeNonVoter(search: Search, id: number, membership: MembershipStatus | undefined): Promise<Attempt> {
  const { node, probes, entry } = search;
  const roles = rolesOf(node, false);
  if (membership?.leader === undefined) return { waitingFor: describeMissingQuorum(probes, membership) };
  const voters = votersIn(membership);
  const peers = locateVoters(voters, await answersOf(search, voters));
  // A listed member that runs without the meta role keeps its address.
  const own = await (entry !== undefined && id in peers
    ? search.environment.ownAddress(membership, peers[id])
    : addressOfNonVoter(search, membership));
  return {
    record: { ...node.record, assignment: { node_id: id, roles, ...own, is_founder: false, peers } },
    ...(node.wantsVote &&
      own.address === entry && {
        warning: `join lists this node (${entry}), but it does not vote, because it joined without a vote or gave it up. To make it a voter, remove it with \`nodes delete ${id}\`, and start it with an empty data directory`,
      }),
  };
}

/**
 * Returns the address of a node that does not vote. Ignores its entry in the join list if that is a voter's address, or
 * if the voters cannot reach it.
 */
function addressOfNonVoter({ environment, entry }: Search, membership: MembershipStatus): Promise<OwnAddress> {
  const voters = Object.values(votersIn(membership));
  const isUsable = entry !== undefined && !voters.includes(entry) && !isLocalOnly(entry, voters);
  return environment.ownAddress(membership, isUsable ? entry : undefined);
}

/**
 * Fetches the membership. If a name resolves to several nodes, it may lead to one that knows no members, so each of its
 * IP addresses is asked too.
 */
function membershipOf({ node, environment, probes }: Search): Promise<MembershipStatus | undefined> {
  const targets = probes.filter(hasSeveralResponders).flatMap((probe) => probe.targets ?? []);
  const members = targets.filter(({ standing }) => standing?.state === 'member').map(({ address }) => address);
  // A join list with fewer entries than voters may lead only to this voter. Ask the stored peers too, so that it sees a
  // `members update` before it publishes its own address.
  const { has_moved: hasMoved, peers = {} } = node.record.assignment ?? {};
  if (hasMoved && isShortList(probes, peers)) members.push(...Object.values(peers));
  return environment.membership([...members, ...(node.known?.addresses ?? [])]);
}

/** Returns the probes of the list, together with new probes of the stored addresses that they call into question. */
async function answersOf({ node, probes, environment }: Search, voters: Voters): Promise<Answers> {
  const answers = { probes, isOurs: (standing: Standing) => isOfCluster(standing, node.record) };
  const confirming = addressesToConfirm(voters, answers).map((address) => environment.probe(address));
  return { ...answers, confirmations: await Promise.all(confirming) };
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

const votersIn = ({ members }: MembershipStatus): Voters =>
  Object.fromEntries(members.flatMap(({ id, address }) => (address === '' ? [] : [[id, address]])));

function describeMissingQuorum(probes: readonly Probe[], membership: MembershipStatus | undefined): string {
  const mismatched = probes.filter((probe) => probe.standing === undefined && probe.hasOtherCredentials);
  if (mismatched.length > 0) return `waiting for ${describeProbes(mismatched)}. ${CREDENTIAL_ADVICE}`;
  const withoutRole = probes.filter(
    ({ standing }) => standing?.hasMetaRole === false && membership?.members.some(({ id }) => id === standing.nodeId),
  );
  if (withoutRole.length > 0)
    return `waiting for a quorum of the metadata, which lacks the vote of ${withoutRole.map(({ address }) => address).join(' and ')}. Start every voter with the meta role`;
  const missing = probes.filter(({ standing }) => standing?.state !== 'member');
  if (missing.length === 0 || (membership === undefined && missing.length * 2 < probes.length))
    return `waiting for ${probes.map(({ address }) => address).join(', ')} to elect a leader`;
  return `waiting for a quorum of the metadata, which needs ${describeProbes(missing)}. Start those nodes with their data. If a majority has lost its data for good, stop the empty nodes, and run \`recover\` on a node that has its data (docs/recovery.md)`;
}

export function foreignCluster(addresses: readonly string[]): RuntimeError {
  return new RuntimeError(
    'DATA_PATH_MISMATCH',
    `the data directory belongs to another cluster than the one at ${addresses.join(', ')}, or is from before its restore; nothing was changed. Correct join or meta.peers. To add this machine to that cluster, move its data directory aside, and start it with an empty one`,
  );
}

const copiedImageError = (id: number, address: string): RuntimeError =>
  new RuntimeError(
    'NODE_ID_TAKEN',
    `this data directory is a copy from before node ${id} (${address}) joined the cluster, as in a machine image; nothing was changed. Start this node with an empty data directory`,
  );

const copiedVoterError = (id: number, address: string): RuntimeError =>
  new RuntimeError(
    'NODE_ID_TAKEN',
    `node ${id} runs at ${address}, and this is a copy of its data directory; nothing was changed. Start this node with an empty one`,
  );
