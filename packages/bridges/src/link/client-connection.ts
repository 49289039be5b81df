// One connection to a broker, as a client: packets in, packets out, and the answers to what was asked.

import type { Duplex } from 'node:stream';
import {
  ClientFrameDecoder,
  type ClientPacketHandler,
  type ConnackPacket,
  type ConnectPacket,
  type DisconnectPacket,
  encodeConnect,
  encodeDisconnect,
  encodeSubscribe,
  encodeUnsubscribe,
  frameOfPacket,
  PINGREQ,
  PLAIN_PROFILE,
  type ProtocolVersion,
  type PublishPacket,
  ReasonCode,
  type SubscribePacket,
  type SubscriptionAckPacket,
} from '@robustmq/mqtt-broker/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { BridgeError } from '../errors.js';
import { GatheredPackets } from './gathered-packets.js';

export interface ConnectionEvents {
  onPublish(packet: PublishPacket): void;
  onPuback(packetId: number, reasonCode: ReasonCode): void;
  /** Called once, also after close(). */
  onClosed(why: BridgeError): void;
}

/** An answer to CONNECT, SUBSCRIBE or UNSUBSCRIBE comes within this, or the connection counts as dead. */
const ANSWER_MS = 30_000;
/** The first packet id of SUBSCRIBE and UNSUBSCRIBE: nothing is published while one is under way. */
const FIRST_ID = 1;
const CLOSED = 'the other side has closed the connection';
/** CONNACK of a broker that speaks only MQTT 3.1.1 and earlier: return code 1, without properties. */
const NO_MQTT_5 = Buffer.from([0x20, 2, 0, 1]);

export class ClientConnection implements ClientPacketHandler {
  readonly #stream: Duplex;
  readonly #events: ConnectionEvents;
  readonly #clock: Clock;
  readonly #decoder: ClientFrameDecoder;
  readonly version: ProtocolVersion;
  readonly #gathered = new GatheredPackets();
  #willFlush = false;
  #waiting: { readonly resolve: (packet: unknown) => void; readonly reject: (error: Error) => void } | undefined;
  #closedBecause: BridgeError | undefined;
  /** What DISCONNECT of the other side has said. */
  #said: BridgeError | undefined;
  #keepAlive: Timer | undefined;
  #isHeard = true;
  /** Called when the stream takes more again. */
  onDrain: (() => void) | undefined;

