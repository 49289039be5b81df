// Normalizes path settings, which can have two problems. The shell does not expand `~` in a file or after `--set key=`.
// And if an env file has CRLF line endings, its variables end with a carriage return.

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { settingAt } from './schema-key-tree.js';
import type { Assignment, Warn } from './setting-assignment.js';

const PATH_SETTING = /^(?:data_path|data_dirs|cert|key|ca|crl|\w+_file)$/;

export const isPathSetting = (path: readonly string[]): boolean =>
  PATH_SETTING.test(settingAt(path)?.path.at(-1) ?? '');

/**
 * Expands `~` and strips a trailing newline. If the literal path exists it is left unchanged, because it may hold data.
 */
export function expandPaths(assignment: Assignment, warn: Warn): Assignment {
  const { path, value, origin } = assignment;
  if (!isPathSetting(path)) return assignment;
  const expand = (written: unknown): unknown => {
    if (typeof written !== 'string') return written;
    const expanded = written.replace(/[\r\n]+$/, '').replace(/^~(?=\/|$)/, () => homedir());
    if (expanded === written || !existsSync(written)) return expanded;
    warn(
      `${origin}: ${path.join('.')} is used literally as ${JSON.stringify(written)}, because that path exists. If you meant ${expanded}, stop the server and move the data there`,
    );
    return written;
  };
  return { ...assignment, value: Array.isArray(value) ? value.map(expand) : expand(value) };
}
