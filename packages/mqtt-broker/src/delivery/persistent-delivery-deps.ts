// The dependencies and the start state of a persistent session's delivery (persistent-session-delivery.ts).

import type { Clock } from '@robustmq/stdx/clock';
import type { ClientIdentity } from '../access/authorizer.js';
import type { CachedPageReader } from '../log/cached-page-reader.js';
import type { StoredAt } from '../log/message-position.js';
import type { LogPositionsDeps, UnreadRange } from '../log/unread-offset-tracker.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { SubscriptionGrant } from './delivery-interfaces.js';
import type { DeliveryStats } from './delivery-stats.js';
import type { DurableInflightDeps, RestoredDelivery } from './durable-inflight.js';

export interface PersistentSessionDeliveryDeps {
  /** The consumer group under which the session's cursors are committed. */
  readonly consumer: string;
  readonly generation: () => number | undefined;
  readonly options: { readonly inflightMax: number; readonly queuedBytesMax: number };
  readonly stats: DeliveryStats;
  readonly clock: Clock;
  readonly reader: CachedPageReader;
  readonly logStep: DurableInflightDeps['logStep'];
  readonly log: LogPositionsDeps;
  /** Returns the delivery options for a stored message, or undefined if no subscription matches. */
  readonly grantFor: (message: OutgoingMessage, at: StoredAt) => SubscriptionGrant | undefined;
  /** Returns the delivery options for a message that a share group assigned before a restart. */
  readonly groupGrantFor: (message: OutgoingMessage) => SubscriptionGrant | undefined;
  /** Returns the delivery options for a message that a replay sent before a restart. */
  readonly replayGrantFor: (message: OutgoingMessage) => SubscriptionGrant | undefined;
  /** Checks read permission before a resend, because the permission may have been revoked. */
  readonly mayRead: (client: ClientIdentity, topicName: string) => boolean;
  /** Returns true if the broker crashed while the client was connected, and may have sent this message. */
  readonly mayHaveBeenSent: (at: StoredAt) => boolean;
  readonly onCapacity: () => void;
  /** Called when a message outside the message shards (a retained message) is acknowledged. */
  readonly onRetainedTaken: () => void;
  /** Called when the cursor of a message shard has advanced since the last commit. */
  readonly onProgress: (shard: number) => void;
}

export interface DeliveryOrigin {
  /** The start offsets, by message shard. */
  readonly positions: readonly number[];
  readonly deliveries: readonly RestoredDelivery[];
  /** QoS 2 messages above `positions` that the client has already received. */
  readonly done: readonly StoredAt[];
  /** Ranges below `positions` with messages that the previous broker had not yet dispatched to the session. */
  readonly unread?: readonly UnreadRange[];
}
