// Disconnects all clients, and removes the persistent sessions that the run created.

import { type ConnectionDeps, type ConnectionReceiver, MqttConnection } from './mqtt-connection.js';

interface Client {
  readonly link: MqttConnection;
  readonly clientId: string;
}

/** Connections that the broker has not closed within this time are destroyed. */
const PATIENCE_MS = 1000;
const LOOK_MS = 10;

export class Parting {
  readonly #clients: readonly Client[];
  readonly #deps: ConnectionDeps;

  constructor(clients: readonly Client[], deps: ConnectionDeps) {
    this.#clients = clients;
    this.#deps = deps;
  }

  /** `persistent` lists the clients with persistent sessions, which are removed by connecting with a clean start. */
  async run(remembered: readonly Client[]): Promise<void> {
    await this.#leave(this.#clients.map(({ link }) => link));
    await this.#leave(remembered.map(({ clientId }) => this.#forget(clientId)));
  }

  #forget(clientId: string): MqttConnection {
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

  async #leave(links: readonly MqttConnection[]): Promise<void> {
    const { clock } = this.#deps;
    const began = clock.now();
    for (const link of links) link.leave();
    while (links.some((link) => !link.closed) && clock.now() - began < PATIENCE_MS) {
      await new Promise<void>((resolve) => {
        clock.setTimer(LOOK_MS, resolve);
      });
    }
    for (const link of links) link.destroy();
  }
}
