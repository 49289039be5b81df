// Backups that a server creates. Their location comes only from its configuration. The backup code is loaded on first
// use.

import type { BackupRun as StoredRun } from '@robustmq/backup';
import { RuntimeError } from '@robustmq/node-runtime';
import { readBackupStatus } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import * as z from 'zod';
import { PAGE, toTimestamp } from '../api-schemas/common-fields.js';
import { Backup, BackupList, BackupProgress, BackupRun } from '../api-schemas/index.js';
import { plural, sentence } from '../peer-queries/status-descriptions.js';
import { itemOperation } from './item-operation.js';
import { type Context, defineOperation } from './operation.js';
import { conflict, unavailable } from './operation-error.js';
import { toLastSuccess } from './overview.js';
import { decodeCursor, firstPage } from './paging.js';

const toBackupRun = (run: StoredRun): BackupRun => ({
  status: run.error !== undefined ? 'failed' : run.result ? 'succeeded' : 'running',
  location: run.location,
  host: run.host,
  nodeId: run.nodeId,
  startedAt: toTimestamp(run.startedMs),
  finishedAt: toTimestamp(run.finishedMs),
  copiedBytes: run.copiedBytes,
  backup: run.result,
  error: run.error,
});

export const listBackups = defineOperation({
  summary: 'Lists the backups in backup.location',
  method: 'GET',
  path: '/backups',
  role: 'admin',
  needs: 'node',
  input: z.strictObject(PAGE),
  output: BackupList,
  run: async ({ limit, cursor }, { node: { loaded, config, context } }) => {
    const after = decodeCursor(cursor);
    if (config.backup.location === undefined)
      return { items: [], respondingNodeId: config.node_id, warnings: [`${NO_LOCATION} ${SET_LOCATION}`] };
    const { findBackups } = await import('@robustmq/backup');
    const found = await findBackups(loaded, { after, limit: limit + 1 }, context.stopSignal).catch(asRefusal);
    const backups = found.rows.map((row) => Backup.parse(row)); // drops the fields of the command
    return {
      ...firstPage(backups, limit, ({ name }) => name),
      location: found.location,
      respondingNodeId: config.node_id,
      warnings: [...found.warnings],
    };
  },
});

const getBackup = itemOperation(listBackups, {
  noun: 'backup',
  input: z.strictObject({ name: Backup.shape.name }),
  output: Backup,
});

export const getBackupStatus = defineOperation({
  summary: 'Returns the progress or the outcome of the latest backup of the cluster',
  method: 'GET',
  path: '/backups/status',
  role: 'view',
  needs: 'metadata',
  output: BackupProgress,
  run: async (_, { meta }) => {
    const { readBackupRun } = await import('@robustmq/backup');
    const run = await readBackupRun(await meta());
    const { success } = (await readBackupStatus(await meta())) ?? {};
    return { latestRun: run && toBackupRun(run), lastSuccess: success && toLastSuccess(success) };
  },
});

export const startBackup = defineOperation({
  summary: 'Starts a backup of the cluster into backup.location; GET /backups/status reports its progress',
  method: 'POST',
  path: '/backups',
  status: 202,
  role: 'admin',
  needs: 'node',
  output: BackupRun,
  preview: async (_, context) => {
    const target = await configuredTarget(context);
    const { backupsToDelete } = await import('@robustmq/backup');
    const names = await backupsToDelete(target, await context.meta()).catch(asRefusal);
    return { message: describeBackupPlan(target.store.location, names), wouldDelete: { backups: names.length } };
  },
  run: async (_, context) => {
    const { node, audit } = context;
    const target = await configuredTarget(context);
    const meta = await context.meta();
    const { runBackup } = await import('@robustmq/backup');
    const { loaded, app, log } = node;
    const config = context.config();
    const started = new Promise<StoredRun>((onStart, reject) => {
      const version = app.version;
      const nodeId = config.node_id;
      const stop = stopOf(context);
      const run = runBackup(target, { loaded, config, version, nodeId, meta, stop, audit, onStart });
      node.facts.cluster?.backups.track(run);
      run.then(
        ({ manifest }) => log.info(`created the backup ${manifest}`),
        (error: unknown) => {
          reject(error); // has no effect once the backup has started
          log.warn(`no backup was created: ${errorMessage(error)}`);
        },
      );
    });
    return toBackupRun(await started.catch(asRefusal));
  },
  audit: (_, { location }) => `started a backup into ${location}`,
});

/** `deleted` are the backups that exceed the number to retain. */
export function describeBackupPlan(location: string, deleted: readonly string[]): string {
  const deletion = `, and ${plural(deleted.length, 'old backup')} would be deleted: ${deleted.join(', ')}`;
  return `A backup would be created in ${location}${deleted.length > 0 ? deletion : ''}.`;
}

const NO_LOCATION = 'This node has no backup location.';
const SET_LOCATION = 'Set backup.location in its configuration file, and restart it.';

/** One for each node, because on Node 20 a source keeps a reference for every AbortSignal.any(). */
const stopSignals = new WeakMap<object, AbortSignal>();

function stopOf({ node }: Context<'node'>): AbortSignal {
  const signal = stopSignals.get(node) ?? AbortSignal.any([node.context.stopSignal, node.recoveryRequested]);
  stopSignals.set(node, signal);
  return signal;
}

/** Errors: CONFLICT. */
async function configuredTarget(context: Context<'node'>) {
  const { loaded, config } = context.node;
  if (config.backup.location === undefined) throw conflict(NO_LOCATION, SET_LOCATION);
  const { backupTarget } = await import('@robustmq/backup');
  try {
    return backupTarget(loaded, {}, stopOf(context));
  } catch (error) {
    return asRefusal(error);
  }
}

function asRefusal(error: unknown): never {
  if (!(error instanceof RuntimeError)) throw error;
  const message = sentence(error.message);
  throw error.code === 'BACKUP_FAILED' ? unavailable(message) : conflict(message);
}

export const backupOperations = { listBackups, getBackup, getBackupStatus, startBackup };
