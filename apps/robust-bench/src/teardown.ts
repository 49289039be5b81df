// Disconnects all clients, and removes the persistent sessions that the run created.

import { type ConnectionDeps, type ConnectionReceiver, MqttConnection } from './mqtt-connection.js';

interface Client {
  readonly connection: MqttConnection;
  readonly clientId: string;
}

/** Connections that the broker has not closed within this time are destroyed. */
const TIMEOUT_MS = 1000;
const POLL_MS = 10;

export class Teardown {
  readonly #clients: readonly Client[];
  readonly #deps: ConnectionDeps;

  constructor(clients: readonly Client[], deps: ConnectionDeps) {
    this.#clients = clients;
    this.#deps = deps;
  }

  /** `persistent` lists the clients with persistent sessions, which are removed by connecting with a clean start. */
  async run(persistent: readonly Client[]): Promise<void> {
    await this.#leave(this.#clients.map(({ connection }) => connection));
    await this.#leave(persistent.map(({ clientId }) => this.#removeSession(clientId)));
  }

  #removeSession(clientId: string): MqttConnection {
    const receiver: ConnectionReceiver = {
      onReady: () => {},
      onMessage: () => {},
      onAcked: () => {},
      onChunkEnd: () => {},
      onDrain: () => {},
      onClosed: () => {},
    };
    return new MqttConnection({ clientId, session: 'clean', subscription: undefined }, receiver, this.#deps);
  }

  async #leave(connections: readonly MqttConnection[]): Promise<void> {
    const { clock } = this.#deps;
    const startMs = clock.now();
    for (const connection of connections) connection.leave();
    while (connections.some((connection) => !connection.closed) && clock.now() - startMs < TIMEOUT_MS) {
      await new Promise<void>((resolve) => {
        clock.setTimer(POLL_MS, resolve);
      });
    }
    for (const connection of connections) connection.destroy();
  }
}
