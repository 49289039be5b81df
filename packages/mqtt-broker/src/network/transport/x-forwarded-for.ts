// Determines the address of a client behind an HTTP proxy such as nginx, Traefik or a CDN. Each proxy appends its
// peer's address to X-Forwarded-For.
//
//   - The header is used only if a trusted proxy sent it, because any other sender can forge it.
//   - The header is read from the right, up to the first address that is not a trusted proxy. The client may have
//     forged the entries to the left of that address.
//   - A proxied client is never treated as local, because a proxy on this machine can serve clients from anywhere.

import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { type PeerAddress, plainAddress } from './transport.js';
import type { TrustedAddressSet } from './trusted-address-set.js';

/** Headers that a proxy adds to a request. */
const FORWARDED = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via'] as const;

/** Returns the client address of a request whose socket peer is `direct`. */
export function forwardedClient(
  headers: IncomingHttpHeaders,
  { direct, trusted }: { readonly direct: PeerAddress; readonly trusted: TrustedAddressSet },
): PeerAddress {
  if (!FORWARDED.some((name) => headers[name] !== undefined)) return direct;
  const named = trusted.has(direct.address) ? clientIn(String(headers['x-forwarded-for'] ?? ''), trusted) : undefined;
  if (named === undefined) return { ...direct, scope: 'remote', through: 'an HTTP proxy' };
  return { ...direct, address: named, scope: 'remote' };
}

function clientIn(header: string, trusted: TrustedAddressSet): string | undefined {
  let client: string | undefined;
  for (const entry of header.split(',').reverse()) {
    client = addressIn(entry.trim());
    if (client === undefined || !trusted.has(client)) break;
  }
  return client;
}

/** Some proxies add the port: `192.0.2.7:50112`, `[2001:db8::1]:50112`. */
function addressIn(entry: string): string | undefined {
  const [, bracketed, plain] = /^(?:\[([^\]]+)\](?::\d+)?|([\d.]+):\d+)$/.exec(entry) ?? [];
  const address = bracketed ?? plain ?? entry;
  return isIP(address) === 0 ? undefined : plainAddress(address);
}
