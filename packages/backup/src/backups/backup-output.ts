// Formats the output and the progress of the backup commands.

import type { Terminal } from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { plural } from '@robustmq/stdx/internal/wording';
import type { BackupResult } from './backup-run.js';
import type { BackupStore } from './backup-store.js';
import type { Manifest } from './manifest.js';
import { isStream, otherStoragesOf } from './shard-kinds.js';

export type BackupTerminal = Pick<Terminal, 'print' | 'remark' | 'result' | 'stop'>;

const PROGRESS_EVERY_MS = 5_000;

export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  const value = bytes / 1000 ** power;
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`;
}

export function formatContent({ sessions, messages, retained, users, rules }: BackupResult['counts']): string {
  return [
    plural(sessions, 'session'),
    plural(messages, 'message'),
    plural(retained, 'retained message'),
    plural(users, 'user'),
    plural(rules, 'access rule'),
  ].join(', ');
}

/** The output of `backups add`. */
export function formatResult(result: BackupResult, tookMs: number): string[] {
  const { manifest, counts, sizeBytes, newBytes, notIncluded, deleted, warnings } = result;
  return [
    formatContent(counts),
    `${formatBytes(sizeBytes)}, of which ${formatBytes(newBytes)} are new`,
    ...notIncluded,
    ...(deleted.length > 0 ? [`deleted ${plural(deleted.length, 'old backup')}: ${deleted.join(', ')}`] : []),
    ...warnings,
    `done: ${manifest}, in ${Math.ceil(tookMs / 1000)} s`,
  ];
}

/** Returns a warning for each storage and each offset range whose messages the backup lacks. */
export function omissionsOf({ shards }: Manifest): string[] {
  const storages = otherStoragesOf(shards).map(
    (storage) => `NOT INCLUDED: the messages that streams or storage rules store in ${storage}`,
  );
  const ranges = shards.flatMap(({ name, trimmed }) => {
    if (!trimmed) return [];
    const why = isStream(name) ? 'its retention deleted them' : 'they were delivered or exceeded the retention';
    return `NOT INCLUDED: offsets ${trimmed.from} to ${trimmed.to - 1} of ${name}: ${why} before they could be copied`;
  });
  const gaps = shards.flatMap(({ name, compacted }) => {
    if (!compacted) return [];
    return `NOT INCLUDED: delivered messages among offsets ${compacted.from} to ${compacted.to - 1} of ${name}, which was compacted during the backup`;
  });
  return [...storages, ...ranges, ...gaps];
}

/**
 * Returns a function that prints a progress line, at most once every few seconds. Nothing is printed during the first
 * seconds.
 */
export function progressReporter(clock: Clock, remark: BackupTerminal['remark']): (line: () => string) => void {
  let reportedMs = clock.now();
  return (line) => {
    if (clock.now() - reportedMs < PROGRESS_EVERY_MS) return;
    reportedMs = clock.now();
    remark(line());
  };
}

/** Returns a view of the store that passes the number of bytes read so far to `onRead`, which may throw to abort. */
export function observeReads(store: BackupStore, onRead: (bytes: number) => void): BackupStore {
  const positions = new Map<string, number>();
  let total = 0;
  return {
    location: store.location,
    put: (name, chunks) => store.put(name, chunks),
    list: () => store.list(),
    delete: (name) => store.delete(name),
    async *get(name) {
      total -= positions.get(name) ?? 0; // a file counts once, even if it is read again
      positions.set(name, 0);
      for await (const chunk of store.get(name)) {
        positions.set(name, (positions.get(name) ?? 0) + chunk.length);
        total += chunk.length;
        onRead(total);
        yield chunk;
      }
    },
  };
}
