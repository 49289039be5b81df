// Converts the settings of a listener to the broker's options.

import type { ListenerOptions } from '@robustmq/mqtt-broker';
import type { Config, enabledListeners } from '@robustmq/node-runtime';

export type ListenerSettings = ReturnType<typeof enabledListeners>[number];

export function listenerOptions(listener: ListenerSettings): ListenerOptions {
  const { name, bind, max_connections: connectionsMax } = listener;
  const common = {
    name,
    host: bind.host,
    port: bind.port,
    auth: authOf(listener),
    ...(connectionsMax !== undefined && { connectionsMax }),
  };
  if (listener.protocol === 'quic') {
    const { cert = '', key = '' } = listener; // listenerConflicts() requires both
    return { ...common, kind: 'quic', tls: { certificates: [{ cert, key }] } };
  }
  const tcp = { ...common, proxyProtocol: listener.proxy_protocol, proxyCertificates: listener.proxy_certificates };
  if (listener.protocol === 'tcp') return { ...tcp, kind: 'tcp' };
  if (listener.protocol === 'tls') return { ...tcp, kind: 'tls', tls: tlsOf(listener) };
  const web = { ...tcp, path: listener.path, trustedProxies: listener.trusted_proxies };
  return listener.protocol === 'ws' ? { ...web, kind: 'ws' } : { ...web, kind: 'wss', tls: tlsOf(listener) };
}

function authOf({ auth }: ListenerSettings): ListenerOptions['auth'] {
  if (Object.keys(auth).length === 0) return undefined;
  const { anonymous, order, password_file: passwordFile, certificate_username: certificate, psk_username: psk } = auth;
  return { anonymous, order, passwordFile, certificate, psk };
}

export function tlsOf(
  listener: Omit<Config['kafka']['tls'], 'bind' | 'advertise'>,
): Extract<ListenerOptions, { kind: 'tls' }>['tls'] {
  const { cert, key, ca, crl, ciphers } = listener;
  return {
    certificates: cert.map((file, index) => ({ cert: file, key: key[index] ?? '' })), // one key each, as validated
    ca,
    crl,
    ciphers,
    pskFile: listener.psk_file,
    clientCertificate: listener.client_certificate,
    minVersion: `TLSv${listener.min_version}`,
  };
}

export type KafkaListener = Extract<ListenerOptions, { readonly kind: 'tcp' | 'tls' }> & { readonly name: string };

/** Returns the listeners that are not off. Each is named after its table in the configuration. */
export function kafkaListeners({ kafka }: Pick<Config, 'kafka'>): KafkaListener[] {
  const listeners: KafkaListener[] = [];
  const { tls } = kafka;
  const proxyOf = (table: typeof kafka | typeof tls) => ({
    proxyProtocol: table.proxy_protocol,
    proxyCertificates: table.proxy_certificates,
  });
  if (kafka.bind !== 'off') listeners.push({ name: 'kafka', kind: 'tcp', ...kafka.bind, ...proxyOf(kafka) });
  if (tls.bind !== 'off')
    listeners.push({ name: 'kafka.tls', kind: 'tls', ...tls.bind, ...proxyOf(tls), tls: tlsOf(tls) });
  return listeners;
}
