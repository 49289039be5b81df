// A client's WebSocket: MQTT packets in binary messages, cut anywhere. [MQTT-6.0.0-1] [MQTT-6.0.0-2]
//
//   - `ws` hands on whole messages and holds them until then: their size is bounded, and for a stranger what it sends
//     in all.
//   - A client that does not read is not answered its pings: the answers would pile up here.
//   - Pings that come together get one answer, and each frame takes of the client's part of a turn.
//   - The broker pings a client to which it has sent nothing for a while: nginx and most other proxies close a WebSocket
//     that is silent for 60 seconds, and most clients send their own PINGREQ only after 60 seconds.
//   - What `ws` holds of a large message counts with the large packets of all clients.

import type { Duplex } from 'node:stream';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { WebSocket } from 'ws';
import { LARGE_BYTES } from '../protocol/frame-reader.js';
import { startProbing, unsentBytesOf } from './stream-transport.js';
import type { ClientTransport, Liveness, PeerAddress, TransportReceiver } from './transport.js';

const NORMAL_CLOSURE = 1000;
const UNSUPPORTED_DATA = 1003;
const MESSAGE_TOO_BIG = 1009;
const BINARY = { binary: true } as const;
/** A chunk that comes alone and is no longer than this may be a ping, which is no part of a message. */
const PING_BYTES_MAX = 131;
/** A client that reads nothing is not answered its pings: the answers would pile up here. */
const PONG_PENDING_BYTES_MAX = 256 * 1024;

/** How often the broker looks for silent clients, in milliseconds: a ping follows a message after two of these. */
const LOOK_EVERY_MS = 25_000;
const PROXY_SILENCE_MS_MAX = 60_000;
assert(2 * LOOK_EVERY_MS < PROXY_SILENCE_MS_MAX, 'the broker pings each client before a proxy closes its connection');
/**
 * Linux closes a connection whose data is unacknowledged for 15 minutes (tcp_retries2). With a longer keep alive than
 * this, a ping to a sleeping client would end the connection before MQTT does.
 */
const PINGED_KEEP_ALIVE_SECONDS_MAX = 600;

export interface WebSocketCarrier {
  readonly kind: 'ws' | 'wss';
  readonly peer: PeerAddress;
  /** Whether the request has the headers of a proxy, or comes from this machine. */
  readonly mayBeProxied: boolean;
  /** The stream that carries the frames. */
  readonly stream: Duplex;
  readonly clock: Clock;
  /** Bytes that a client may send before it is let in. */
  readonly strangerBytesMax: number;
  /** A stranger has sent more than that. */
  readonly onTooLarge: (peer: PeerAddress) => void;
}

export class WebSocketTransport implements ClientTransport {
  readonly #socket: WebSocket;
  readonly #carrier: WebSocketCarrier;
  #receiver: TransportReceiver | undefined;
  #failure: string | undefined;
  #strangerBytes = 0;
  /** Pings the client if nothing was sent since this timer fired last. */
  #look: Timer | undefined;
  #isSilent = true;
  /** Bytes of the message that is under way, estimated. */
  #gatheredBytes = 0;
  /** The payload of the last ping, until it is answered. */
  #lastPing: Buffer | undefined;
  readonly #sent = (error?: Error): void => {
    if (!error && this.#socket.bufferedAmount === 0) this.#receiver?.onDrain();
  };
  readonly #gather = (chunk: Buffer): void => {
    this.#gatheredBytes += chunk.length;
    if (chunk.length > PING_BYTES_MAX || this.#gatheredBytes > LARGE_BYTES)
      this.#receiver?.onGathering?.(this.#gatheredBytes);
  };
  readonly #count = (chunk: Buffer): void => {
    this.#strangerBytes += chunk.length;
    if (this.#strangerBytes > this.#carrier.strangerBytesMax)
      this.#tooLarge('more than a CONNECT came before it was let in');
  };

  constructor(socket: WebSocket, carrier: WebSocketCarrier) {
    this.#socket = socket;
    this.#carrier = carrier;
  }

  get kind(): 'ws' | 'wss' {
    return this.#carrier.kind;
  }

  get peer(): PeerAddress {
    return this.#carrier.peer;
  }

  get pendingBytes(): number {
    return this.#socket.bufferedAmount;
  }

  get unsentBytes(): number {
    return unsentBytesOf(this.#carrier.stream);
  }

  open(receiver: TransportReceiver): void {
    assert(this.#receiver === undefined, 'a transport is opened once');
    this.#receiver = receiver;
    const socket = this.#socket;
    this.#carrier.stream.on('data', this.#count);
    socket.on('message', (message, isBinary) => {
      this.#gatheredBytes = 0;
      receiver.onFrame?.();
      // binaryType is nodebuffer: a message is one Buffer.
      if (isBinary) receiver.onBytes(message as Buffer);
      else {
        socket.removeAllListeners('message'); // `ws` hands on what comes until the client has closed, too
        socket.close(UNSUPPORTED_DATA, 'MQTT is binary'); // [MQTT-6.0.0-1]
        receiver.onEnd('it sent text, and MQTT is binary');
      }
    });
    socket.on('ping', (payload) => {
      receiver.onFrame?.();
      if (this.#lastPing === undefined) queueMicrotask(() => this.#answerPing()); // after all that has come with it
      this.#lastPing = payload;
    });
    socket.on('pong', () => receiver.onFrame?.());
    socket.on('error', (error) => {
      this.#failure = error.message;
      if ('code' in error && error.code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') this.#carrier.onTooLarge(this.peer);
    });
    socket.on('close', (code) => {
      this.#receiver = undefined;
      this.#look?.cancel();
      receiver.onClose(this.#failure ?? `the WebSocket was closed with ${code}`);
    });
  }

  admitted({ keepAliveSeconds, probeSeconds }: Liveness): void {
    this.#stopCounting();
    this.#carrier.stream.on('data', this.#gather);
    startProbing(this.#carrier.stream, probeSeconds);
    if (this.#carrier.mayBeProxied || keepAliveSeconds <= PINGED_KEEP_ALIVE_SECONDS_MAX) this.#lookLater();
  }

  write(bytes: Buffer): void {
    this.#isSilent = false;
    this.#socket.send(bytes, BINARY, this.#sent);
  }

  writeAll(chunks: readonly Buffer[]): void {
    for (const chunk of chunks) this.write(chunk);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    this.#socket.close(NORMAL_CLOSURE);
  }

  destroy(): void {
    this.#socket.terminate();
  }

  /** Answers the last of several pings that came together: RFC 6455 §5.5.3 lets one answer stand for all. */
  #answerPing(): void {
    const payload = this.#lastPing;
    this.#lastPing = undefined;
    if (this.#socket.bufferedAmount <= PONG_PENDING_BYTES_MAX) this.#socket.pong(payload, undefined, this.#sent);
  }

  #lookLater(): void {
    this.#look = this.#carrier.clock.setTimer(LOOK_EVERY_MS, () => {
      // bytes that wait to be sent show a proxy that the connection lives, as a ping would
      if (this.#isSilent && this.#socket.bufferedAmount === 0) this.#socket.ping();
      this.#isSilent = true;
      this.#lookLater();
    });
  }

  #stopCounting(): void {
    this.#carrier.stream.off('data', this.#count);
  }

  #tooLarge(why: string): void {
    this.#stopCounting();
    this.#failure = why;
    this.#carrier.onTooLarge(this.peer);
    this.#socket.close(MESSAGE_TOO_BIG);
    this.#socket.terminate();
  }
}
