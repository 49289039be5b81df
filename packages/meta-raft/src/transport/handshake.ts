// The handshake: call metadata that identifies the caller and the intended receiver of every peer call.

import { Metadata, status } from '@grpc/grpc-js';
import type { Incarnation, NodeId } from '../core/types.js';
import type { PeerIncarnations } from '../driver/peer-incarnations.js';

/** The peer protocol version. Version 2 added incarnations. */
export const PROTOCOL = 2;

const KEYS = {
  cluster: 'robustmq-cluster-bin',
  from: 'robustmq-from',
  fromAddress: 'robustmq-from-address-bin',
  to: 'robustmq-to',
  fromIncarnation: 'robustmq-from-incarnation',
  toIncarnation: 'robustmq-to-incarnation',
  protocol: 'robustmq-protocol',
} as const;

const ADDRESS = /^[^/\s]+:[0-9]{1,5}$/;

const REMOVED_KEY = 'robustmq-removed';

export interface PeerIdentity {
  /** The cluster's name and id. */
  readonly cluster: string;
  /** The cluster's names before quorum repairs. A node that presents one is told that it was removed. */
  readonly formerly?: readonly string[];
  readonly node: NodeId;
  /** Returns the host:port at which peers reach this node, if known. */
  readonly ownAddress?: () => string | undefined;
  /** This node's incarnation, and the pinned incarnations of its peers. */
  readonly incarnations: Pick<PeerIncarnations, 'own' | 'expected' | 'isKnown' | 'learn'>;
}

/** The caller's claimed identity. The incarnation is not yet verified. */
export interface Caller {
  readonly from: NodeId;
  readonly incarnation: Incarnation;
  /** The caller's host:port, if it knows it. */
  readonly address: string | undefined;
}

export interface HandshakeRefusal {
  readonly code: status;
  readonly details: string;
  readonly metadata?: Metadata;
}

export function handshake(self: PeerIdentity, to: NodeId, secret: string | undefined): Metadata {
  const metadata = new Metadata();
  // Binary, because headers are ASCII and a cluster name may be any text.
  metadata.set(KEYS.cluster, Buffer.from(self.cluster));
  metadata.set(KEYS.from, String(self.node));
  metadata.set(KEYS.to, String(to));
  metadata.set(KEYS.protocol, String(PROTOCOL));
  metadata.set(KEYS.fromIncarnation, self.incarnations.own);
  const address = self.ownAddress?.();
  if (address !== undefined) metadata.set(KEYS.fromAddress, Buffer.from(address));
  const expected = self.incarnations.expected(to);
  if (expected !== undefined) metadata.set(KEYS.toIncarnation, expected);
  if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
  return metadata;
}

/** Returns the caller, or the reason to reject it. */
export function checkHandshake(self: PeerIdentity, metadata: Metadata): Caller | HandshakeRefusal {
  const read = (key: string) => metadata.get(key)[0]?.toString() ?? '';
  const protocol = Number(read(KEYS.protocol));
  if (protocol !== PROTOCOL)
    return refuse(`speaks protocol ${protocol}, this node ${PROTOCOL}: run the same version on both`);
  const cluster = read(KEYS.cluster);
  if (self.formerly?.includes(cluster)) return refuseRemoved(Number(read(KEYS.from)));
  if (cluster !== self.cluster) return refuse(`belongs to cluster "${cluster}", this node to "${self.cluster}"`);
  const to = Number(read(KEYS.to));
  if (to !== self.node)
    return refuse(`expects node ${to} at the address of node ${self.node}: correct its list of peers`);
  const from = Number(read(KEYS.from));
  if (!Number.isSafeInteger(from) || from < 1) return refuse('names no node id');
  if (from === self.node) return refuse(`has the same id ${from} as this node: give each node a unique id`);
  const incarnation = read(KEYS.fromIncarnation);
  if (incarnation === '') return refuse('names no incarnation');
  const meant = read(KEYS.toIncarnation);
  if (meant !== '' && meant !== self.incarnations.own)
    return refuse(
      `expects node ${to} to have a different data directory (incarnation ${meant}) than its current one (${self.incarnations.own}): remove member ${to}, and add this node under a new id with meta.join and an empty directory`,
    );
  const address = read(KEYS.fromAddress);
  return { from, incarnation, address: ADDRESS.test(address) ? address : undefined };
}

/** Returns the rejection for a removed node. It includes a metadata flag, so that the node can act on it. */
export function refuseRemoved(node: NodeId): HandshakeRefusal {
  const metadata = new Metadata();
  metadata.set(REMOVED_KEY, '1');
  return {
    ...refuse(`, node ${node}, was removed from the cluster: give a new node an empty directory and a new id`),
    metadata,
  };
}

export function isRemovalError(metadata: Metadata | undefined): boolean {
  return (metadata?.get(REMOVED_KEY).length ?? 0) > 0;
}

function refuse(why: string): HandshakeRefusal {
  return { code: status.FAILED_PRECONDITION, details: `The caller ${why}.` };
}
