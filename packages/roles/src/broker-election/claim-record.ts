// The metadata keys of the broker claim, which is the right to run a broker (active-broker-election.ts). Every release
// reads and writes them, so their format is fixed.

import type { KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { BROKER_KEYS } from '@robustmq/mqtt-broker/cluster';
import { forgetAllNodes, forgetNode } from '../node-table/expected-nodes.js';
import type { HolderAddress } from './active-broker-monitor.js';

export const CLAIM_KEYS = {
  /** A ClaimRecord, under a lease. */
  claim: 'mqtt/broker',
  /** The latest epoch, in decimal. The session store has the same key. */
  epoch: BROKER_KEYS.newest,
  /** If messages are stored on one node's local disk, this key has that node as a Holder. */
  disk: 'mqtt/broker-disk',
} as const;

/** The node that holds the claim exclusively. */
export interface Holder {
  readonly node: number;
  readonly dataDirectoryId: string;
  /** Where standbys probe the holder; earlier versions omit it. */
  readonly at?: HolderAddress | undefined;
  /** Set if the holder takes the claim only to fence the previous holder, and will then share it with all brokers. */
  readonly forAll?: true;
}

export interface ClaimRecord extends Partial<Holder> {
  /** The holder has shut down gracefully: the claim is free. */
  readonly left?: true;
  /** All brokers share the claim. */
  readonly many?: true;
}

export const encodeClaim = (record: ClaimRecord): Buffer => Buffer.from(JSON.stringify(record));

/** Returns an empty record for a key that is missing or unreadable. */
export function decodeClaim(entry: KeyValue | undefined): ClaimRecord {
  try {
    return JSON.parse(entry?.value.toString() ?? '{}') ?? {};
  } catch {
    return {};
  }
}

/** Removes the claims of permanently lost nodes, so that the remaining nodes do not wait for their leases or disks. */
export async function forgetHolders(meta: MetaClient, lost: readonly number[]): Promise<void> {
  for (const key of [CLAIM_KEYS.claim, CLAIM_KEYS.disk])
    if (lost.includes(decodeClaim(await meta.get(key)).node ?? 0)) await meta.delete({ key });
  for (const node of lost) await forgetNode(meta, node);
}

/** Removes all claims and registrations from restored metadata: none of its nodes exists any more. */
export async function forgetAllHolders(meta: MetaClient): Promise<void> {
  for (const key of [CLAIM_KEYS.claim, CLAIM_KEYS.disk]) await meta.delete({ key });
  await forgetAllNodes(meta);
}
