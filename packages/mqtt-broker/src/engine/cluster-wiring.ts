// Connects the engine to its cluster. The broker joins before it accepts clients, and leaves after they have
// disconnected.
//
// Clients are accepted once this broker is registered, can reach its peers and has their filters, and has adopted the
// sessions of stopped brokers.

import type { Clock } from '@robustmq/stdx/clock';
import type { ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { ListedBroker } from '../cluster/broker-list.js';
import type { JoinedCluster } from '../cluster/cluster-handle.js';
import type { PeerSysStats } from '../cluster/peer-sys-stats.js';
import type { DelayedDuty } from '../delayed/delayed-publisher.js';
import type { ClusterNumbers, ServingTogether } from '../engine-api/engine-contract.js';
import type { MessagePipeline } from '../pipeline/message-pipeline-wiring.js';
import { STANDALONE_EPOCH } from '../session/session-record.js';
import type { EngineSessions } from './engine-sessions.js';

export interface ClusterWiringDeps {
  readonly joinedCluster: JoinedCluster;
  readonly storage: ShardStorage;
  readonly clock: Clock;
  /** The message shards. */
  readonly ids: readonly ShardId[];
  readonly messages: MessagePipeline;
  readonly sessions: EngineSessions;
  readonly onBrokersChanged: () => void;
}

/**
 * The delay before a grown shard is checked again, if this broker has appends to it in flight. Waiting is enough,
 * because the results of those appends reveal any peer messages that precede them.
 */
const RECHECK_MS = 5;

export class ClusterWiring {
  readonly #deps: ClusterWiringDeps;
  readonly #stops: (() => void)[] = [];
  #onChange = () => {};
  #state: 'open' | 'closed' = 'open';

  constructor(deps: ClusterWiringDeps) {
    this.#deps = deps;
  }

  get admitsPeers(): boolean {
    return this.#deps.joinedCluster.cluster.admitsPeers;
  }

  get peerStats(): PeerSysStats {
    return this.#deps.joinedCluster.cluster.peerStats;
  }

  get numbers(): ClusterNumbers {
    const { joinedCluster, messages, sessions } = this.#deps;
    const { peers, messagesReceived, takeover, announcer } = joinedCluster.cluster;
    const { forwarded: messagesSent, awaitingPeers } = messages.publishPath;
    return {
      peers,
      messagesSent,
      messagesReceived,
      sessions: { given: takeover.given, taken: takeover.taken, adopted: sessions.components.adoption.taken },
      waiting: { messages: awaitingPeers, filters: announcer.announcing, sessions: takeover.pendingRequests },
    };
  }

  get servingBrokers(): ServingTogether {
    const { node: here, listed, unreachable: silent, peers } = this.#deps.joinedCluster.cluster;
    const skewed = peers.flatMap(({ node, isHeard, clockSkewMs: aheadMs }) =>
      isHeard && aheadMs ? [{ node, aheadMs }] : [],
    );
    const nodesOf = (brokers: readonly ListedBroker[]) =>
      brokers.map(({ node }) => node).sort((one, other) => one - other);
    return {
      here,
      nodes: nodesOf(listed),
      silent,
      drained: nodesOf(listed.filter(({ state }) => state === 'drained')),
      ...(skewed.length === 0 ? {} : { skewed }),
    };
  }

  /**
   * Announces an in-process subscription, so that peers forward matching messages. Returns a function that withdraws
   * it.
   */
  listen(topicFilter: string): () => void {
    const { announcer } = this.#deps.joinedCluster.cluster;
    void announcer.hold(topicFilter, 'live');
    let state: 'told' | 'taken back' = 'told';
    return () => {
      if (state === 'told' && this.#state === 'open') announcer.release(topicFilter, 'live');
      state = 'taken back';
    };
  }

  acceptClients(answer: 'yes' | 'no'): void {
    this.#deps.joinedCluster.cluster.acceptClients(answer);
  }

  /** Resolves when the broker may accept clients. Errors: MetaError. */
  async start(): Promise<void> {
    const { joinedCluster, messages, sessions } = this.#deps;
    const { cluster, lowWatermarks } = joinedCluster;
    await lowWatermarks.publish(messages.dispatched.ends());
    const duty = cluster.admitsPeers ? this.#followPeers() : undefined;
    cluster.start({
      onMessage: (...given) => messages.publishPath.onPeerMessage(...given),
      onFilterChanged: (filter) => messages.index.forgetMatches(filter),
      handOver: (question, hand) => sessions.components.sender.handOver(question, hand),
      ticketOf: (clientId) => sessions.components.registry.ticketOf(clientId),
      ends: () => messages.dispatched.ends(),
      sessions: () => sessions.components.registry.durable,
      pendingRetainedWrites: () => messages.retained.pendingWrites(),
      publisher: (clientId) => sessions.components.registry.get(clientId)?.link,
      onGroupFrame: (frame, from) => sessions.components.groups.onFrame(frame, from),
      onActivityFrame: (content, from) => messages.silence.onFrame(content, from),
      onChange: () => {
        messages.silence.onBrokersChanged();
        sessions.components.groups.onBrokersChanged();
        sessions.components.adoption.check();
        messages.delayed.reschedule();
        this.#deps.onBrokersChanged();
        this.#onChange();
      },
      onCheck: () => {
        messages.shares.onAnyCapacity(); // remote members may have capacity again
        sessions.components.writeTimeout.check();
      },
    });
    await sessions.components.adoption.run(STANDALONE_EPOCH);
    await new Promise<void>((resolve) => {
      this.#onChange = () => {
        if (cluster.isReady || this.#state === 'closed') resolve();
      };
      this.#onChange();
    });
    if (this.#state === 'closed') return;
    await cluster.serve();
    messages.silence.onBrokersChanged();
    messages.delayed.start((clientId, packetId, at) => sessions.storeIncoming(clientId, packetId, at), duty);
  }

  /** Starts following the writes of peers. Returns this broker's role in publishing delayed messages. */
  #followPeers(): DelayedDuty {
    const { joinedCluster, messages, ids } = this.#deps;
    const { cluster } = joinedCluster;
    for (const [shard, id] of ids.entries()) this.follow(shard, id);
    messages.retained.follow(() => cluster.awaitRetainedWrites());
    this.#stops.push(() => messages.retained.unfollow());
    return {
      epoch: cluster.epoch,
      isOurs: () => cluster.oldest === cluster.epoch,
      isRemembered: (epoch) => cluster.isRemembered(epoch),
    };
  }

  /** Leaves the cluster. Call it after clients have disconnected and all state is stored. */
  async close(): Promise<void> {
    this.#state = 'closed';
    this.#onChange();
    for (const stop of this.#stops) stop();
    await this.#deps.joinedCluster.cluster.close();
  }

  /** Dispatches the messages that peers append to the shard. */
  follow(shard: number, id: ShardId): void {
    const { storage, clock, messages } = this.#deps;
    const { publishPath, dispatched } = messages;
    let state: 'quiet' | 'looking' = 'quiet';
    const look = () => {
      state = 'quiet';
      const grownTo = dispatched.knownEndOf(shard);
      if (this.#state === 'closed' || grownTo <= dispatched.endOf(shard)) return;
      if (!publishPath.log.isBusy(shard)) publishPath.onGrown(shard, grownTo);
      else {
        state = 'looking';
        clock.setTimer(RECHECK_MS, look);
      }
    };
    this.#stops.push(
      storage.onEnd(id, (end) => {
        dispatched.recordEnd({ shard, offset: end });
        if (state === 'quiet') look();
      }),
    );
  }
}
