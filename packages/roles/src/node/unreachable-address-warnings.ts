// Warns if the registered addresses prevent this node and a peer from reaching each other. With an external metadata
// service, such nodes can still register.

import { type Config, formatAddress, isLoopback, parseAddress } from '@robustmq/node-runtime';

export interface RegisteredNode {
  readonly nodeId: number;
  readonly addresses: Readonly<Record<string, string>>;
}

/**
 * A problem must persist for this many consecutive checks before a warning is logged. By then, the registration of an
 * exited process has expired.
 */
const CHECKS_BEFORE_WARNING = 3;

export class AddressConflicts {
  readonly #config: Config;
  readonly #warn: (text: string) => void;
  /** The result of the last check (empty if there was no conflict), and how many consecutive checks have had it. */
  #lastConflict: { readonly text: string; checks: number } = { text: '', checks: 0 };

  constructor(config: Config, warn: (text: string) => void) {
    this.#config = config;
    this.#warn = warn;
  }

  /** Called every few seconds with the registered nodes. Warns once if a problem persists. */
  check(nodes: readonly RegisteredNode[]): void {
    const text = this.#findConflict(nodes) ?? '';
    if (text !== this.#lastConflict.text) this.#lastConflict = { text, checks: 0 };
    if (++this.#lastConflict.checks === CHECKS_BEFORE_WARNING && text !== '') this.#warn(text);
  }

  #findConflict(nodes: readonly RegisteredNode[]): string | undefined {
    const { node_id: here, grpc } = this.#config;
    const own = nodes.find(({ nodeId }) => nodeId === here)?.addresses['grpc'];
    const addressOf = ({ addresses }: RegisteredNode) => addresses['grpc'];
    const others = nodes.filter((node) => node.nodeId !== here && addressOf(node) !== undefined);
    const advice = `On all nodes, set grpc.bind to 0.0.0.0:${grpc.bind.port} with a grpc.secret, and advertise_host to a name or address that the other nodes can reach`;
    const duplicate = others.find((node) => addressOf(node) === own);
    if (own !== undefined && duplicate !== undefined)
      return `node ${duplicate.nodeId} and this one are both registered at ${own}, so they cannot reach each other. ${advice}. If the port is mapped, set grpc.advertise`;
    const remoteNode = others.find((node) => !isLoopback(parseAddress(addressOf(node) ?? '')?.host ?? 'localhost'));
    if (!isLoopback(grpc.bind.host) || remoteNode === undefined) return undefined;
    return `grpc.bind is ${formatAddress(grpc.bind)}, a loopback address that node ${remoteNode.nodeId} (${addressOf(remoteNode)}) cannot reach. Unless you use a tunnel: ${advice.replace('On', 'on')}`;
  }
}
