import type { ApplicationMessage, Broker, ConsumeOptions, StreamMessage } from '@robustmq/mqtt-broker';

export interface ClusterHealth {
  /** Whether a load balancer should send clients to this node. */
  readonly ready: boolean;
  /** Why the node is not ready, or why the cluster is degraded. Empty if all is well. */
  readonly problems: readonly string[];
}

/**
 * One node of an embedded cluster. After a stall or a partition it rejoins by itself, and keeps its hooks, listeners,
 * subscriptions, consumers and attached web servers. `admin` and `stats` describe the time since the last rejoin, so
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
      | 'recheckPermissions'
      | 'reconfigure'
      | 'stats'
      | 'subscribe'
    > {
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
  /** Runs the node's health checks. Never rejects. */
  health(): Promise<ClusterHealth>;
  /** Returns the node's metrics in the Prometheus text format. Errors: CLOSED. */
  metrics(): Promise<string>;
  /**
   * Moves the clients and shards to the peers, and releases all ports, files and timers. After 6 s, it stops waiting for
   * the peers. Never rejects.
   */
  close(): Promise<void>;
}
