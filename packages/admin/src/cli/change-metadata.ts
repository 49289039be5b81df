// Changes the metadata on behalf of a command, with an entry in the audit log.

import { hostname, userInfo } from 'node:os';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Config } from '@robustmq/node-runtime';
import { withMetadata } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { AuditLog } from '../operations/audit-log.js';

/**
 * Like `withMetadata()`, but records the change and the system user in the audit log. `what` returns a sentence without
 * a subject, such as "removed the user ann", or undefined if nothing changed.
 */
export async function changeMetadata<Result>(
  config: Config,
  what: (result: Result) => string | undefined,
  work: (meta: MetaClient) => Promise<Result>,
): Promise<Result> {
  return withMetadata(config, async (meta) => {
    const result = await work(meta);
    const done = what(result);
    if (done !== undefined)
      await new AuditLog(meta, systemClock).add({ who: systemUser(), from: hostname(), what: done });
    return result;
  });
}

/** A container may run with a uid that has no user name. */
function systemUser(): string {
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.getuid?.()}`;
  }
}
