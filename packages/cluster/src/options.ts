import type { BrokerOptions, CreateBrokerOptions } from '@robustmq/mqtt-broker';
import type { ClusterError } from './errors.js';

/** The options of one node. Give all nodes the same broker options, except for their listeners. */
export interface ClusterBrokerOptions
  extends BrokerOptions,
    Pick<CreateBrokerOptions, 'port' | 'host' | 'hooks' | 'logger'> {
  /** This node's id: a key of `peers`. It stays with its directory, and is never reused. */
  readonly nodeId: number;
  /**
   * The host:port of every node by its id, including this node. Three nodes tolerate the loss of one. Setting:
   * `meta.peers`.
   */
  readonly peers: Readonly<Record<string, string>>;
  /** The secret with which the nodes authenticate each other: at least 16 ASCII characters. Setting: `grpc.secret`. */
  readonly secret: string;
  /** The data directory, exclusive to this node. It is created if missing. Setting: `data_path`. */
  readonly directory: string;
  /** The cluster name, identical on all nodes. Default `robustmq`. */
  readonly clusterName?: string | undefined;
  /** This node's availability zone or rack. Replicas are spread across zones. Default: a zone of its own. */
  readonly zone?: string | undefined;
  /**
   * The host:port to listen on for metadata and replication. Default: this node's address in `peers`. Setting:
   * `grpc.bind`.
   */
  readonly bind?: string | undefined;
  /**
   * The host:port of the direct link between the brokers. Two brokers use that link instead of gRPC if both set it.
   * Default: none. Setting: `mqtt.cluster.bind`.
   */
  readonly brokerBind?: string | undefined;
  /**
   * Makes a node with an empty directory join the running cluster of the other `peers`. Default false. Setting:
   * `meta.join`.
   */
  readonly join?: boolean | undefined;
  /**
   * The paths of PEM files for mutual TLS between the nodes, or false for a cluster without TLS. Default: certificates
   * derived from `secret`. Settings: `grpc.tls`.
   */
  readonly peerTls?: { readonly ca: string; readonly cert: string; readonly key: string } | false | undefined;
  /**
   * How long a step of the first start may wait without progress, for example for the peers. A node that rejoins has
   * no limit. Default 60,000; minimum 1,000. Setting: `start.deadline`.
   */
  readonly startTimeoutMs?: number | undefined;
  /** Aborts the startup, or closes the running broker. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /** Called once if the node has closed itself, for example after a disk failure. Default: the error is only logged. */
  readonly onError?: ((error: ClusterError) => void) | undefined;
}

/** The options of a node that gets its id from the cluster. They can be the same on every machine. */
export interface JoiningBrokerOptions extends Omit<ClusterBrokerOptions, 'nodeId' | 'peers' | 'join' | 'bind'> {
  /**
   * The nodes that store the metadata, each as host or host:port (default port 1228). They form a cluster once all of
   * them run. Any other node joins it, and an empty node replaces a dead one at its address.
   */
  readonly join: readonly string[];
  /** Lets a `join` list of one node found a new cluster. Default false. Setting: `meta.bootstrap`. */
  readonly bootstrap?: boolean | undefined;
  /**
   * The host:port to listen on for metadata and replication. Default: port 1228 on all interfaces. Setting:
   * `grpc.bind`.
   */
  readonly bind?: string | undefined;
  /** The host at which the others reach this node. Default: its entry in `join`, or its address towards them. */
  readonly advertiseHost?: string | undefined;
}
