// What a broker records about its shared settings, so that the others know them also while it is down. It has no secret.

import * as z from 'zod';

export const SettingsRecord = z.object({
  /** `inherited`: from the file of another broker. A later version may add values. */
  source: z.string(),
  /** The stored revision, if that is the source. */
  revision: z.number().optional(),
  /** Whether the node was given shared settings of its own. */
  hasFile: z.boolean(),
  /** The features of those settings that a broker without a file cannot inherit, such as `access rules`. */
  supplies: z.array(z.string()),
  /** False for a broker without the meta and journal roles, which the cluster forgets. */
  storesData: z.boolean(),
  /** By dotted key. Defaults are omitted. */
  digests: z.record(z.string(), z.string()),
  /** The access rules. Undefined if they are too long to record. */
  acl: z.object({ rules: z.array(z.string()), default: z.enum(['allow', 'deny-with-rules', 'deny']) }).optional(),
  retention: z.record(z.string(), z.number()),
  restartRequired: z.array(z.string()),
  /** The bridges and queues in which the broker yields to the others (contested-settings.ts). */
  deferred: z.array(z.string()).optional(),
  /** Set once the node has run without the broker role (former-brokers.ts). */
  isFormer: z.boolean().optional(),
});
export type SettingsRecord = z.infer<typeof SettingsRecord>;
