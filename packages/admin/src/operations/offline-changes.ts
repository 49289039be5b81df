// A command that changes a stopped node cannot reach the audit log. It appends its entry to `audit-pending.jsonl` in
// the data directory, and the node moves the entries to the audit log when it starts.

import { appendFile, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Config } from '@robustmq/node-runtime';
import { type Node, preserveOwnership } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nodeDisk } from '@robustmq/wal';
import { AuditLog, Change } from './audit-log.js';

const fileOf = (config: Config): string => join(config.data_path, 'audit-pending.jsonl');

export async function saveOfflineChange(config: Config, change: Change): Promise<void> {
  using _ownership = preserveOwnership(config);
  await appendFile(fileOf(config), `${JSON.stringify(change)}\n`, { flush: true });
  await nodeDisk().syncDirectory(config.data_path);
}

/** Never rejects. After a failure, the entries are kept for the next start. */
export async function auditOfflineChanges(
  { config, clock, log }: Pick<Node, 'config' | 'clock' | 'log'>,
  meta: MetaClient,
): Promise<void> {
  const file = fileOf(config);
  const text = await readFile(file, 'utf8').catch(() => undefined);
  if (text === undefined) return;
  try {
    const lines = text.split('\n').slice(0, -1); // a line without its end is incomplete
    for (const line of lines) await new AuditLog(meta, clock).add(Change.parse(JSON.parse(line)));
    await rm(file);
  } catch (error) {
    log.warn(`the entries of ${file} were not added to the audit log: ${errorMessage(error)}`);
  }
}
