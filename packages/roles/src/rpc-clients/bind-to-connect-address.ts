// Converts bind addresses into addresses for local connections.

import { type Address, formatAddress, isWildcard, parseAddress } from '@robustmq/node-runtime';

/** Converts a bind address to one that a local client can connect to: a wildcard host becomes 127.0.0.1. */
export function reachable(address: Address): Address {
  return isWildcard(address.host) ? { ...address, host: '127.0.0.1' } : address;
}

/** Like reachable(), for an address string. */
export function localAddress(text: string): string {
  const address = parseAddress(text);
  return address === undefined ? text : formatAddress(reachable(address));
}
