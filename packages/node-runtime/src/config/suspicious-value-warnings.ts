// Warns about settings that look like a mistake, because values are used literally. A warning never quotes the
// value, which may be a secret.

import { oddCharacterIn } from '@robustmq/stdx/lookalike-characters';
import { isPathSetting } from './path-expansion.js';
import { settingAt } from './schema-key-tree.js';
import type { Assignment } from './setting-assignment.js';

/** Matches `${NAME}` anywhere, or `$NAME` as the whole value or at the start of a path. */
const VARIABLE = /\$\{[A-Z][A-Z\d_]+\}|^\$[A-Z][A-Z\d_]+(?:\/|$)/;

export function literalValueWarning({ path, value, origin, form }: Assignment): string | undefined {
  if (form === 'current' && path.join('.') === 'journal.retention_bytes' && value !== 0)
    return `${origin}: journal.retention_size retains 16 times its value. To limit the total, set journal.retention_total_size instead`;
  const why = [value]
    .flat()
    .map((text) => (typeof text === 'string' ? mistakeIn(text, path) : undefined))
    .find((mistake) => mistake !== undefined);
  return why && `${origin}: ${path.join('.')} ${why}`;
}

function mistakeIn(text: string, path: readonly string[]): string | undefined {
  if (/^grpc\.(?:additional_)?secret$/.test(path.join('.')) && /[^ -~]/.test(text))
    return 'contains a character outside printable ASCII, which gRPC cannot send, so calls to this node will fail. Choose another secret';
  const isSecret = settingAt(path)?.secret === true;
  if (!isSecret && !isPathSetting(path) && path.at(-1) !== 'username') return undefined;
  if (VARIABLE.test(text))
    return 'is used literally: variables are not expanded. Write the value itself, or use a ROBUSTMQ_ variable';
  const ends = text.replace(/[\r\n]+$/, '').replace(/(?<=^.).*(?=.$)/s, '');
  if (ends === "''" || ends.includes(' ') || oddCharacterIn(ends) !== undefined)
    return 'begins or ends with a quote, a space or a typographic character, which is part of the value';
  return undefined;
}
