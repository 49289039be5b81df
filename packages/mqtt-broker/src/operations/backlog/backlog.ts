// The interface through which every kind of reader describes and drops its undelivered messages.

import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { OffsetRange } from '../../storage/log/offset-ranges.js';

export type Includes = (message: OutgoingMessage, at: StoredAt) => boolean;

export interface Matcher {
  /** Each message matches one of these. Undefined if any topic may occur. */
  readonly filters?: readonly string[] | undefined;
  /** Undefined if every record is included, so that a count needs no read. */
  readonly includes?: Includes | undefined;
}

/** The messages that a reader needs from one shard. Its ranges may also contain those of other readers. */
export interface BacklogPortion extends Matcher {
  readonly shard: number;
  /** In ascending order. */
  readonly ranges: readonly OffsetRange[];
  /** `log`: only there. `memory`: delivered even if the log loses it. `consumer`: sent, with an unknown outcome. */
  readonly copy: 'log' | 'memory' | 'consumer';
}

/** A snapshot, which stays valid after the reader has changed. */
export interface Owed {
  readonly portions: readonly BacklogPortion[];
  /** The topics of the messages outside the log. */
  readonly unlogged: readonly string[];
  /** Selects the reader's messages among those that this broker has not dispatched yet. */
  readonly later?: Matcher | undefined;
}

export type Selection =
  | { readonly kind: 'all' }
  /** What is lost if the log starts at these offsets, by shard. That excludes `memory` portions. */
  | { readonly kind: 'below'; readonly offsets: readonly number[] }
  /** The unsent messages that no other subscription keeps. They leave with their subscriptions, without a drop(). */
  | { readonly kind: 'subscriptions'; readonly topicFilters: readonly string[] };

export type Droppable = Exclude<Selection, { kind: 'subscriptions' }>;

/** A view without state of its own, created on demand. */
export interface Backlog {
  /** A `queue` is a declared share group. A `delegate` reads some shards of a group for its coordinator. */
  readonly kind: 'session' | 'replay' | 'group' | 'queue' | 'delegate' | 'deadLetters';
  /** The name under which discards are recorded. */
  readonly name: string;
  /** Cheap. By shard, an offset below which no portion lies. Without an entry, the shard has no portion. */
  lowest(): readonly (number | undefined)[];
  owed(selection: Selection): Owed;
  /** Returns what it has given up, which owed() never returns again. The caller must record it. */
  drop(selection: Droppable): Owed;
}

export const ALL = { kind: 'all' } as const;
export const NOTHING: Owed = { portions: [], unlogged: [] };
