// Sends frames to one other broker and takes its frames, over one connection after the other.
//
// Invariants:
//   - Numbered frames are applied there once, in the order in which they were sent, however often the connection
//     breaks.
//   - A broker is heard while a beat that was sent less than HEARD_MS ago was answered. Publishers and subscribers do
//     not wait for a broker that is not heard, except for frames that must be in force there.
//   - A message of QoS 0 that a silence has held up is dropped: a session that has come here meanwhile had it, and later
//     ones, at the broker where it was.
//   - The younger broker dials. The older one only tries whether the port is still open, which tells a dead process
//     from a silent network.
//   - The younger broker sends beats by itself. The older one sends its beats with its answers, because each write wakes
//     a process.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Logger } from '@robustmq/stdx/logger';
import { later, type Moment, momentOf } from '@robustmq/stdx/moment';
import { Backlog, type BacklogKinds, type HeldPublisher, NO_LIMITS } from '../limits/backlog.js';
import { MqttError } from '../protocol/errors.js';
import type { ClientTransport } from '../transport/transport.js';
import { type BrokerFrame, encodeFrame, FrameType, isNumbered } from './broker-frames.js';
import { type BrokerIdentity, type Greeted, type GreetedPeer, greet } from './broker-greeting.js';
import { FarPublishers } from './far-publishers.js';
import type { FramedTransport, FrameReceiver } from './framed-transport.js';
import { ArrivingPayloads, type PayloadAhead, PayloadsAhead } from './payloads-ahead.js';
import { type Awaited, type FrameOutcome, UnconfirmedFrames } from './unconfirmed-frames.js';

export const BEAT_MS = 500;
export const HEARD_MS = 2_000;
/**
 * A connection over which nothing has come for so long is given up: its other end may be gone without a word. Answers
 * alone may take longer: they wait behind a large message.
 */
export const MUTE_MS_MAX = 6_000;
/** The largest message takes no longer than this with 20 Mbit/s. */
const PASSING_MS_MAX = 120_000;
const DIAL_AGAIN_MS = 250;
/** QoS 0 that may wait for a broker even if `unconfirmedBytesMax` is lower: some thousand clients send it in a turn. */
const FLEETING_BYTES_MIN = 4 * MiB;

/** The place in a beat and its answer of the sender's time, in milliseconds since 1970. */
const WALL_TIME_AT = 16;
const IMPAIRED_AT = WALL_TIME_AT + 8;
const HOLDS_AT = IMPAIRED_AT + 1;
/** Clocks that differ by more are worth a line: a message or a session that expires ends too early at one broker. */
const CLOCKS_MS_MAX = 10_000;

assert(2 * BEAT_MS < HEARD_MS, 'a broker is heard although a beat is lost');
assert(HEARD_MS < MUTE_MS_MAX, 'a connection is given up after its broker is not heard any more');

export interface BrokerDialer {
  /**
   * `takenAt`: the IP address that took a connection before, if any did. `refused`: the port is closed there now.
   * Rejects when the broker cannot be reached for any other reason.
   */
  dial(address: string, takenAt?: string): Promise<ClientTransport | 'refused'>;
}

/**
 * Whether dial() rejected because this machine knows no address for the name: that says nothing of the other broker.
 */
export function isUnknownName(error: unknown): boolean {
  return error instanceof Error && 'code' in error && (error.code === 'ENOTFOUND' || error.code === 'EAI_AGAIN');
}

export interface PeerBrokerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Log lines about problems that an operator has to see to: they may come again and again. */
  readonly troubles: LimitedLog;
  readonly network: BrokerDialer;
  readonly self: BrokerIdentity;
  readonly secret: string;
  /** Bytes that may wait for one broker, and one message more: beyond it messages are dropped. */
  readonly unconfirmedBytesMax: number;
  readonly backlogs: BacklogKinds;
  /** The highest ticket that is known here. */
  readonly tickets: { highest: number };
  /** How many sessions this broker has that outlive their connections. */
  readonly sessionsHere: () => number;
  /** Whether something is wrong here, so that others serve clients better. */
  readonly isImpaired: () => boolean;
  /** A message found no room. */
  readonly onDropped: (node: number) => void;
  readonly onFrame: (frame: BrokerFrame, from: PeerBroker) => void;
  /** Called when the broker is heard again, or is not heard any more. */
  readonly onHeard: (peer: PeerBroker) => void;
}

