// Lists of user names or client ids, in which `*` matches any text.

import { checkOption, MqttError } from '../protocol/errors.js';

/** The limit on patterns with a wildcard, because each of them is tried for every name. */
const WILDCARDS_MAX = 100;

export interface NamePatterns {
  /** The patterns without a wildcard. */
  readonly exact: ReadonlySet<string>;
  /** The patterns with a wildcard, each split at its `*`. */
  readonly wildcards: readonly (readonly string[])[];
}

/** Errors: INVALID_OPTION. */
export function patternsOf(path: string, patterns: readonly string[]): NamePatterns {
  for (const [i, pattern] of checkOption.array(path, patterns).entries()) checkOption.string(`${path}[${i}]`, pattern);
  const wildcards = patterns.filter((one) => one.includes('*')).map((one) => one.split('*'));
  if (wildcards.length > WILDCARDS_MAX)
    throw new MqttError(
      'INVALID_OPTION',
      `${path} has ${wildcards.length} patterns with *, and the limit is ${WILDCARDS_MAX}`,
    );
  return { exact: new Set(patterns.filter((one) => !one.includes('*'))), wildcards };
}

export const matchesAny = ({ exact, wildcards }: NamePatterns, name: string): boolean =>
  exact.has(name) || wildcards.some((parts) => matches(parts, name));

/** Unlike a regular expression, this never backtracks. */
function matches(parts: readonly string[], name: string): boolean {
  const first = parts[0] ?? '';
  const last = parts.at(-1) ?? '';
  if (!name.startsWith(first) || !name.endsWith(last)) return false;
  let from = first.length;
  for (const part of parts.slice(1, -1)) {
    const at = name.indexOf(part, from);
    if (at < 0) return false;
    from = at + part.length;
  }
  return from <= name.length - last.length;
}
