/** The position of a stored message. */
export interface StoredAt {
  readonly shard: number;
  readonly offset: number;
  /**
   * Set for a retained message that its client may resend. The time shows whether the topic has a newer retained
   * message, even after this record is deleted.
   */
  readonly publishedAtMs?: number | undefined;
}
