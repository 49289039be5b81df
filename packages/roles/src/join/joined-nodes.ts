// The metadata records of the nodes that were started with `join`, and the allocation of their ids.
//
//   join/cluster-id    a UUID. Unlike the id of the Raft cluster, it survives `recover`
//   join/next-id       the lowest node id that was never issued
//   join/nodes/<id>    JoinedNode as JSON

import { type KeyValue, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { RuntimeError } from '@robustmq/node-runtime';
import { type JoinedNode, keysOfNode, NODE_KEYS } from '../node-table/node-keys.js';

export type { JoinedNode };

export const JOIN_KEYS = {
  clusterId: 'join/cluster-id',
  nextId: 'join/next-id',
  nodes: NODE_KEYS.joined.prefix,
} as const;

/** Lower ids are left to the founders and to operators. */
const FIRST_ASSIGNED_ID = 1001;
/** A restore skips the ids that the original cluster may have issued after the backup. */
const IDS_SKIPPED_BY_RESTORE = 100_000;

export interface StoredNode extends JoinedNode {
  readonly id: number;
  /** The metadata key from which the record was read. */
  readonly entry: KeyValue;
}

const encode = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

/** Errors: MetaError. */
export async function listJoinedNodes(meta: MetaClient): Promise<StoredNode[]> {
  const { kvs } = await meta.range({ prefix: JOIN_KEYS.nodes });
  return kvs.map((entry) => ({
    ...JSON.parse(entry.value.toString()),
    id: Number(entry.key.slice(JOIN_KEYS.nodes.length)),
    entry,
  }));
}

/** Writes the record if it differs. Errors: MetaError. */
export async function recordJoinedNode(meta: MetaClient, id: number, node: JoinedNode): Promise<void> {
  const key = JOIN_KEYS.nodes + id;
  const value = encode(node);
  if (!(await meta.get(key))?.value.equals(value)) await meta.put(key, value);
}

/**
 * Returns the node id of this directory, and allocates one at the first call. The ids in `members` are never allocated.
 * Errors: MetaError.
 */
export async function allocateNodeId(meta: MetaClient, node: JoinedNode, members: readonly number[]): Promise<number> {
  for (;;) {
    const counter = await meta.get(JOIN_KEYS.nextId);
    const earlier = (await listJoinedNodes(meta)).find(({ directoryId }) => directoryId === node.directoryId);
    if (earlier) return earlier.id;
    let id = Number(counter?.value.toString() ?? FIRST_ASSIGNED_ID);
    while (members.includes(id) || (await keysOfNode(meta, id)).length > 0) id++;
    const { succeeded } = await meta.transact({
      when: [unchanged(JOIN_KEYS.nextId, counter)],
      then: [
        { put: { key: JOIN_KEYS.nextId, value: encode(id + 1) } },
        { put: { key: JOIN_KEYS.nodes + id, value: encode(node) } },
      ],
    });
    if (succeeded) return id; // otherwise another node got it, so the loop ends when all have one
  }
}

/** Whether a node has started with this id. Errors: MetaError. */
export async function hasRun(meta: MetaClient, id: number): Promise<boolean> {
  return (await keysOfNode(meta, id)).some((key) => key !== JOIN_KEYS.nodes + id);
}

/** Errors: MetaError. */
export async function readClusterId(meta: MetaClient): Promise<string | undefined> {
  return (await meta.get(JOIN_KEYS.clusterId))?.value.toString();
}

/** Returns the cluster's id, which becomes `proposed` if it has none. Errors: MetaError. */
export async function ensureClusterId(meta: MetaClient, proposed: string): Promise<string> {
  const key = JOIN_KEYS.clusterId;
  await meta.transact({ when: [unchanged(key, undefined)], then: [{ put: { key, value: Buffer.from(proposed) } }] });
  return (await readClusterId(meta)) ?? proposed;
}

/**
 * Resets the join records in restored metadata. Without `keepsNodes`, the cluster also gets a new id, so that the nodes
 * of the original cluster refuse to join it. Errors: MetaError.
 */
export async function resetJoinedNodes(
  meta: MetaClient,
  { keepsNodes }: { readonly keepsNodes: boolean },
): Promise<void> {
  const counter = await meta.get(JOIN_KEYS.nextId);
  if (counter === undefined && (await readClusterId(meta)) === undefined) return;
  const next = Number(counter?.value.toString() ?? FIRST_ASSIGNED_ID) + IDS_SKIPPED_BY_RESTORE;
  await meta.put(JOIN_KEYS.nextId, encode(next));
  await meta.delete({ prefix: JOIN_KEYS.nodes });
  if (!keepsNodes) await meta.delete({ key: JOIN_KEYS.clusterId });
}

/** Checks a node whose id an operator has chosen. Errors: NODE_ID_TAKEN; MetaError. */
export async function assertNotAssigned(meta: MetaClient, id: number, directoryId: string): Promise<void> {
  const entry = id < FIRST_ASSIGNED_ID ? undefined : await meta.get(JOIN_KEYS.nodes + id);
  const holder: JoinedNode | undefined = entry && JSON.parse(entry.value.toString());
  if (holder === undefined || holder.directoryId === directoryId) return;
  throw new RuntimeError(
    'NODE_ID_TAKEN',
    `the cluster has assigned the id ${id} to the node at ${holder.address}. Give this node an unused node_id below ${FIRST_ASSIGNED_ID}, or start it with --join`,
  );
}
