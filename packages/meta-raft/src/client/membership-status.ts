// Reads the members and their progress by querying each of them, so it needs no quorum. It uses only the etcd API,
// which the nodes of every release serve.

import { type ServiceError, status } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { GroupName } from '../driver/group-id.js';
import { MetaError } from '../errors.js';
import type { Member, MemberListResponse, StatusResponse } from '../gen/etcdserverpb/rpc.js';
import { keyFromText } from '../state/key-range.js';
import { callMember, checkEndpoint, type MemberEndpoint } from './call-member.js';
import { progressProbe } from './etcd-request-codec.js';
import { GROUP_KEY } from './grpc-metadata-keys.js';
import { type ClockDeps, checkAllOptions, clockOf } from './option-types.js';
import { rpcErrorMessage } from './rpc-status.js';

export interface MembershipQuery extends Omit<MemberEndpoint, 'address'> {
  /** The host:port of some members. The first one that responds identifies the cluster. */
  readonly endpoints: readonly string[];
  /** The Raft groups whose lag is added up. Default: `metadata`. */
  readonly groups?: readonly GroupName[];
}

export interface MemberStatus {
  readonly id: number;
  /** The address in the membership. */
  readonly address: string;
  readonly role: 'voter' | 'learner';
  /** Undefined if the member does not respond. */
  readonly progress:
    | {
        /** The address at which it responded. */
        readonly endpoint: string;
        /** The committed entries that it has not applied. */
        readonly lag: number;
        /** The leader that it follows. */
        readonly leader: number | undefined;
        /** Set if it does not apply its missing entries within seconds. */
        readonly isStalled?: boolean;
      }
    | undefined;
  /** Why the member does not respond. */
  readonly error: string | undefined;
}

export interface MembershipStatus {
  readonly clusterId: string;
  /** Undefined unless a member reports that it is the leader. A leader steps down when it loses its quorum. */
  readonly leader: number | undefined;
  readonly term: number;
  /** Sorted by id. */
  readonly members: readonly MemberStatus[];
}

export interface MemberIdentity {
  readonly clusterId: string;
  readonly id: number;
}

interface Responding extends MemberIdentity {
  readonly endpoint: string;
  readonly leader: number | undefined;
  readonly term: number;
  readonly groups: readonly StatusResponse[];
  readonly members: readonly Member[];
}

type Probe = Responding | { readonly error: string };

interface Deps {
  readonly clock: Clock;
}

/** A healthy node responds within milliseconds. */
const TIMEOUT_MS = 2_000;
/** Allows for a slow sync. */
const CATCH_UP_MS = 3_000;

/** Reads the members and their progress. Errors: INVALID_ARGUMENT, and UNAVAILABLE if no endpoint responds. */
export async function fetchMembership(options: MembershipQuery, overrides: ClockDeps = {}): Promise<MembershipStatus> {
  const query = checkAllOptions('fetchMembership()', options, {
    required: ['endpoints'],
    optional: ['groups', 'secret', 'credentials'],
  });
  const deps = { clock: clockOf(overrides) };
  const probes = new Map<string, Probe>();
  const probeAll = async (addresses: readonly string[]) => {
    const unknown = [...new Set(addresses)].filter((address) => !probes.has(address));
    const found = await Promise.all(unknown.map(async (at) => [at, await probe(at, query, deps)] as const));
    for (const [address, result] of found) probes.set(address, result);
    const all = [...probes.values()].filter((one) => 'id' in one);
    return all.filter(({ clusterId }) => clusterId === all[0]?.clusterId);
  };
  const first = await probeAll(query.endpoints);
  const absent = first.flatMap(({ members }) => members).filter(({ ID }) => first.every(({ id }) => id !== Number(ID)));
  const responding = await probeAll(absent.map(addressOf));
  const applied = ({ groups }: Responding) => groups[0]?.raftAppliedIndex ?? 0;
  const [leader] = responding.filter((one) => one.leader === one.id).sort((a, b) => b.term - a.term);
  const newest = leader ?? responding.toSorted((a, b) => applied(b) - applied(a))[0];
  if (newest === undefined) {
    const reasons = Array.from(probes, ([address, one]) => `${address}: ${'error' in one ? one.error : ''}`);
    throw new MetaError('UNAVAILABLE', `No metadata node responds. ${reasons.join('; ')}.`);
  }
  const committed = (group: number) => Math.max(...responding.map(({ groups }) => groups[group]?.raftIndex ?? 0));
  const members = newest.members.map((member): MemberStatus => {
    const id = Number(member.ID);
    const address = addressOf(member);
    const role = member.isLearner ? 'learner' : 'voter';
    const found = responding.find((one) => one.id === id);
    if (!found) return { id, address, role, progress: undefined, error: whyAbsent(probes.get(address), newest) };
    const lag = found.groups.reduce((sum, one, group) => sum + Math.max(0, committed(group) - one.raftAppliedIndex), 0);
    return { id, address, role, progress: { endpoint: found.endpoint, lag, leader: found.leader }, error: undefined };
  });
  const checked = leader ? await Promise.all(members.map((member) => checkProgress(member, query, deps))) : members;
  return { clusterId: newest.clusterId, leader: leader?.id, term: newest.term, members: checked };
}

