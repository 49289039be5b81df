import { isIP } from 'node:net';
import { type Address, formatAddress, isLoopback } from '@robustmq/node-runtime';
import { type AddressCache, peerAddresses } from '@robustmq/stdx/address-cache';

/**
 * Returns a warning if the gRPC server listens on loopback while peers are on other machines. A host name may hide
 * that: Debian maps a machine's own name to 127.0.1.1. Never rejects.
 */
export async function loopbackBindWarning(
  bind: Address,
  peers: readonly Address[],
  addresses: Pick<AddressCache, 'resolve'> = peerAddresses,
): Promise<string | undefined> {
  const resolve = async ({ host }: Address): Promise<string[]> =>
    isIP(host) ? [host] : (await addresses.resolve(host).catch(() => [])).map(({ address }) => address);
  const [bound] = peers.length === 0 ? [] : await resolve(bind);
  if (bound === undefined || !isLoopback(bound)) return undefined;
  const resolved = await Promise.all(peers.map(resolve));
  const remote = peers.filter((_, at) => resolved[at]?.some((ip) => !isLoopback(ip))).map(formatAddress);
  if (remote.length === 0) return undefined;
  return `grpc.bind is ${formatAddress(bind)}, which is the loopback address ${bound} on this machine, so ${remote.join(' and ')} cannot reach this node. Unless you use a tunnel, set it to 0.0.0.0:${bind.port}`;
}
