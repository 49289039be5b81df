/** The call metadata keys that identify a write. A real etcd ignores them. */
export const IDENTITY_KEYS = {
  client: 'robustmq-client',
  sequence: 'robustmq-sequence',
  settledBelow: 'robustmq-settled-below',
  attempt: 'robustmq-attempt',
} as const;
