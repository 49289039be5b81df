// What the clients know about one queue: the messages for it, their deliveries, and the events that may discard them.

import type { DiscardCause } from '@robustmq/mqtt-broker';

/** In simulation time. `toMs` is infinite until the period ends. */
export interface Period {
  readonly fromMs: number;
  toMs: number;
}

export interface Entry {
  readonly id: string;
  /** Without the prefix of a delayed message. */
  readonly topic: string;
  readonly sentMs: number;
  readonly isDelayed: boolean;
  /** Whether a share group may pass it to a clean member at QoS 2, with whose session it is then discarded. */
  readonly mayEndWithMember: boolean;
  ackedMs?: number;
  /** Whether it was acknowledged while the queue was known to exist. Otherwise it may or may not be queued. */
  isOwed: boolean;
  /** When a consumer first received it, with or without acknowledging it. */
  receivedMs?: number;
  /** When the consumer connected that last acknowledged it. The broker has not sent it before then. */
  deliveredMs?: number;
  /** Whether the broker may still hold it after that delivery, because the acknowledgement may be lost. */
  mayRepeat?: boolean;
  /** Whether it has made its consumer fail. */
  hasFailed?: boolean;
  isDeadLetter?: boolean;
  /** How often the restart of a replay may have queued it again. */
  replays?: number;
  /** When an erasure succeeded that must have erased it. */
  erasedMs?: number;
}

export interface DiscardEvent extends Period {
  readonly causes: readonly DiscardCause[];
}

export class Account {
  /** The client id, the name of a declared queue, and the second level of the topics. */
  readonly name: string;
  /** The first level of the topics. */
  readonly root: string;
  readonly entries = new Map<string, Entry>();
  readonly events: DiscardEvent[] = [];
  /** The causes that a record may have, because something has happened that justifies them. */
  readonly causes = new Set<DiscardCause>();
  /** What was done to the queue, for the report of a violation. */
  readonly steps: string[] = [];
  /** Whether a rewind has moved its cursor back, so that settled messages may be queued again. */
  isRewound = false;
  hasWorkers = false;

  constructor(name: string, root: string) {
    this.name = name;
    this.root = root;
  }

  /** Whether a record with this queue name is about this queue, under any of its filters. */
  isNamed(queue: string): boolean {
    return queue.split('/').includes(this.name);
  }

  /** Notes the start of an event that may discard messages. The caller sets its end. */
  begin(fromMs: number, causes: readonly DiscardCause[]): Period {
    const event = { fromMs, toMs: Number.POSITIVE_INFINITY, causes };
    this.events.push(event);
    for (const cause of causes) this.causes.add(cause);
    // A delayed message is in no queue yet, and may become due while the subscription is gone.
    if (causes.length > 0) for (const entry of this.entries.values()) entry.isOwed &&= !entry.isDelayed;
    return event;
  }
}
