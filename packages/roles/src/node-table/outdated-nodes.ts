// Keeps releases apart that are too far from each other for a rolling upgrade. The node that starts is the one refused.
//
//   - A node of this release is not admitted while an outdated node runs.
//   - An outdated node has no such check, and shows its release only by registering. The running nodes then take its
//     registration away, which stops a node of any release.

import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { listNodes, type NodeRecord, RuntimeError } from '@robustmq/node-runtime';
import type { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { nodeStateOf } from '../node-state/node-state.js';
import type { NodeRow } from './node-rows.js';

/** The oldest release that may run beside this one. */
const PEER_RELEASE_MIN = '0.15.0';

/** The `incarnation` of a registration that was taken away. */
const REFUSED = 'refused';
/** Outlasts two heartbeats of the refused node, and expires while the next process with its id waits for that id. */
const REFUSAL_TTL_MS = 10_000;
const POLL_INTERVAL_MS = 500;

function isOutdated({ version, incarnation }: NodeRecord): boolean {
  return incarnation !== REFUSED && version.localeCompare(PEER_RELEASE_MIN, 'en', { numeric: true }) < 0;
}

export interface OutdatedNodeDeps {
  readonly meta: MetaClient;
  readonly calls: Pick<NodeCalls, 'broker'>;
  readonly clock: Clock;
  /** Reports what the check is waiting for. */
  readonly note: (waitingFor: string) => void;
}

/**
 * Resolves when no outdated node other than `self` is registered. The registration of a crashed node lasts until its
 * lease expires, so only a response proves that a node runs. It only reads. Errors: RELEASE_TOO_OLD, MetaError, the
 * signal's reason.
 */
export async function assertNoOutdatedNode(
  { self, signal }: { readonly self: number | undefined; readonly signal: AbortSignal },
  { meta, calls, clock, note }: OutdatedNodeDeps,
): Promise<void> {
  let responders: readonly (string | undefined)[] = [];
  for (;;) {
    const outdated = (await listNodes(meta, { signal })).filter((node) => node.nodeId !== self && isOutdated(node));
    if (outdated[0] === undefined) return;
    // An upgraded process at the same address would have replaced the registration before it responded so.
    const running = outdated.find(({ incarnation }) => responders.includes(incarnation));
    if (running) throw new RuntimeError('RELEASE_TOO_OLD', `${describe(running)}. ${ADVICE}`);
    note(`${describe(outdated[0])}; waiting for its registration to expire. If it is running: ${ADVICE}`);
    responders = await Promise.all(
      outdated.map(async (node) => ((await hasStarted(node, calls)) ? node.incarnation : undefined)),
    );
    if (responders.every((one) => one === undefined)) await pause(clock, POLL_INTERVAL_MS, signal);
    signal.throwIfAborted();
  }
}

/** Returns why the node `self` would be refused if it restarted with this release now. Errors: MetaError. */
export async function whyNoRollingUpgrade(self: number, meta: MetaClient): Promise<string | undefined> {
  const outdated = (await listNodes(meta)).find((node) => node.nodeId !== self && isOutdated(node));
  return outdated && `${describe(outdated)}. ${ADVICE}`;
}

const describe = ({ nodeId, version }: NodeRecord): string =>
  `node ${nodeId} runs release ${version}, but a rolling upgrade needs ${PEER_RELEASE_MIN} or later`;

const ADVICE = `Upgrade all nodes to ${PEER_RELEASE_MIN} first, or stop all nodes and upgrade them together`;

/** Whether the process at the node's address is past its registration. */
async function hasStarted({ nodeId, addresses }: NodeRecord, calls: OutdatedNodeDeps['calls']): Promise<boolean> {
  const address = addresses['grpc'];
  if (address === undefined) return false;
  const response = await calls.broker(address, nodeId, { skipHealthChecks: true }).catch(() => undefined);
  if (response?.nodeState === undefined) return response !== undefined; // only an outdated node omits its state
  return !['starting', 'stopping'].includes(nodeStateOf(response).phase);
}

/**
 * Stops the outdated nodes that have registered since this node's admission. To its peers, such a node has crashed.
 * Errors: MetaError.
 */
export async function refuseOutdatedNodes(rows: readonly NodeRow[], meta: MetaClient, log: Logger): Promise<void> {
  for (const { id, registration, entries } of rows) {
    const entry = entries.registration;
    if (registration === undefined || entry === undefined || !isOutdated(registration)) continue;
    const reason = `${describe(registration)}. Upgrade node ${id}, and keep its node_id and its data directory`;
    // The node exits with NODE_ID_TAKEN, and prints `startedAt`. No other text reaches its log.
    const startedAt = `${registration.startedAt} to refuse this one: ${reason}`;
    const value = Buffer.from(
      JSON.stringify({ ...registration, incarnation: REFUSED, dataDirectoryId: undefined, startedAt }),
    );
    const { id: lease } = await meta.grantLease(REFUSAL_TTL_MS);
    const { succeeded } = await meta.transact({
      when: [unchanged(entry.key, entry)],
      then: [{ put: { key: entry.key, value, lease } }],
    });
    if (!succeeded) continue; // the unused lease expires
    log.warn({ node: id }, `refused a node: ${reason}`);
    // A node that has finished starting reads its registration only when its lease ends.
    if (entry.lease !== undefined) await meta.revokeLease(entry.lease);
  }
}
