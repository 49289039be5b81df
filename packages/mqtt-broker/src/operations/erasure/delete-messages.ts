// An application's erasure: the plan and all parts of its run in one call.

import { isDate } from 'node:util/types';
import { check, MqttError } from '../../protocol/errors.js';
import type { AskBrokers, Erasure, ErasureReport } from './erasure-types.js';

export interface DeleteMessagesOptions {
  /** Only the messages that were accepted at or after this time. Default: from the first. */
  readonly after?: Date | undefined;
  /** Only the messages that were accepted before this time. Default: those that exist at the call. */
  readonly before?: Date | undefined;
  /** Only counts the messages. Default false. */
  readonly dryRun?: boolean | undefined;
}

export interface DeleteMessagesResult extends ErasureReport {
  /** Pass it as `before` to repeat the erasure, for example after a restore, without erasing anything newer. */
  readonly before: Date;
}

export async function deleteMessages(
  topicFilter: string,
  options: DeleteMessagesOptions,
  { erasure, askBrokers }: { readonly erasure: Erasure; readonly askBrokers: AskBrokers },
): Promise<DeleteMessagesResult> {
  const { after, before: given, dryRun = false } = check.object('options', options);
  check.known('deleteMessages()', options, ['after', 'before', 'dryRun']);
  check.boolean('dryRun', dryRun);
  const plan = await erasure.plan(
    { topicFilter, afterMs: timeOf('after', after), beforeMs: timeOf('before', given) },
    askBrokers,
  );
  const before = new Date(plan.beforeMs);
  const withRepeat = (error: unknown): never => {
    if (!(error instanceof MqttError) || error.code !== 'ERASURE_INTERRUPTED') throw error;
    const message = `${error.message}. To erase nothing newer, pass { before: new Date('${before.toISOString()}') }`;
    throw new MqttError(error.code, message, { cause: error });
  };
  for (let cursor: string | undefined; ; ) {
    const part = await erasure.runPart({ plan, dryRun, cursor }, askBrokers).catch(withRepeat);
    cursor = part.cursor;
    if (cursor === undefined) return { ...part.report, before };
  }
}

function timeOf(name: string, date: Date | undefined): number | undefined {
  if (date !== undefined && !(isDate(date) && date.getTime() >= 0)) throw check.error(name, date, 'a Date since 1970');
  return date?.getTime();
}
