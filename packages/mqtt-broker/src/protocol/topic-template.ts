// Topic rewrite templates. A template has a source filter and target levels. Each level is literal text, a wildcard
// capture from the filter, or a named value.
//
//   y/+/z/#  ->  y/z/${2}
//
// Wildcards are numbered from the left, so `${1}` is the first capture. A `#` captures any number of levels, including
// none.

import { assert } from '@robustmq/stdx/assert';
import { checkTopicName, endOfLevel, parseTopicFilter } from './topic-filter.js';

const LIMITS = { bytesMax: 65_535, levelsMax: 65_535 };

export type TemplateLevel =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'capture'; readonly number: number }
  | { readonly kind: 'value'; readonly name: string };

export interface TopicTemplate {
  readonly from: string;
  readonly levels: readonly TemplateLevel[];
}

/** Parses a template, or returns an error message. `names` lists the allowed named values. */
export function parseTopicTemplate(from: string, to: string, names: readonly string[]): TopicTemplate | string {
  const target = parseTopicFilter(from, LIMITS);
  if (target.kind === 'invalid') return target.why;
  if (target.kind !== 'plain') return 'rules are written without $share/ and other prefixes';
  const wildcards = from.split('/').filter((level) => level === '+' || level === '#').length;
  const levels: TemplateLevel[] = [];
  const texts = to.split('/');
  for (const text of texts) {
    const level = parseLevel(text, names);
    if (typeof level === 'string') return level;
    levels.push(level);
    if (level.kind !== 'capture') continue;
    if (level.number > wildcards) return `\${${level.number}}: the filter has ${wildcards} wildcards`;
    const isRest = level.number === wildcards && from.endsWith('#');
    if (isRest && levels.length < texts.length)
      return `\${${level.number}} matches the rest of the topic: it can only be the last level`;
  }
  return { from, levels };
}

function parseLevel(level: string, names: readonly string[]): TemplateLevel | string {
  const [, name] = /^\$\{([^}]*)\}$/.exec(level) ?? [];
  if (name !== undefined && names.includes(name)) return { kind: 'value', name };
  if (name !== undefined && /^[1-9]\d{0,4}$/.test(name)) return { kind: 'capture', number: Number(name) };
  if (name !== undefined) {
    const alternatives = names.map((one) => `\${${one}}`).join(' or ');
    return `${level} is not a wildcard number${alternatives === '' ? '' : `, nor ${alternatives}`}`;
  }
  if (level.includes('${')) return 'a placeholder must fill a whole level';
  // An empty level is valid, but an empty topic name is not. So an empty level is checked as `x`.
  return checkTopicName(level || 'x', LIMITS)?.why ?? { kind: 'text', text: level };
}

/** Returns the wildcard captures of `filter` in a matching topic. A `#` that matches no level captures undefined. */
export function capturesOf(filter: string, topic: string): (string | undefined)[] {
  const found: (string | undefined)[] = [];
  let at = 0;
  for (let f = 0; f <= filter.length; ) {
    const fEnd = endOfLevel(filter, f);
    const level = filter.slice(f, fEnd);
    if (level === '#') found.push(at > topic.length ? undefined : topic.slice(at));
    const end = endOfLevel(topic, Math.min(at, topic.length));
    if (level === '+') found.push(topic.slice(at, end));
    at = end + 1;
    f = fEnd + 1;
  }
  return found;
}

/** Builds the target topic. Returns undefined if a named value is missing or the topic is empty. */
export function fillTemplate(
  { levels }: TopicTemplate,
  captured: readonly (string | undefined)[],
  valueNamed: (name: string) => string | undefined,
): string | undefined {
  const filled: string[] = [];
  for (const level of levels) {
    if (level.kind === 'text') filled.push(level.text);
    else if (level.kind === 'capture') {
      assert(level.number <= captured.length, 'a rule must refer to wildcards of its own filter');
      const value = captured[level.number - 1];
      if (value !== undefined) filled.push(value);
    } else {
      const value = valueNamed(level.name);
      if (value === undefined) return undefined;
      filled.push(value);
    }
  }
  return filled.join('/') || undefined; // a topic must not be empty [MQTT-4.7.3-1]
}
