// Gathers the bytes that are to be written to one client.
//
// Encoded packets are gathered and handed to the transport once per turn of the event loop (write-turn.ts):
// small ones are copied side by side into one buffer, large ones are written from where they lie, and what
// many clients get alike is gathered once for all of them (shared-batch.ts).
//
//   - Bytes leave in the order they were written, also between own bytes and those of shared batches. The exception:
//     PUBLISH packets are deferred while the socket is congested or the client's pace (send-pace.ts) admits no more.
//     They keep their order among themselves, and all other packets overtake them.
//   - A referenced buffer must not change after it was written: the socket may hold it for long.
//   - After close() nothing is gathered; a write is a no-op, so that senders need not ask.
//   - Gathered bytes are bounded: above FLUSH_EARLY_BYTES they leave within the turn, and above `bytesMax` waiting for
//     the client, and one large message more, the connection is given up (onOverflow).
//   - A transport that has not taken what it was given gets nothing more: what follows waits in memory that is counted
//     (unsent.ts), and holds nothing but itself.

import { assert } from '@robustmq/stdx/assert';
import { packetName } from '../protocol/packets.js';
import { DUP, PublishFrame } from '../protocol/publish-frame.js';
import type { ClientTransport } from '../transport/transport.js';
import { BurstAllowance, type BurstRefusal } from './burst-allowance.js';
import { copyFrame } from './copy-frame.js';
import { DeferredPublishes } from './deferred-publishes.js';
import type { OutboxLimits, OutboxOwner } from './outbox-contract.js';
import { SendPace } from './send-pace.js';
import type { BatchMember, JoinedBatch } from './shared-batch.js';
import { COUNTED_BYTES_MIN, Unsent } from './unsent.js';
import { type Flushable, SHARED_FRAME_BYTES, type WriteTurn } from './write-turn.js';

/** From this size on copying bytes costs more than one more buffer in the write. */
export const BY_REFERENCE_BYTES = 4096;

/**
 * Fewer bytes than this are copied faster in a loop than by a call of copy(), which takes 14 ns; each turn of a loop
 * takes one.
 */
const LOOP_BYTES_MAX = 14;
const FLUSH_EARLY_BYTES = 256 * 1024;
/** Deferred bytes from which the outbox is congested, in high-water marks: as much as a kernel would take. */
const DEFERRED_HIGH_WATERS = 16;
/** Bytes of responses that may wait for the socket, in high-water marks. */
const RESPONSES_HIGH_WATERS = 1 / 4;
const FIRST_RANGE_BYTES = 256;
const LARGEST_RANGE_BYTES = 32 * 1024;
assert(BY_REFERENCE_BYTES < LARGEST_RANGE_BYTES, 'several packets that are copied lie in one range');
assert(LARGEST_RANGE_BYTES < FLUSH_EARLY_BYTES, 'a turn writes several ranges together');

/** Writes all packets of one connection. */
export class Outbox implements Flushable, BatchMember {
  readonly #transport: ClientTransport;
  /** Flushes all outboxes of a broker; shared batches need it too. */
  readonly turn: WriteTurn;
  readonly #limits: OutboxLimits;
  readonly #owner: OutboxOwner;

  #slab: Buffer | undefined;
  #start = 0;
  #position = 0;
  #end = 0;
  /** Complete pieces, in order. The open range or the open part of a shared batch follows them, never both. */
  #segments: Buffer[] | undefined;
  #shared: JoinedBatch | undefined;
  #sharedFrom = 0;
  /** Own bytes gathered in this turn. */
  #gathered = 0;
  /** The largest single piece of the gathered and waiting bytes: a large message. */
  #largest = 0;
  /** Bytes that the transport has not taken; undefined while it is not behind. */
  #unsent: Unsent | undefined;
  /** Bytes that the last turn needed: the next turn begins with a range of that size. */
  #expected = FIRST_RANGE_BYTES;
  #state: 'idle' | 'scheduled' | 'closed' = 'idle';

