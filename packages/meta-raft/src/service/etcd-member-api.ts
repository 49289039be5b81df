// Implements etcdserverpb.Cluster, which lists and changes the members.
//
// A new member is always added as a learner, even if a voter was requested. It is promoted only once it has caught up.
// A voter without the log would raise the quorum without helping to reach it. That would block a single-node cluster
// permanently. RobustMQ nodes request their own promotion.

import { NODE_ID_KEY } from '../client/grpc-metadata-keys.js';
import { allMembers, incarnationOf, isMember, isVoter, NO_MEMBERSHIP } from '../core/membership.js';
import type { MembershipStep, NodeId } from '../core/types.js';
import { wrongIncarnation } from '../driver/peer-incarnations.js';
import { MetaError } from '../errors.js';
import type { ClusterServer, Member, MemberAddRequest, MemberAddResponse } from '../gen/etcdserverpb/rpc.js';
import { type ClusterCall, forward, onLeader, type ServedCall } from './forward-membership-calls.js';
import type { ClusterAccess } from './membership-operations-interface.js';
import { responseHeader, type ServiceContext } from './service-context.js';

/**
 * The metadata key for the new node's incarnation, which is added to the membership before the node receives any entry.
 */
export const INCARNATION_KEY = 'robustmq-incarnation';
/** The metadata key for the new node's configured cluster name. It is binary, because the name may be any text. */
export const CLUSTER_KEY = 'robustmq-cluster-name-bin';
/**
 * The MemberAdd metadata key with which a stopping voter requests demotion to learner. Versions without this feature
 * reject the request.
 */
export const STOPS_KEY = 'robustmq-stops';

/** A call to any method of this service. */
type Served = ServedCall<unknown, unknown>;

/** Membership responses carry no revision. */
const membersResponse = (context: ServiceContext) => ({
  header: responseHeader(context, 0),
  members: membersOf(context),
});

export function createMemberApi(context: ServiceContext): ClusterServer {
  const answer = () => membersResponse(context);
  const change = async ({ cluster, remainingMs }: Served, steps: readonly MembershipStep[]) => {
    await cluster.change(steps, remainingMs);
    return answer();
  };
  return {
    memberAdd: onLeader(context, 'memberAdd', (served) => addMember(context, served)),
    memberRemove: onLeader(context, 'memberRemove', async (served) => {
      const { cluster, call, isRepeated, remainingMs } = served;
      const { ID } = call.request;
      if (isRepeated && cluster.membership().retired?.includes(Number(ID))) return answer();
      const node = memberNamed(cluster, ID);
      // A leader that is being removed first transfers leadership, and the new leader removes it.
      const leader = node === context.stamp().memberId ? await cluster.stepDown(remainingMs) : 'here';
      return leader === 'here'
        ? change(served, [{ change: 'retire', node }])
        : forward(leader, {
            method: 'memberRemove',
            call,
            isRepeated,
            deadline: context.clock.wallTime() + remainingMs,
          });
    }),
    memberUpdate: onLeader(context, 'memberUpdate', async (served) => {
      const { cluster, call } = served;
      const { ID, peerURLs } = call.request;
      const node = memberNamed(cluster, ID);
      const address = addressIn(peerURLs);
      const holder = holderOf(context, address);
      if (holder !== undefined && holder !== node) throw addressTaken(address, holder);
      return change(served, [{ change: 'address', node, address }]);
    }),
    memberPromote: onLeader(context, 'memberPromote', async (served) => {
      const { cluster, call, isRepeated } = served;
      const node = memberNamed(cluster, call.request.ID);
      if (isRepeated && isVoter(cluster.membership(), node)) return answer();
      if (!cluster.membership().learners.includes(node)) {
        throw new MetaError('NOT_LEARNER', `Node ${node} is not a learner, so it cannot be promoted.`);
      }
      if (cluster.progressOf(node) !== 'caught-up') {
        const why = `Node ${node} has not caught up with the leader. Start it, wait, and try again.`;
        throw new MetaError('LEARNER_NOT_READY', why);
      }
      return change(served, [{ change: 'add-voter', node }]);
    }),
    memberList: onLeader(context, 'memberList', async ({ call }) => {
      if (call.request.linearizable) await context.access.readBarrier();
      return answer();
    }),
  };
}

async function addMember(
  context: ServiceContext,
  served: ServedCall<MemberAddRequest, MemberAddResponse>,
): Promise<MemberAddResponse> {
  const { cluster, call, remainingMs } = served;
  checkSameCluster(context, call);
  if (call.metadata.get(STOPS_KEY).length > 0) {
    const node = Number(call.metadata.get(NODE_ID_KEY)[0]?.toString());
    if (node !== context.stamp().memberId) await cluster.demoteStoppingVoter(node, remainingMs);
    return { ...membersResponse(context), member: undefined };
  }
  const address = addressIn(call.request.peerURLs);
  const node = idToAdd(context, served, address);
  if (!isMember(cluster.membership(), node)) {
    const steps = [
      { change: 'add-learner', node },
      { change: 'address', node, address },
      ...incarnationIn(call, node),
      ...foundersIn(context),
    ] as const;
    await cluster.change(steps, remainingMs);
  } else {
    await recordIncarnation(served, node);
  }
  const all = membersResponse(context);
  return { ...all, member: all.members.find(({ ID }) => ID === String(node)) };
}

/**
 * Throws if the new node is configured for another cluster. Adding such a node would waste its node id, because ids are
 * never reused.
 */