  constructor(
    stream: Duplex,
    version: ProtocolVersion,
    { clock, events }: { readonly clock: Clock; readonly events: ConnectionEvents },
  ) {
    this.#stream = stream;
    this.version = version;
    this.#clock = clock;
    this.#events = events;
    this.#decoder = new ClientFrameDecoder(this, version);
    stream.on('data', (chunk: Buffer) => this.#onBytes(chunk));
    stream.on('drain', () => this.onDrain?.());
    stream.on('error', (error: NodeJS.ErrnoException) =>
      this.#end(error.code === 'ECONNRESET' || error.code === 'EPIPE' ? CLOSED : errorMessage(error)),
    );
    stream.on('end', () => this.#end(CLOSED));
    stream.on('close', () => this.#end('the connection is closed'));
  }

  get isOpen(): boolean {
    return this.#closedBecause === undefined;
  }

  /** Errors: why the connection has ended. */
  assertOpen(): void {
    if (this.#closedBecause !== undefined) throw this.#closedBecause;
  }

  /** Whether more is written than the stream has taken. */
  get isFull(): boolean {
    return this.#stream.writableNeedDrain;
  }

  /** Errors: UNREACHED. */
  connect(packet: ConnectPacket): Promise<ConnackPacket> {
    assert(packet.protocolVersion === this.version, 'a connection speaks one version');
    return this.#ask<ConnackPacket>(encodeConnect(packet));
  }

  /** Errors: UNREACHED. */
  async subscribe(
    subscriptions: SubscribePacket['subscriptions'],
    properties?: SubscribePacket['properties'],
  ): Promise<SubscriptionAckPacket['reasonCodes']> {
    const packet = { packetId: FIRST_ID, subscriptions, properties };
    return (await this.#ask<SubscriptionAckPacket>(encodeSubscribe(packet, this.version))).reasonCodes;
  }

  /** Errors: UNREACHED. */
  async unsubscribe(topicFilters: readonly string[]): Promise<void> {
    const packet = { packetId: FIRST_ID, topicFilters, properties: undefined };
    await this.#ask<SubscriptionAckPacket>(encodeUnsubscribe(packet, this.version));
  }

  publish(packet: PublishPacket, bytesMax = Number.POSITIVE_INFINITY): 'written' | 'too large' {
    const frame = frameOfPacket(packet, this.version);
    if (frame.bytes > bytesMax) return 'too large';
    this.#gathered.addPublish(frame, packet);
    this.#flushSoon();
    return 'written';
  }

  acknowledge(packetId: number): void {
    this.#gathered.addPuback(packetId);
    this.#flushSoon();
  }

  /** Sends PINGREQ often enough, and ends the connection when nothing comes for one and a half intervals. */
  keepAlive(seconds: number): void {
    if (seconds === 0 || !this.isOpen) return;
    this.#keepAlive = this.#clock.setTimer((seconds * 1000 * 3) / 4, () => {
      if (!this.#isHeard) {
        this.close(`nothing came for ${seconds} seconds`);
        return;
      }
      this.#isHeard = false;
      this.#write(PINGREQ);
      this.keepAlive(seconds);
    });
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  /** Says DISCONNECT and closes. `why` is for the log. */
  close(why: string): void {
    if (!this.isOpen) return;
    const goodbye = encodeDisconnect(
      { reasonCode: ReasonCode.normalDisconnection },
      PLAIN_PROFILE[this.version],
      'client',
    );
    if (goodbye !== undefined) this.#gathered.add(goodbye);
    this.#flush();
    this.#stream.end();
    this.#end(why);
  }

  #ask<Answer>(bytes: Buffer): Promise<Answer> {
    assert(this.#waiting === undefined, 'one question at a time');
    return new Promise<Answer>((resolve, reject) => {
      if (this.#closedBecause !== undefined) {
        reject(this.#closedBecause);
        return;
      }
      const late = this.#clock.setTimer(ANSWER_MS, () => this.close(`no answer within ${ANSWER_MS / 1000} seconds`));
      this.#waiting = {
        resolve: (packet) => {
          late.cancel();
          resolve(packet as Answer); // the packet that answers is the one that was asked for
        },
        reject: (error) => {
          late.cancel();
          reject(error);
        },
      };
      this.#write(bytes);
    });
  }

  #answer(packet: unknown): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.resolve(packet);
  }

  #write(bytes: Buffer): void {
    this.#gathered.add(bytes);
    this.#flushSoon();
  }

  /** Sends at the end of this turn all that is written in it. */
  #flushSoon(): void {
    if (this.#willFlush) return;
    this.#willFlush = true;
    queueMicrotask(() => this.#flush());
  }

  #flush(): void {
    this.#willFlush = false;
    const all = this.#gathered.take();
    if (!this.#stream.writable) return;
    if (all.length > 1) this.#stream.cork();
    for (const bytes of all) this.#stream.write(bytes);
    if (all.length > 1) this.#stream.uncork();
  }

  #onBytes(chunk: Buffer): void {
    if (!this.isOpen) return;
    this.#isHeard = true;
    if (this.version === 5 && chunk.equals(NO_MQTT_5)) {
      this.#answer({ sessionPresent: false, reasonCode: ReasonCode.unsupportedProtocolVersion });
      return;
    }
    try {
      this.#decoder.push(chunk);
    } catch (error) {
      this.close(`the other side breaks the protocol: ${errorMessage(error)}`);
    }
  }

  #end(why: string): void {
    if (this.#closedBecause !== undefined) return;
    const error = this.#said ?? new BridgeError('UNREACHED', why);
    this.#closedBecause = error;
    this.#keepAlive?.cancel();
    this.#stream.destroy();
    this.#waiting?.reject(error);
    this.#waiting = undefined;
    this.#events.onClosed(error);
  }

  // Called by the decoder.

  onConnack(packet: ConnackPacket): void {
    this.#answer(packet);
  }

  onSuback(packet: SubscriptionAckPacket): void {
    this.#answer(packet);
  }

  onUnsuback(packet: SubscriptionAckPacket): void {
    this.#answer(packet);
  }

  onPublish(packet: PublishPacket): void {
    this.#events.onPublish(packet);
  }

  onPuback(packetId: number, reasonCode: ReasonCode): void {
    this.#events.onPuback(packetId, reasonCode);
  }

  onPubrec(): void {}
  onPubrel(): void {}
  onPubcomp(): void {}
  onPingresp(): void {}
  onAuth(): void {}

  onDisconnect({ reasonCode, properties }: DisconnectPacket): void {
    const code = `0x${reasonCode.toString(16)}`;
    const isTakenOver = reasonCode === ReasonCode.sessionTakenOver;
    const why = isTakenOver ? `another client has the client id (${code})` : (properties?.reasonString ?? code);
    this.#said = new BridgeError(isTakenOver ? 'TAKEN_OVER' : 'UNREACHED', `the other side disconnects: ${why}`);
  }
}
