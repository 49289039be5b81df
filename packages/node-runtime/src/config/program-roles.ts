// Applies the `roles` setting to a program that cannot run every role.

import { type Role, roles } from './schema.js';
import type { Assignment, Warn } from './setting-assignment.js';
import { programAssignments } from './sources.js';

/**
 * Returns an assignment that overrides the user's `roles` with those that the program supports, if one is needed. An
 * unsupported role is only a warning, because several programs may share one file.
 */
export function limitRoles(
  written: readonly Assignment[],
  supported: readonly Role[],
  warn: Warn,
): readonly Assignment[] {
  const byDefault = programAssignments({ roles: supported });
  const given = written.findLast(({ path }) => path.join('.') === 'roles');
  if (given === undefined) return byDefault;
  const wanted = roles.safeParse(given.value).data;
  const runnable = supported.filter((role) => wanted?.includes(role));
  if (runnable.length === wanted?.length) return [];
  const isDefault = runnable.length === 0 || runnable.length === supported.length;
  const outcome = isDefault ? 'the setting is ignored' : `it runs only ${runnable.join(' and ')}`;
  warn(
    `${given.origin}: roles is ${JSON.stringify(given.value)}, but this program supports only ${supported.join(' and ')}, so ${outcome}. Correct the setting, or use robust-server, which runs any role`,
  );
  return isDefault ? byDefault : [{ ...given, value: runnable }];
}
