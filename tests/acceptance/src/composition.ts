// A deployment as the scenarios see it. This file implements it for servers, embedded.ts for an embedded broker.

import { grantAccess, newCertificate, writePasswordFile } from './access.js';
import type { BrokerAddress } from './client.js';
import { type Deployment, deploy, type Shape } from './deployment.js';
import { STREAMS, TOPIC_SETTINGS } from './topics.js';

export interface Composition {
  broker: BrokerAddress;
  /** Only servers have commands. */
  readonly servers?: Deployment;
  /** Kills with SIGKILL, and restarts with the default settings. */
  killAndRestart(): Promise<void>;
  /** Shuts down gracefully, and restarts with users, rules, TLS and topic settings. */
  restartConfigured(): Promise<void>;
  stop(): Promise<void>;
}

export async function serve(shape: Shape): Promise<Composition> {
  // A cluster starts a new stream after all nodes have stopped, and the last node cannot record its shutdown without a
  // quorum.
  const servers = await deploy(shape, { settings: shape === 'three nodes' ? STREAMS : {} });
  return {
    servers,
    get broker() {
      return servers.broker;
    },
    killAndRestart: () => servers.restart('SIGKILL'),
    async restartConfigured() {
      await grantAccess(servers);
      const { cert, key, ca } = await newCertificate();
      const tls = { 'mqtt.listeners.tls.cert': cert, 'mqtt.listeners.tls.key': key };
      const auth = { 'mqtt.auth.password_file': await writePasswordFile(), 'mqtt.auth.anonymous': 'loopback' };
      const settings = { ...TOPIC_SETTINGS, ...tls, ...auth };
      await servers.restart('SIGTERM', { settings, caFile: ca });
    },
    stop: () => servers.stop(),
  };
}