function checkSameCluster({ clusterName, secret }: ServiceContext, { metadata }: ClusterCall<unknown, unknown>): void {
  const wanted = metadata.get(CLUSTER_KEY)[0]?.toString();
  if (wanted === undefined) return;
  if (wanted !== clusterName) {
    const message = `The node is configured to join cluster "${wanted}", but this is cluster "${clusterName}". Correct its cluster_name or its peer addresses.`;
    throw new MetaError('WRONG_CLUSTER', message);
  }
  if (secret === undefined && metadata.get('authorization').length > 0) {
    const message =
      'The node has a shared secret, but this cluster has none and could not connect to it. Start all nodes with the same secret, or all without.';
    throw new MetaError('UNAUTHENTICATED', message);
  }
}

/**
 * Returns the id for a new member. Ids are never reused: the node either supplies an unused id, or gets one above all
 * past ids. If a learner repeats the request from the same address, it is resuming its join and keeps its id.
 */
function idToAdd(context: ServiceContext, { call, isRepeated }: Served, address: string): NodeId {
  const membership = context.cluster?.membership() ?? NO_MEMBERSHIP;
  const { retired = [], learners } = membership;
  const given = call.metadata.get(NODE_ID_KEY)[0]?.toString();
  const node = given === undefined ? 1 + Math.max(0, ...allMembers(membership), ...retired) : Number(given);
  if (!Number.isSafeInteger(node) || node < 1) throw new MetaError('INVALID', `"${given}" is not a node id.`);
  if (retired.includes(node)) {
    throw new MetaError('REMOVED', `Node ${node} was removed from this cluster. Give the new node another id.`);
  }
  const holder = holderOf(context, address);
  const joinsAgain = given === undefined ? isRepeated : holder === node;
  if (joinsAgain && holder !== undefined && learners.includes(holder)) return holder;
  if (learners.includes(node) && incarnationOf(membership, node) === undefined) {
    const added = context.view().members.find(({ id }) => id === node)?.address;
    const why = `Node ${node} was added with the address ${added}, not ${address}. Correct its meta.peers, or run \`members update ${node} ${address}\`.`;
    throw new MetaError('MEMBER_EXISTS', why);
  }
  if (isMember(membership, node)) {
    const why = `Node ${node} is a member already. A node that lost its directory must rejoin with a new id.`;
    throw new MetaError('MEMBER_EXISTS', why);
  }
  if (holder !== undefined) throw addressTaken(address, holder);
  return node;
}

/** Returns the member at this address, including founders whose addresses are only in the configuration. */
function holderOf(context: ServiceContext, address: string): NodeId | undefined {
  return context.view().members.find((member) => member.address === address)?.id;
}

function addressTaken(address: string, holder: NodeId): MetaError {
  const todo = `If that node is lost, remove it first with \`nodes delete ${holder}\`, and try again. If not, choose another address.`;
  return new MetaError('MEMBER_EXISTS', `${address} is the address of node ${holder}. ${todo}`);
}

function incarnationIn(call: ClusterCall<unknown, unknown>, node: NodeId): MembershipStep[] {
  const incarnation = call.metadata.get(INCARNATION_KEY)[0]?.toString();
  return incarnation === undefined ? [] : [{ change: 'incarnation', node, incarnation }];
}

/**
 * Records a learner's incarnation when the learner first connects. This is needed if a stock client added the learner.
 * Throws if a different incarnation is already recorded.
 */
async function recordIncarnation({ cluster, call, remainingMs }: Served, node: NodeId): Promise<void> {
  const [step] = incarnationIn(call, node);
  if (step?.change !== 'incarnation') return;
  const { incarnation } = step;
  if (incarnationOf(cluster.membership(), node) === undefined) await cluster.change([step], remainingMs);
  const expected = incarnationOf(cluster.membership(), node);
  if (expected !== undefined && expected !== incarnation) throw wrongIncarnation(node, { expected, incarnation });
}

function memberNamed(cluster: ClusterAccess, id: string): NodeId {
  const node = Number(id);
  if (Number.isSafeInteger(node) && isMember(cluster.membership(), node)) return node;
  throw new MetaError('MEMBER_NOT_FOUND', `There is no member ${id}.`);
}

const PEER_URL = /^(?:https?:\/\/)?([^/\s]+:[0-9]{1,5})\/?$/;

function addressIn(urls: readonly string[]): string {
  const address = urls.length === 1 ? PEER_URL.exec(urls[0] ?? '')?.[1] : undefined;
  if (address !== undefined) return address;
  throw new MetaError('INVALID', `A member has one peer URL, such as http://10.0.0.4:1228; got ${urls.join(', ')}.`);
}

/**
 * Returns the steps that add the founders' addresses to the membership, because the new node's configuration may lack
 * them.
 */
function foundersIn(context: ServiceContext): MembershipStep[] {
  const known = new Set(context.cluster?.membership().addresses?.map(({ node }) => node));
  return context
    .view()
    .members.filter(({ id, address }) => address !== '' && !known.has(id))
    .map(({ id, address }) => ({ change: 'address', node: id, address }));
}

function membersOf(context: ServiceContext): Member[] {
  return context.view().members.map(({ id, address, role }) => {
    const peerURLs = [`http://${address}`];
    const isLearner = role === 'learner';
    // etcd shows a member that has not started yet without a name.
    if (isLearner && context.cluster?.progressOf(id) === 'unheard')
      return { ID: String(id), name: '', peerURLs, clientURLs: [], isLearner };
    // Omit the scheme: etcdctl 3.4 would send it in :authority, which Node's HTTP/2 rejects.
    return { ID: String(id), name: `node-${id}`, peerURLs, clientURLs: [address], isLearner };
  });
}
