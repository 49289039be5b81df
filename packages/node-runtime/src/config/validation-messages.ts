import { maskUrl } from '@robustmq/stdx/url-secrets';
import type { z } from 'zod';
import { settingAt } from './schema-key-tree.js';
import { publicName, suggestQuantity, unitOf } from './units.js';

type Issue = z.core.$ZodIssue;

/** Formats a zod validation issue as an error message. `origin` is the setting's source location. */
export function explainIssue(issue: Issue, key: string, origin: string | undefined): string {
  return `${origin === undefined ? '' : `${origin}: `}${key} ${describeIssue(issue, issue.path.map(String))}`;
}

function describeIssue(issue: Issue, path: readonly string[]): string {
  const word = settingAt(path)?.word;
  const given =
    (word === undefined ? '' : `, or "${word}"`) + quoteInput(issue.input, path) + unitHint(issue.input, path);
  switch (issue.code) {
    case 'invalid_type':
      if (issue.input === undefined) return 'is required';
      if (issue.expected === 'string' && typeof issue.input === 'number')
        return `must be text${given}: put it in quotes`;
      return issue.expected === 'int'
        ? `must be a whole number${given}`
        : `must be ${KINDS[issue.expected] ?? issue.expected}${given}`;
    case 'too_small':
      return issue.origin === 'string' || issue.origin === 'array'
        ? issue.message
        : `must be at least ${issue.minimum}${given}`;
    case 'too_big':
      return `must be at most ${issue.maximum}${given}`;
    case 'invalid_value':
      if (issue.values.includes(String(issue.input))) return `must be text in quotes: write "${issue.input}"`;
      return `must be one of ${issue.values.map(String).join(', ')}${given}`;
    case 'invalid_format':
      return `${issue.message}${given}`;
    case 'invalid_key':
      return issue.issues[0]?.message ?? issue.message;
    default:
      return issue.message;
  }
}

/** Suggests the name without a unit for a value that has one. */
function unitHint(input: unknown, path: readonly string[]): string {
  const name = path.at(-1) ?? '';
  const unit = unitOf(name);
  const value = unit && typeof input === 'string' && suggestQuantity(input, unit);
  return value ? `: write ${publicName(name)} = "${value}"` : '';
}

const KINDS: Readonly<Record<string, string>> = {
  string: 'text',
  number: 'a number',
  boolean: 'true or false',
  array: 'a list',
  object: 'a table',
  record: 'a table',
};

/** Quotes the rejected value, unless it is a secret or too long to be useful. */
export function quoteInput(input: unknown, path: readonly string[]): string {
  const isTable = typeof input === 'object' && JSON.stringify(input).includes('{'); // it may contain secrets
  if (input === undefined || isTable || settingAt(path)?.secret) return '';
  const text = JSON.stringify(input, (_key, value) => (typeof value === 'string' ? maskUrl(value) : value));
  return text === undefined || text.length > 80 ? '' : `, not ${text}`;
}
