// The causes for which an acknowledged message leaves a queue undelivered.

/** Why messages were discarded. Later releases may add causes. */
export type DiscardCause =
  | 'sessionExpired'
  | 'sessionEnded'
  | 'cleanStart'
  | 'unsubscribed'
  | 'expired'
  | 'rejected'
  | 'hook'
  | 'notAuthorized'
  | 'takeover'
  | 'sessionExpiryLimit'
  | 'retention'
  | 'queueFull'
  | 'tooLarge'
  | 'deadLetterDeleted'
  | 'revoked'
  | 'operator';

/** QoS 1 or 2 messages that left a queue without being delivered. */
export interface Discard {
  /**
   * A client id, `$share/GROUP/FILTER`, `$bridge/NAME`, `$will/CLIENT`, `$delayed`, `$retained` or
   * `$sparkplug/certificates`. If the queue is unknown, a stream or shard.
   */
  readonly queue: string;
  readonly cause: DiscardCause;
  /** The cause as a sentence. */
  readonly details: string;
  readonly messages: number;
  /** False if `messages` is an upper bound or an estimate. */
  readonly isExact: boolean;
  /**
   * Whether MQTT requires the discard or a client asked for it. For a share group or a bridge, it is true only if an
   * operator has dismissed dead letters.
   */
  readonly isRoutine: boolean;
  /** In Unix milliseconds. */
  readonly atMs: number;
}

/** A `change` is made by an operator. A `limit` is any other cause that the subscriber has not agreed to. */
export const DISCARD_CAUSES: Readonly<
  Record<DiscardCause, { readonly kind: 'routine' | 'limit' | 'change'; readonly details: string }>
> = {
  sessionExpired: { kind: 'routine', details: 'the session expired' },
  sessionEnded: { kind: 'routine', details: 'the session ended with its connection' },
  cleanStart: { kind: 'routine', details: 'the client connected with Clean Start' },
  unsubscribed: { kind: 'routine', details: 'the client unsubscribed' },
  expired: { kind: 'routine', details: 'the message expiry interval passed' },
  rejected: { kind: 'routine', details: 'the subscriber rejected the delivery' },
  hook: { kind: 'routine', details: 'a hook or plug-in blocked the delivery' },
  notAuthorized: { kind: 'routine', details: 'the access rules do not let the client read the topic' },
  takeover: { kind: 'limit', details: 'another user took over the client id or the exclusive subscription' },
  sessionExpiryLimit: { kind: 'limit', details: "the session expired at the server's maximum expiry interval" },
  retention: { kind: 'limit', details: 'the retention limit was reached before delivery' },
  queueFull: { kind: 'limit', details: 'the queue was full' },
  tooLarge: { kind: 'limit', details: "the subscriber's Maximum Packet Size was exceeded" },
  deadLetterDeleted: { kind: 'limit', details: 'retention deleted dead letters that were not resent' },
  revoked: { kind: 'change', details: 'a permission was revoked' },
  operator: { kind: 'change', details: 'an operator deleted the queue' },
};

export const isDiscardCause = (text: string): text is DiscardCause => Object.hasOwn(DISCARD_CAUSES, text);

/** No single client can agree to a discard on behalf of a share group or a bridge. */
export const isRoutine = (cause: DiscardCause, queue: string): boolean =>
  DISCARD_CAUSES[cause].kind === 'routine' && !queue.startsWith('$share/') && !queue.startsWith('$bridge/');
