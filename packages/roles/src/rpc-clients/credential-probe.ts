// Distinguishes a node that is down from one that runs with another secret, certificate or TLS mode.

import { parseAddress } from '@robustmq/node-runtime';
import { CredentialMismatch, STOP_ALL_ADVICE } from '@robustmq/node-runtime/internal';
import { type NodeCalls, probePort } from '@robustmq/node-runtime/rpc-nodes';

/** The maximum number of nodes to probe, because each probe opens a connection. */
const PROBED_MAX = 10;

type Addresses = Iterable<readonly [number, string]>;

/** Returns the nodes whose credentials do not match those of this node. Never rejects. */
export async function mismatchedNodes(calls: NodeCalls, addresses: Addresses): Promise<number[]> {
  const probe = ([node, address]: readonly [number, string]) =>
    calls.broker(address, node, { skipHealthChecks: true }).then(
      () => [],
      (error: unknown) => (error instanceof CredentialMismatch ? [node] : []),
    );
  return (await Promise.all([...addresses].slice(0, PROBED_MAX).map(probe))).flat();
}

interface Mode {
  /** Whether this node uses TLS. */
  readonly usesTls: boolean;
}

/** Returns the nodes that use TLS while this node does not, or the reverse. Never rejects. */
export async function nodesInOtherMode(addresses: Addresses, { usesTls }: Mode): Promise<number[]> {
  const probe = async ([node, text]: readonly [number, string]) => {
    const address = parseAddress(text);
    return (address && (await probePort(address)))?.usesTls === !usesTls ? [node] : [];
  };
  return (await Promise.all([...addresses].slice(0, PROBED_MAX).map(probe))).flat();
}

/** Says what to do about the nodes that nodesInOtherMode() has found. */
export function describeOtherMode({ usesTls, isEmbedded }: Mode & { readonly isEmbedded?: boolean | undefined }): {
  readonly cause: string;
  readonly advice: string;
} {
  const step = isEmbedded ? 'peerTls: false' : 'grpc.tls.from_secret = false';
  const stopAll = isEmbedded ? '' : `. ${STOP_ALL_ADVICE}`;
  return usesTls
    ? {
        cause: 'TLS is on here, but off there',
        advice: `To upgrade or join a cluster without TLS, first set ${step} on every node${stopAll}`,
      }
    : {
        cause: 'TLS is off here, but on there',
        advice: `Set ${step} on every node, or on none. To turn TLS on, restart all nodes at once`,
      };
}
