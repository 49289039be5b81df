// Asks every journal node whether it can erase, and then the writer of each shard. Any node may become a writer during
// the erasure, and only brokers report a feature level.

import { type ShardId, StorageError } from '@robustmq/storage-adapter';
import { combineErasureChecks, type ErasureCheck } from '@robustmq/storage-adapter/internal';
import { erasureCheckFromWire } from '../transport/erasure-check-codec.js';
import type { NodeConnection } from './node-connection.js';

type Ask = (connection: NodeConnection, timeoutMs: number) => Promise<Partial<ErasureCheck>>;

interface CheckErasureDeps {
  readonly nodes: readonly NodeConnection[];
  /** Makes one attempt. Throws StorageError. */
  readonly withNode: (node: NodeConnection, ask: Ask) => Promise<Partial<ErasureCheck>>;
  /** Retries through a failover. Throws StorageError. */
  readonly withWriter: (shard: ShardId, ask: Ask) => Promise<Partial<ErasureCheck>>;
}

const SHARDS_AT_ONCE = 64;

export async function checkErasure(shards: readonly ShardId[], deps: CheckErasureDeps): Promise<ErasureCheck> {
  const askNode = (node: NodeConnection) =>
    deps.withNode(node, askIfUpgraded).catch(ifUnavailable({ delayedNodes: [{ node: node.node, reason: 'down' }] }));
  const askWriter = (shard: ShardId) =>
    deps.withWriter(shard, askAbout([shard])).catch(ifUnavailable({ refusals: [{ kind: 'no-quorum', shard }] }));
  const checks = await Promise.all(deps.nodes.map(askNode));
  const isRefused = () => checks.some(({ refusals = [] }) => refusals.length > 0);
  for (let at = 0; at < shards.length && !isRefused(); at += SHARDS_AT_ONCE)
    checks.push(...(await Promise.all(shards.slice(at, at + SHARDS_AT_ONCE).map(askWriter))));
  return combineErasureChecks(checks);
}

/** The error for an unknown call is also that of a node without the journal role, so it cannot tell the version. */
const askIfUpgraded: Ask = async (connection, timeoutMs) => {
  const { erasure } = await connection.call('describe', {}, timeoutMs);
  if (erasure === undefined) return { refusals: [{ kind: 'not-upgraded', node: connection.node }] };
  return await askAbout([])(connection, timeoutMs);
};

function askAbout(shards: ShardId[]): Ask {
  return async (connection, timeoutMs) =>
    erasureCheckFromWire(await connection.call('checkErasure', { shards }, timeoutMs), connection.node);
}

function ifUnavailable(check: Partial<ErasureCheck>): (error: unknown) => Partial<ErasureCheck> {
  return (error) => {
    if (error instanceof StorageError && (error.code === 'UNAVAILABLE' || error.code === 'NOT_LEADER')) return check;
    throw error;
  };
}
