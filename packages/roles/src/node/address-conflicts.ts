// Warns if the registered addresses prevent this node and a peer from reaching each other. With an external metadata
// service, such nodes can still register.

import { type Config, formatAddress, isLoopback, parseAddress } from '@robustmq/node-runtime';

export interface Placed {
  readonly nodeId: number;
  readonly addresses: Readonly<Record<string, string>>;
}

/** The number of consecutive checks before a warning. The registration of an exited process expires sooner. */
const LOOKS = 3;

export class SharedAddress {
  readonly #config: Config;
  readonly #warn: (text: string) => void;
  #last: { readonly text: string; looks: number } = { text: '', looks: 0 };

  constructor(config: Config, warn: (text: string) => void) {
    this.#config = config;
    this.#warn = warn;
  }

  /** Called every few seconds with the registered nodes. Warns once if a problem persists. */
  look(nodes: readonly Placed[]): void {
    const text = this.#whyApart(nodes) ?? '';
    if (text !== this.#last.text) this.#last = { text, looks: 0 };
    if (++this.#last.looks === LOOKS && text !== '') this.#warn(text);
  }

  #whyApart(nodes: readonly Placed[]): string | undefined {
    const { node_id: here, grpc } = this.#config;
    const own = nodes.find(({ nodeId }) => nodeId === here)?.addresses['grpc'];
    const placeOf = ({ addresses }: Placed) => addresses['grpc'];
    const others = nodes.filter((node) => node.nodeId !== here && placeOf(node) !== undefined);
    const todo = `On all nodes, set grpc.bind to 0.0.0.0:${grpc.bind.port} with a grpc.secret, and advertise_host to a name or an address that the others know`;
    const twin = others.find((node) => placeOf(node) === own);
    if (own !== undefined && twin !== undefined)
      return `node ${twin.nodeId} and this one are both registered at ${own}, so that neither reaches the other. ${todo}`;
    const elsewhere = others.find((node) => !isLoopback(parseAddress(placeOf(node) ?? '')?.host ?? 'localhost'));
    if (!isLoopback(grpc.bind.host) || elsewhere === undefined) return undefined;
    return `grpc.bind is ${formatAddress(grpc.bind)}, which only this machine reaches, and not node ${elsewhere.nodeId} (${placeOf(elsewhere)}). Unless a tunnel leads here: ${todo.replace('On', 'on')}`;
  }
}
