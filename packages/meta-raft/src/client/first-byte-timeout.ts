// Adds a timeout for the first bytes on a gRPC connection. The kernel accepts connections even for a stalled server
// process, and grpc-js then waits indefinitely. If the server's machine is later reset, an idle client is never
// notified.

import type { Socket } from 'node:net';
import { type CallCredentials, ChannelCredentials, type experimental } from '@grpc/grpc-js';

/** The timeout for the server's first bytes. */
const FIRST_BYTE_TIMEOUT_MS = 2_000;
/**
 * The timeout is counted in parts, so that a stall of this process counts as only one. After a stall, Node.js runs the
 * due timers before it reads the response that has arrived meanwhile.
 */
const TIMEOUT_PARTS = 4;

/**
 * Wraps the given credentials (plaintext by default) with the first-byte timeout. `onConnected` gets the socket of each
 * connection, after any TLS handshake.
 *
 * @internal
 */
export function channelCredentials(
  given: ChannelCredentials | undefined,
  onConnected?: (socket: Socket) => void,
): ChannelCredentials {
  return new LimitedCredentials(given ?? ChannelCredentials.createInsecure(), onConnected);
}

type ConnectorArguments = Parameters<ChannelCredentials['_createSecureConnector']>;

class LimitedCredentials extends ChannelCredentials {
  readonly #credentials: ChannelCredentials;
  readonly #onConnected: ((socket: Socket) => void) | undefined;

  constructor(credentials: ChannelCredentials, onConnected: ((socket: Socket) => void) | undefined) {
    super();
    this.#onConnected = onConnected;
    this.#credentials = credentials;
  }

  override compose(ofCalls: CallCredentials): ChannelCredentials {
    return new LimitedCredentials(this.#credentials.compose(ofCalls), this.#onConnected);
  }

  override _isSecure(): boolean {
    return this.#credentials._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return other instanceof LimitedCredentials && this.#credentials._equals(other.#credentials);
  }

  override _createSecureConnector(...args: ConnectorArguments): experimental.SecureConnector {
    const connector = this.#credentials._createSecureConnector(...args);
    let phase: 'open' | 'closed' = 'open';
    let connected: Socket | undefined;
    return {
      waitForReady: () => connector.waitForReady(),
      connect: (socket) => {
        // On rejection, grpc-js destroys the socket.
        if (phase === 'closed') return Promise.reject(new Error('the channel was closed'));
        connected = socket;
        limitSilence(socket, TIMEOUT_PARTS);
        return connector.connect(socket).then((secured) => {
          this.#onConnected?.(secured.socket);
          return secured;
        });
      },
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => {
        phase = 'closed';
        connector.destroy();
        if (connected && isSilent(connected)) connected.destroy(); // grpc-js would leave it open
      },
    };
  }
}

function limitSilence(socket: Socket, partsLeft: number): void {
  socket.setTimeout(FIRST_BYTE_TIMEOUT_MS / TIMEOUT_PARTS, () => {
    socket.setTimeout(0);
    if (!isSilent(socket)) return;
    if (partsLeft > 1) limitSilence(socket, partsLeft - 1);
    else socket.destroy(new Error(`no response within ${FIRST_BYTE_TIMEOUT_MS} ms of connecting`));
  });
}

function isSilent(socket: Socket): boolean {
  return socket.bytesRead === 0;
}
