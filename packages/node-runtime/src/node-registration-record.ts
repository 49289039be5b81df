// The registration record of a node: the JSON value of the metadata key `nodes/<node id>`.

import type { MetaClient } from '@robustmq/meta-raft/client';
import * as z from 'zod';
import { ROLES } from './config/schema.js';

export const NODE_KEY_PREFIX = 'nodes/';

const nodeRecordSchema = z.object({
  nodeId: z.int().min(1),
  /** The `cluster_name`. Absent in records written by earlier versions. */
  cluster: z.string().optional(),
  /** A random id per process, which distinguishes two processes with the same node id. */
  incarnation: z.string(),
  /** The UUID of the data directory; absent on a stateless node. */
  dataDirectoryId: z.string().optional(),
  /** The availability zone, if the node has one. */
  zone: z.string().optional(),
  roles: z.array(z.enum(ROLES)),
  /** The host:port of each service, by name: `grpc`, `mqtt.tcp`, … */
  addresses: z.record(z.string(), z.string()),
  version: z.string(),
  /** Tells the features of the node's release. A node of 0.15.0 refuses users with claims if it is absent. */
  featureLevel: z.number().optional(),
  /** Whether the node has the setting `journal.replication_factor`. Absent in records written by 0.14.0. */
  isFactorSet: z.boolean().optional(),
  /** ISO 8601. */
  startedAt: z.string(),
});

export type NodeRecord = Readonly<z.output<typeof nodeRecordSchema>>;

export function nodeKey(nodeId: number): string {
  return `${NODE_KEY_PREFIX}${nodeId}`;
}

export function encodeNodeRecord(record: NodeRecord): Buffer {
  return Buffer.from(JSON.stringify(record));
}

/** Returns `undefined` for an invalid record. Tolerates unknown fields from a newer version. */
export function decodeNodeRecord(value: Uint8Array): NodeRecord | undefined {
  try {
    return nodeRecordSchema.safeParse(JSON.parse(Buffer.from(value).toString('utf8'))).data;
  } catch {
    return undefined;
  }
}

/** Returns the currently registered nodes, sorted by node id. */
export async function listNodes(meta: MetaClient, options?: { readonly signal?: AbortSignal }): Promise<NodeRecord[]> {
  const { kvs } = await meta.range({ prefix: NODE_KEY_PREFIX }, options);
  return kvs.flatMap(({ value }) => decodeNodeRecord(value) ?? []).sort((a, b) => a.nodeId - b.nodeId);
}
