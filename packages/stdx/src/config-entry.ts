// Tokenizes one-line configuration entries: access rules, streams, storage rules, rewrites, automatic subscriptions and
// bridge routes. An entry consists of space-separated words followed by one or two topics.
//
//   - Almost any text is a valid topic, so a misplaced word or typographic character would silently become part of the
//     topic. An unquoted topic that looks like such a mistake is used literally, with a warning.
//   - A quoted topic is used verbatim. Access rules quote with "…" or '…'.
//   - In other entries, quotes can be part of a topic, because existing configurations must keep their meaning. There,
//     `"a b"` is a topic of five characters. Quotes therefore delimit a topic only if the line is otherwise invalid, as
//     with `"a b/#"`. The form `#"a b"`, with JSON escapes, is always a quoted topic. It is no valid topic or filter,
//     so it changes the meaning of no entry.

import { oddCharacterIn } from './lookalike-characters.js';

/** Receives a warning about an entry that is in effect but may not mean what its author intended. */
export type Warn = (warning: string) => void;

/** `plain`: "…" and '…'. `marked`: #"…" as well. */
export type Quoting = 'none' | 'plain' | 'marked';

export interface EntrySyntax<Value extends object> {
  /** The name of the entry type in messages, such as `access rule`. */
  readonly name: string;
  /** By default, quotes delimit a topic only if the line is otherwise invalid. */
  readonly quoting?: 'plain';
  /** A sticky regular expression for the word separator. Default: spaces. */
  readonly separator?: RegExp;
  /** Returns the value, or an error message if the line is invalid. */
  readonly parse: (tokens: EntryTokens) => Value | string;
}

type ParsedEntry<Value> =
  | { readonly kind: 'valid'; readonly value: Value; readonly ambiguity: string | undefined }
  | { readonly kind: 'invalid'; readonly message: string };

export function parseEntry<Value extends object>(line: string, syntax: EntrySyntax<Value>): ParsedEntry<Value> {
  let why = '';
  for (const quoting of syntax.quoting === 'plain' ? (['plain'] as const) : (['none', 'marked'] as const)) {
    const tokens = new EntryTokens(line, quoting, syntax);
    const value = syntax.parse(tokens);
    if (typeof value !== 'string') return { kind: 'valid', value, ambiguity: tokens.ambiguity };
    why = value;
  }
  const odd = oddCharacterIn(line.trim());
  return { kind: 'invalid', message: invalidEntry(syntax.name, line, odd ? `${why}. The line contains ${odd}` : why) };
}

/** Parses a configuration entry. Returns an error message if the entry is invalid. */
export function readEntry<Value extends object>(line: string, syntax: EntrySyntax<Value>, warn?: Warn): Value | string {
  const parsed = parseEntry(line, syntax);
  if (parsed.kind === 'invalid') return parsed.message;
  if (parsed.ambiguity !== undefined) warn?.(ambiguousEntry(syntax.name, line, parsed.ambiguity));
  return parsed.value;
}

export const invalidEntry = (name: string, line: string, why: string): string =>
  `the ${name} ${JSON.stringify(line)} cannot be read: ${why}`;

export const ambiguousEntry = (name: string, line: string, why: string): string =>
  `the ${name} ${JSON.stringify(line)} is ambiguous, and is taken literally: ${why}`;

const SPACES = / +/y;
const ARROW = ' -> ';
const PLAIN_QUOTED = /^(?:"[^"]*"|'[^']*')/;
const MARKED_QUOTED = /^#"(?:[^"\\]|\\.)*"/;

export class EntryTokens {
  /** The text that has not been consumed yet. */
  rest: string;
  /** The first reason why the entry may be a mistake. */
  ambiguity: string | undefined;
  readonly #quoting: Quoting;
  readonly #advised: 'plain' | 'marked';
  readonly #separator: RegExp;

  constructor(line: string, quoting: Quoting, syntax: Pick<EntrySyntax<object>, 'quoting' | 'separator'>) {
    this.rest = line.trim();
    this.#quoting = quoting;
    this.#advised = syntax.quoting ?? 'marked';
    this.#separator = syntax.separator ?? SPACES;
  }

