// Finds the address of a node that is not a voter.

import { isIP } from 'node:net';
import { type MembershipStatus, MetaError } from '@robustmq/meta-raft/client';
import {
  type Address,
  formatAddress,
  isLoopback,
  isWildcard,
  type LoadedConfig,
  parseAddress,
} from '@robustmq/node-runtime';
import { peerAddresses } from '@robustmq/stdx/address-cache';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { dialPeer } from '@robustmq/stdx/dial-peer';
import type { OwnAddress } from './find-assignment.js';

const CONNECT_MS_MAX = 2_000;

interface AddressSearch {
  readonly membership: MembershipStatus;
  /** This node's entry in the `join` list, if it has one. */
  readonly entry: string | undefined;
  /** Returns the local address of a connection to a metadata node. */
  readonly localHostTowards: (peer: Address) => Promise<string>;
}

/**
 * Uses the first that applies: grpc.advertise, advertise_host, the node's entry in the list, a specific grpc.bind, or
 * the local address of a connection to a metadata node. Errors: those of `localHostTowards`.
 */
export async function findOwnAddress({ config, given }: LoadedConfig, search: AddressSearch): Promise<OwnAddress> {
  const { bind, advertise } = config.grpc;
  const { entry } = search;
  const at = (host: string) => formatAddress({ host, port: bind.port });
  if (advertise && given.has('grpc.advertise')) return { address: formatAddress(advertise), is_detected: false };
  if (given.has('advertise_host')) return { address: at(config.advertise_host), is_detected: false };
  if (entry !== undefined || !isWildcard(bind.host)) return { address: entry ?? at(bind.host), is_detected: false };
  // In a container, the host name often does not resolve elsewhere.
  return { address: at(await detectHost(search)), is_detected: true };
}

async function detectHost({ membership: { members, leader }, localHostTowards }: AddressSearch): Promise<string> {
  const leaderFirst = members.toSorted((one, other) => Number(other.id === leader) - Number(one.id === leader));
  let onThisMachine: string | undefined;
  for (const { address, progress } of leaderFirst) {
    const peer = parseAddress(progress?.endpoint ?? '');
    if (peer === undefined) continue;
    const local = await localHostTowards(peer);
    if (!isLoopback(local)) return local;
    // Debian maps a machine's own name to 127.0.1.1. The other machines reach it under that name.
    onThisMachine ??= [parseAddress(address)?.host, peer.host].find((host) => host && !isLoopback(host)) ?? local;
  }
  if (onThisMachine === undefined) throw new MetaError('UNAVAILABLE', 'No metadata node responds.');
  return onThisMachine;
}

/**
 * Connects to the peer, and returns the local IP address of that connection. If `bind` listens only on IPv4, only IPv4
 * is tried. Errors: MetaError UNAVAILABLE.
 */
export async function localHostTowards(peer: Address, bind: Address, clock: Clock): Promise<string> {
  const failure = (why: unknown) =>
    new MetaError('UNAVAILABLE', `The address of this node cannot be found: ${errorMessage(why)}.`);
  const resolving = isIP(peer.host) ? Promise.resolve([{ address: peer.host }]) : peerAddresses.resolve(peer.host);
  const found = await resolving.catch((error: unknown) => Promise.reject(failure(error)));
  const usable = found.filter(({ address }) => bind.host !== '0.0.0.0' || isIP(address) === 4);
  let why: unknown = ipv6Advice(peer.host, bind);
  for (const { address: host } of usable)
    try {
      const socket = await dialPeer({ host, port: peer.port, timeoutMs: CONNECT_MS_MAX }, clock);
      const local = `${socket.localAddress}`;
      socket.destroy();
      return local;
    } catch (error) {
      why = error;
    }
  throw failure(why);
}

export const ipv6Advice = (host: string, bind: Address): string =>
  `${host} has only IPv6 addresses, but this node listens on ${formatAddress(bind)}: set grpc.bind to [::]:${bind.port}`;