  #isCongested = false;
  /** Undefined while no PUBLISH is deferred. */
  #deferred: DeferredPublishes | undefined;
  /** Set from the first QoS 0 message that finds the outbox congested, until it is writable. */
  #burst: BurstAllowance | undefined;
  /** 0 while nothing is paced. */
  #keepAliveMs = 0;
  #pacedSinceMs = 0;
  /** Set before the first message if an earlier connection of the session was flooded. */
  isKnownSlow = false;
  /** Created with the first message that is acknowledged. */
  #pace: SendPace | undefined;
  /** Bytes of packets other than PUBLISH that were written since the socket became full. */
  #responseBytes = 0;
  #flushedBytes = 0;
  #giveUp: ((bytes: number) => void) | undefined;
  /** Messages for the client, without those that are sent again. */
  messages = 0;
  /** Messages of the shared batch, up to where this outbox joined it. */
  #sharedMessages = 0;

  constructor(
    transport: ClientTransport,
    deps: { readonly turn: WriteTurn; readonly limits: OutboxLimits; readonly owner: OutboxOwner },
  ) {
    this.#transport = transport;
    this.turn = deps.turn;
    this.#limits = deps.limits;
    this.#owner = deps.owner;
  }

  get clientId(): string {
    return this.#owner.clientId;
  }

  /** True while more waits than the client may have; false again when all of it has left. */
  get congested(): boolean {
    // The client's part of the memory falls while others take from the free rest: so it is checked again before the
    // client gets more.
    if (this.#unsent !== undefined && !this.#isCongested) this.#checkShare(this.#waitingBytes);
    return this.#isCongested;
  }

  /** True while a PUBLISH cannot be gathered at once. */
  get isDeferring(): boolean {
    return this.#deferred !== undefined || this.congested;
  }

  /** Set while QoS 0 is dropped. */
  get burstRefusal(): BurstRefusal | undefined {
    return this.#burst?.refusal;
  }

  /** Own bytes gathered in this turn, deferred ones, and those the kernel has not taken. */
  get pendingBytes(): number {
    return this.#gathered + this.#waitingBytes + (this.#deferred?.heldBytes ?? 0);
  }

  /** Rises while the client reads, also in the middle of a large write. */
  get takenBytes(): number {
    return this.#flushedBytes - this.#transport.unsentBytes - (this.#unsent?.bytes ?? 0);
  }

  get #waitingBytes(): number {
    return this.#transport.pendingBytes + (this.#unsent?.bytes ?? 0);
  }

  get closed(): boolean {
    return this.#state === 'closed';
  }

  /** Paces QoS 1 and 2 from now on, so that responses arrive within the keep alive. 0 sets no deadline, and no pace. */
  paceFor(keepAliveSeconds: number): void {
    this.#keepAliveMs = keepAliveSeconds * 1000;
    if (keepAliveSeconds > 0) this.#pacedSinceMs = this.turn.clock.now();
  }

  /** Whether the next connection of the session is to be treated as a slow link from the start. */
  get staysSlow(): boolean {
    return this.#pace?.staysSlow ?? this.isKnownSlow;
  }

