// Addresses as this machine reaches them.

import { type Address, formatAddress, isWildcard, parseAddress } from '@robustmq/node-runtime';

/** The address for a connection from this machine: the one that means every interface is replaced by 127.0.0.1. */
export function reachable(address: Address): Address {
  return isWildcard(address.host) ? { ...address, host: '127.0.0.1' } : address;
}

/** reachable() for an address as it is written. */
export function fromHere(text: string): string {
  const address = parseAddress(text);
  return address === undefined ? text : formatAddress(reachable(address));
}
