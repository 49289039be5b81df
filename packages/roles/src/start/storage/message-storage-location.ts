// Decides where messages are stored when brokers run separately from the metadata: on dedicated journal nodes if the
// cluster has any, and otherwise on the brokers' own disks.
//
// A broker that stores messages writes the metadata key `brokers-with-journal/<node id>`, with the value `{}`. That
// tells it apart from a dedicated journal node.

import { type JournalNodeUsage, listJournalNodes } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { listNodes, PROGRAM_ORIGIN } from '@robustmq/node-runtime';
import { nodeList } from '@robustmq/stdx/internal/wording';
import { pause } from '@robustmq/stdx/pause';
import { type Node, runsRole } from '../../node/node.js';
import { NODE_KEYS } from '../../node-table/node-keys.js';
import { retryUntilReady } from '../../rpc-clients/retry-until-ready.js';
import { runsJournal } from './leftover-replicas.js';

const STORING_BROKERS = NODE_KEYS.storingBroker.prefix;
/**
 * How long a broker waits for the nodes of meta.peers to register their roles, since one of them may still be starting
 * its journal. Only a broker that has never stored messages waits.
 */
const ROLES_MS_MAX = 15_000;
const POLL_INTERVAL_MS = 100;

/**
 * Decides whether this node of the `broker-only` server stores messages, and applies the decision: it removes the
 * journal role from a node that does not, and otherwise updates the node's key in the metadata. If the operator has set
 * `roles`, the result is that of runsJournal(). Otherwise it also depends on the other nodes. Waits for the metadata
 * until the signal aborts.
 */
export async function storesMessages(node: Node, meta: MetaClient, signal: AbortSignal): Promise<boolean> {
  const retried = <Result>(operation: () => Promise<Result>) =>
    retryUntilReady(node, 'the metadata', { signal, open: operation });
  // PROGRAM_ORIGIN marks a value that the program has supplied.
  const hasOperatorSetRoles = node.loaded.origins.get('roles') !== PROGRAM_ORIGIN;
  const isStoring =
    (await runsJournal(node, meta, signal)) &&
    (hasOperatorSetRoles || (await retried(() => decideFromOtherNodes(node, meta, signal))));
  const key = `${STORING_BROKERS}${node.config.node_id}`;
  if (!isStoring) node.roles.delete('journal');
  else if (runsRole(node, 'broker')) await retried(() => meta.put(key, Buffer.from('{}')));
  else await retried(() => meta.delete({ key }));
  return isStoring;
}

async function decideFromOtherNodes(
  { config, clock, steps }: Node,
  meta: MetaClient,
  signal: AbortSignal,
): Promise<boolean> {
  const here = config.node_id;
  const untilMs = clock.now() + ROLES_MS_MAX;
  for (;;) {
    const registered = new Set((await listNodes(meta)).map(({ nodeId }) => nodeId));
    // A node adds itself to the journal's node list before it registers. Reading that list second therefore finds the
    // journal of every node in `registered`.
    const found = await messageNodes(meta);
    const missing = [...config.meta.peers.keys()].filter((peer) => peer !== here && !registered.has(peer));
    const isListedInJournal = found.nodes.some(({ node }) => node === here);
    if (!mustStoreMessages(here, found) || isListedInJournal || missing.length === 0 || clock.now() >= untilMs) {
      steps.reportWait(undefined);
      return mustStoreMessages(here, found);
    }
    steps.reportWait(
      `waiting up to ${ROLES_MS_MAX / 1000} s for ${nodeList(missing)} (${config.join ? 'join' : 'meta.peers'}), which may have the journal role; otherwise this node stores messages itself`,
    );
    await pause(clock, POLL_INTERVAL_MS, signal);
    signal.throwIfAborted();
  }
}

interface MessageNodes {
  readonly nodes: readonly JournalNodeUsage[];
  /** Brokers that store messages only because no other node does. */
  readonly brokers: ReadonlySet<number>;
}

async function messageNodes(meta: MetaClient): Promise<MessageNodes> {
  const { kvs } = await meta.range({ prefix: STORING_BROKERS });
  const brokers = new Set(kvs.map(({ key }) => Number(key.slice(STORING_BROKERS.length))));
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