  /** To be called for PUBACK and PUBREC. */
  acknowledged(packetId: number): void {
    this.#pace?.acknowledged(packetId);
    if (this.#deferred === undefined) return;
    this.#deferred.cancelResend(packetId);
    if (this.#deferred.first === undefined) this.#discardDeferred();
    this.#resume();
  }

  /** To be called when the queue in front of this outbox is nearly full. */
  hurry(): void {
    this.#pace?.hurry();
  }

  /** Whether a QoS 0 message of this size may be written although the outbox is congested. */
  admitsBurst(bytes: number): boolean {
    if (!this.#isCongested || this.#state === 'closed') return false;
    this.#burst ??= new BurstAllowance(this.#limits, this.turn);
    return this.#burst.admits((this.#deferred?.qos0Bytes ?? 0) + bytes);
  }

  /** A whole encoded packet other than PUBLISH. */
  write(packet: Buffer): void {
    this.turn.packetsWritten++;
    if (this.turn.traces.isOn) this.#trace(packet[0]);
    this.writePart(packet);
    if (this.#unsent !== undefined) this.#countResponse(packet.length);
  }

  /** Copies small pieces, and keeps others by reference. */
  writePart(bytes: Buffer): void {
    if (bytes.length < BY_REFERENCE_BYTES) this.writeRange(bytes, 0, bytes.length);
    else this.#appendReference(bytes);
  }

  /** Copies source[start, end). */
  writeRange(source: Buffer, start: number, end: number): void {
    assert(start <= end && end <= source.length, 'what is copied lies in its buffer');
    if (this.#state === 'closed') return; // a write is a no-op then
    this.#copy(source, start, end);
    if (this.#gathered > FLUSH_EARLY_BYTES) this.flush(); // what waits is bounded
  }

  #copy(source: Buffer, start: number, end: number): void {
    const length = end - start;
    const at = this.#reserve(length);
    const slab = this.#slab;
    assert(slab !== undefined, 'what is reserved lies in a slab');
    if (length < LOOP_BYTES_MAX)
      for (let from = start, to = at; from < end; from++, to++) slab[to] = source[from] as number; // within the range
    else source.copy(slab, at, start, end);
  }

  /** An acknowledgement of four bytes: PUBACK, PUBREC, PUBREL or PUBCOMP with reason code 0. */
  writeAck(firstByte: number, packetId: number): void {
    if (this.#state === 'closed') return; // a write is a no-op then
    this.turn.packetsWritten++;
    if (this.turn.traces.isOn) this.#trace(firstByte, packetId);
    const at = this.#reserve(4);
    const slab = this.#slab;
    assert(slab !== undefined, 'what is reserved lies in a slab');
    slab[at] = firstByte;
    slab[at + 1] = 2;
    writePacketId(slab, at + 2, packetId);
    if (this.#unsent !== undefined) this.#countResponse(4);
  }

  #countResponse(bytes: number): void {
    this.#responseBytes += bytes;
    const bytesMax = Math.min(this.#limits.highWaterBytes * RESPONSES_HIGH_WATERS, this.turn.waiting.share);
    if (this.#responseBytes > bytesMax && this.#state !== 'closed') this.#owner.onResponsesPileUp();
  }

  #trace(firstByte = 0, packetId?: number): void {
    const about = packetId === undefined ? '' : `, packet ${packetId}`;
    this.turn.traces.note(this.#owner, { way: 'out', say: () => `${packetName(firstByte)}${about}` });
  }

  /** A PUBLISH with its packet id, 0 at QoS 0; a payload that stays outside the frame goes by reference. */
  writeFrame(frame: PublishFrame, packetId: number): void {
    assert((packetId === 0) === (frame.packetIdAt === 0), 'a PUBLISH has a packet id above QoS 0, and none at QoS 0');
    if (this.#state === 'closed') return; // a write is a no-op then
    this.messages++;
    if (this.#deferred !== undefined || this.#isCongested || (packetId !== 0 && !this.#passes(packetId, frame.bytes))) {
      this.#defer(frame, packetId);
      return;
    }
    const { headBytes, packetIdAt } = frame;
    if (headBytes >= SHARED_FRAME_BYTES) this.#writeLargeHead(frame, packetId);
    else {
      const at = this.#reserve(headBytes);
      const slab = this.#slab;
      assert(slab !== undefined, 'what is reserved lies in a slab');
      copyFrame(frame, slab, at);
      if (packetIdAt !== 0) writePacketId(slab, at + packetIdAt, packetId);
      if (this.#gathered > FLUSH_EARLY_BYTES) this.flush(); // what waits is bounded
    }
    if (frame.payload !== undefined) this.#appendReference(frame.tightPayload(frame.payload));
  }

  /** A PUBLISH that was sent before and not acknowledged. [MQTT-3.3.1-1] */
  resendFrame(frame: PublishFrame, packetId: number): void {
    assert(packetId !== 0, 'only what is acknowledged is sent again');
    if (this.#state === 'closed') return; // a write is a no-op then
    const { headBytes, payload, packetIdAt, qos } = frame;
    const source = Buffer.from(frame.head);
    source[0] = (source[0] ?? 0) | DUP;
    this.turn.packetsWritten++;
    if (this.turn.traces.isOn) this.#trace(source[0]);
    const tight = payload && frame.tightPayload(payload);
    this.writeFrame(new PublishFrame({ source, start: 0, headBytes }, tight, packetIdAt, qos), packetId);
    this.messages--; // it was counted the first time
  }

  /** Whether the pace admits a PUBLISH of QoS 1 or 2. If so it is counted as sent, and the caller gathers it. */
  #passes(packetId: number, bytes: number): boolean {
    if (this.#keepAliveMs === 0) return true;
    this.#pace ??= this.#newPace();
    if (!this.#pace.admits(bytes)) return false;
    // The pace expects the first acknowledgement soon, and clients read only whole TLS records and WebSocket frames.
    if (this.#pace.hasSentOne && this.#transport.kind !== 'tcp') {
      this.flush();
      if (this.#state === 'closed') return false;
      this.#transport.endRecord?.();
    }
    this.#pace.sent(packetId, bytes);
    return true;
  }

  #newPace(): SendPace {
    const { clock } = this.turn;
    const earlier = { bytes: this.#flushedBytes + this.#gathered, ms: clock.now() - this.#pacedSinceMs };
    const { isKnownSlow } = this;
    return new SendPace({
      clock,
      keepAliveMs: this.#keepAliveMs,
      earlier,
      isKnownSlow,
      onLifted: () => this.#resume(),
    });
  }

  #defer(frame: PublishFrame, packetId: number): void {
    if (this.#state === 'closed') return;
    this.#closeShared(); // later frames of the batch must not overtake this one
    this.#deferred ??= new DeferredPublishes(this.turn, this.#giveUpOnce());
    this.#deferred.push(frame, packetId);
    const { highWaterBytes } = this.#limits;
    const bytesMax = Math.min(highWaterBytes * DEFERRED_HIGH_WATERS, this.turn.waiting.deferredShare(highWaterBytes));
    if (!this.#isCongested && this.#deferred.heldBytes > bytesMax) this.#congest();
  }

  /** Gathers deferred packets as far as the socket and the pace take them, and ends the congestion after the last. */
  #resume(): void {
    while (this.#unsent === undefined) {
      const next = this.#deferred?.first;
      if (next === undefined || (next.packetId !== 0 && !this.#passes(next.packetId, next.bytes))) break;
      this.#gatherDeferred();
      if (this.#gathered < Math.min(FLUSH_EARLY_BYTES, this.#limits.highWaterBytes)) continue;
      this.flush();
      this.#isBehind(); // then drained() continues
    }
    if (!this.#isCongested || this.#deferred !== undefined || this.#state === 'closed' || this.#isBehind()) return;
    this.#isCongested = false;
    this.#burst = undefined;
    this.#owner.onWritable();
  }

  #gatherDeferred(): void {
    const deferred = this.#deferred;
    const next = deferred?.first;
    if (deferred === undefined || next === undefined) return;
    this.#copy(next.block.slab.memory, next.start, next.end);
    for (const part of next.parts) this.#gatherReference(part);
    deferred.shift();
    if (deferred.first === undefined) this.#discardDeferred();
  }

  #discardDeferred(): void {
    this.#deferred?.close();
    this.#deferred = undefined;
  }

  /** Gathers all deferred packets, whatever the pace: for a connection that is about to end. */
  releaseDeferred(): void {
    while (this.#deferred !== undefined) this.#gatherDeferred();
  }

  /** Writes the head of a large frame. Only the part up to the packet id is this client's own, and copied. */
  #writeLargeHead(frame: PublishFrame, packetId: number): void {
    const { source, start, packetIdAt } = frame;
    const own = packetIdAt === 0 ? 0 : packetIdAt + 2;
    if (own > 0) {
      const at = this.#reserve(own);
      const slab = this.#slab;
      assert(slab !== undefined, 'what is reserved lies in a slab');
      source.copy(slab, at, start, start + packetIdAt);
      writePacketId(slab, at + packetIdAt, packetId);
    }
    this.#appendReference(this.turn.sharedPart(frame, own));
  }

  /** Called by a SharedBatch whose bytes from `from` on belong to this client too, until own bytes follow. */
  joinShared(batch: JoinedBatch, from: number): void {
    if (this.#state === 'closed') return; // a write is a no-op then
    this.#closeShared();
    this.#closeRange();
    assert(this.#slab === undefined, 'own bytes are closed before shared ones follow');
    this.#shared = batch;
    this.#sharedFrom = from;
    this.#sharedMessages = batch.messages;
    this.#schedule();
  }

  /** Hands everything gathered to the transport. */
  flush(): void {
    if (this.#state === 'closed') return;
    this.#state = 'idle';
    const segments = this.#segments;
    if (segments === undefined) {
      const only = this.#takeShared() ?? this.#takeRange();
      this.#endTurn();
      if (only === undefined || only.length === 0) return;
      this.turn.bytesWritten += only.length;
      this.#flushedBytes += only.length;
      if (this.#isBehind()) this.#unsent?.add(only);
      else {
        this.#transport.write(only);
        if (only.length >= COUNTED_BYTES_MIN) this.#countWritten([only]);
      }
    } else {
      this.#closeShared();
      this.#closeRange();
      this.#segments = undefined;
      this.#endTurn();
      for (const { length } of segments) {
        this.turn.bytesWritten += length;
        this.#flushedBytes += length;
      }
      if (this.#isBehind()) for (const segment of segments) this.#unsent?.add(segment);
      else {
        this.#transport.writeAll(segments);
        if (segments.some(({ length }) => length >= COUNTED_BYTES_MIN)) this.#countWritten(segments);
      }
    }
    const waiting = this.#waitingBytes;
    if (waiting > 0) this.#checkWaiting(waiting);
    else this.#largest = 0;
  }

  /** To be called by the owner when the transport has drained. */
  drained(): void {
    if (this.#transport.pendingBytes > 0) return;
    if (this.#unsent !== undefined && this.#writeUnsent(this.#unsent) === 'behind') return;
    this.#largest = 0;
    if (this.#state === 'closed') return;
    const hadResponses = this.#responseBytes > 0;
    this.#responseBytes = 0;
    if (hadResponses) this.#owner.onResponsesSent();
    this.#resume();
  }

  /** Drops what was gathered, and gathers nothing more. Flush first what should still leave. */
  close(): void {
    this.#takeShared();
    this.#state = 'closed'; // a write is a no-op then
    this.#slab = undefined;
    this.#segments = undefined;
    this.#gathered = 0;
    this.#discardDeferred();
    this.#pace?.close();
    const unsent = this.#unsent;
    if (unsent !== undefined && unsent.bytes > 0) this.#transport.writeAll(unsent.rest());
  }

  /** To be called when the transport is gone: its bytes are not needed any more. */
  gone(): void {
    this.#unsent?.close();
    this.#unsent = undefined;
  }

  /** Whether the transport has not taken all it was given: what follows waits here. */
  #isBehind(): boolean {
    if (this.#unsent !== undefined) return true;
    if (this.#transport.pendingBytes === 0) return false;
    this.#unsent = new Unsent(this.turn.waiting, this.#giveUpOnce());
    this.#transport.reportDrain?.();
    return true;
  }

  /** The callback for when the node has no memory left. Unsent and deferred bytes share it, and it acts once. */
  #giveUpOnce(): (bytes: number) => void {
    if (this.#giveUp !== undefined) return this.#giveUp;
    let isGivenUp = false;
    this.#giveUp = (bytes) => {
      if (!isGivenUp) this.#overflow(bytes, 'node_queue');
      isGivenUp = true;
    };
    return this.#giveUp;
  }

  #overflow(bytes: number, limit: 'unread' | 'node_queue'): void {
    this.#discardDeferred();
    this.#owner.onOverflow(bytes, limit);
  }

  /** Counts what the kernel has not taken at once of a large write from the beginning. */
  #countWritten(segments: readonly Buffer[]): void {
    if (this.#isBehind()) this.#unsent?.holdWritten(segments);
  }

  #writeUnsent(unsent: Unsent): 'behind' | 'written' {
    while (unsent.bytes > 0) {
      this.#transport.writeAll(unsent.next());
      if (this.#transport.pendingBytes === 0) continue;
      this.#transport.reportDrain?.();
      return 'behind';
    }
    unsent.close();
    this.#unsent = undefined;
    return 'written';
  }

  #reserve(length: number): number {
    if (this.#shared !== undefined) this.#closeShared(); // in the order of writing
    if (this.#slab === undefined || this.#end - this.#position < length) this.#openRange(length);
    if (this.#state === 'idle') this.#schedule();
    assert(this.#end - this.#position >= length, 'a range has room for what it was opened for');
    const at = this.#position;
    this.#position += length;
    this.#gathered += length;
    return at;
  }

  #schedule(): void {
    if (this.#state !== 'idle') return;
    this.#state = 'scheduled';
    this.turn.schedule(this);
  }

  #openRange(length: number): void {
    const wanted = Math.max(length, this.#expected);
    if (this.#slab !== undefined && this.turn.extend(this.#slab, { end: this.#end, by: wanted }) === 'extended') {
      this.#end += wanted;
      return;
    }
    this.#closeRange();
    this.#start = this.turn.take(wanted);
    this.#slab = this.turn.slab;
    this.#position = this.#start;
    this.#end = this.#start + wanted;
    this.#expected = Math.min(LARGEST_RANGE_BYTES, this.#expected * 2);
  }

  #appendReference(bytes: Buffer): void {
    if (this.#state === 'closed') return; // a write is a no-op then
    this.#gatherReference(bytes);
    if (this.#gathered > FLUSH_EARLY_BYTES) this.flush(); // what waits is bounded
  }

  #gatherReference(bytes: Buffer): void {
    this.#closeShared(); // in the order of writing
    this.#closeRange();
    this.#push(bytes);
    this.#schedule();
    this.#gathered += bytes.length;
    this.#largest = Math.max(this.#largest, bytes.length);
  }

  #push(segment: Buffer): void {
    if (segment.length === 0) return;
    if (this.#segments === undefined) this.#segments = [segment];
    else this.#segments.push(segment);
  }

  /** Ends the open range, and returns the bytes that were copied to it. */
  #takeRange(): Buffer | undefined {
    const slab = this.#slab;
    if (slab === undefined) return undefined;
    this.#slab = undefined;
    assert(this.#position <= this.#end, 'nobody writes beyond the range that was taken');
    this.turn.giveBack(slab, { usedTo: this.#position, end: this.#end });
    return slab.subarray(this.#start, this.#position);
  }

  #closeRange(): void {
    const bytes = this.#takeRange();
    if (bytes !== undefined) this.#push(bytes);
  }

  /** Ends this client's part in the shared batch, and returns its bytes. */
  #takeShared(): Buffer | undefined {
    const batch = this.#shared;
    if (batch === undefined) return undefined;
    this.#shared = undefined;
    this.messages += batch.messages - this.#sharedMessages;
    batch.left(this);
    return batch.view(this.#sharedFrom, batch.length);
  }

  #closeShared(): void {
    const bytes = this.#takeShared();
    if (bytes !== undefined) this.#push(bytes);
  }

  #endTurn(): void {
    // The next range is as large as this turn needed, or half the last guess: it rises at once, falls slowly, and idles
    // at the smallest.
    const wanted = Math.max(this.#gathered, this.#expected >>> 1);
    this.#expected = Math.min(LARGEST_RANGE_BYTES, Math.max(FIRST_RANGE_BYTES, wanted));
    this.#gathered = 0;
  }

  #checkWaiting(bytes: number): void {
    this.#checkShare(bytes);
    // A client with nothing else waiting gets a message of any size.
    if (bytes - this.#largest > this.#limits.bytesMax) this.#overflow(bytes, 'unread'); // what waits is bounded
  }

  #checkShare(pending: number): void {
    if (pending === 0 || this.#isCongested) return;
    if (pending <= Math.min(this.#limits.highWaterBytes, this.turn.waiting.share)) return;
    // Where little may wait, the bound is below the transport's own mark, and the transport does not report by itself
    // that it has drained.
    if (this.#unsent === undefined) this.#transport.reportDrain?.();
    this.#congest();
  }

  #congest(): void {
    this.#isCongested = true;
    this.#owner.onCongested();
  }
}

function writePacketId(target: Buffer, at: number, packetId: number): void {
  assert(packetId > 0 && packetId <= 0xffff, 'a packet id is a number from 1 to 65,535');
  target[at] = packetId >>> 8;
  target[at + 1] = packetId & 0xff;
}
