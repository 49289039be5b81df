// Distinguishes a node that is down from one that runs with another secret or certificate.

import { CredentialMismatch } from '@robustmq/node-runtime/internal';
import type { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';

/** The maximum number of nodes to probe, because each probe opens a connection. */
const PROBED_MAX = 10;

/** Returns the nodes whose credentials do not match those of this node. Never rejects. */
export async function mismatchedNodes(
  calls: NodeCalls,
  addresses: Iterable<readonly [number, string]>,
): Promise<number[]> {
  const probe = ([node, address]: readonly [number, string]) =>
    calls.broker(address, node, { skipHealthChecks: true }).then(
      () => [],
      (error: unknown) => (error instanceof CredentialMismatch ? [node] : []),
    );
  return (await Promise.all([...addresses].slice(0, PROBED_MAX).map(probe))).flat();
}
