// One proxy for the gRPC port of each pair and direction of nodes. The nodes advertise addresses on which nothing listens,
// and each node is started so that it connects to its own proxies instead.

import { TcpProxy, type WireState } from './tcp-proxy.js';

/** The connections from one node to another. */
export interface Link {
  readonly from: number;
  readonly to: number;
}

interface Wire extends Link {
  readonly proxy: TcpProxy;
}

export class Links implements AsyncDisposable {
  readonly #wires: readonly Wire[];

  private constructor(wires: readonly Wire[]) {
    this.#wires = wires;
  }

  /** `nodes` has the port on which each node listens on 127.0.0.1. */
  static async open(nodes: ReadonlyMap<number, number>): Promise<Links> {
    const links = [...nodes.keys()].flatMap((from) =>
      [...nodes].filter(([to]) => to !== from).map(([to, number]) => ({ from, to, number })),
    );
    const wires = links.map(async ({ number, ...link }) => {
      const proxy = await TcpProxy.open(number, { host: wireHostOf(link), port: number });
      return { ...link, proxy };
    });
    return new Links(await Promise.all(wires));
  }

  /** Sets the state of the selected links only. */
  set(state: WireState, isMeant: (link: Link) => boolean): void {
    for (const wire of this.#wires) if (isMeant(wire)) wire.proxy.set(state);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#wires.map(({ proxy }) => proxy.close()));
  }
}

/** Returns the advertised address of a node. Supports node ids below 10. */
export const outsideHostOf = (node: number): string => `127.0.0.1${node}`;

const wireHostOf = ({ from, to }: Link): string => `127.0.${from}.${to}`;

/** Returns the environment for a node. Its connections to itself bypass the proxies. */
export function environmentOf(node: number): Readonly<Record<string, string>> {
  const program = `import { syncBuiltinESMExports } from 'node:module';
    import net from 'node:net';
    import tls from 'node:tls';
    const hostOf = ({ host }) => {
      if (host === '${outsideHostOf(node)}') return '127.0.0.1';
      return host?.replace(/^127\\.0\\.0\\.1(?=\\d$)/, '127.0.${node}.');
    };
    for (const module of [net, tls]) {
      const { connect } = module;
      module.connect = (to, ...rest) => connect(to.host ? { ...to, host: hostOf(to) } : to, ...rest);
    }
    syncBuiltinESMExports();`;
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(program)}` };
}
