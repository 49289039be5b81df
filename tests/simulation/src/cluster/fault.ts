import type { Prng } from '@robustmq/stdx/prng';
import type { Cluster } from './cluster.js';
import type { ClusterNode, Role } from './cluster-node.js';
import type { Traffic } from './traffic.js';

/** The cluster has noticed and bypassed any fault within this time. */
export const NOTICED_MS = 30_000;

/** What a fault acts on. */
export interface Site {
  readonly cluster: Cluster;
  readonly traffic: Traffic;
  readonly node: ClusterNode;
  readonly prng: Prng;
  /** How long the fault lasts. */
  readonly ms: number;
  /** Checks that the cluster keeps serving without the node, unless another fault interferes. */
  readonly expectService: (because: string) => void;
}

/** Ends a fault. */
export type End = (() => unknown) | undefined;

export interface Fault {
  /**
   * - `outage`: one failure that leaves the data intact. Only these are added to another fault.
   * - `failure`: any other fault that counts as one failure of a node.
   * - `other`: a fault about which the fault tolerance says nothing.
   * - `alone`: a procedure that no other fault overlaps.
   */
  readonly kind: 'outage' | 'failure' | 'other' | 'alone';
  /** The role that the node must have. */
  readonly role?: Role;
  /** Whether `status` must report the fault on this node after 30 s. */
  readonly isReported?: (node: ClusterNode) => boolean;
  /** How often it is drawn, relative to others. Default: 1. */
  readonly weight?: number;
  readonly needsJoin?: boolean;
  readonly needsIdenticalNodes?: boolean;
  /** Whether the last release fails it. */
  readonly needsOneRelease?: boolean;
  /** Runs before the cluster forms. */
  readonly install?: (site: Pick<Site, 'cluster' | 'node'>) => unknown;
  /** Runs on the healthy cluster, before the faults that overlap this one. */
  readonly prepare?: (site: Site) => Promise<void>;
  readonly begin: (site: Site) => End | Promise<End>;
}
