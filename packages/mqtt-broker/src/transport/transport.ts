// The bytes of one client, whatever carries them: a TCP socket, a WebSocket, a pair of buffers in a test.

import { isIPv4 } from 'node:net';

/** The address of a client. */
export interface PeerAddress {
  /** IP address without a port; `memory` for the in-memory transport. */
  readonly address: string;
  readonly port: number;
  /** Bytes from this machine: 127.0.0.0/8, ::1 or the in-memory transport. Decides what anonymous clients may do. */
  readonly scope: 'loopback' | 'remote';
  /** Why the address is not that of the client, or does not make it one of this machine. */
  readonly through?: 'an HTTP proxy' | 'a web page of another machine' | undefined;
  /** The name in the client's TLS certificate, where it showed one and an authority of ours has signed it. */
  readonly certificate?: PeerCertificate | undefined;
  /** The identity of the pre-shared key that the client has proved in its TLS handshake. */
  readonly pskIdentity?: string | undefined;
}

/** A client certificate that was verified. */
export interface PeerCertificate {
  /** The CN of the subject; undefined when there is none, or more than one. */
  readonly commonName: string | undefined;
  /** The names of the subject's alternative name, without their kinds: hosts, addresses, URIs, mail addresses. */
  readonly alternativeNames: readonly string[];
  /** SHA-256 of the certificate, as `AB:CD:…`; empty where a load balancer has told the common name alone. */
  readonly fingerprint: string;
}

/** Called by a transport. No method may throw. */
export interface TransportReceiver {
  /** Bytes in the order they were sent. The buffer is the receiver's to keep. */
  onBytes(chunk: Buffer): void;
  /**
   * For carriers that hand on whole messages: called when this many bytes of one have come. The transport may be paused
   * for it.
   */
  onGathering?(bytes: number): void;
  /**
   * For carriers with frames of their own: called when one was read, whatever it holds. A frame takes a part of the
   * client's turn as a packet does. The transport may be paused for it.
   */
  onFrame?(): void;
  /** Called when everything handed to write() has left, after pendingBytes was above zero. */
  onDrain(): void;
  /**
   * Called once when nothing more will be read, also when the peer only closed its half, and also while paused. The
   * receiver ends our half. Without a cause the peer has closed.
   */
  onEnd(cause?: string): void;
  /** The transport is gone. Called exactly once; nothing follows. */
  onClose(cause: string): void;
}

/**
 * A carrier that keeps what it was given although it counts as taken (pendingBytes is 0) copies buffers up to this
 * length: their memory is used again. Longer ones never change.
 */
export const REUSED_BYTES_MAX = 8192;

/** How a dead client is detected. A transport has no timeout of its own for a client that was accepted. */
export interface Liveness {
  /** The negotiated MQTT keep alive. */
  readonly keepAliveSeconds: number;
  /** The transport probes the peer after this much silence, and closes if it does not respond; 0: it never does. */
  readonly probeSeconds: number;
}

export interface ClientTransport {
  /** `memory` for every carrier of the embedding program that is no socket. */
  readonly kind: 'tcp' | 'tls' | 'ws' | 'wss' | 'quic' | 'memory';
  readonly peer: PeerAddress;
  /** Bytes handed to write() that the kernel has not taken yet. */
  readonly pendingBytes: number;
  /** Asks for onDrain() also where little is pending: for carriers that keep quiet about that. */
  reportDrain?(): void;
  /** Falls while the kernel takes a large write, of which pendingBytes falls at the end only. */
  readonly unsentBytes: number;
  /** Begins delivery. Called once, at once after creation. */
  open(receiver: TransportReceiver): void;
  /** Writes in one system call where the carrier can. The buffers do not change while any of pendingBytes are left. */
  write(bytes: Buffer): void;
  writeAll(chunks: readonly Buffer[]): void;
  /** For a carrier that joins writes: what follows is not to share a TLS record with what was written. */
  endRecord?(): void;
  /** The client was let in: what it sends may be large from now on. */
  admitted?(liveness: Liveness): void;
  /** Stops and restarts onBytes. */
  pause(): void;
  resume(): void;
  /** Sends what is pending, then closes this half. */
  end(): void;
  /** Like `end()`, for a client that has nothing more to say: some carriers have a shorter way then. */
  leave?(): void;
  /** Drops what is pending and closes at once. */
  destroy(): void;
}

/**
 * An address as people write it, and compare it. A socket that listens for IPv4 and IPv6 says `::ffff:192.0.2.7` of a
 * client that comes by IPv4. Empty for a client that has left already.
 */
export function plainAddress(address = ''): string {
  return address.startsWith('::ffff:') && isIPv4(address.slice(MAPPED)) ? address.slice(MAPPED) : address;
}

const MAPPED = '::ffff:'.length;

/** Whether an address belongs to this machine. */
export function scopeOf(address: string): PeerAddress['scope'] {
  const plain = plainAddress(address);
  return plain === '::1' || plain.startsWith('127.') ? 'loopback' : 'remote';
}

/** The address with its port, which tells connections of one machine apart. */
export function addressOf({ address, port }: Pick<PeerAddress, 'address' | 'port'>): string {
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`;
}
