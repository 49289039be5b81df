// The `mqtt.listeners` settings: the addresses and transports on which clients connect.

import * as z from 'zod';
import { listenerAddress, setting } from './setting.js';

const networks = z
  .array(z.string().regex(/^[0-9A-Fa-f.:]+(\/\d{1,3})?$/, 'must be addresses or networks, such as 10.0.0.0/8'))
  .prefault([]);

const proxyProtocol = setting(
  networks,
  'Addresses and networks of load balancers. What connects from there must begin with a header of the PROXY protocol, version 1 or 2, and counts as the client that the header names.',
);

const proxyCertificates = setting(
  z.enum(['ignored', 'trusted']).prefault('ignored'),
  'Whether a client certificate counts that a load balancer has verified and names in the header of the PROXY protocol, version 2 (HAProxy: send-proxy-v2-ssl-cn). The header has the common name.',
);

const trustedProxies = setting(
  networks,
  'Addresses and networks of HTTP proxies such as nginx. The broker takes the addresses of their clients from X-Forwarded-For, so the proxy must set that header. A client that comes through any other proxy has the address of that proxy.',
);

const maxConnections = setting(
  z.int().min(1).max(10_000_000).optional(),
  'Connections open through this listener at one time. Without it, as many as mqtt.limits.max_connections.',
);

const path = setting(
  z
    .string()
    .regex(/^\/[^\s?#]*$/, 'must begin with / and hold no blank, ? or #')
    .prefault('/mqtt'),
  'The path of the WebSocket upgrade request. / is served too.',
);

const pemFiles = z.array(z.string().min(1, 'must not be empty')).prefault([]);

const tlsSettings = {
  cert: setting(
    pemFiles,
    'PEM files with a certificate and what leads to its authority. A client that names a server gets the one for that name, others get the first. The files are read every 30 seconds; when they change, new connections get the new ones.',
  ),
  key: setting(pemFiles, 'PEM files with the private keys, in the order of cert.'),
  ca: setting(z.string().min(1).optional(), 'PEM file of the authorities that sign client certificates.'),
  crl: setting(
    z.string().min(1).optional(),
    'PEM file of revoked client certificates: one list of every authority in the chain of a client, the root included.',
  ),
  client_certificate: setting(
    z.enum(['none', 'optional', 'required']).prefault('none'),
    'Whether clients show a certificate. One that is shown and not signed by an authority in ca is always refused.',
  ),
  psk_file: setting(
    z.string().min(1).optional(),
    'A file of pre-shared keys (TLS-PSK) as Mosquitto reads it: identity:key on each line, the key in hexadecimal digits. With it cert and key are optional. It is read every 30 seconds.',
  ),
  min_version: setting(z.enum(['1.2', '1.3']).prefault('1.2'), 'The oldest version of TLS that is spoken.'),
};

export const listeners = z
  .strictObject({
    tcp: z
      .strictObject({
        bind: setting(
          listenerAddress.prefault('[::]:1883'),
          'MQTT over TCP; "off" for none. [::] is every address of this machine, of IPv4 and where it has IPv6 of that; 0.0.0.0 every one of IPv4, and localhost 127.0.0.1 and ::1.',
        ),
        proxy_protocol: proxyProtocol,
        proxy_certificates: proxyCertificates,
        max_connections: maxConnections,
      })
      .prefault({}),
    tls: z
      .strictObject({
        bind: setting(listenerAddress.prefault('off'), 'MQTT over TLS, such as [::]:8883; "off" for none.'),
        ...tlsSettings,
        proxy_protocol: proxyProtocol,
        proxy_certificates: proxyCertificates,
        max_connections: maxConnections,
      })
      .prefault({}),
    ws: z
      .strictObject({
        bind: setting(listenerAddress.prefault('[::]:8083'), 'MQTT over WebSocket; "off" for none.'),
        path,
        proxy_protocol: proxyProtocol,
        proxy_certificates: proxyCertificates,
        trusted_proxies: trustedProxies,
        max_connections: maxConnections,
      })
      .prefault({}),
    wss: z
      .strictObject({
        bind: setting(
          listenerAddress.prefault('off'),
          'MQTT over WebSocket over TLS, such as [::]:8084; "off" for none.',
        ),
        path,
        ...tlsSettings,
        proxy_protocol: proxyProtocol,
        proxy_certificates: proxyCertificates,
        trusted_proxies: trustedProxies,
        max_connections: maxConnections,
      })
      .prefault({}),
    quic: z
      .strictObject({
        bind: setting(
          listenerAddress.prefault('off'),
          'MQTT over QUIC (UDP), such as [::]:14567; "off" for none. Experimental: needs the package @matrixai/quic beside the program, and carries far fewer messages than TCP.',
        ),
        cert: setting(z.string().min(1).optional(), 'PEM file with the certificate and what leads to its authority.'),
        key: setting(z.string().min(1).optional(), 'PEM file with the private key of cert.'),
        max_connections: maxConnections,
      })
      .prefault({}),
  })
  .prefault({});
