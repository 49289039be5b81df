import { hostname, userInfo } from 'node:os';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { AuditLog } from '../node/audit-log.js';
import { randomSeed } from '../rpc-clients/random-seed.js';

/** Runs `work` with a metadata client for the configured cluster. */
export async function withMetadata<Result>(
  config: Config,
  work: (meta: MetaClient) => Promise<Result>,
): Promise<Result> {
  const { metaClientFor } = await import('../rpc-clients/create-meta-client.js');
  const client = await metaClientFor(config, {
    clock: systemClock,
    prng: createPrng(randomSeed()),
    logger: nullLogger,
  });
  try {
    return await work(client);
  } catch (error) {
    if (!(error instanceof CodedError) || !error.message.includes('cannot be reached')) throw error;
    const advice =
      'Is the server running? Specify its data directory (--data-path), or the settings it was started with';
    throw new RuntimeError('NO_ANSWER', `${error.message} ${advice}`, { cause: error });
  } finally {
    await client.close();
  }
}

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
