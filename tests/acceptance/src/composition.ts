// One way to run the product, as the scenarios see it: servers here, a program that embeds the broker in embedded.ts.

import { grantAccess, newCertificate, writePasswordFile } from './access.js';
import type { BrokerAddress } from './client.js';
import { type Deployment, deploy, type Shape } from './deployment.js';
import { STREAMS, TOPIC_SETTINGS } from './topics.js';

export interface Composition {
  broker: BrokerAddress;
  /** Only servers have commands. */
  readonly servers?: Deployment;
  /** kill -9, and a start with the default settings. */
  killAndRestart(): Promise<void>;
  /** A graceful shutdown, and a start with users, rules, TLS and settings for topics. */
  restartConfigured(): Promise<void>;
  stop(): Promise<void>;
}

export async function serve(shape: Shape): Promise<Composition> {
  // Several nodes begin a new stream when all have ended, and the last one cannot say so: it has no majority.
  const servers = await deploy(shape, { settings: shape === 'three nodes' ? { 'mqtt.topics.streams': STREAMS } : {} });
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
      const settings = { ...TOPIC_SETTINGS, ...tls, 'mqtt.auth.password_file': await writePasswordFile() };
      await servers.restart('SIGTERM', { settings, caFile: ca });
    },
    stop: () => servers.stop(),
  };
}
