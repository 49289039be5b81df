import type { Config } from '@robustmq/node-runtime';
import type { Terminal } from '@robustmq/roles';

/** The terminal of a command that changes the files of a node. Its signal cancels until the change has begun. */
export interface OfflineTerminal extends Terminal {
  /** Adds an entry to the audit log, or leaves it for the next start. `what` is a sentence without a subject. */
  readonly auditOffline: (config: Config, what: string) => Promise<void>;
}
