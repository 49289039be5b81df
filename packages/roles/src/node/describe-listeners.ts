// Describes the client listeners of this node for display.

import type { Node } from './node.js';

export interface ShownListener {
  readonly what: string;
  /** The components of the URL that client libraries accept. */
  readonly scheme: string;
  readonly address: string;
  readonly path: string;
}

export function listenersOf({ config, addresses }: Pick<Node, 'config' | 'addresses'>): ShownListener[] {
  const { ws, wss } = config.mqtt.listeners;
  const kinds = [
    ['mqtt', 'MQTT', 'mqtt', ''],
    ['tls', 'MQTT over TLS', 'mqtts', ''],
    ['ws', 'MQTT over WebSocket', 'ws', ws.path],
    ['wss', 'MQTT over WebSocket and TLS', 'wss', wss.path],
    ['quic', 'MQTT over QUIC', 'quic', ''],
  ] as const;
  return kinds.flatMap(([kind, what, scheme, path]) => {
    const address = addresses.get(kind);
    return address === undefined ? [] : [{ what, scheme, address, path }];
  });
}
