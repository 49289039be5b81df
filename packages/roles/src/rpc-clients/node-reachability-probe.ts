import { parseAddress } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { dialPeer } from '@robustmq/stdx/dial-peer';

/** The connect timeout. A live host responds within milliseconds, and a dead host never responds. */
const RESPONSE_MS_MAX = 2_000;

/** Returns the nodes whose address accepts a TCP connection. */
export async function reachableNodes(addresses: ReadonlyMap<number, string>): Promise<ReadonlySet<number>> {
  const probes = [...addresses].map(async ([node, address]) => ((await isListening(address)) ? [node] : []));
  return new Set((await Promise.all(probes)).flat());
}

async function isListening(address: string): Promise<boolean> {
  const peer = parseAddress(address);
  const socket = peer && (await dialPeer({ ...peer, timeoutMs: RESPONSE_MS_MAX }, systemClock).catch(() => undefined));
  socket?.destroy();
  return socket !== undefined;
}
