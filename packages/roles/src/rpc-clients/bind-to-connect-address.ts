// Converts bind addresses into addresses for local connections.

import { type Address, formatAddress, isWildcard, parseAddress } from '@robustmq/node-runtime';

/** Replaces a wildcard host with 127.0.0.1. */
export function reachable(address: Address): Address {
  return isWildcard(address.host) ? { ...address, host: '127.0.0.1' } : address;
}

/** Like reachable(), for an address string. */
export function localAddress(text: string): string {
  const address = parseAddress(text);
  return address === undefined ? text : formatAddress(reachable(address));
}
