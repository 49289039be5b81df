// Detects that a remote process has exited by probing its port. A refused connection counts as an exit only if the port
// has accepted a connection before. Without that, the refusal could come from a firewall or from the wrong machine.

import type { Clock } from './clock.js';
import { dialPeer } from './dial-peer.js';

/** A reachable machine accepts or refuses a connection faster than this. */
const TIMEOUT_MS = 1_000;

/** An endpoint that has accepted a connection. Uses the IP address, because a name may resolve to several. */
export interface Taken {
  readonly ip: string;
  readonly port: number;
}

/** Connects once and returns the endpoint, or undefined if the connection is not accepted. */
export async function findListener(target: HostAndPort, clock: Clock): Promise<Taken | undefined> {
  const result = await probe(target, clock);
  return result === 'refused' || result === 'silent' ? undefined : result;
}

/** Returns whether a previously reached endpoint still listens, or `unknown` if there is no response. */
export async function stillListens({ ip, port }: Taken, clock: Clock): Promise<'yes' | 'no' | 'unknown'> {
  const result = await probe({ host: ip, port }, clock);
  if (result === 'refused') return 'no';
  return result === 'silent' ? 'unknown' : 'yes';
}

interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

function probe({ host, port }: HostAndPort, clock: Clock): Promise<Taken | 'refused' | 'silent'> {
  return dialPeer({ host, port, timeoutMs: TIMEOUT_MS }, clock).then(
    (socket) => {
      const ip = socket.remoteAddress ?? host;
      socket.destroy();
      return { ip, port };
    },
    ({ code }: NodeJS.ErrnoException) => (code === 'ECONNREFUSED' ? 'refused' : 'silent'),
  );
}
