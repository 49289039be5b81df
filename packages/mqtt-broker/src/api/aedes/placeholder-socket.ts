import type { IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import { peerOfSocket } from '../../network/transport/socket-acceptor.js';
import { type PeerAddress, plainAddress } from '../../network/transport/transport.js';
import { TrustedAddressSet } from '../../network/transport/trusted-address-set.js';
import { forwardedClient } from '../../network/transport/x-forwarded-for.js';

const NO_PROXY = new TrustedAddressSet([]);

/** `client.conn` for a client of the broker's own listeners. It carries no data; destroying it calls `onDestroyed`. */
export function placeholderSocket({ address, port }: PeerAddress, onDestroyed: () => void): Duplex {
  const stream: Duplex = new Duplex({
    read: () => {},
    write: (_chunk, _encoding, written) => written(),
    final: () => void stream.destroy(),
  });
  return Object.assign(stream.once('close', onDestroyed), { remoteAddress: address, remotePort: port });
}

/**
 * Returns the address of a client that was passed with an HTTP request. The address comes from a server factory's
 * `connDetails`, or from the WebSocket's socket. Returns undefined if neither has it.
 */
export function peerOfRequest(request: Partial<IncomingMessage> | undefined): PeerAddress | undefined {
  if (request === undefined) return undefined;
  const details: unknown = Reflect.get(request, 'connDetails');
  const { socket, headers } = request;
  const direct = socket == null ? undefined : peerOfSocket(socket);
  if (typeof details === 'object' && details !== null) {
    const address: unknown = Reflect.get(details, 'ipAddress');
    const port: unknown = Reflect.get(details, 'port');
    if (typeof address === 'string' && plainAddress(address) !== direct?.address)
      return { address: plainAddress(address), port: Number(port) || 0, scope: 'remote' };
  }
  return direct && (headers == null ? direct : forwardedClient(headers, { direct, trusted: NO_PROXY }));
}
