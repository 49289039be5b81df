// A minimal MQTT client connection. Its owner chooses the class of its errors.

import type { Duplex } from 'node:stream';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import { waitAtMost } from '@robustmq/stdx/pause';
import { ClientFrameDecoder } from '../../protocol/client-frame-decoder.js';
import {
  encodeAck,
  encodeAuth,
  encodeConnect,
  encodeDisconnect,
  encodeSubscribe,
  encodeUnsubscribe,
  PINGREQ,
  PLAIN_PROFILE,
} from '../../protocol/encode.js';
import { MqttError } from '../../protocol/errors.js';
import {
  type AuthPacket,
  type ClientPacketHandler,
  type ConnackPacket,
  type ConnectPacket,
  type DisconnectPacket,
  PacketType,
  type Properties,
  type ProtocolVersion,
  type PublishPacket,
  type SubscribePacket,
  type SubscriptionAckPacket,
  type UnreadablePublish,
} from '../../protocol/packets.js';
import { frameOfPacket, type PublishFrame } from '../../protocol/publish-frame.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { LinkProgress } from './link-progress.js';
import { WriteBuffer } from './write-buffer.js';

export interface ConnectionEvents<Failure> {
  onPublish(packet: PublishPacket): void;
  /** Called with a PUBLISH that cannot be decoded. If absent, such a packet closes the connection. */
  onUnreadable?(packet: UnreadablePublish): void;
  onPuback(packetId: number, reasonCode: ReasonCode, properties?: Properties): void;
  /** Called exactly once, including after close(). `properties` are those of the broker's DISCONNECT. */
  onClosed(why: Failure, properties?: Properties): void;
}

/** The timeout for a response to CONNECT, SUBSCRIBE or UNSUBSCRIBE. The connection is closed when it expires. */
const REQUEST_TIMEOUT_MS = 30_000;
const GRACEFUL_CLOSE_MS_MAX = 2000;
/** The packet id of SUBSCRIBE and UNSUBSCRIBE. PUBLISH packets never use it. */
const REQUEST_ID = 65_535;
/** The CONNACK of a broker that does not support MQTT 5: return code 1, without properties. */
const NO_MQTT_5 = Buffer.from([0x20, 2, 0, 1]);

/** Formats a reason code, such as `quota exceeded (0x97)`. */
export function describeReason(code: ReasonCode): string {
  const [name = 'reason code'] = Object.entries(ReasonCode).find(([, value]) => value === code) ?? [];
  return `${name.replace('QoS', 'Qos').replace(/[A-Z]/g, ' $&').toLowerCase()} (0x${code.toString(16)})`;
}

export interface ConnectionDeps<Failure> {
  readonly clock: Clock;
  readonly events: ConnectionEvents<Failure>;
  /** Creates the error with which the connection ends. `reasonCode` is that of the broker's DISCONNECT. */
  readonly toError: (why: string, reasonCode?: ReasonCode) => Failure;
  /** The name of the broker in error messages. Default: `the remote broker`. */
  readonly peer?: string;
  /** Whether the keep alive and other deadlines wait for the messages in flight. Default: false. */
  readonly toleratesSlowLink?: boolean;
  /** Carries the extra time for uploads over to the next connection. Requires `toleratesSlowLink`. */
  readonly allowance?: TransferAllowance | undefined;
}

export class ClientConnection<Failure extends Error> implements ClientPacketHandler {
  readonly #stream: Duplex;
  readonly #events: ConnectionEvents<Failure>;
  readonly #toError: ConnectionDeps<Failure>['toError'];
  readonly #clock: Clock;
  readonly #peer: string;
  readonly #decoder: ClientFrameDecoder;
  readonly version: ProtocolVersion;
  readonly #writeBuffer = new WriteBuffer();
  #willFlush = false;
  /** The CONNECT, SUBSCRIBE or UNSUBSCRIBE that awaits its response. */
  #pendingRequest: { readonly resolve: (packet: unknown) => void; readonly reject: (error: Error) => void } | undefined;
  #closedBecause: Failure | undefined;
  /** The error from the broker's DISCONNECT packet. */
  #disconnectError: Failure | undefined;
  #disconnectProperties: Properties | undefined;
  /** Set while a re-authentication is pending. Other requests may run beside it. */
  #onAuth: ((properties: Properties | undefined) => void) | undefined;
  #keepAlive: Timer | undefined;
  /** Whether any bytes have arrived since the last keep-alive check. */
  #hasReceived = true;
  /** One callback per outstanding PINGREQ, oldest first. */
  readonly #pings: (() => void)[] = [];
  readonly #progress: LinkProgress | undefined;
  #bytesRead = 0;
  /** Whether a request has timed out. */
  hasTimedOut = false;
  /** The Maximum Packet Size from the broker's CONNACK. */
  packetBytesMax = Number.POSITIVE_INFINITY;
  /** Called when the stream has drained. */
  onDrain: (() => void) | undefined;