export interface PeerPlace extends GreetedPeer {
  readonly address: string;
}

export class PeerBroker {
  readonly #place: PeerPlace;
  readonly #deps: PeerBrokerDeps;
  /** Publishers that send more than the other broker takes wait for this. */
  readonly #backlog: Backlog;
  readonly #unconfirmed: UnconfirmedFrames;
  /** Clients here that the other broker has asked to wait, because they fill a queue there. */
  readonly queues: Backlog;
  /** Clients of the other broker that fill a queue here. */
  readonly publishers: FarPublishers;
  #frames: FramedTransport | undefined;
  /**
   * Payloads of large messages that are sent ahead over this connection; undefined where the other broker does not know
   * of them.
   */
  #payloads: PayloadsAhead | undefined;
  #arriving = new ArrivingPayloads();
  /** How many numbered frames of the other broker are in force here, and how many of them were confirmed to it. */
  #inForce = 0;
  #toldInForce = 0;
  #beat = 0;
  /** By number, when the newest beats were sent. */
  readonly #beats = new Map<number, Moment>();
  #lastBeatMs = Number.NEGATIVE_INFINITY;
  #lastHeard: Moment;
  /** The bytes that had come over the connection when their number last rose, and the time of that. */
  #read = { bytes: 0, atMs: Number.NEGATIVE_INFINITY };
  /**
   * QoS 0 that was sent since the last large message of QoS 0, or since the connection began, with large ones that were
   * sent again, in bytes: these take no room from others.
   */
  #behindLargeBytes = 0;
  /** QoS 0 is taken behind the answer to a beat that was sent then or later. */
  #fleetingFromMs = 0;
  #state: 'open' | 'closed' = 'open';
  #wasHeard: 'yes' | 'no' = 'no';
  /** Whether the other broker takes what is sent, so that publishers may wait for that; and when it last did. */
  #takes: 'yes' | 'no' = 'no';
  #lastTakenMs = Number.NEGATIVE_INFINITY;
  /** Unsent bytes half a second ago. */
  #unsentBytes = 0;
  /** How many sessions that outlive their connections the other broker had half a second ago. */
  sessions = 0;
  /** Whether the other broker reported a problem half a second ago. Earlier versions do not report any. */
  isImpaired = false;
  /** Whether the other broker pauses its publishers on request. Earlier versions do not understand that. */
  #holdsPublishers: 'yes' | 'no' = 'no';
  /** How far its clock is ahead of ours; undefined while the difference is harmless. */
  clockSkewMs: number | undefined;
  #port: 'open' | 'refuses' = 'open';
  /** The IP address that took the last connection of this broker. */
  #takenAt: string | undefined;
  /**
   * True until the operator is warned that the broker's host name may be wrong, or the broker was reached under that
   * name.
   */
  #nameMayBeWrong = true;
  #dialing: 'no' | 'yes' = 'no';
  #beatTimer: Timer | undefined;
  #dialTimer: Timer | undefined;
  constructor(place: PeerPlace, deps: PeerBrokerDeps) {
    this.#place = place;
    this.#deps = deps;
    const { backlogs, unconfirmedBytesMax } = deps;
    this.#backlog = new Backlog(backlogs.brokers, { ...NO_LIMITS, bytesMax: unconfirmedBytesMax });
    this.#unconfirmed = new UnconfirmedFrames(this.#backlog);
    this.queues = new Backlog(backlogs.elsewhere, NO_LIMITS);
    this.publishers = new FarPublishers(deps.clock, (type, content) => {
      if (this.#holdsPublishers === 'yes') this.#frames?.send(type, content);
    });
    this.#lastHeard = later(momentOf(deps.clock), -HEARD_MS); // nothing was heard yet
    this.#armBeat();
    void this.#dial();
  }

  get node(): number {
    return this.#place.node;
  }

  get epoch(): number {
    return this.#place.epoch;
  }

  get isHeard(): boolean {
    return this.#state === 'open' && this.#deps.clock.now() - this.#lastHeard.nowMs < HEARD_MS;
  }

  /** The time, by the clock of this process, at which the newest answered beat was sent. */
  get lastHeard(): Moment {
    return this.#lastHeard;
  }

  /**
   * Like `lastHeard`, but also counts bytes that have arrived: an answer may wait behind a large message, which takes
   * long over a slow network.
   */
  get lastSignMs(): number {
    const isPassing = this.#frames !== undefined && this.#read.atMs - this.#lastHeard.nowMs < PASSING_MS_MAX;
    return isPassing ? Math.max(this.#lastHeard.nowMs, this.#read.atMs) : this.#lastHeard.nowMs;
  }

  /** True when the address at which the broker took a connection before refuses connections. */
  get isRefused(): boolean {
    return this.#port === 'refuses';
  }

  get inForce(): number {
    return this.#inForce;
  }

  get unconfirmedBytes(): number {
    return this.#unconfirmed.bytes;
  }

  /** Whether this broker is the younger one of the two. */
  get #isYounger(): boolean {
    return this.#deps.self.epoch > this.#place.epoch;
  }

  /** Sends a numbered frame. `onSettled`: the frame is in force there, or its sender need not wait any longer. */
  send(type: number, content: Uint8Array, awaited: Awaited = 'always', onSettled?: () => void): void {
    if (this.#state === 'closed') {
      onSettled?.();
      return;
    }
    this.#sendNumbered(encodeFrame(type, content), awaited, onSettled);
  }

  /** Sends the payload of a large message ahead of the message. Undefined while the other broker is not heard. */
  sendAhead(payload: Buffer): PayloadAhead | undefined {
    return this.isHeard ? this.#payloads?.send(payload) : undefined;
  }

  /** A frame of a message of QoS 1 or 2, made once for all brokers. */
  sendMessage(frame: Buffer, onSettled: (outcome: FrameOutcome) => void): void {
    if (this.#state === 'closed') {
      onSettled('in force');
      return;
    }
    const rest = this.#payloads?.withoutPayload(frame);
    if (rest === undefined && this.#unconfirmed.bytesBesideLargest(frame) > this.#deps.unconfirmedBytesMax) {
      this.#deps.onDropped(this.#place.node);
      onSettled('unheard');
      return;
    }
    this.#sendNumbered(frame, 'while-heard', onSettled, rest);
  }

  /** Pauses the publisher if this broker is behind. To be called after its message was sent. */
  holdIfBehind(publisher: HeldPublisher): void {
    if (this.#takes === 'yes') this.#backlog.holdIfFull(publisher);
  }

  /** `sent`: in its place, over this connection. */
  #sendNumbered(
    frame: Buffer,
    awaited: Awaited,
    onSettled: ((outcome: FrameOutcome) => void) | undefined,
    sent = frame,
  ): void {
    assert(isNumbered(frame[4] ?? 0), 'what is sent again after a break is counted on both sides');
    const isAwaited = awaited === 'always' || this.isHeard;
    this.#unconfirmed.add(frame, awaited, isAwaited ? onSettled : undefined, sent.length);
    this.#frames?.sendEncoded(sent);
    if (!isAwaited) onSettled?.('unheard'); // this one alone: to go through all that wait costs the square of them
  }

  /** Sends a message of QoS 0: it is lost when the connection breaks. */
  sendFleeting(frame: Buffer): void {
    if (this.#frames === undefined) return; // QoS 0 waits for nobody
    assert(!isNumbered(frame[4] ?? 0), 'what is gone with its connection is not counted');
    const rest = this.#payloads?.withoutPayload(frame);
    const { length } = rest ?? frame;
    const fleetingBytes = this.#frames.unsentBytes - this.#unconfirmed.bytes; // or more: what was sent may be on its way
    const bytesMax = Math.max(FLEETING_BYTES_MIN, this.#deps.unconfirmedBytesMax);
    const isLarge = length > bytesMax; // a second one has no room
    const hasRoom = fleetingBytes <= bytesMax || (!isLarge && this.#behindLargeBytes <= bytesMax);
    if (rest === undefined && !hasRoom) {
      this.#deps.onDropped(this.#place.node);
      return;
    }
    this.#frames.sendEncoded(rest ?? frame);
    this.#behindLargeBytes = isLarge ? 0 : this.#behindLargeBytes + length;
  }

  /** A new connection takes the place of the one before. */
  attach({ frames, inForce, payloads, early }: Greeted): void {
    if (this.#state === 'closed') {
      frames.close('this broker has nothing more to say to that one');
      return;
    }
    const before = this.#frames;
    assert(before !== frames, 'a connection takes the place of another one');
    this.#frames = undefined;
    before?.destroy('there is a newer connection');
    this.#dialTimer?.cancel();
    this.#port = 'open';
    this.#confirm(inForce);
    this.#toldInForce = this.#inForce; // it was told in the greeting
    this.#frames = frames;
    this.#endConnection();
    if (payloads === 'ahead')
      this.#payloads = new PayloadsAhead(this.#deps.clock, (frame) => frames.sendEncoded(frame));
    for (const frame of this.#unconfirmed.values()) frames.sendEncoded(frame);
    this.#behindLargeBytes = 0;
    this.#beats.clear();
    this.#fleetingFromMs = this.#deps.clock.now();
    this.#sendBeat();
    const receiver: FrameReceiver = {
      onFrame: (frame) => {
        if (this.#frames === frames) this.#onFrame(frame);
      },
      onRead: () => this.#sayInForce(),
      onClose: (cause) => {
        if (this.#frames === frames) this.#onDisconnected(cause);
      },
    };
    frames.handTo(receiver, early);
  }

  /**
   * Tells the other broker that it is off the list: it may not hear so from the metadata. Earlier versions do not
   * understand it.
   */
  dismiss(): void {
    this.#frames?.send(FrameType.removed, new Uint8Array(0));
    this.close();
  }

  close(): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#beatTimer?.cancel();
    this.#dialTimer?.cancel();
    this.#frames?.close('this broker is done with that one');
    this.#frames = undefined;
    this.#endConnection();
    this.#unconfirmed.end();
    this.#backlog.releaseAll();
  }

  #onFrame(frame: BrokerFrame): void {
    const { type, content } = frame;
    if (type === FrameType.beat) {
      this.#readBeat(content);
      this.#frames?.send(FrameType.answer, this.#beatOf(content.readUInt32BE(0)));
      if (!this.#isYounger) this.#sendBeat(); // in one write with the answer
    } else if (type === FrameType.answer) {
      this.#readBeat(content);
      this.#onAnswer(content);
    } else if (type === FrameType.inForce) this.#confirm(Number(content.readBigUInt64BE(0)));
    else if (type === FrameType.piece) {
      this.#arriving.add(frame);
      this.#frames?.send(FrameType.taken, new Uint8Array(0));
    } else if (type === FrameType.taken) this.#payloads?.onTaken();
    else if (type === FrameType.unused) this.#arriving.forget(frame);
    else if (type === FrameType.behind) this.#onFrame(this.#arriving.complete(frame));
    else if (type !== FrameType.message || !this.isHeldUp()) {
      if (isNumbered(type)) this.#inForce++;
      this.#deps.onFrame(frame, this);
    }
  }

  #confirm(inForce: number): void {
    const { messages } = this.#backlog;
    this.#unconfirmed.confirm(inForce);
    if (this.#backlog.messages < messages) {
      this.#lastTakenMs = this.#deps.clock.now();
      this.#takes = 'yes';
    }
  }

  /**
   * Answers to beats wait behind what was sent before: a busy broker may not be heard, and take more all the time, also
   * of one large message.
   */
  #noteTakes(): void {
    const nowMs = this.#deps.clock.now();
    const unsentBytes = this.#frames?.unsentBytes ?? this.#unsentBytes;
    if (unsentBytes < this.#unsentBytes) this.#lastTakenMs = nowMs;
    this.#unsentBytes = unsentBytes;
    const takes = nowMs - Math.max(this.#lastHeard.nowMs, this.#lastTakenMs) < HEARD_MS ? 'yes' : 'no';
    if (takes === 'no' && this.#takes === 'yes') this.#backlog.releaseAll();
    this.#takes = takes;
  }

  /**
   * Whether what comes now may have been sent before a silence ended. Answers that come with it were held up as well:
   * only one to a later beat tells.
   */
  isHeldUp(): boolean {
    const nowMs = this.#deps.clock.now();
    if (nowMs - Math.max(this.#lastHeard.nowMs, this.#fleetingFromMs) >= HEARD_MS) this.#fleetingFromMs = nowMs;
    return this.#lastHeard.nowMs < this.#fleetingFromMs;
  }

  /** Tells the other broker how many frames are in force, once for all that was read together. */
  #sayInForce(): void {
    if (this.#toldInForce === this.#inForce) return;
    assert(this.#inForce > this.#toldInForce, 'what is in force stays so');
    this.#toldInForce = this.#inForce;
    const content = Buffer.allocUnsafe(8);
    content.writeBigUInt64BE(BigInt(this.#inForce));
    this.#frames?.send(FrameType.inForce, content);
  }

  #onAnswer(content: Buffer): void {
    const number = content.readUInt32BE(0);
    const sent = this.#beats.get(number);
    if (sent === undefined) return;
    if (this.#deps.clock.now() - sent.nowMs < HEARD_MS && content.length > WALL_TIME_AT)
      // not for one that stood still
      this.#compareClocks(Number(content.readBigUInt64BE(WALL_TIME_AT)));
    for (const earlier of this.#beats.keys()) if (earlier <= number) this.#beats.delete(earlier);
    if (sent.nowMs >= this.#lastHeard.nowMs) this.#lastHeard = sent;
    this.#noteHeard();
  }

  /** Earlier versions do not say what time it is. */
  #compareClocks(theirsMs: number): void {
    const aheadMs = theirsMs - this.#deps.clock.wallTime();
    const wasSkewed = this.clockSkewMs !== undefined;
    const isSkewed = Math.abs(aheadMs) > CLOCKS_MS_MAX;
    this.clockSkewMs = isSkewed ? aheadMs : undefined;
    if (isSkewed === wasSkewed) return;
    const { logger } = this.#deps;
    const { node } = this.#place;
    if (!isSkewed) logger.info({ node }, 'the clocks of this node and another one agree again');
    else
      logger.warn(
        { node, secondsAhead: Math.round(aheadMs / 1000) },
        'the clock of another node is not that of this one: messages and sessions that expire may end early. Have NTP set both',
      );
  }

  #armBeat(): void {
    this.#beatTimer = this.#deps.clock.setTimer(BEAT_MS, () => {
      this.#armBeat();
      const isDue = this.#isYounger || this.#deps.clock.now() - this.#lastBeatMs > BEAT_MS;
      if (isDue) this.#sendBeat(); // otherwise one has gone with an answer
      this.#noteHeard();
      this.#noteTakes();
      this.#noteRead();
    });
  }

  #noteRead(): void {
    const nowMs = this.#deps.clock.now();
    const bytes = this.#frames?.bytesRead ?? 0;
    if (bytes !== this.#read.bytes) this.#read = { bytes, atMs: nowMs };
    const silentMs = nowMs - Math.max(this.#lastHeard.nowMs, this.#read.atMs);
    if (silentMs > MUTE_MS_MAX && this.#beats.size * BEAT_MS >= MUTE_MS_MAX)
      this.#frames?.destroy('nothing was heard for too long');
  }

  #sendBeat(): void {
    if (this.#frames === undefined) return;
    const sent = momentOf(this.#deps.clock);
    this.#lastBeatMs = sent.nowMs;
    this.#beats.set(++this.#beat, sent);
    this.#frames.send(FrameType.beat, this.#beatOf(this.#beat));
  }

  #beatOf(number: number): Buffer {
    const content = Buffer.allocUnsafe(HOLDS_AT + 1);
    content.writeUInt32BE(number, 0);
    content.writeBigUInt64BE(BigInt(this.#deps.tickets.highest), 4);
    content.writeUInt32BE(this.#deps.sessionsHere(), 12);
    content.writeBigUInt64BE(BigInt(this.#deps.clock.wallTime()), WALL_TIME_AT);
    content.writeUInt8(this.#deps.isImpaired() ? 1 : 0, IMPAIRED_AT);
    content.writeUInt8(1, HOLDS_AT);
    return content;
  }

  #readBeat(content: Buffer): void {
    const { tickets } = this.#deps;
    this.sessions = content.readUInt32BE(12);
    this.isImpaired = content[IMPAIRED_AT] === 1;
    this.#holdsPublishers = content[HOLDS_AT] === 1 ? 'yes' : 'no';
    tickets.highest = Math.max(tickets.highest, Number(content.readBigUInt64BE(4)));
  }

  #noteHeard(): void {
    const isHeard = this.isHeard ? 'yes' : 'no';
    if (isHeard === this.#wasHeard) return;
    this.#wasHeard = isHeard;
    if (isHeard === 'no') {
      this.queues.releaseAll();
      this.#unconfirmed.stopWaiting();
      this.#payloads?.giveUp();
    } else this.#takes = 'yes';
    this.#deps.onHeard(this);
  }

  #onDisconnected(cause: string): void {
    const { node } = this.#place;
    this.#deps.logger.debug({ node, cause }, 'the connection to another broker ended');
    this.#frames = undefined;
    this.#endConnection();
    if (this.#state === 'open') void this.#dial();
  }

  /** Drops payloads on their way, and waits for no word that the connection may have lost. */
  #endConnection(): void {
    this.queues.releaseAll();
    this.#payloads?.giveUp();
    this.#payloads = undefined;
    this.#arriving = new ArrivingPayloads();
  }

  /** Dials until there is a connection again. */
  async #dial(): Promise<void> {
    if (this.#dialing === 'yes') return;
    this.#dialing = 'yes';
    const { clock, logger, troubles } = this.#deps;
    const { node, address } = this.#place;
    try {
      await this.#tryPort();
    } catch (error) {
      const needsHelp = error instanceof MqttError && error.code === 'NOT_AUTHORIZED';
      if (needsHelp)
        troubles.say(
          { node, address, error: error.message },
          'another broker does not take this one for one of its cluster',
        );
      else if (isUnknownName(error) && this.#nameMayBeWrong) {
        this.#nameMayBeWrong = false;
        troubles.say(
          { node, address, error: errorMessage(error) },
          'another broker cannot be reached, because its name is not known here: if it runs, set advertise_host there',
        );
      } else logger.debug({ node, address, error: errorMessage(error) }, 'another broker could not be reached');
    }
    this.#dialing = 'no';
    if (this.#state === 'closed' || this.#frames !== undefined) return;
    this.#dialTimer?.cancel();
    this.#dialTimer = clock.setTimer(DIAL_AGAIN_MS, () => void this.#dial());
  }

  async #tryPort(): Promise<void> {
    assert(this.#state === 'open', 'nobody dials a broker that is gone');
    const transport = await this.#deps.network.dial(this.#place.address, this.#takenAt);
    this.#nameMayBeWrong = false;
    this.#port = transport === 'refused' ? 'refuses' : 'open';
    if (transport === 'refused') return;
    this.#takenAt = transport.peer.address;
    if (this.#isYounger) this.attach(await greet(transport, { ...this.#place, inForce: this.#inForce }, this.#deps));
    else hangUp(transport); // it dials this one
  }
}

/** Closes a connection. The empty listeners are needed: a socket error without a listener ends the process. */
function hangUp(transport: ClientTransport): void {
  const nothing = () => {};
  transport.open({ onBytes: nothing, onDrain: nothing, onEnd: nothing, onClose: nothing });
  transport.destroy();
}
