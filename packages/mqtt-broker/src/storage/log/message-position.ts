/** The position of a stored message. */
export interface StoredAt {
  readonly shard: number;
  readonly offset: number;
  /**
   * The publish time of a retained message that its client may resend. On a resend, the broker uses this time to tell
   * whether the topic has a newer retained message. That works even after the record at this position is deleted.
   */
  readonly publishedAtMs?: number | undefined;
}
