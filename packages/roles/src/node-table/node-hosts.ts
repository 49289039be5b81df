// Adds a node's host to its id in messages, because an id that `join` has assigned means nothing to an operator. Pure.

import { isIP } from 'node:net';
import { type Address, formatAddress, isLoopback, parseAddress } from '@robustmq/node-runtime';
import type { NodeRow } from './node-rows.js';

/** By node id. */
export type NodeHosts = Readonly<Record<number, string>>;

/**
 * `peers` has the addresses of the members, which may be stopped. Nodes that share a host also get their port. A
 * loopback address says nothing about a node whose id an operator chose, so it is omitted.
 */
export function hostsOf(rows: readonly NodeRow[], peers: ReadonlyMap<number, Address>): NodeHosts {
  const addresses = new Map([...peers].filter(([, { host }]) => !isLoopback(host)));
  for (const { id, address: text = '', joined } of rows) {
    const address = parseAddress(text);
    if (address === undefined || (joined === undefined && isLoopback(address.host))) continue;
    addresses.set(id, { ...address, host: (isIP(address.host) !== 0 && joined?.machine) || address.host });
  }
  // Add the port only if it differs. A node that replaces another has the same host and port.
  const sharesHost = ({ host, port }: Address) =>
    [...addresses.values()].some((other) => other.host === host && other.port !== port);
  return Object.fromEntries(
    Array.from(addresses, ([id, address]) => [id, sharesHost(address) ? formatAddress(address) : address.host]),
  );
}

/** A command in backticks, or `node 2`, or a list such as `nodes 1, 2 and 3`. */
const MENTION = /`[^`]*`|\b[Nn]ode(?: \d+|s \d+(?:(?:, | and | or )\d+)*)(?![\w/-]|[.:]\d)/g;

/**
 * Adds the host to the first mention of each node. Messages come from many packages and from other versions, so this is
 * done where they are shown. The message must not contain a user's text, such as a topic.
 */
export function withHosts(message: string, hosts: NodeHosts = {}): string {
  const named = new Set<string>();
  const name = (id: string): string => {
    const host = named.has(id) ? undefined : hosts[Number(id)];
    named.add(id);
    return host === undefined ? id : `${id} (${host})`;
  };
  return message.replaceAll(MENTION, (mention: string, at: number) => {
    if (mention.startsWith('`')) return mention;
    // The message may give the address itself: `node 2 (node2:1228)`.
    const following = message.slice(at + mention.length);
    return Object.values(hosts).some((host) => following.startsWith(` (${host}`))
      ? mention
      : mention.replaceAll(/\d+/g, name);
  });
}
