import type { RunningBroker } from '@robustmq/mqtt-broker';
import type { ConnectedClients } from '@robustmq/node-runtime/rpc-nodes';

/** The maximum number of clients listed. Further clients are only counted. */
const LISTED_MAX = 1_000;
const VERSIONS = { 3: '3.1', 4: '3.1.1', 5: '5.0' } as const;

/** Returns the connected clients whose id, user name or address contains the text. */
export function connectedClients(broker: Pick<RunningBroker, 'redirectClients'>, matching: string): ConnectedClients {
  const clients: ConnectedClients['clients'][number][] = [];
  let total = 0;
  broker.redirectClients(({ clientId, username, peer, version }) => {
    const address = peer.address.includes(':') ? `[${peer.address}]:${peer.port}` : `${peer.address}:${peer.port}`;
    if (![clientId, username ?? '', address].some((text) => text.includes(matching))) return undefined;
    total++;
    if (clients.length < LISTED_MAX) clients.push({ clientId, username, address, mqtt: VERSIONS[version] });
    return undefined; // do not redirect the client
  });
  return { total, clients };
}
