import type { MetaClient } from '@robustmq/meta-raft/client';
import type {
  ApplicationMessage,
  Broker,
  ConsumeOptions,
  ReceivedRequest,
  Reply,
  RequestOptions,
  StreamMessage,
} from '@robustmq/mqtt-broker';

export interface ClusterHealth {
  /** Whether a load balancer should send clients to this node. */
  readonly ready: boolean;
  /** Why the node is not ready, or why the cluster is degraded. Empty if all is well. */
  readonly problems: readonly string[];
  /** Absent if the node is closed or has not read the metadata yet. */
  readonly faultTolerance?: ClusterFaultTolerance;
}

/** The failures that the cluster survives in its current state. */
export interface ClusterFaultTolerance {
  /** Any nodes of this number may fail at once. */
  readonly toleratedNodeFailures: number;
  /** The tolerance and what limits it, as a sentence. */
  readonly message: string;
  /** The zones, and whether the cluster survives the loss of each. */
  readonly zones: readonly {
    readonly zone: string;
    readonly nodeIds: readonly number[];
    readonly survivesLoss: boolean;
  }[];
  /** How to raise the tolerance. */
  readonly recommendations: readonly { readonly message: string; readonly command?: string }[];
  /** Whether the metadata or a node did not respond in time, so that an earlier read was used. */
  readonly stale: boolean;
}

export interface SafeCloseOptions {
  /** How long to wait until the node may stop. With 0, it is checked once. Default 300,000. */
  readonly timeoutMs?: number | undefined;
}

/**
 * One node of an embedded cluster. After a stall or a partition it rejoins by itself, and keeps its hooks, listeners,
 * subscriptions, consumers, workers and attached web servers. `admin`, `queues` and `stats` describe the time since the last rejoin, so
 * read them for each use.
 */
export interface ClusterBroker
  extends AsyncDisposable,
    Pick<
      Broker,
      | 'acceptStream'
      | 'addresses'
      | 'admin'
      | 'attachWebSocket'
      | 'checkAccess'
      | 'cluster'
      | 'connectionCount'
      | 'queues'
      | 'recheckPermissions'
      | 'reconfigure'
      | 'stats'
      | 'subscribe'
      | 'work'
    > {
  /**
   * The cluster's metadata, for AccessStore, campaign() and your own keys below `app/`. It closes with the broker, and
   * its close() does nothing.
   */
  readonly meta: MetaClient;
  /**
   * Publishes a message. At QoS 1 and 2, resolves when a quorum has stored it for its persistent subscribers. During a
   * rejoin, up to 10,000 calls wait for up to 30 s. A failure is logged, and never causes an unhandled rejection.
   * Errors: UNAVAILABLE, OVERLOADED, OUTCOME_UNKNOWN, CLOSED, and those of Broker.publish().
   */
  publish(message: ApplicationMessage): Promise<void>;
  /**
   * Reads a stream, and resumes after the last message when the node has rejoined. Ends when the broker closes.
   * Errors: those of Broker.consume().
   */
  consume(topicFilter: string, options?: ConsumeOptions): AsyncGenerator<StreamMessage, void, void>;
  /**
   * Publishes a request, and resolves with its first reply. It does not wait for a rejoin. Errors: UNAVAILABLE,
   * OUTCOME_UNKNOWN, CLOSED, and those of Broker.request().
   */
  request(message: ApplicationMessage, options?: RequestOptions): Promise<Reply>;
  /**
   * Replies to a request. It does not wait for a rejoin. A failure is logged, and never causes an unhandled rejection.
   * Errors: UNAVAILABLE, OUTCOME_UNKNOWN, CLOSED, and those of Broker.reply().
   */
  reply(request: ReceivedRequest, payload: string | Uint8Array): Promise<void>;
  /** Runs the node's health checks, and probes its peers. Never rejects. */
  health(): Promise<ClusterHealth>;
  /** Returns the node's metrics in the Prometheus text format. Errors: CLOSED. */
  metrics(): Promise<string>;
  /**
   * Waits `closeTimeoutMs` for work()'s handlers, moves the clients and shards to the peers, and releases all ports, files
   * and timers. It waits at most 6 s for the peers. Never rejects.
   */
  close(): Promise<void>;
  /**
   * Waits until the cluster can do without this node, and then calls close(). Nodes that call it together stop one at a
   * time. After an error, the node keeps running. Errors: INVALID_ARGUMENT, UNSAFE_TO_CLOSE.
   */
  closeWhenSafe(options?: SafeCloseOptions): Promise<void>;
}
