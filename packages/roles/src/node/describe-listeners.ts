// Describes the client listeners of this node for display.

import { type Config, enabledListeners } from '@robustmq/node-runtime';
import type { ListenerSettings } from '../settings/options/listener-options.js';

export interface ShownListener {
  /** The description in the log, such as `MQTT over TLS (devices)`. */
  readonly what: string;
  /** The components of the URL that client libraries accept. */
  readonly scheme: string;
  readonly address: string;
  readonly path: string;
}

/**
 * By protocol: `key` names a listener among a node's addresses, `what` describes it in the log, and `label` is the
 * short form that accompanies an address.
 */
const PROTOCOLS = {
  tcp: { key: 'mqtt', what: 'MQTT', scheme: 'mqtt', label: undefined },
  tls: { key: 'tls', what: 'MQTT over TLS', scheme: 'mqtts', label: 'TLS' },
  ws: { key: 'ws', what: 'MQTT over WebSocket', scheme: 'ws', label: 'WebSocket' },
  wss: { key: 'wss', what: 'MQTT over WebSocket and TLS', scheme: 'wss', label: 'WebSocket, TLS' },
  quic: { key: 'quic', what: 'MQTT over QUIC', scheme: 'quic', label: undefined },
} as const;

/** A built-in listener is named after its protocol. */
const isBuiltIn = ({ name, protocol }: Pick<ListenerSettings, 'name' | 'protocol'>): boolean => name === protocol;

/** Returns the listener's key among a node's addresses: `tls` if it is built in, `tls.devices` if it is named. */
export function addressKeyOf({ name, protocol }: Pick<ListenerSettings, 'name' | 'protocol'>): string {
  const { key } = PROTOCOLS[protocol];
  return isBuiltIn({ name, protocol }) ? key : `${key}.${name}`;
}

/** Selects the client listeners from a node's addresses, ordered by protocol. A label is such as `devices: TLS`. */
export function listenerAddresses(addresses: Readonly<Record<string, string>>): { address: string; label: string }[] {
  return Object.values(PROTOCOLS).flatMap(({ key, label }) =>
    Object.entries(addresses).flatMap(([addressKey, address]) => {
      const [protocolKey, name] = addressKey.split('.');
      return protocolKey === key ? [{ address, label: [name, label].filter(Boolean).join(': ') }] : [];
    }),
  );
}

export function listenersOf(node: {
  readonly config: Config;
  readonly addresses: ReadonlyMap<string, string>;
}): ShownListener[] {
  return enabledListeners(node.config.mqtt.listeners).flatMap((listener) => {
    const { name, protocol } = listener;
    const { what, scheme } = PROTOCOLS[protocol];
    const address = node.addresses.get(addressKeyOf(listener));
    const path = listener.protocol === 'ws' || listener.protocol === 'wss' ? listener.path : '';
    return address === undefined
      ? []
      : [{ what: isBuiltIn(listener) ? what : `${what} (${name})`, scheme, address, path }];
  });
}
