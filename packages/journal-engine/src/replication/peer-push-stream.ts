// The push stream to one disk of a peer, shared by all segments with a replica on that disk.
//
// Invariants:
//   - A busy stream sends the frames of one event-loop iteration together, in large messages. The frames of a
//     segment stay in order.
//   - A broken stream is reopened, and every segment then resends its unacknowledged batches.

import { assert } from '@robustmq/stdx/assert';
import type { Backoff } from '@robustmq/stdx/backoff';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Replica } from '../model/meta-records.js';
import {
  PUSH_MESSAGE_BYTES_MAX,
  type PushFrame,
  type PushReply,
  type PushStream,
  type ReplicaTransport,
  type SegmentKey,
} from '../model/replica-transport.js';
import { SlowLinkDetector } from '../model/slow-link.js';

/** A segment that is replicated over the stream. */
export interface PushedSegment {
  readonly key: SegmentKey;
  answered(answer: PushReply): void;
  /** Called after a reconnect. Earlier messages may have been lost. */
  reconnected(): void;
}

export interface PeerPushStreamDeps {
  readonly clock: Clock;
  readonly transport: ReplicaTransport;
  readonly backoff: Backoff;
  /** Called when the stream has ended. It reconnects automatically. */
  readonly ended: () => void;
}

export class PeerPushStream {
  readonly to: Replica;
  readonly #deps: PeerPushStreamDeps;
  readonly #segments = new Map<string, PushedSegment>();
  #stream: PushStream | undefined;
  #gathered: PushFrame[] = [];
  #pause: Timer | undefined;
  #closed = false;
  #unackedBytes = 0;
  #largestBytes = 0;
  #progressMs = Number.NEGATIVE_INFINITY;
  readonly #link = new SlowLinkDetector();

  constructor(to: Replica, deps: PeerPushStreamDeps) {
    this.to = to;
    this.#deps = deps;
  }

  /** Maximum bytes of batches per frame or message, unless a single batch is larger. */
  get messageBytes(): number {
    return this.#deps.transport.messageBytes ?? PUSH_MESSAGE_BYTES_MAX;
  }

  /** The unacknowledged bytes of all segments. */
  get owedBytes(): number {
    return this.#unackedBytes;
  }

  /** The size of the largest batch since the peer was last caught up. */
  get largestBytes(): number {
    return this.#largestBytes;
  }

  /** When the peer last stored a batch of any segment, or received a part of one. */
  get progressMs(): number {
    return this.#progressMs;
  }

  get isSlow(): boolean {
    return this.#link.isSlow(this.#deps.clock.now());
  }

  /** Adjusts the unacknowledged bytes: positive for a new batch, negative for acknowledged or abandoned bytes. */
  addUnacknowledgedBytes(bytes: number): void {
    this.#unackedBytes += bytes;
    assert(this.#unackedBytes >= 0, 'the unacknowledged byte count is not negative');
    this.#largestBytes = this.#unackedBytes > 0 ? Math.max(this.#largestBytes, bytes) : 0;
  }

  get isIdle(): boolean {
    return this.#segments.size === 0;
  }

  add(segment: PushedSegment): void {
    this.#segments.set(nameOf(segment.key), segment);
    if (!this.#stream && !this.#pause) this.#connect();
  }

  remove(segment: PushedSegment): void {
    if (this.#segments.get(nameOf(segment.key)) === segment) this.#segments.delete(nameOf(segment.key));
    assert(
      this.#segments.size > 0 || this.#unackedBytes === 0,
      'a stream without segments has no unacknowledged bytes',
    );
  }

  send(frame: PushFrame): void {
    if (!this.#stream) return; // resent after the reconnect
    if (this.#gathered.push(frame) > 1) return;
    // A peer that is caught up gets the frame before the local write starts, because its round trip takes longer.
    if (this.#unackedBytes === frame.batches[0]?.length) queueMicrotask(() => this.#flush());
    else this.#deps.clock.setImmediate(() => this.#flush());
  }

  close(): void {
    this.#closed = true;
    this.#pause?.cancel();
    this.#stream?.close();
    this.#stream = undefined;
  }

  #flush(): void {
    const frames = this.#gathered;
    this.#gathered = [];
    const { messageBytes } = this;
    let message: PushFrame[] = [];
    let bytes = 0;
    for (const frame of frames) {
      let frameBytes = 0;
      for (const batch of frame.batches) frameBytes += batch.length;
      if (bytes > 0 && bytes + frameBytes > messageBytes) {
        this.#stream?.send(message);
        message = [];
        bytes = 0;
      }
      message.push(frame);
      bytes += frameBytes;
    }
    if (message.length > 0) this.#stream?.send(message);
  }

  #connect(): void {
    assert(!this.#stream && !this.#pause, 'there is one stream to a disk');
    this.#gathered = [];
    const stream: PushStream = this.#deps.transport.connect(this.to, {
      answered: (answers) => {
        if (this.#stream !== stream) return;
        this.#deps.backoff.reset();
        if (answers.some(({ kind }) => kind === 'durable')) this.#onProgress(stream);
        for (const answer of answers) this.#segments.get(nameOf(answer))?.answered(answer);
      },
      progressed: () => this.#onProgress(stream),
      ended: () => {
        if (this.#stream !== stream) return;
        this.#reconnectLater();
        this.#deps.ended();
      },
    });
    this.#stream = stream;
    for (const segment of [...this.#segments.values()]) segment.reconnected();
  }

  #onProgress({ delayMs = 0 }: PushStream): void {
    this.#progressMs = this.#deps.clock.now();
    this.#link.onProgress(delayMs, this.#progressMs);
  }

  #reconnectLater(): void {
    this.#stream = undefined;
    if (this.#closed) return;
    this.#pause = this.#deps.clock.setTimer(this.#deps.backoff.nextDelayMs(), () => {
      this.#pause = undefined;
      if (this.#segments.size > 0) this.#connect();
    });
  }
}

const nameOf = ({ shardUid, epoch }: SegmentKey) => `${shardUid}/${epoch}`;
