import { assert } from '@robustmq/stdx/assert';
import type { WalError } from './errors.js';
import { frameBytes } from './frame.js';
import type { FrameToWrite } from './group-commit-encoder.js';

/** Called once, when the frame is durable or has failed. Must not throw. */
export type OnDurable = (error?: WalError) => void;

export interface PendingFrame extends FrameToWrite {
  readonly onDurable: OnDurable;
}

export interface FrameGroup {
  readonly frames: PendingFrame[];
  readonly bytes: number;
}

/**
 * The accepted frames that are not yet durable, oldest first. Frames being written are removed from the list but still
 * count towards `bytes`.
 */
export class PendingFrames {
  #frames: PendingFrame[] = [];
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#frames.length === 0;
  }

  /** The on-disk size of the frames, including those being written. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The sequence and on-disk size of the oldest frame. */
  get first(): { readonly sequence: number; readonly bytes: number } | undefined {
    const frame = this.#frames[0];
    return frame && { sequence: frame.sequence, bytes: frameBytes(frame.length) };
  }

  push(frame: PendingFrame): void {
    this.#frames.push(frame);
    this.#bytes += frameBytes(frame.length);
  }

  /** Removes the oldest frame, and as many following frames as fit into `bytesMax`. */
  takeGroup(bytesMax: number): FrameGroup {
    assert(!this.isEmpty, 'a group has at least one frame');
    let bytes = 0;
    let count = 0;
    for (const { length } of this.#frames) {
      const more = frameBytes(length);
      if (count > 0 && bytes + more > bytesMax) break;
      bytes += more;
      count++;
    }
    const first = this.#frames[0];
    const last = this.#frames[count - 1];
    assert(first && last?.sequence === first.sequence + count - 1, 'the sequences of a group are consecutive');
    if (count < this.#frames.length) return { frames: this.#frames.splice(0, count), bytes };
    const frames = this.#frames;
    this.#frames = [];
    return { frames, bytes };
  }

  /** Releases the bytes of a group that has become durable. */
  settled(group: FrameGroup): void {
    this.#bytes -= group.bytes;
    assert(this.#bytes >= 0, 'the pending byte count is not negative');
    assert(!this.isEmpty || this.#bytes === 0, 'an empty queue has no pending bytes');
  }

  /** Removes and returns all pending frames, including the group being written. */
  abandon(group: FrameGroup | undefined): PendingFrame[] {
    const abandoned = [...(group?.frames ?? []), ...this.#frames];
    this.#frames = [];
    this.#bytes = 0;
    return abandoned;
  }
}