  constructor(
    stream: Duplex & { readonly bytesRead?: number },
    version: ProtocolVersion,
    deps: ConnectionDeps<Failure>,
  ) {
    const { clock, events, toError, peer = 'the remote broker' } = deps;
    const closedByPeer = `${peer} closed the connection`;
    this.#peer = peer;
    this.#stream = stream;
    this.version = version;
    this.#clock = clock;
    this.#events = events;
    this.#toError = toError;
    this.#decoder = new ClientFrameDecoder(this, version);
    if (deps.toleratesSlowLink)
      this.#progress = new LinkProgress(
        clock,
        deps.allowance ?? new TransferAllowance(),
        () => stream.bytesRead ?? this.#bytesRead,
      );
    stream.on('data', (chunk: Buffer) => this.#onBytes(chunk));
    stream.on('drain', () => this.onDrain?.());
    stream.on('error', (error: NodeJS.ErrnoException) =>
      this.#end(error.code === 'ECONNRESET' || error.code === 'EPIPE' ? closedByPeer : errorMessage(error)),
    );
    stream.on('end', () => this.#end(closedByPeer));
    stream.on('close', () => this.#end('the connection is closed'));
  }

  get isOpen(): boolean {
    return this.#closedBecause === undefined;
  }

  /** Throws the close reason if the connection is closed. */
  assertOpen(): void {
    if (this.#closedBecause !== undefined) throw this.#closedBecause;
  }

  /** Whether the stream signals backpressure. */
  get isFull(): boolean {
    return this.#stream.writableNeedDrain;
  }

  /** The size of the oldest large message that the broker may not have read. Requires `toleratesSlowLink`. */
  get uploadBytes(): number | undefined {
    return this.#progress?.uploadBytes;
  }

  /** Whether a timeout has ended an upload that had no extra time. The link may only be slow. */
  get hasCutUploadShort(): boolean {
    return this.#progress?.hasCutUploadShort === true;
  }

  connect(packet: ConnectPacket): Promise<ConnackPacket> {
    assert(packet.protocolVersion === this.version, 'a connection uses one protocol version');
    return this.#request<ConnackPacket>(encodeConnect(packet));
  }

  subscribe(
    subscriptions: SubscribePacket['subscriptions'],
    properties?: SubscribePacket['properties'],
  ): Promise<SubscriptionAckPacket> {
    const packet = { packetId: REQUEST_ID, subscriptions, properties };
    return this.#request<SubscriptionAckPacket>(encodeSubscribe(packet, this.version));
  }

  async unsubscribe(topicFilters: readonly string[]): Promise<void> {
    const packet = { packetId: REQUEST_ID, topicFilters, properties: undefined };
    await this.#request<SubscriptionAckPacket>(encodeUnsubscribe(packet, this.version));
  }

  /** Resolves with the properties of the broker's AUTH, or with undefined if the connection ends first. */
  reauthenticate(authenticationMethod: string, authenticationData: Buffer): Promise<Properties | undefined> {
    this.assertOpen();
    const properties = { authenticationMethod, authenticationData };
    const auth = encodeAuth({ reasonCode: ReasonCode.reAuthenticate, properties }, PLAIN_PROFILE[5]);
    assert(auth !== undefined, 'a plain profile admits every packet');
    this.#write(auth);
    return new Promise((resolve) => {
      this.#onAuth = resolve;
    });
  }

  publish(packet: PublishPacket, bytesMax = Number.POSITIVE_INFINITY): 'written' | 'too large' {
    const frame = frameIfEncodable(packet, this.version);
    if (frame === undefined || frame.bytes > bytesMax) return 'too large';
    this.#writeBuffer.addPublish(frame, packet);
    // At QoS 0, only a PINGRESP shows that an upload has ended.
    if (this.#progress?.onPublish(packet, frame.bytes) && packet.qos === 0) this.ping(() => {});
    this.#flushSoon();
    return 'written';
  }

  acknowledge(packetId: number): void {
    this.#writeBuffer.addPuback(packetId);
    this.#flushSoon();
  }

  /** Sends a PUBACK with a failure. */
  reject(packetId: number, reasonCode: ReasonCode, reasonString: string | undefined): void {
    const properties = reasonString === undefined ? undefined : { reasonString };
    const profile = { ...PLAIN_PROFILE[this.version], maximumPacketBytes: this.packetBytesMax };
    const puback = encodeAck(PacketType.puback, { packetId, reasonCode, properties }, profile);
    if (puback !== undefined) this.#write(puback);
  }

  /** Sends PINGREQ periodically, and closes the connection if nothing is received for 1.5 keep-alive intervals. */
  keepAlive(seconds: number): void {
    if (seconds === 0 || !this.isOpen) return;
    const intervalMs = seconds * 750;
    const isBusy = this.#progress?.observe(intervalMs, 2 * intervalMs);
    const check = (): void => {
      if (!this.#hasReceived && !isBusy?.()) {
        this.close(`nothing was received for ${seconds} seconds`);
        return;
      }
      this.#hasReceived = false;
      this.ping(() => {});
      this.keepAlive(seconds);
    };
    // If this process was blocked, data may be waiting in the socket. Read it before declaring a timeout.
    this.#keepAlive = this.#clock.setTimer(intervalMs, () =>
      this.#hasReceived ? check() : this.#clock.setImmediate(check),
    );
  }

  /** Calls back when the broker has read everything written so far. Never calls back if the connection closes first. */
  ping(onResponse: () => void): void {
    this.#pings.push(onResponse);
    this.#progress?.onPingreq();
    this.#write(PINGREQ);
  }

  /**
   * Sets the timeout for a response to something already written. While it `isAwaited` and the link is busy, the timeout
   * is repeated. That ends with a PINGRESP, which shows that the link is not what delays the response.
   */
  setDeadline(ms: number, onDue: () => void, isAwaited: () => boolean = () => true): Timer {
    let probe: 'none' | 'sent' | 'answered' = 'none';
    let timer: Timer;
    const start = (): void => {
      const isBusy = probe === 'answered' ? undefined : this.#progress?.observe(ms);
      timer = this.#clock.setTimer(ms, () => {
        if (!this.isOpen || !isAwaited() || !isBusy?.()) return onDue();
        if (probe === 'none') {
          probe = 'sent';
          this.ping(() => {
            probe = 'answered';
          });
        }
        start();
      });
    };
    start();
    return { cancel: () => timer.cancel() };
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  /** Sends DISCONNECT and closes the connection. `why` is logged. */
  close(why: string): void {
    if (!this.isOpen) return;
    this.#disconnect();
    this.#end(why);
  }

  /** Like close(), but waits for the broker to close its side, so that it has read the last acknowledgements. */
  async closeGracefully(why: string): Promise<void> {
    if (!this.isOpen) return;
    const closed = new Promise((resolve) => this.#stream.once('close', resolve));
    this.#disconnect();
    await waitAtMost(this.#clock, GRACEFUL_CLOSE_MS_MAX, closed);
    this.#end(why);
  }

  #disconnect(): void {
    const disconnect = encodeDisconnect(
      { reasonCode: ReasonCode.normalDisconnection },
      PLAIN_PROFILE[this.version],
      'client',
    );
    if (disconnect !== undefined) this.#writeBuffer.add(disconnect);
    this.#flush();
    this.#stream.end();
  }

  #request<Answer>(bytes: Buffer): Promise<Answer> {
    assert(this.#pendingRequest === undefined, 'only one request is in flight');
    return new Promise<Answer>((resolve, reject) => {
      if (this.#closedBecause !== undefined) {
        reject(this.#closedBecause);
        return;
      }
      const timeout = this.setDeadline(REQUEST_TIMEOUT_MS, () => {
        this.hasTimedOut = true;
        this.close(`no response within ${REQUEST_TIMEOUT_MS / 1000} seconds`);
      });
      this.#pendingRequest = {
        resolve: (packet) => {
          timeout.cancel();
          resolve(packet as Answer); // only one request is outstanding
        },
        reject: (error) => {
          timeout.cancel();
          reject(error);
        },
      };
      this.#write(bytes);
    });
  }

  #onResponse(packet: unknown): void {
    const pending = this.#pendingRequest;
    this.#pendingRequest = undefined;
    pending?.resolve(packet);
  }

  #write(bytes: Buffer): void {
    this.#writeBuffer.add(bytes);
    this.#flushSoon();
  }

  /** Coalesces the writes of the current task into one flush. */
  #flushSoon(): void {
    if (this.#willFlush) return;
    this.#willFlush = true;
    queueMicrotask(() => this.#flush());
  }

  #flush(): void {
    this.#willFlush = false;
    const all = this.#writeBuffer.take();
    if (!this.#stream.writable) return;
    if (all.length > 1) this.#stream.cork();
    for (const bytes of all) this.#stream.write(bytes);
    if (all.length > 1) this.#stream.uncork();
  }

  #onBytes(chunk: Buffer): void {
    if (!this.isOpen) return;
    this.#hasReceived = true;
    this.#bytesRead += chunk.length;
    if (this.version === 5 && chunk.equals(NO_MQTT_5)) {
      this.#onResponse({ sessionPresent: false, reasonCode: ReasonCode.unsupportedProtocolVersion });
      return;
    }
    try {
      this.#decoder.push(chunk);
    } catch (error) {
      this.close(`${this.#peer} violated the protocol: ${errorMessage(error)}`);
    }
  }

  #end(why: string): void {
    if (this.#closedBecause !== undefined) return;
    const error = this.#disconnectError ?? this.#toError(why);
    this.#closedBecause = error;
    this.#keepAlive?.cancel();
    this.#stream.destroy();
    this.#pendingRequest?.reject(error);
    this.#pendingRequest = undefined;
    this.#onAuth?.(undefined);
    this.#events.onClosed(error, this.#disconnectProperties);
  }

  // Called by the decoder.

  onConnack(packet: ConnackPacket): void {
    this.packetBytesMax = packet.properties?.maximumPacketSize ?? Number.POSITIVE_INFINITY;
    this.#onResponse(packet);
  }

  onSuback(packet: SubscriptionAckPacket): void {
    this.#onResponse(packet);
  }

  onUnsuback(packet: SubscriptionAckPacket): void {
    this.#onResponse(packet);
  }

  onPublish(packet: PublishPacket): void {
    this.#events.onPublish(packet);
  }

  onUnreadablePublish(packet: UnreadablePublish): void {
    if (this.#events.onUnreadable === undefined) this.close(`${this.#peer} violated the protocol: ${packet.why}`);
    else this.#events.onUnreadable(packet);
  }

  onPuback(packetId: number, reasonCode: ReasonCode, properties: Properties | undefined): void {
    this.#progress?.onPuback(packetId);
    this.#events.onPuback(packetId, reasonCode, properties);
  }

  onPingresp(): void {
    this.#progress?.onPingresp();
    this.#pings.shift()?.();
  }

  onPubrec(): void {}
  onPubrel(): void {}
  onPubcomp(): void {}

  onAuth({ properties }: AuthPacket): void {
    this.#onAuth?.(properties);
  }

  onDisconnect({ reasonCode, properties }: DisconnectPacket): void {
    const code = `0x${reasonCode.toString(16)}`;
    const isTakenOver = reasonCode === ReasonCode.sessionTakenOver;
    const why = isTakenOver
      ? `another client took over the client id (${code})`
      : (properties?.reasonString ?? describeReason(reasonCode));
    this.#disconnectProperties = properties;
    this.#disconnectError = this.#toError(`${this.#peer} disconnected: ${why}`, reasonCode);
  }
}

/** Returns undefined if the topic name or the packet is longer than MQTT allows. */
function frameIfEncodable(packet: PublishPacket, version: ProtocolVersion): PublishFrame | undefined {
  try {
    return frameOfPacket(packet, version);
  } catch (error) {
    if (error instanceof MqttError && error.code === 'PACKET_TOO_LARGE') return undefined;
    throw error;
  }
}