  /**
   * Consumes the next word if it matches `pattern` and is not the last word. `pattern` must start with `^`. Returns the
   * capture groups.
   */
  word(pattern: RegExp): readonly (string | undefined)[] | undefined {
    const match = pattern.exec(this.rest);
    if (match === null) return undefined;
    this.#separator.lastIndex = match[0].length;
    if (!this.#separator.test(this.rest)) return undefined;
    this.rest = this.rest.slice(this.#separator.lastIndex);
    return match.slice(1);
  }

  /** Consumes options in any order. `pattern` must capture the option's name and value. */
  options(pattern: RegExp): ReadonlyMap<string, string> {
    const options = new Map<string, string>();
    for (let option = this.word(pattern); option !== undefined; option = this.word(pattern)) {
      const [name = '', value = ''] = option;
      if (options.has(name)) this.suspect(`${name} is given twice, and the last one counts`);
      options.set(name, value);
    }
    return options;
  }

  /** Consumes a symbol that need not be followed by a space. */
  sign(sign: string): boolean {
    if (!this.rest.startsWith(sign)) return false;
    this.rest = this.rest.slice(sign.length).trimStart();
    return true;
  }

  /** Consumes the rest of the line as a topic filter. */
  filter(): string {
    return this.#topic(this.rest, FILTER_MISTAKES);
  }

  /** Consumes the rest of the line as a topic or a filter with placeholders. */
  template(): string {
    return this.#topic(this.rest, MISTAKES);
  }

  /** Consumes a topic filter and the arrow after it. Returns undefined if there is no arrow. */
  filterBeforeArrow(): string | undefined {
    const { rest } = this;
    const arrow = rest.indexOf(ARROW, this.#quotedAtStart(rest)?.length);
    if (arrow < 0) return undefined;
    const filter = this.#topic(rest.slice(0, arrow).trimEnd(), FILTER_MISTAKES);
    this.rest = rest.slice(arrow + ARROW.length).trimStart();
    return filter;
  }

  /** Whether the rest of the line is one quoted topic. */
  get isQuoted(): boolean {
    return this.#quotedAtStart(this.rest) === this.rest;
  }

  suspect(why: string): void {
    this.ambiguity ??= why;
  }

  #quotedAtStart(text: string): string | undefined {
    if (this.#quoting === 'none') return undefined;
    return (PLAIN_QUOTED.exec(text) ?? (this.#quoting === 'marked' ? MARKED_QUOTED.exec(text) : null))?.[0];
  }

  #topic(text: string, mistakes: readonly RegExp[]): string {
    this.rest = '';
    if (this.#quotedAtStart(text) === text) return unquote(text);
    const mistake = mistakeIn(text, mistakes);
    if (mistake === undefined) return text;
    const literally = `If exactly this topic is meant, quote it inside the entry: ${inQuotes(text, this.#advised)}`;
    if (PLAIN_QUOTED.exec(text)?.[0] === text)
      this.suspect(`the quotes are part of the topic. Write ${quoteTopic(unquote(text))} for the topic without them`);
    else this.suspect(`the topic ${JSON.stringify(text)} contains ${mistake}. ${literally}`);
    return text;
  }
}

function unquote(text: string): string {
  if (!text.startsWith('#')) return text.slice(1, -1);
  try {
    return JSON.parse(text.slice(1));
  } catch {
    return text; // invalid escape; the leading # makes this an invalid topic
  }
}

/** Text that is valid in a topic, but is more likely meant as syntax. quoteTopic() quotes a topic that has any. */
const MISTAKES: readonly RegExp[] = [
  /[-=]>|<-/, // an arrow
  /[,; ]|\([^)]*\||^([^/|]+\/).*\|\1/, // several topics or words
  /^["'`]|["'`]$|^[(<[].*[)>\]]$/, // quotes or brackets around it
  /^(?:topics?|filters?|pattern)[=:]|^(?:mqtt|ws)s?:\/\//i, // a label or an address
  /^\w+=[^/]*$|^[!-]/, // an option or a negation
  // Placeholders and wildcards in another syntax.
  /[$\\]\d|\$\(\d+\)|(?<!\$)\{\d+\}|\$\{[^$}]*$/,
  /%[cu](?![a-z\d])|(?:\$\(?|(?<!\$)[{<]|(?:^|\/):)(?:client(?:_?id)?|user(?:name)?)\b/i,
  /(?<=^|\/)(?:[<{]+[a-z_]+[>}]+|\.\.\.)(?=\/|$)/i,
  /[*>\\]/,
];
/** For a filter without placeholders. */
const FILTER_MISTAKES: readonly RegExp[] = [...MISTAKES, /\$\{/];

/** Describes the first suspicious text in a topic, or returns undefined. */
function mistakeIn(topic: string, mistakes: readonly RegExp[]): string | undefined {
  const text = topic.replace(/^(\$replay\/[^/,]*),acknowledged\//, '$1/');
  const [match] = mistakes.find((pattern) => pattern.test(text))?.exec(text) ?? [];
  const found = oddCharacterIn(text) ?? (match && JSON.stringify(match));
  return found && `${found}, which has no special meaning here (docs/reference/configuration-syntax.md#quote-a-topic)`;
}

function inQuotes(text: string, quoting: 'plain' | 'marked'): string {
  const endsWithWildcard = /^[^"]*[+#]$/.test(text); // with plain quotes it cannot be a literal topic
  if (quoting === 'marked' && !endsWithWildcard) return `#${JSON.stringify(text)}`;
  return text.includes('"') ? `'${text}'` : `"${text}"`;
}

/**
 * Quotes a topic, filter or template if necessary, so that it parses back unchanged and without a warning. `plain` is
 * for access rules, which cannot quote text that contains both kinds of quotes.
 */
export function quoteTopic(topic: string, quoting: 'plain' | 'marked' = 'marked'): string {
  const needsQuotes = /^(?:\w+[=:]|\$(?:delayed|queue)\/)/.test(topic) || mistakeIn(topic, MISTAKES) !== undefined;
  return needsQuotes ? inQuotes(topic, quoting) : topic;
}

/**
 * Checks a filter that is a value of its own, as in a table, a flag or an object, for the same mistakes as in an entry.
 * Returns what is suspicious, as a phrase whose subject is the filter.
 */
export function filterMistake(filter: string, { hasPlaceholders = false } = {}): string | undefined {
  const mistake = mistakeIn(filter, hasPlaceholders ? MISTAKES : FILTER_MISTAKES);
  return mistake && `${JSON.stringify(filter)} is taken literally, but contains ${mistake}`;
}

/** Reads a configured filter. The form `#"…"`, which is no valid filter, states that it is meant literally. */
export function readFilter(
  value: string,
  subject = 'the filter',
  warn?: Warn,
  { hasPlaceholders = false } = {},
): string {
  if (MARKED_QUOTED.exec(value)?.[0] === value) return unquote(value);
  const mistake = warn && filterMistake(value, { hasPlaceholders });
  if (mistake) warn(`${subject} ${mistake}. If exactly this filter is meant, write '${quoteFilter(value)}'`);
  return value;
}

/** Returns the value that readFilter() reads as this filter, without a warning. */
export const quoteFilter = (filter: string): string =>
  filterMistake(filter) === undefined ? filter : `#${JSON.stringify(filter)}`;
