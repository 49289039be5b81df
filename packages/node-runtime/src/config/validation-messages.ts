import { maskUrl, maskUrlsIn } from '@robustmq/stdx/url-secrets';
import type { z } from 'zod';
import { type Setting, settingAt } from './schema-key-tree.js';
import { publicValue } from './units.js';

const LISTED_PROBLEMS_MAX = 100;

type Issue = z.core.$ZodIssue;

export function listProblems(problems: readonly string[]): string {
  const more = problems.length > LISTED_PROBLEMS_MAX ? [`and ${problems.length - LISTED_PROBLEMS_MAX} more`] : [];
  const lines = [...problems.slice(0, LISTED_PROBLEMS_MAX), ...more].map((problem) => `  ${problem}`).join('\n');
  return maskUrlsIn(problems.length === 1 ? lines.trimStart() : `${problems.length} settings are invalid:\n${lines}`);
}

/** Formats a zod validation issue as an error message. `origin` is the setting's source location. */
export function explainIssue(issue: Issue, key: string, origin: string | undefined): string {
  return `${origin === undefined ? '' : `${origin}: `}${key} ${describeIssue(issue, issue.path.map(String))}`;
}

function describeIssue(issue: Issue, path: readonly string[]): string {
  const setting = settingAt(path);
  const word = setting?.word;
  const advice = setting && valueAdvice(issue.input, setting);
  // The end of most messages: the keyword that is also allowed, the rejected value, and advice.
  const given =
    (word === undefined ? '' : `, or "${word}"`) + quoteInput(issue.input, path) + (advice ? `: ${advice}` : '');
  switch (issue.code) {
    case 'invalid_type':
      if (issue.input === undefined) return 'is required';
      if (issue.expected === 'string' && typeof issue.input === 'number')
        return `must be text${given}: put it in quotes`;
      return issue.expected === 'int'
        ? `must be a whole number${given}`
        : `must be ${TYPE_NAMES[issue.expected] ?? issue.expected}${given}`;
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

function valueAdvice(input: unknown, setting: Setting): string | undefined {
  if (setting.kind === 'list') return typeof input === 'string' ? listAdvice(input, setting) : undefined;
  if (setting.kind !== 'number') return undefined;
  return noLimitAdvice(input, setting, (amount) => amount);
}

/** Suggests the list syntax for comma-separated text, unless the text must not be repeated in a message. */
function listAdvice(text: string, { path }: Setting): string | undefined {
  if (!text.includes(',') || text.startsWith('[') || quoteInput(text, path) !== `, not "${text}"`) return undefined;
  const items = text.split(',').map((item) => JSON.stringify(item.trim()));
  return `write [${items.join(', ')}], or ["${text}"] for a single item`;
}

const NO_LIMIT_VALUE =
  /^(-1[a-z]*|never|unlimited|no[ _-]?limit|none|off|false|disabled?|inf(init[ey])?|forever|max)$/i;
const LIMIT_SETTING_NAME = /max|limit|retention|per_second|keep|timeout|deadline|_(ms|seconds|bytes)$/;

/**
 * Returns advice for a value such as `-1` or `unlimited`. It suggests 0 only by quoting the setting's description,
 * because for some settings 0 is the strictest limit.
 */
export function noLimitAdvice(
  input: unknown,
  { path, word, description, maximum }: Setting,
  written = (amount: number): unknown => publicValue(path.join('.'), amount),
): string | undefined {
  if (!NO_LIMIT_VALUE.test(String(input)) || !LIMIT_SETTING_NAME.test(path.at(-1) ?? '')) return undefined;
  if (word === 'off') return 'to turn it off, write "off"';
  // Finds the clause of the description that begins with "0 ".
  const meaningOfZero = /(?<=[.;] )0 [^.;]+/.exec(description)?.[0];
  if (meaningOfZero !== undefined) return JSON.stringify(written(0)) + meaningOfZero.slice(1);
  return maximum === undefined
    ? 'no value means "no limit"; omit the setting for its default, or write a high one'
    : `no value means "no limit"; the highest is ${JSON.stringify(written(maximum))}`;
}

/** How messages name each type that zod expects. */
const TYPE_NAMES: Readonly<Record<string, string>> = {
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
