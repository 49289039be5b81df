import { maskUrl } from '@robustmq/stdx/url-secrets';
import type { z } from 'zod';
import { settingAt } from './schema-key-tree.js';
import { plainNumber } from './unit-hints.js';

type Issue = z.core.$ZodIssue;

/** Formats a zod validation issue as an error message that includes the setting's source location. */
export function explainIssue(issue: Issue, originAt: (path: readonly string[]) => string | undefined): string {
  const path = issue.path.map(String);
  const origin = originAt(path);
  const key = path.join('.');
  return `${origin === undefined ? '' : `${origin}: `}${key} ${describeIssue(issue, path)}`;
}

function describeIssue(issue: Issue, path: readonly string[]): string {
  const given = quoteInput(issue.input, path) + unitHint(issue.input, path);
  switch (issue.code) {
    case 'invalid_type':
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

/** Suggests the plain number for a value with a unit, such as `10MB`. */
function unitHint(input: unknown, path: readonly string[]): string {
  const number = typeof input === 'string' ? plainNumber(input, path.at(-1) ?? '') : undefined;
  return number === undefined ? '' : `: write ${number}`;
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
function quoteInput(input: unknown, path: readonly string[]): string {
  const isTable = typeof input === 'object' && JSON.stringify(input).includes('{'); // it may contain secrets
  if (input === undefined || isTable || settingAt(path)?.secret) return '';
  const text = JSON.stringify(input, (_key, value) => (typeof value === 'string' ? maskUrl(value) : value));
  return text === undefined || text.length > 80 ? '' : `, not ${text}`;
}
