// Converts the settings of a listener to the broker's options.

import type { ListenerOptions } from '@robustmq/mqtt-broker';
import type { Config } from '@robustmq/node-runtime';
import type { ListenerSettings } from '../../node/describe-listeners.js';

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
