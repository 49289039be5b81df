// The gRPC call metadata that identifies the caller, the target and the caller's claim.

import { type ChannelCredentials, Metadata, status } from '@grpc/grpc-js';
import type { Claim } from '@robustmq/storage-adapter';

const PROTOCOL = 1;

const KEYS = {
  cluster: 'robustmq-cluster-bin',
  to: 'robustmq-to',
  protocol: 'robustmq-protocol',
  disk: 'robustmq-disk',
  from: 'robustmq-from',
  epoch: 'robustmq-claimed-epoch',
  writer: 'robustmq-claimed-writer',
  takesProgress: 'robustmq-takes-progress',
} as const;

export interface CallIdentity {
  /** The cluster name. It may be any text, so it is sent as binary metadata. */
  readonly clusterName: string;
  /** Default: none. */
  readonly secret?: string | undefined;
  /** The grpc-js channel credentials for TLS between nodes. Defaults to plaintext. */
  readonly credentials?: ChannelCredentials | undefined;
  /** The epoch of the caller's claim, and its writer name if it is one of several writers. Default: none. */
  readonly epoch?: number | undefined;
  /** Default: none. */
  readonly writer?: string | undefined;
}

export interface CallRefusal {
  readonly code: status;
  readonly details: string;
}

export function callMetadata({ clusterName, secret, epoch, writer }: CallIdentity, to: number): Metadata {
  const metadata = new Metadata();
  metadata.set(KEYS.cluster, Buffer.from(clusterName));
  metadata.set(KEYS.to, String(to));
  metadata.set(KEYS.protocol, String(PROTOCOL));
  if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
  if (epoch !== undefined) metadata.set(KEYS.epoch, String(epoch));
  if (writer !== undefined) metadata.set(KEYS.writer, writer);
  return metadata;
}

/** Adds the calling node and the target disk to a call between journal nodes. */
export function withDisk(
  metadata: Metadata,
  { from, to }: { readonly from: number; readonly to: { readonly incarnation: string } },
): Metadata {
  metadata.set(KEYS.disk, to.incarnation);
  metadata.set(KEYS.from, String(from));
  return metadata;
}

/** Returns the calling journal node, if the caller is one. */
export function senderOf(metadata: Metadata): number | undefined {
  const from = metadata.get(KEYS.from)[0]?.toString();
  return from === undefined ? undefined : Number(from);
}

export function diskOf(metadata: Metadata): string {
  return metadata.get(KEYS.disk)[0]?.toString() ?? '';
}

/** Returns the caller's claim, if any. */
export function claimOf(metadata: Metadata): Claim | undefined {
  const epoch = metadata.get(KEYS.epoch)[0]?.toString();
  const writer = metadata.get(KEYS.writer)[0]?.toString();
  if (epoch === undefined) return undefined;
  return writer === undefined ? { epoch: Number(epoch) } : { epoch: Number(epoch), writer };
}

/** Announces that the caller of an Append or Push stream can parse reports of progress. */
export function withProgress(metadata: Metadata): Metadata {
  metadata.set(KEYS.takesProgress, 'yes');
  return metadata;
}

export function takesProgress(metadata: Metadata): boolean {
  return metadata.get(KEYS.takesProgress).length > 0;
}

/** Returns the reason to reject a call, if any. The server has already checked the cluster secret. */
export function checkCall(
  metadata: Metadata,
  self: { readonly clusterName: string; readonly nodeId: number },
): CallRefusal | undefined {
  const read = (key: string) => metadata.get(key)[0]?.toString() ?? '';
  const protocol = Number(read(KEYS.protocol));
  if (protocol !== PROTOCOL)
    return refuse(`uses protocol ${protocol}, but this node uses ${PROTOCOL}: run the same version on both`);
  const cluster = read(KEYS.cluster);
  if (cluster !== self.clusterName)
    return refuse(`belongs to cluster "${cluster}", this node to "${self.clusterName}"`);
  const to = Number(read(KEYS.to));
  if (to !== self.nodeId) return { code: status.UNAVAILABLE, details: `this is node ${self.nodeId}, not node ${to}` };
  return undefined;
}

function refuse(why: string): CallRefusal {
  return { code: status.FAILED_PRECONDITION, details: `the caller ${why}` };
}
