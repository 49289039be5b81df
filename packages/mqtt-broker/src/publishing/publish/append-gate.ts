// Holds publications while the brokers switch to new message shards (cluster/shard-count-plan.ts, stream-plan.ts).
//
// A pause may concern only some topics. A message on another topic then passes, unless it would overtake a held message of
// its publisher, or a held value of its retained topic.

import { StorageError } from '@robustmq/storage-adapter';
import type { BackpressureGate, PausablePublisher } from '../../limits/backpressure-gate.js';
import type { Message } from '../../protocol/message.js';

/** Continues a held publication, or fails it with the error. */
type Resume = (error?: StorageError) => void;

type Held = Pick<Message, 'topicName' | 'publisherId' | 'retain'>;

interface Pause {
  /** Default: all topics. */
  readonly concerns?: (topicName: string) => boolean;
  /** Called when the broker stops reading from a publisher, whose pings then wait until the gate opens. */
  readonly onThrottled?: (publisher: PausablePublisher) => void;
}

export class AppendGate {
  /** Counts the held publications. It is their own, so that they pause no publisher of other topics. */
  readonly backlog: BackpressureGate;
  #pause: Pause | undefined;
  /** In order of arrival. */
  #held: Resume[] = [];
  readonly #heldPublishers = new Set<string>();
  readonly #heldRetained = new Set<string>();
  #error: StorageError | undefined;

  constructor(backlog: BackpressureGate) {
    this.backlog = backlog;
  }

  get isPaused(): boolean {
    return this.#pause !== undefined;
  }

  pause(pause: Pause = {}): void {
    this.#pause = pause;
  }

  holds({ topicName, publisherId, retain }: Held): boolean {
    if (this.#pause === undefined) return false;
    if (this.#heldPublishers.has(publisherId) || (retain && this.#heldRetained.has(topicName))) return true;
    return this.#pause.concerns?.(topicName) ?? true;
  }

  /** Requires holds(). */
  hold({ topicName, publisherId, retain }: Held, resume: Resume): void {
    if (this.#error !== undefined) {
      resume(this.#error);
      return;
    }
    this.#held.push(resume);
    this.#heldPublishers.add(publisherId);
    if (retain) this.#heldRetained.add(topicName);
  }

  /** Call when a publisher must wait for `backlog`. */
  onThrottled(publisher: PausablePublisher): void {
    this.#pause?.onThrottled?.(publisher);
  }

  open(): void {
    for (const resume of this.#held) resume(); // includes those that a subscriber publishes meanwhile
    this.#held = [];
    this.#heldPublishers.clear();
    this.#heldRetained.clear();
    this.#pause = undefined;
  }

  /** A paused gate fails what it would hold from now on, because the broker does not learn which shards are current. */
  close(): void {
    this.#error = new StorageError('UNAVAILABLE', 'the broker stopped while the message shards were changing');
    for (const resume of this.#held.splice(0)) resume(this.#error);
  }
}