/** In a quiet cluster, a stalled member lags by as few entries as a healthy one. A linearizable read tells them apart. */
async function checkProgress(member: MemberStatus, query: MembershipQuery, { clock }: Deps): Promise<MemberStatus> {
  const { progress } = member;
  if (progress?.leader === undefined || progress.lag === 0) return member;
  const node = { address: progress.endpoint, secret: query.secret, credentials: query.credentials };
  return await callMember(node, { clock, timeoutMs: CATCH_UP_MS }, (call) =>
    call.kv.range(progressProbe(keyFromText('health')), call.metadata, call.options, call.done),
  ).then(
    () => member,
    () => ({ ...member, progress: { ...progress, isStalled: true } }),
  );
}

/**
 * Identifies the metadata node at an address, even without a quorum. Undefined if none responds, for example because
 * the node is starting or has no metadata role. Errors: INVALID_ARGUMENT.
 */
export async function fetchMemberIdentity(
  node: MemberEndpoint,
  deps: ClockDeps = {},
): Promise<MemberIdentity | undefined> {
  const { header } = await statusOf(checkEndpoint(node), 'metadata', { clock: clockOf(deps) }).catch(() => ({
    header: undefined,
  }));
  return header && { clusterId: header.clusterId, id: Number(header.memberId) };
}

/** Resolves with the cluster id of fetchMemberIdentity(). Errors: INVALID_ARGUMENT. */
export async function fetchClusterId(node: MemberEndpoint, deps: ClockDeps = {}): Promise<string | undefined> {
  return (await fetchMemberIdentity(node, deps))?.clusterId;
}

async function probe(address: string, query: MembershipQuery, deps: Deps): Promise<Probe> {
  if (address === '') return { error: 'its address is unknown' };
  const node = { address, secret: query.secret, credentials: query.credentials };
  const others = query.groups?.filter((group) => group !== 'metadata') ?? [];
  try {
    const [{ members }, first, ...rest] = await Promise.all([
      callMember<MemberListResponse>(node, { clock: deps.clock, timeoutMs: TIMEOUT_MS }, (call) =>
        call.cluster.memberList({ linearizable: false }, call.metadata, call.options, call.done),
      ),
      statusOf(node, 'metadata', deps),
      ...others.map((group) => statusOf(node, group, deps)),
    ]);
    return {
      clusterId: first.header?.clusterId ?? '',
      id: Number(first.header?.memberId),
      endpoint: address,
      leader: Number(first.leader) || undefined,
      term: first.raftTerm,
      groups: [first, ...rest],
      members,
    };
  } catch (error) {
    // grpc-js throws a plain Error for an address that it cannot parse.
    if (!(error instanceof Object && 'details' in error)) return { error: errorMessage(error) };
    const failure = error as ServiceError; // checked above
    return { error: failure.code === status.DEADLINE_EXCEEDED ? 'no response' : rpcErrorMessage(failure) };
  }
}

function statusOf(node: MemberEndpoint, group: GroupName, { clock }: Deps): Promise<StatusResponse> {
  return callMember<StatusResponse>(node, { clock, timeoutMs: TIMEOUT_MS }, (call) => {
    call.metadata.set(GROUP_KEY, group);
    call.maintenance.status({}, call.metadata, call.options, call.done);
  });
}

function whyAbsent(found: Probe | undefined, { clusterId }: MemberIdentity): string {
  if (found === undefined) return 'it has just joined';
  if ('error' in found) return found.error;
  return `${found.clusterId === clusterId ? `node ${found.id}` : 'another cluster'} responds at this address`;
}

const addressOf = ({ peerURLs: [url = ''] }: Member): string => url.replace(/^https?:\/\//, '');
