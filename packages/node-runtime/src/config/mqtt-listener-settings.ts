// The `mqtt.listeners` settings: the addresses and transports on which clients connect.

import * as z from 'zod';
import { listenerAddress, setting } from './setting-declaration.js';

const networks = z
  .array(z.string().regex(/^[0-9A-Fa-f.:]+(\/\d{1,3})?$/, 'must be addresses or networks, such as 10.0.0.0/8'))
  .prefault([]);

const proxyProtocol = setting(
  networks,
  'The addresses and networks of load balancers. Connections from them must start with a PROXY protocol header (version 1 or 2), which supplies the client address.',
);

const proxyCertificates = setting(
  z.enum(['ignored', 'trusted']).prefault('ignored'),
  'Whether to trust a client certificate that a load balancer has verified and reported in a PROXY protocol version 2 header (HAProxy: send-proxy-v2-ssl-cn). The header carries the common name.',
);

const trustedProxies = setting(
  networks,
  'The addresses and networks of trusted HTTP proxies, such as nginx. The broker reads the client address from X-Forwarded-For, which the proxy must set. A client of any other proxy appears with the address of that proxy.',
);

const maxConnections = setting(
  z.int().min(1).max(10_000_000).optional(),
  'The maximum number of connections on this listener. If unset, only mqtt.limits.max_connections applies.',
);

const path = setting(
  z
    .string()
    .regex(/^\/[^\s?#]*$/, 'must start with / and contain no space, ? or #')
    .prefault('/mqtt'),
  'The path of the WebSocket endpoint. / is accepted too.',
);

const pemFiles = z.array(z.string().min(1, 'must not be empty')).prefault([]);

const tlsSettings = {
  cert: setting(
    pemFiles,
    'PEM files, each with a certificate chain. The certificate is selected by SNI, and the first is the default. The files are reloaded every 30 seconds, and changes apply to new connections.',
  ),
  key: setting(pemFiles, 'PEM files with the private keys, in the same order as cert.'),
  ca: setting(z.string().min(1).optional(), 'A PEM file with the CA certificates that verify client certificates.'),
  crl: setting(
    z.string().min(1).optional(),
    "A PEM file with certificate revocation lists. It needs one list for each CA in the client's chain, including the root.",
  ),
  client_certificate: setting(
    z.enum(['none', 'optional', 'required']).prefault('none'),
    'Whether clients must present a certificate. A certificate that is not signed by a CA in ca is always rejected.',
  ),
  psk_file: setting(
    z.string().min(1).optional(),
    "A TLS-PSK file in Mosquitto's format: one identity:key per line, with the key in hexadecimal. It is reloaded every 30 seconds. If it is set, cert and key are optional.",
  ),
  min_version: setting(z.enum(['1.2', '1.3']).prefault('1.2'), 'The minimum TLS version.'),
};

export const listeners = z
  .strictObject({
    tcp: z
      .strictObject({
        bind: setting(
          listenerAddress.prefault('[::]:1883'),
          'The listen address for MQTT over TCP, or "off". [::] means all IPv4 and IPv6 addresses, 0.0.0.0 all IPv4 addresses, and localhost both 127.0.0.1 and ::1.',
        ),
        proxy_protocol: proxyProtocol,
        proxy_certificates: proxyCertificates,
        max_connections: maxConnections,
      })
      .prefault({}),
    tls: z
      .strictObject({
        bind: setting(
          listenerAddress.prefault('off'),
          'The listen address for MQTT over TLS, such as [::]:8883, or "off".',
        ),
        ...tlsSettings,
        proxy_protocol: proxyProtocol,
        proxy_certificates: proxyCertificates,
        max_connections: maxConnections,
      })
      .prefault({}),
    ws: z
      .strictObject({
        bind: setting(listenerAddress.prefault('[::]:8083'), 'The listen address for MQTT over WebSocket, or "off".'),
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
          'The listen address for MQTT over secure WebSocket, such as [::]:8084, or "off".',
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
          'The UDP listen address for MQTT over QUIC, such as [::]:14567, or "off". Experimental: it requires the package @matrixai/quic next to the server, and its throughput is much lower than that of TCP.',
        ),
        cert: setting(z.string().min(1).optional(), 'A PEM file with the certificate chain.'),
        key: setting(z.string().min(1).optional(), 'A PEM file with the private key for cert.'),
        max_connections: maxConnections,
      })
      .prefault({}),
  })
  .prefault({});
