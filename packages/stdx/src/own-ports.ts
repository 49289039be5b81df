// The ports on which the libraries listen in this process, so that a conflict is not blamed on another process.

import type { Server } from 'node:net';
import { processWide } from './module-copies.js';

const servers = processWide('listeningServers', () => new Set<Server>());

/** Call it before the server listens. */
export function trackOwnPort(server: Server): void {
  server.once('listening', () => servers.add(server)).once('close', () => servers.delete(server));
}

export function isOwnPort(port: number): boolean {
  return [...servers].some((server) => Object(server.address()).port === port);
}
