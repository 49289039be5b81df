// Manages a node's cluster membership: member addresses, membership changes, joining and removal.

import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { CHANNEL_OPTIONS } from './client/endpoint-connections.js';
import { channelCredentials } from './client/first-byte-timeout.js';
import { allMembers, isMember } from './core/membership.js';
import type { Incarnation, Membership, MembershipStep, NodeId } from './core/types.js';
import { GroupMembershipSync, hasCaughtUp } from './driver/group-membership-sync.js';
import type { PeerTransport } from './driver/peer-transport.js';
import type { RaftGroup } from './driver/raft-group.js';
import { MetaError } from './errors.js';
import { ClusterClient, MaintenanceClient } from './gen/etcdserverpb/rpc.js';
import { MemberAddresses } from './member-addresses.js';
import type { MetaNodeDeps } from './meta-node-deps.js';
import { noLeaderReason } from './no-leader-diagnosis.js';
import type { ResolvedMetaOptions } from './options.js';
import { plainText } from './rpc-credentials.js';
import { demoteSelf, type JoinedCluster, type JoinOptions, joinCluster, promoteSelf } from './service/join-cluster.js';
import type { ClusterAccess } from './service/membership-operations-interface.js';
import type { CommandResult } from './state/command.js';

export interface NodeMembershipDeps {
  readonly options: ResolvedMetaOptions;
  readonly deps: MetaNodeDeps;
  /** The member addresses that this node learned when it joined during this startup. */
  readonly learned: ReadonlyMap<NodeId, string>;
  readonly transport: PeerTransport;
  /** All groups. The first group's membership is the cluster's. */
  readonly groups: readonly RaftGroup<CommandResult>[];
}

/** How long a shutdown waits for unresponsive members. */
const DEMOTION_TIMEOUT_MS = 2_000;

export class NodeMembership implements ClusterAccess {
  readonly #parts: NodeMembershipDeps;
  readonly #addresses: MemberAddresses;
  readonly #group: RaftGroup<CommandResult>;
  readonly #others: readonly RaftGroup<CommandResult>[];
  readonly #alignment: GroupMembershipSync;
  readonly #closed = new AbortController();
  /** The last known leader; undefined before the first election. */
  #lastLeader: NodeId | undefined;
  /** The cached gRPC client for the leader. */
  #leader: { readonly address: string; readonly client: ClusterClient } | undefined;

