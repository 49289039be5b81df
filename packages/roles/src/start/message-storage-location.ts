// Decides where messages are stored when brokers run separately from the metadata: on dedicated journal nodes if the
// cluster has any, and otherwise on the brokers' own disks.
//
//   brokers-with-journal/<node>   →   {}     a broker that stores messages because no other node does

import { type JournalNodeUsage, listJournalNodes } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { listNodes } from '@robustmq/node-runtime';
import { pause } from '@robustmq/stdx/pause';
import { type Node, runsRole } from '../node/node.js';
import { listOf } from '../node/status-descriptions.js';
import { retryUntilReady } from '../rpc-clients/retry-until-ready.js';

const BROKERS = 'brokers-with-journal/';
/**
 * How long a broker waits for the nodes of meta.peers to register their roles, since one of them may still be starting
 * its journal. Only a broker that has never stored messages waits.
 */
const ROLES_MS_MAX = 15_000;
const POLL_INTERVAL_MS = 100;

/**
 * Whether this broker also stores messages. If not, the node drops the journal role. Waits for the metadata until the
 * step's deadline.
 */
export async function storesMessages(node: Node, meta: MetaClient, signal: AbortSignal): Promise<boolean> {
  const here = node.config.node_id;
  const stores =
    runsRole(node, 'journal') &&
    (await retryUntilReady(node, 'the metadata', { signal, open: () => decide(node, meta, signal) }));
  if (stores)
    await retryUntilReady(node, 'the metadata', {
      signal,
      open: () => meta.put(`${BROKERS}${here}`, Buffer.from('{}')),
    });
  else node.roles.delete('journal');
  return stores;
}

async function decide({ config, clock, steps }: Node, meta: MetaClient, signal: AbortSignal): Promise<boolean> {
  const here = config.node_id;
  const untilMs = clock.now() + ROLES_MS_MAX;
  for (;;) {
    const registered = new Set((await listNodes(meta)).map(({ nodeId }) => nodeId));
    const found = await messageNodes(meta); // a node registers after its journal is listed
    const missing = [...config.meta.peers.keys()].filter((peer) => peer !== here && !registered.has(peer));
    const isKnown = found.nodes.some(({ node }) => node === here);
    if (!mustStoreMessages(here, found) || isKnown || missing.length === 0 || clock.now() >= untilMs) {
      steps.reportWait(undefined);
      return mustStoreMessages(here, found);
    }
    steps.reportWait(
      `waiting up to ${ROLES_MS_MAX / 1000} s for ${listOf(missing)} (meta.peers), which may have the journal role; otherwise this node stores messages itself`,
    );
    await pause(clock, POLL_INTERVAL_MS, signal);
    signal.throwIfAborted();
  }
}

/** Warns if a node that is now meta-only still stores messages, because other nodes cannot read them. */
export async function warnOfMessages({ config, log }: Pick<Node, 'config' | 'log'>, meta: MetaClient): Promise<void> {
  const here = config.node_id;
  // the health check reports an unavailable metadata service
  const nodes = await listJournalNodes(meta).catch(() => []);
  const own = nodes.find(({ node }) => node === here);
  if (own === undefined || own.segments + own.shards === 0 || (own.mode === 'drains' && own.isSpare)) return;
  log.warn(
    `messages are stored on the disk of this node, where other nodes cannot read them. Start robust-server here again, run \`robust-server journal drain ${here}\`, and start meta-only when \`journal nodes\` reports that nothing is left`,
  );
}

interface MessageNodes {
  readonly nodes: readonly JournalNodeUsage[];
  /** Brokers that store messages only because no other node does. */
  readonly brokers: ReadonlySet<number>;
}

async function messageNodes(meta: MetaClient): Promise<MessageNodes> {
  const { kvs } = await meta.range({ prefix: BROKERS });
  const brokers = new Set(kvs.map(({ key }) => Number(key.slice(BROKERS.length))));
  return { nodes: await listJournalNodes(meta), brokers };
}

/**
 * Whether this broker must store messages. If it already has messages, it continues to store them until `journal drain`
 * has moved them. Drained nodes are ignored, so draining all journal nodes moves storage to the brokers.
 */
export function mustStoreMessages(here: number, { nodes, brokers }: MessageNodes): boolean {
  const own = nodes.find(({ node }) => node === here);
  if (own !== undefined && (own.mode === 'serves' || own.segments + own.shards > 0)) return true;
  return !nodes.some(({ node, mode }) => node !== here && mode === 'serves' && !brokers.has(node));
}
