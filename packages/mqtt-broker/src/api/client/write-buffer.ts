// Packs outgoing packets into contiguous memory, so that a flush usually needs a single write.

import { ACK_BYTES, writeAck } from '../../protocol/encode.js';
import { PacketType } from '../../protocol/packets.js';
import { DUP, type PublishFrame } from '../../protocol/publish-frame.js';

const SLAB_BYTES = 64 * 1024;

export class WriteBuffer {
  /** The memory into which packets are copied. A full one is replaced, never reused. */
  #slab: Buffer = Buffer.alloc(0);
  /** The start of the bytes in the slab that have not been taken yet. */
  #chunkStart = 0;
  #writeOffset = 0;
  /** Completed chunks that precede the bytes in the slab. */
  #chunks: Buffer[] = [];

  /** Adds an encoded packet. */
  add(bytes: Buffer): void {
    const at = this.#reserve(bytes.length);
    this.#slab.set(bytes, at);
  }

  /** Adds a PUBACK with reason code 0. */
  addPuback(packetId: number): void {
    const at = this.#reserve(ACK_BYTES);
    writeAck(this.#slab, at, { type: PacketType.puback, packetId });
  }

  addPublish(frame: PublishFrame, { packetId, dup }: { readonly packetId: number; readonly dup: boolean }): void {
    const at = this.#reserve(frame.headBytes);
    frame.copyHead(this.#slab, at, packetId);
    if (dup) this.#slab[at] = (this.#slab[at] ?? 0) | DUP;
    if (frame.payload === undefined) return;
    this.#sealChunk();
    this.#chunks.push(frame.payload);
  }

  /** Returns the buffered bytes in order. The returned memory is never overwritten. */
  take(): readonly Buffer[] {
    this.#sealChunk();
    const all = this.#chunks;
    this.#chunks = [];
    return all;
  }

  #reserve(bytes: number): number {
    if (this.#writeOffset + bytes > this.#slab.length) {
      this.#sealChunk();
      this.#slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, bytes));
      this.#chunkStart = 0;
      this.#writeOffset = 0;
    }
    const at = this.#writeOffset;
    this.#writeOffset += bytes;
    return at;
  }

  #sealChunk(): void {
    if (this.#writeOffset > this.#chunkStart)
      this.#chunks.push(this.#slab.subarray(this.#chunkStart, this.#writeOffset));
    this.#chunkStart = this.#writeOffset;
  }
}
