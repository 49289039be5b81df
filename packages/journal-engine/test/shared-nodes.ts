// Journal nodes that run while any of their clients is open. The storage suite opens and closes only clients.

import type { ShardStorage } from '@robustmq/storage-adapter';
import type { JournalNode } from '../src/client/node-connection.js';

export interface RunningNodes {
  find(): readonly JournalNode[];
  close(): Promise<void>;
}

export class SharedNodes {
  readonly #running = new Map<string, { readonly nodes: Promise<RunningNodes>; clients: number }>();

  /** Starts the nodes of a directory if necessary, and connects a client. Closing the last client stops the nodes. */
  async use<Client extends ShardStorage>(
    directory: string,
    start: () => Promise<RunningNodes>,
    connect: (find: RunningNodes['find']) => Promise<Client>,
  ): Promise<Client> {
    const shared = this.#running.get(directory) ?? { nodes: start(), clients: 0 };
    this.#running.set(directory, shared);
    shared.clients++;
    const nodes = await shared.nodes;
    const client = await connect(() => nodes.find());
    const close = client.close.bind(client);
    let closing: Promise<void> | undefined;
    const closeAll = async () => {
      await close();
      if (--shared.clients > 0) return;
      this.#running.delete(directory);
      await nodes.close();
    };
    client.close = () => {
      closing ??= closeAll();
      return closing;
    };
    return client;
  }
}
