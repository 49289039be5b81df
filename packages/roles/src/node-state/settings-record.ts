// What a broker records about its shared settings, so that the others know them also while it is down. It has no secret.

import * as z from 'zod';

export const SettingsRecord = z.object({
  /**
   * Where the settings come from: `stored` (the metadata), `inherited` (the file of another broker) or `own`. A later
   * version may add values.
   */
  source: z.string(),
  /** The stored revision, if that is the source. */
  revision: z.number().optional(),
  /** Whether the node was given shared settings of its own. */
  hasFile: z.boolean(),
  /**
   * The groups of those settings that a broker without a file cannot inherit, such as `access rules` (protections.ts).
   */
  supplies: z.array(z.string()),
  /** False for a broker without the meta and journal roles, which the cluster forgets. */
  storesData: z.boolean(),
  /** A digest of each setting, by dotted key. Defaults are omitted. */
  digests: z.record(z.string(), z.string()),
  /** The settings that keep a default of 0.14.0, which `digests` omits too. A node of 0.15.0 does not record them. */
  earlierDefaults: z.array(z.string()).optional(),
  /** The access rules. Undefined if they are too long to record. */
  acl: z.object({ rules: z.array(z.string()), default: z.enum(['allow', 'deny-with-rules', 'deny']) }).optional(),
  /** The limits at which the broker deletes messages and sessions, by option name. */
  retention: z.record(z.string(), z.number()),
  /** The changed settings that take effect only at the next restart. */
  restartRequired: z.array(z.string()),
  /**
   * The bridges and queues for which the broker leaves the values of other brokers in place (contested-settings.ts).
   */
  deferred: z.array(z.string()).optional(),
  /** The digests of the bridges and queues as the broker last wrote them. Absent if they are those in `digests`. */
  written: z.record(z.string(), z.string()).optional(),
  /** The feature level of the broker's release. A node of 0.15.0 refuses users with claims if it is absent. */
  featureLevel: z.number().optional(),
  /** Set once the node has run without the broker role (former-brokers.ts). */
  isFormer: z.boolean().optional(),
});
export type SettingsRecord = z.infer<typeof SettingsRecord>;
