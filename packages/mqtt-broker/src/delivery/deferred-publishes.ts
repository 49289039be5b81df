// PUBLISH packets that are encoded for one client and not yet given to its socket, in order. Control packets overtake
// them.
//
// Small parts are copied into counted blocks, because a view would pin its whole parent buffer. Large parts are
// shared by all clients that wait for them.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { DUP, type PublishFrame } from '../protocol/publish-frame.js';
import { BLOCK_BYTES, type Block, type Holder, type WaitingMemory } from './waiting-memory.js';
import { SHARED_FRAME_BYTES, type WriteTurn } from './write-turn.js';

/** Heap that an entry takes beside its bytes. */
const ENTRY_BYTES = 96;

export interface DeferredPublish {
  /** 0 at QoS 0. */
  readonly packetId: number;
  /** Length of the whole packet. */
  readonly bytes: number;
  /** The client's own part of the head is [start, end) of the block's slab. */
  readonly block: Block;
  readonly start: number;
  readonly end: number;
  /** The rest of the packet, in buffers that never change. */
  readonly parts: readonly Buffer[];
}

const NO_PARTS: readonly Buffer[] = [];

export class DeferredPublishes implements Holder {
  readonly #turn: WriteTurn;
  readonly #memory: WaitingMemory;
  readonly giveUp: Holder['giveUp'];
  /** The outbox bounds it in bytes. */
  readonly #entries = new BoundedQueue<DeferredPublish>(Number.MAX_SAFE_INTEGER);
  /** The newest block, and the position in its slab up to which it is used. */
  #tail: Block | undefined;
  #tailEnd = 0;
  /** By packet id, the retransmissions that are still to be sent. */
  #resends: Map<number, DeferredPublish> | undefined;
  #cancelled: Set<DeferredPublish> | undefined;
  heldBytes = 0;
  /** The part of `heldBytes` at QoS 0. */
  qos0Bytes = 0;

  constructor(turn: WriteTurn, giveUp: Holder['giveUp']) {
    this.#turn = turn;
    this.#memory = turn.waiting;
    this.giveUp = giveUp;
    this.#memory.behind.add(this);
  }

  get first(): DeferredPublish | undefined {
    return this.#entries.peek();
  }

  push(frame: PublishFrame, packetId: number): void {
    const { headBytes, packetIdAt, payload } = frame;
    let parts = NO_PARTS;
    let ownBytes = headBytes;
    if (headBytes >= SHARED_FRAME_BYTES) {
      const idEnd = packetIdAt === 0 ? 0 : packetIdAt + 2;
      ownBytes = idEnd < SHARED_FRAME_BYTES ? idEnd : 0;
      parts = [ownBytes === idEnd ? this.#turn.sharedCopy(frame, idEnd) : headWithId(frame, packetId)];
    }
    if (payload !== undefined) parts = [...parts, frame.tightPayload(payload)];
    const block = this.#blockFor(ownBytes);
    const start = this.#tailEnd;
    this.#tailEnd += ownBytes;
    frame.source.copy(block.slab.memory, start, frame.start, frame.start + ownBytes);
    if (packetId !== 0 && ownBytes > 0) block.slab.memory.writeUInt16BE(packetId, start + packetIdAt);
    for (const part of parts) this.#memory.hold(part);
    const entry = { packetId, bytes: frame.bytes, block, start, end: this.#tailEnd, parts };
    this.#entries.push(entry);
    this.#count(entry, 1);
    if (((frame.source[frame.start] ?? 0) & DUP) === 0) return;
    this.#resends ??= new Map();
    this.#resends.set(packetId, entry);
  }

  /**
   * Cancels the retransmission with this packet id, if there is one: the client has the message from an earlier
   * connection. After PUBREL it would take the packet for a new message. [MQTT-4.3.3-6]
   */
  cancelResend(packetId: number): void {
    const entry = this.#resends?.get(packetId);
    if (entry === undefined) return;
    this.#cancelled ??= new Set();
    this.#cancelled.add(entry);
    if (entry === this.first) this.shift();
  }

  /** Removes the first packet. Its own part must have been copied: the block may be reused at once. */
  shift(): void {
    do this.#removeFirst();
    while (this.first !== undefined && this.#cancelled?.has(this.first) === true);
  }

  #removeFirst(): void {
    const entry = this.#entries.shift();
    assert(entry !== undefined, 'only a deferred packet is removed');
    this.#cancelled?.delete(entry);
    if (this.#resends?.get(entry.packetId) === entry) this.#resends.delete(entry.packetId);
    for (const part of entry.parts) this.#memory.release(part);
    this.#count(entry, -1);
    if (this.first?.block === entry.block) return;
    this.#memory.give(entry.block);
    if (this.#tail === entry.block) this.#tail = undefined;
  }

  /** Discards what is left. */
  close(): void {
    while (this.first !== undefined) this.shift();
    assert(this.heldBytes === 0, 'an empty queue holds nothing');
    this.#memory.behind.delete(this);
  }

  #blockFor(bytes: number): Block {
    if (this.#tail !== undefined && this.#tailEnd + bytes <= this.#tail.at + BLOCK_BYTES) return this.#tail;
    this.#tail = this.#memory.take();
    this.#tailEnd = this.#tail.at;
    return this.#tail;
  }

  #count({ packetId, bytes }: DeferredPublish, sign: 1 | -1): void {
    this.#memory.bytes += sign * ENTRY_BYTES;
    this.heldBytes += sign * (bytes + ENTRY_BYTES);
    if (packetId === 0) this.qos0Bytes += sign * (bytes + ENTRY_BYTES);
  }
}

/** For a topic so long that the part before the packet id is not copied into a block. */
function headWithId(frame: PublishFrame, packetId: number): Buffer {
  const head = Buffer.allocUnsafeSlow(frame.headBytes);
  frame.copyHead(head, 0, packetId);
  return head;
}
