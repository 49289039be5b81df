// Defines the disaster recovery commands.

import { type AdminCommand, localCommand } from './command-definition.js';
import { CONFIG_FLAGS, JSON_FLAG, YES_FLAG } from './config-flags.js';
import { loadWithIdentity } from './node-id-from-directory.js';

const TAKE_OVER_FLAG = {
  type: 'boolean',
  describe:
    'replace a lost cluster: use its Redis, PostgreSQL or S3 storage and run its bridges. By default, the new cluster shares nothing with the original',
} as const;

export const recoveryCommands: readonly AdminCommand[] = [
  localCommand({
    typed: 'repair',
    about: 'repair a node that cannot start because of damaged files; reports the damage and any data loss first',
    flags: {
      ...CONFIG_FLAGS,
      yes: {
        type: 'boolean',
        alias: 'y',
        describe:
          'repair without prompting. By default, the command reports the damage and any data loss, and prompts for confirmation',
      },
      json: {
        type: 'boolean',
        describe: 'print JSON (the default if the output is not a terminal); --no-json prints text',
      },
    },
    examples: [
      { typed: 'repair --data-path /var/lib/robustmq', does: 'report the damage and prompt for confirmation' },
      { typed: 'repair --yes', does: 'repair without prompting' },
    ],
    prefersJson: true,
    run: async (flags, context) =>
      (await import('@robustmq/backup')).repairNode(loadWithIdentity(context.load, flags), flags, context),
  }),
  localCommand({
    typed: 'recover',
    about: 'recover from permanent loss of quorum: continue with this node and its data, without the lost nodes',
    flags: {
      ...CONFIG_FLAGS,
      ...JSON_FLAG,
      ...YES_FLAG,
      lost: {
        type: 'string',
        describe:
          'the nodes to declare lost, such as 2,3. Without a terminal, the command only shows the plan unless this flag or --yes is given',
      },
    },
    examples: [
      {
        typed: 'recover --config robust-server.toml',
        does: 'run on a surviving node; shows the plan and prompts for confirmation',
      },
    ],
    run: async (flags, context) =>
      (await import('@robustmq/backup')).recoverCluster(loadWithIdentity(context.load, flags), flags, context),
  }),
  localCommand({
    typed: 'restore',
    about: 'create a cluster on this new node from a backup, or from a metadata snapshot and the surviving journals',
    flags: {
      ...CONFIG_FLAGS,
      ...JSON_FLAG,
      from: {
        type: 'string',
        demandOption: true,
        describe:
          'a backup directory or s3://BUCKET/PREFIX, the manifest of one backup in it, or a file from `meta snapshot`',
      },
      journal: {
        type: 'string',
        array: true,
        nargs: 1,
        describe: 'a journal directory of an old node, or a copy of it; can be repeated. It is not modified',
      },
      'take-over': TAKE_OVER_FLAG,
      'offset-gap': {
        type: 'number',
        describe:
          'skip only this many offsets in each stream, for Kafka batch readers; must exceed the messages that any stream has received since the backup',
      },
    },
    examples: [
      { typed: 'restore --from /backup', does: 'the newest backup, into an empty data directory' },
      { typed: 'restore --from /backup --take-over', does: 'and inherit the external storage and bridges' },
      { typed: 'restore --from snapshot.db --journal /mnt/old/journal', does: 'into an empty data directory' },
    ],
    run: async (flags, context) => (await import('@robustmq/backup')).restoreCluster(context.load(), flags, context),
  }),
  localCommand({
    typed: 'meta repair',
    about: 'recover from permanent loss of the metadata quorum: make this stopped node a single-node cluster',
    flags: {
      ...CONFIG_FLAGS,
      ...JSON_FLAG,
      ...YES_FLAG,
      confirm: {
        type: 'boolean',
        describe:
          'the same as --yes. Without either, the command shows the plan, and applies it only if you confirm on a terminal',
      },
    },
    examples: [{ typed: 'meta repair --config robust-server.toml', does: 'show the plan and ask for confirmation' }],
    run: async (flags, context) =>
      (await import('@robustmq/backup')).repairMeta(loadWithIdentity(context.load, flags).config, flags, context),
  }),
  localCommand({
    typed: 'meta restore',
    about: 'restore a metadata snapshot into an empty data directory, as a single-node cluster',
    flags: {
      ...CONFIG_FLAGS,
      ...JSON_FLAG,
      from: { type: 'string', demandOption: true, describe: 'the snapshot file written by `meta snapshot`' },
      'take-over': TAKE_OVER_FLAG,
    },
    examples: [{ typed: 'meta restore --from snapshot.db', does: 'restore only the metadata, without messages' }],
    run: async (flags, context) =>
      (await import('@robustmq/backup')).restoreMeta(context.load().config, flags, context),
  }),
];
