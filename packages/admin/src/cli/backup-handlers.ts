// `backup create` runs in the command's own process, so that it can write to any location of this machine.

import { backupsToDelete, backupTarget, formatBytes, formatResult, progressReporter, runBackup } from '@robustmq/backup';
import { withMetadata, withRunningAddresses } from '@robustmq/roles';
import { systemClock as clock } from '@robustmq/stdx/clock';
import type { CommandContext } from './command-context.js';

interface CreateFlags {
  readonly to?: string | undefined;
  readonly keep?: number | undefined;
}

export async function createBackup(version: string, flags: CreateFlags, context: CommandContext): Promise<undefined> {
  const { stop } = context;
  const loaded = context.load();
  const target = backupTarget(loaded, flags, stop);
  const config = await withRunningAddresses(loaded);
  return await withMetadata(config, async (meta) => {
    await context.confirm(async () => {
      const names = await backupsToDelete(target, meta);
      return names.length > 0 ? `These backups would be deleted: ${names.join(', ')}.` : undefined;
    });
    const startMs = clock.now();
    const report = progressReporter(clock, context.remark);
    const onProgress = (shard: string, bytes: number) => report(() => `copying ${shard}: ${formatBytes(bytes)} so far`);
    const audit = (what: string) => context.auditOffline(config, what);
    const result = await runBackup(target, { loaded, config, version, meta, stop, audit, onProgress });
    return context.result(result, formatResult(result, clock.now() - startMs));
  });
}
