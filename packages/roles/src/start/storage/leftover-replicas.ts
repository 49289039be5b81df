// A node whose `roles` exclude the journal may still hold replicas. It keeps serving them until they are drained,
// because they may be the only copies.

import { listJournalNodes } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { pause } from '@robustmq/stdx/pause';
import { type Node, pathOf, runsRole } from '../../node/node.js';
import { retryUntilReady } from '../../rpc-clients/retry-until-ready.js';

const POLL_INTERVAL_MS = 10_000;

/**
 * Adds the journal role if the node has journal files. The gRPC services are declared before the metadata can tell
 * whether those files are still needed; runsJournal() decides that.
 */
export async function detectJournalFiles(node: Node): Promise<void> {
  const { config, disk, roles } = node;
  if (roles.has('journal')) return;
  const { data_dirs: directories } = config.journal;
  for (const directory of directories.length === 0 ? [pathOf(node, 'journal')] : directories)
    if (await disk.exists(directory)) roles.add('journal');
}

/** Whether the journal must start, because of `roles` or of leftover replicas. */
export async function runsJournal(node: Node, meta: MetaClient, signal: AbortSignal): Promise<boolean> {
  if (node.config.roles.includes('journal')) return runsRole(node, 'journal');
  const open = () => holdsReplicas(meta, node.config.node_id);
  const isNeeded = runsRole(node, 'journal') && (await retryUntilReady(node, 'the metadata', { signal, open }));
  if (isNeeded) void warnUntilDrained(node, meta);
  else node.roles.delete('journal');
  return isNeeded;
}

async function warnUntilDrained(node: Node, meta: MetaClient): Promise<void> {
  const { app, config, clock, health, log } = node;
  const signal = AbortSignal.any([node.context.stopSignal, node.recoveryRequested]);
  const nodeId = config.node_id;
  let detail = `roles excludes journal, but node ${nodeId} holds replicas, so its journal keeps running. Add the role, or move the replicas to other journal nodes with \`${app.name} journal drain ${nodeId}\` and then restart the node`;
  log.warn(detail);
  health.bind('roles', () => ({ ok: true, detail }));
  do {
    await pause(clock, POLL_INTERVAL_MS, signal, 'aligned');
    if (signal.aborted) return;
  } while (await holdsReplicas(meta, nodeId).catch(() => true));
  detail = `node ${nodeId} is drained, and will run without the journal after its next restart`;
  log.info(detail);
}

/** Warns if a node that is now meta-only still stores messages, because other nodes cannot read them. */
export async function warnOfMessages({ config, log }: Pick<Node, 'config' | 'log'>, meta: MetaClient): Promise<void> {
  const nodeId = config.node_id;
  // the health check reports an unavailable metadata service
  if (!(await holdsReplicas(meta, nodeId).catch(() => false))) return;
  log.warn(
    `messages are stored on the disk of this node, where other nodes cannot read them. Start robust-server here again, run \`robust-server journal drain ${nodeId}\`, and start meta-only when \`journal nodes\` reports that nothing is left`,
  );
}

async function holdsReplicas(meta: MetaClient, nodeId: number): Promise<boolean> {
  const own = (await listJournalNodes(meta)).find(({ node }) => node === nodeId);
  return own !== undefined && own.segments + own.shards > 0 && !(own.mode === 'drains' && own.isSpare);
}
