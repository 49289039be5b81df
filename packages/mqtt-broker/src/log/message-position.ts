/** The position of a stored message. */
export interface StoredAt {
  readonly shard: number;
  readonly offset: number;
  /**
   * Set for a retained message that its client may resend. Shows whether a newer message is retained, even after this
   * record is deleted.
   */
  readonly publishedAtMs?: number | undefined;
}
