// Previews an erasure, and repeats its operation until the work is done.

import { RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED, unlessInterrupted } from '@robustmq/roles';
import { formatByteSize } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { formatInteger, formatList } from '@robustmq/stdx/internal/wording';
import { shellQuoted } from '@robustmq/stdx/shell-quoting';
import type { Erasure, ErasurePreview } from '../api-schemas/index.js';
import { hasCode } from '../client/admin-client.js';
import { deleteMessages } from '../operations/erasure.js';
import type { CommandContext } from './command-context.js';
import type { ConfigFlags, RemoteFlags } from './config-flags.js';
import { table } from './text-output.js';

interface EraseFlags extends ConfigFlags, RemoteFlags {
  readonly filter: string;
  readonly after?: string | undefined;
  readonly before?: string | undefined;
  readonly yes?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

const PLACES: Readonly<Record<Erasure['places'][number]['kind'], string>> = {
  stream: 'stream',
  log: 'shared log',
  retained: 'retained messages',
  delayed: 'delayed messages',
  deadLetters: 'dead letters',
  groupBacklogs: 'backlogs of share groups',
};

/** Errors: USAGE, DECLINED, INTERRUPTED, OPERATION_FAILED, and those of the operation. */
export async function eraseMessages(flags: EraseFlags, context: CommandContext): Promise<void> {
  const { client, stop, asks, result, warn, confirm } = context;
  const after = timeOf('--after', flags.after, context);
  const selection = { topicFilter: flags.filter, after, before: timeOf('--before', flags.before, context) };
  const unchanged = <Result>(work: () => Promise<Result>) => unlessInterrupted(stop, NOTHING_CHANGED, work);
  const first = await unchanged(() => client.preview(deleteMessages, selection));
  const input = { ...selection, ...first.confirmWith };
  const repeat = repeatOf({ ...flags, after, before: first.before }, context);
  if (flags.dryRun || !flags.yes) {
    const count = (cursor: string) => client.preview(deleteMessages, { ...input, cursor });
    const preview = await unchanged(() => untilDone(first, count, progressOf('Counting', context)));
    const lines = [...previewLines(preview), ...(asks || flags.dryRun ? [] : [`To erase them: ${repeat}`])];
    if (flags.dryRun || !asks) return result(preview, lines) ?? warn(preview);
    await confirm(() => [...lines, ...(preview.warnings ?? [])].join('\n'));
  }

  const unfinished = `some messages may remain. To finish, without erasing newer messages, run: ${repeat}`;
  const erase = (cursor?: string) =>
    client.callConfirmed(deleteMessages, { ...input, cursor }).catch((error: unknown) => {
      if (hasCode(error, 'CONFLICT')) throw error; // refused before any change
      const code = error instanceof RuntimeError && error.code !== 'USAGE' ? error.code : 'OPERATION_FAILED';
      throw new RuntimeError(code, `${errorMessage(error)}\nThe erasure has stopped, and ${unfinished}`, {
        cause: error,
      });
    });
  const output = await unlessInterrupted(stop, unfinished, async () =>
    untilDone(await erase(), erase, progressOf('Erasing', context)),
  );
  result({ ...output, repeatCommand: repeat }, [
    ...placeLines(output, 'REWRITTEN'),
    output.message,
    `Not erased: ${formatList(output.notErased)}.`,
    `After a restore from an older backup, run: ${repeat}`,
  ]);
  warn(output);
  if (output.dueMessageCount > 0)
    throw new RuntimeError('OPERATION_FAILED', 'the erasure is incomplete: run it again without --before');
}

function timeOf(flag: string, text: string | undefined, { parseTime }: CommandContext): string | undefined {
  if (text === undefined) return undefined;
  const time = parseTime(text);
  if (time.kind === 'time') return new Date(time.timestampMs).toISOString();
  throw new RuntimeError(
    'USAGE',
    `${flag} ${time.kind === 'invalid' ? time.why : 'must be a time, such as 14:00 or 2h'}`,
  );
}

async function untilDone<Part extends Erasure>(
  first: Part,
  next: (cursor: string) => Promise<Part>,
  onProgress: (part: Part) => void,
): Promise<Part> {
  let part = first;
  while (part.nextCursor !== undefined) {
    onProgress(part);
    part = await next(part.nextCursor);
  }
  return part;
}

/** Prints each percentage once. */
function progressOf(verb: string, { remark }: CommandContext): (part: Erasure) => void {
  let printed: number | undefined;
  return ({ progress }) => {
    const percent = Math.floor(progress * 100);
    if (percent !== printed) remark(`${verb}: ${percent} %`);
    printed = percent;
  };
}

/** Includes the flags that select the server, but not --token and --set, which may hold secrets. */
function repeatOf(flags: EraseFlags, { app }: CommandContext): string {
  const { filter, after, before, config, dataPath, url, tokenFile, caFile } = flags;
  const values = { after, before, config, 'data-path': dataPath, url, 'token-file': tokenFile, 'ca-file': caFile };
  const options = Object.entries(values).flatMap(([flag, value]) => (value ? [`--${flag}`, value] : []));
  const words = filter.startsWith('-') ? [...options, '--yes', '--', filter] : [filter, ...options, '--yes'];
  return `${app.name} messages delete ${words.map(shellQuoted).join(' ')}`;
}

function placeLines({ places }: Erasure, heading: string): string[] {
  const rows = places.map(({ kind, stream, messageCount, rewrittenBytes }) => [
    stream === undefined ? PLACES[kind] : `${PLACES[kind]} ${stream}`,
    formatInteger(messageCount),
    formatByteSize(rewrittenBytes),
  ]);
  return table(['PLACE', 'MESSAGES', heading], rows);
}

function previewLines(preview: ErasurePreview): string[] {
  const bytes = preview.places.reduce((sum, { rewrittenBytes }) => sum + rewrittenBytes, 0);
  return [
    ...placeLines(preview, 'TO REWRITE'),
    preview.message,
    `Up to ${formatByteSize(bytes)} would be rewritten, which the next backup copies again. That also erases delivered messages, which are not counted.`,
    `Not erased: ${formatList(preview.notErased)}.`,
  ];
}
