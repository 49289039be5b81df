// A client on a stream that the embedding program has: a socket it accepted, a WebSocket, the other end of a pair in
// memory.

import { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { MqttError } from '../protocol/errors.js';
import { peerOfSocket } from './socket-acceptor.js';
import { StreamTransport } from './stream-transport.js';
import type { ClientTransport, PeerAddress } from './transport.js';

/**
 * The transport of a stream that an embedding program hands over. The origin of a stream that is no socket is unknown:
 * unless `peer` says `scope: 'loopback'`, it counts as remote, and its client has to prove who it is. Errors:
 * INVALID_OPTION.
 */
export function transportOf(stream: Duplex, peer: Partial<PeerAddress> | undefined): ClientTransport {
  if (!(stream instanceof Duplex))
    throw new MqttError('INVALID_OPTION', 'acceptStream() takes a Duplex of node:stream, such as a socket');
  if (!(stream instanceof Socket)) return new StreamTransport(stream, 'memory', { ...ELSEWHERE, ...known(peer) });
  stream.setNoDelay(true).setKeepAlive(false); // it would end a connection before the MQTT keep alive does
  const kind = stream instanceof TLSSocket ? 'tls' : 'tcp';
  return new StreamTransport(stream, kind, { ...peerOfSocket(stream), ...known(peer) });
}

const ELSEWHERE: PeerAddress = { address: 'stream', port: 0, scope: 'remote' };

/** Reads the fields of a peer. An event listener may be given another object behind the stream, such as a request. */
function known(peer: Partial<PeerAddress> | undefined): Partial<PeerAddress> {
  if (typeof peer !== 'object' || peer === null) return {};
  const { address, port, scope, certificate } = peer;
  return {
    ...(typeof address === 'string' ? { address } : {}),
    ...(typeof port === 'number' ? { port } : {}),
    ...(scope === 'loopback' || scope === 'remote' ? { scope } : {}),
    ...(certificate === undefined ? {} : { certificate }),
  };
}