  constructor(parts: NodeMembershipDeps) {
    this.#parts = parts;
    const { groups, options, deps } = parts;
    const [first, ...others] = groups;
    assert(first, 'a node has at least one group');
    this.#group = first;
    this.#others = others;
    first.onLeadership((now) => {
      this.#lastLeader = (now.role === 'leader' ? options.node : now.leader) ?? this.#lastLeader;
    });
    this.#addresses = new MemberAddresses(new Map([...parts.learned, ...options.addresses]), () =>
      this.#membersOfAllGroups(),
    );
    const { clock, logger } = deps;
    this.#alignment = new GroupMembershipSync({ first, others, clock, logger, retryMs: options.electionMs });
  }

  membership(): Membership {
    return this.#group.status().membership;
  }

  addressOf(node: NodeId): string | undefined {
    return this.#parts.transport.addressOf?.(node) ?? this.#addresses.addressOf(node);
  }

  /** The addresses of all other members. */
  others(): ReadonlyMap<NodeId, string> {
    return this.#addresses.peersOf(this.#parts.options.node);
  }

  change(steps: readonly MembershipStep[], timeoutMs: number): Promise<Membership> {
    return this.#alignment.change(steps, timeoutMs);
  }

  async confirm(timeoutMs: number): Promise<void> {
    await this.#group.readBarrier({ timeoutMs }).catch((cause: unknown) => {
      const message = 'This node cannot reach a quorum. Nothing was changed; try again.';
      throw new MetaError('UNAVAILABLE', message, { cause });
    });
  }

  async stepDown(timeoutMs: number): Promise<'here' | ClusterClient> {
    await this.#group.handOver({ timeoutMs });
    await this.#group.readBarrier({ timeoutMs }); // afterwards this node knows the new leader
    const leader = this.leader();
    if (leader) return leader;
    throw new MetaError('UNAVAILABLE', 'The new leader cannot be reached from here. Nothing was changed; try again.');
  }

  async demoteStoppingVoter(node: NodeId, timeoutMs: number): Promise<void> {
    const { voters } = this.membership();
    if (!voters.includes(node) || !isEven(voters.length)) return;
    await this.change([{ change: 'add-learner', node }], timeoutMs);
    const fields = { otherNode: node, voters: this.membership().voters };
    this.#parts.deps.logger.info(
      fields,
      'a stopping metadata node was demoted to learner; it becomes a voter again after its restart',
    );
  }

  progressOf(node: NodeId): 'unheard' | 'behind' | 'caught-up' {
    const group = this.#group;
    if (!group.matchOf(node)) return 'unheard';
    // A dead node may have the whole log, but must not be promoted.
    const isReady = group.isPeerActive(node) && [group, ...this.#others].every((each) => hasCaughtUp(each, node));
    return isReady ? 'caught-up' : 'behind';
  }

  leader(): 'here' | ClusterClient | undefined {
    const { role, leader } = this.#group.status();
    if (role === 'leader') return 'here';
    const address = leader === undefined ? undefined : this.addressOf(leader);
    if (address === undefined) return undefined;
    if (this.#leader?.address !== address) {
      this.#leader?.client.close();
      const credentials = channelCredentials(this.#parts.options.credentials);
      this.#leader = { address, client: new ClusterClient(address, credentials, CHANNEL_OPTIONS) };
    }
    return this.#leader.client;
  }

  leaderMaintenance(): MaintenanceClient | undefined {
    const leader = this.leader();
    if (leader === undefined || leader === 'here') return undefined;
    // This client shares the leader connection, so it need not be closed.
    const channel = { ...CHANNEL_OPTIONS, channelOverride: leader.getChannel() };
    return new MaintenanceClient(this.#leader?.address ?? '', plainText(), channel);
  }

  noLeaderReason(): string {
    const { options, transport } = this.#parts;
    const { voters } = this.membership();
    const heard = allMembers(this.membership()).filter((node) => transport.addressOf?.(node) !== undefined);
    return noLeaderReason({ self: options.node, voters, connected: heard, lastLeader: this.#lastLeader });
  }

  membershipChanged(): void {
    this.refreshPeers();
    this.#alignment.schedulePass();
  }

  /**
   * Returns a warning, with advice, for each node whose configured address differs from its address in the membership.
   * Peers keep using the address in the membership until the member is updated.
   */
  addressWarnings(): string[] {
    const { addresses } = this.#parts.options;
    // meta.peers may be unset. Addresses that are located at runtime were not configured by an operator.
    if (addresses.size < 2 || this.#parts.deps.locatePeer) return [];
    return [...addresses].flatMap(([node, address]) => {
      const known = addressIn(this.membership(), node);
      if (known === undefined || known === address) return [];
      return `Node ${node} is at ${address} according to meta.peers, but the cluster has it at ${known}. If it has moved: \`members update ${node} ${address}\`.`;
    });
  }

  /** Updates the transport's peers from the current membership. */
  refreshPeers(): void {
    const { options, transport } = this.#parts;
    const { retired } = this.#membersOfAllGroups();
    transport.setPeers(this.#addresses.peersOf(options.node), retired);
    if (!retired?.includes(options.node)) return;
    const message = `Node ${options.node} was removed from the cluster. Stop it, and keep its data until the other nodes have all of it. To rejoin, it needs a new id and a new directory: move this one aside.`;
    for (const group of [this.#group, ...this.#others]) group.fail(new MetaError('REMOVED', message));
  }

  /**
   * Returns the membership, plus any removed nodes that are still in another group. That group may need their
   * acknowledgements to commit the removal.
   */
  #membersOfAllGroups(): Membership {
    const membership = this.membership();
    const staying = this.#others.flatMap((group) => {
      const other = group.status().membership;
      return allMembers(other).map((node) => ({ node, address: addressIn(other, node) }));
    });
    const stayers = staying.filter(({ node }) => !isMember(membership, node));
    if (stayers.length === 0) return membership;
    const nodes = stayers.map(({ node }) => node);
    const moved = stayers.flatMap(({ node, address }) => (address === undefined ? [] : [{ node, address }]));
    return {
      ...membership,
      learners: [...new Set([...membership.learners, ...nodes])],
      addresses: [...(membership.addresses ?? []), ...moved],
      retired: (membership.retired ?? []).filter((node) => !nodes.includes(node)),
    };
  }

  /** Requests promotion to voter until it succeeds, however long catching up takes. Never rejects. */
  async requestPromotion(): Promise<void> {
    const { options, deps } = this.#parts;
    const { node } = options;
    while (this.membership().learners.includes(node)) {
      const members = [...this.#addresses.peersOf(node).values()];
      try {
        await promoteSelf({ ...joinOptions(options, deps, this.#closed.signal), members });
        deps.logger.info({ node }, 'this node is a voting member now');
        return;
      } catch (error) {
        if (this.#closed.signal.aborted) return;
        deps.logger.warn({ node, error: errorMessage(error) }, 'this node is still a learner');
        if (error instanceof MetaError && error.next === 'never') return;
      }
    }
  }

  /**
   * Demotes this node to a learner before shutdown, so that the quorum no longer counts it. In a two-node cluster, for
   * example, the other node can then continue alone. After a restart, requestPromotion() restores the vote. Never
   * rejects.
   */
  async demoteBeforeShutdown(): Promise<void> {
    const { options, deps } = this.#parts;
    if (allMembers(this.membership()).length < 2 || this.#group.status().leader === undefined) return;
    try {
      await this.#group.readBarrier({ timeoutMs: DEMOTION_TIMEOUT_MS }); // afterwards the membership is up to date
      if (!isEven(this.membership().voters.length) || (await this.stepDown(DEMOTION_TIMEOUT_MS)) === 'here') return;
      const members = [...this.#addresses.peersOf(options.node).values()];
      const request = { ...joinOptions(options, deps, this.#closed.signal), members, timeoutMs: DEMOTION_TIMEOUT_MS };
      await demoteSelf(request);
    } catch (error) {
      deps.logger.debug({ error: errorMessage(error) }, 'this node is stopping without having been demoted');
    }
  }

  close(): void {
    this.#closed.abort();
    this.#alignment.close();
    this.#leader?.client.close();
  }
}

function isEven(count: number): boolean {
  return count % 2 === 0;
}

function addressIn({ addresses }: Membership, node: NodeId): string | undefined {
  return addresses?.find((member) => member.node === node)?.address;
}

/** Joins an existing cluster with a fresh directory. Resolves when the node has been added as a learner. */
export function joinAsLearner(
  options: ResolvedMetaOptions,
  deps: MetaNodeDeps,
  incarnation: Incarnation,
): Promise<JoinedCluster> {
  return joinCluster({ ...joinOptions(options, deps, deps.signal), incarnation });
}

function joinOptions(
  options: ResolvedMetaOptions,
  { clock, logger }: MetaNodeDeps,
  signal: AbortSignal | undefined,
): JoinOptions {
  const { node, cluster, addresses, credentials, secret, startTimeoutMs } = options;
  const members = [...addresses].filter(([id]) => id !== node).map(([, address]) => address);
  return {
    node,
    cluster,
    address: addresses.get(node) ?? '',
    members,
    credentials: channelCredentials(credentials),
    secret,
    clock,
    logger,
    timeoutMs: startTimeoutMs,
    signal,
  };
}
