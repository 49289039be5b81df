// The commands for the configuration that is stored in the cluster.

import { EXIT_CODES, RuntimeError, readConfigFile } from '@robustmq/node-runtime';
import { checkFileToStore } from '@robustmq/node-runtime/internal';
import type { z } from 'zod';
import type { BrokerConfig, ConfigRevision } from '../api-schemas/index.js';
import { hasCode } from '../client/admin-client.js';
import type { applySettings } from '../operations/stored-config-operations.js';
import type { CommandContext } from './command-context.js';
import { type AdminCommand, type Outcome, serverCommand } from './command-definition.js';
import { PREVIEW_FLAGS } from './config-flags.js';
import { table, timeText } from './text-output.js';

const FLAGS = {
  ...PREVIEW_FLAGS,
  'dry-run': { type: 'boolean', describe: 'show the differences and what would be deleted, and change nothing' },
} as const;

const operations = () => import('../operations/stored-config-operations.js');

type Change = typeof applySettings;
type ChangeFlags = {
  readonly url?: string | undefined;
  readonly yes?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
};

/** Shows the preview, asks unless the change is harmless, and makes it. */
async function change(operation: object, input: object, flags: ChangeFlags, context: CommandContext): Outcome {
  const { client, print, warn, report, result, confirm, asks } = context;
  if (flags.url !== undefined)
    throw new RuntimeError(
      'ACCESS_DENIED',
      "an API token can only read the configuration. Run this command on a node, without --url: it needs the cluster's secret",
    );
  // The three operations differ only in their input.
  const call = operation as Change;
  const given = input as z.input<Change['input']>;
  const preview = await client.preview(call, given);
  if (flags.dryRun) return report(preview);
  print(preview.message);
  warn(preview);
  const { risks, notable } = preview;
  await confirm(() => {
    if (risks.length > 0) return `Confirm this change, because ${risks.join(', and ')}.`;
    return notable.length > 0 ? `Confirm this change of ${notable.join(', ')}.` : undefined;
  });
  const isConfirmed = flags.yes === true || (asks && risks.length > 0);
  const output = await client.callConfirmed(call, { ...given, version: preview.version, isConfirmed });
  result(output, output.message);
  return output.laggingNodeIds.length > 0 ? EXIT_CODES.config : EXIT_CODES.ok;
}

function revisionOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9]\d{0,9}$/.test(text)) return Number(text);
  throw new RuntimeError('USAGE', `a revision is a number, as \`config history\` shows it, not "${text}"`);
}

const describeRevision = ({ changedSettings, rollbackTo }: ConfigRevision): string =>
  `${rollbackTo === undefined ? '' : `rollback to ${rollbackTo}: `}${changedSettings.join(', ') || 'no setting'}`;

const SOURCES = { own: 'its own file', inherited: "another broker's file", stored: 'no revision' } as const;

function describeBroker({ nodeId, source, revision, restartRequired, problem, withheldBridges }: BrokerConfig): string {
  return [
    `Node ${nodeId} has ${revision === undefined ? SOURCES[source] : `revision ${revision}`}`,
    ...(restartRequired.length > 0 ? [`restart it for ${restartRequired.join(', ')}`] : []),
    ...Object.entries(withheldBridges).map(([name, why]) => `it cannot run the bridge ${name}: ${why}`),
    ...(problem === undefined ? [] : [problem]),
  ].join('; ');
}

export const storedConfigCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'config apply <file>',
    about: 'store the shared settings of a file in the cluster, for all brokers',
    args: {
      file: {
        type: 'string',
        demandOption: true,
        describe: 'a TOML file with rules, logins, limits, queues, streams, bridges or retention',
      },
    },
    flags: FLAGS,
    examples: [
      { typed: 'config apply cluster.toml --dry-run', does: 'show what would change' },
      { typed: 'config apply cluster.toml', does: 'exits with 78 if a broker refuses the file, or does not adopt it' },
    ],
    run: async ({ file: name, ...flags }, context) => {
      const file = { name, text: readConfigFile(name, '`config apply`') };
      checkFileToStore(file); // so that a secret does not leave this process
      return change((await operations()).applySettings, file, flags, context);
    },
  }),
  serverCommand({
    typed: 'config history',
    about: 'list the stored revisions of the configuration, and the revision of each broker',
    examples: [],
    run: async (_, { client, result, remark }) => {
      const history = await client.call((await operations()).getConfigHistory, {});
      const rows = history.items.map((one) => [
        `${one.revision}${one.revision === history.currentRevision ? ' (current)' : ''}`,
        timeText(one.createdAt),
        one.user,
        describeRevision(one),
      ]);
      const revisions = rows.length === 0 ? [] : [...table(['REVISION', 'TIME', 'USER', 'CHANGED'], rows), ''];
      result(history, [...revisions, ...history.brokers.map(describeBroker)]);
      if (history.currentRevision === undefined) remark('no configuration is stored; `config apply FILE` stores one');
    },
  }),
  serverCommand({
    typed: 'config export [revision]',
    about: 'print the file that is stored in the cluster, or else the shared settings in effect',
    args: { revision: { type: 'string', describe: 'an earlier revision' } },
    examples: [{ typed: 'config export > cluster.toml', does: 'get the current file, to edit and apply it' }],
    run: async ({ revision, url, json }, { client, result, warn, isOutputTerminal, printVerbatim }) => {
      const { getConfigRevision } = await operations();
      const file = await client
        .call(getConfigRevision, { revision: revisionOf(revision) ?? 0 })
        .catch(async (error: unknown) => {
          if (!hasCode(error, 'NOT_FOUND') || revision !== undefined || url !== undefined) throw error;
          const inEffect = await client.call(
            (await import('../operations/settings-export.js')).exportSharedSettings,
            {},
          );
          warn(inEffect);
          return inEffect;
        });
      const text = file.text.replace(/\n$/, '');
      if (json || isOutputTerminal) result(file, text);
      else printVerbatim(text);
    },
  }),
  serverCommand({
    typed: 'config rollback [revision]',
    about: 'store an earlier revision of the configuration again',
    args: { revision: { type: 'string', describe: 'by default, the one before the current revision' } },
    flags: FLAGS,
    examples: [{ typed: 'config rollback', does: 'undo the last change' }],
    run: async ({ revision, ...flags }, context) =>
      change((await operations()).rollBackSettings, { revision: revisionOf(revision) }, flags, context),
  }),
  serverCommand({
    typed: 'config release',
    about: 'end the stored configuration, so that each broker uses its own file',
    flags: FLAGS,
    examples: [{ typed: 'config release --dry-run', does: "show what each broker's own file would change" }],
    run: async (flags, context) => change((await operations()).releaseStoredSettings, {}, flags, context),
  }),
];
