// Parses the text form of an access rule:
//
//   <allow|deny> <publish|subscribe|all> [user=NAME] [client=ID] <topic filter>
//
//   allow all devices/${clientid}/#
//   deny  subscribe user=guest plant/secret/#
//
//   deny  all user="living room" secret/#
//
// A name or filter that contains a space must be in double or single quotes. ${clientid} and ${username} are replaced
// with the client's id and user name, and ${claim.NAME} with a claim of its login. user="" selects anonymous clients. It
// is valid only in the configuration, because earlier versions would read such a stored rule as `deny all #`.
//
// A mistyped rule would allow or deny the wrong topics, so a new rule that looks like a mistake is rejected. If such a
// rule is already configured or stored, it stays in effect with a warning. Except for claims, every rule accepted here
// has the same meaning in the previous release, which reads the same metadata during a rolling upgrade.

import { assert } from '@robustmq/stdx/assert';
import { oddCharacterIn } from '@robustmq/stdx/lookalike-characters';
import {
  ambiguousEntry,
  type EntrySyntax,
  invalidEntry,
  parseEntry,
  quoteTopic,
} from '../protocol/config-entry-parser.js';
import { MqttError } from '../protocol/errors.js';
import { parseTopicFilter } from '../protocol/topic-filter.js';
import { isPlainClaim } from './topic-placeholders.js';

export interface AclRule {
  readonly line: string;
  readonly permission: 'allow' | 'deny';
  readonly action: 'publish' | 'subscribe' | 'all';
  /** Undefined if the rule applies to all clients, including anonymous ones. Empty for anonymous clients only. */
  readonly username: string | undefined;
  readonly clientId: string | undefined;
  /** The filter as written, including placeholders. */
  readonly topicFilter: string;
  /** @internal A string if the filter has no placeholders, otherwise a per-client template. */
  readonly filter: string | OwnFilter;
  /** A warning that explains why the rule may not mean what its author intended. */
  readonly warning: string | undefined;
}

interface OwnFilter {
  /** Returns the filter for a client, or undefined if the rule does not apply to that client. */
  for(names: PlainNames): string | undefined;
  /** The filter with wildcards for its placeholders. It covers the filters of all clients. */
  readonly widest: string;
}

const CLAIM = 'claim.';
const TOPIC_LIMITS = { bytesMax: 65_535, levelsMax: 65_535 };

/** Parses a new rule and rejects it if it is ambiguous. Errors: INVALID_OPTION, with the line and the reason. */
export function parseAclRule(line: string): AclRule {
  const { rule, ambiguity } = parseForMetadata(line);
  if (ambiguity !== undefined) throw wrong(line, ambiguity);
  return rule;
}

/**
 * Parses a rule from the configuration. An ambiguous rule gets a warning, and stays in effect. Errors:
 * INVALID_OPTION.
 */
export function parseConfiguredRule(line: string): AclRule {
  const { rule, ambiguity, slip } = parse(line);
  if (slip !== undefined) throw wrong(line, ambiguity ?? slip);
  return rule;
}

/** Parses a rule from the metadata, even an ambiguous one. Errors: INVALID_OPTION. */
export const parseStoredRule = (line: string): AclRule => parseForMetadata(line).rule;

function parseForMetadata(line: string): ReturnType<typeof parse> {
  const parsed = parse(line);
  if (parsed.rule.username === '') throw wrong(line, 'user="", for anonymous clients, is valid only in mqtt.acl.rules');
  return parsed;
}

/** Returns whether a rule applies to a user, or to an anonymous client if `username` is undefined. */
export const appliesToUser = (ofRule: AclRule['username'], username: string | undefined): boolean =>
  ofRule === undefined || ofRule === (username ?? '');

/** Returns the text of a rule that gives one client access to one topic. Without `username`, any user can take that id. */
export function allowRuleFor(clientId: string, action: AclRule['action'], topic: string, username?: string): string {
  const user = username ? ` user=${quoteName(username)}` : '';
  return `allow ${action}${user} client=${quoteName(clientId)} ${quoteTopic(topic, 'plain')}`;
}

export function quoteName(name: string): string {
  const quote = name.includes('"') ? "'" : '"';
  return /^[\w.:@/-]+(?<!:)$/.test(name) ? name : quote + name + quote;
}

function parse(line: string) {
  const parsed = parseEntry(line, RULE);
  if (parsed.kind === 'invalid') throw new MqttError('INVALID_OPTION', parsed.message);
  const { ambiguity, value } = parsed;
  const { slip, ...fields } = value;
  const rule: AclRule = { line, ...fields, warning: ambiguity && ambiguousEntry(RULE.name, line, ambiguity) };
  return { rule, ambiguity, slip };
}

/** The fields of a rule, with their quotes still in place. */
interface WrittenRule {
  readonly permission: string;
  readonly action: string;
  readonly user: string | undefined;
  readonly client: string | undefined;
  readonly filter: string;
}

type RuleFields = Omit<AclRule, 'line' | 'warning'>;

const RULE: EntrySyntax<RuleFields & { readonly slip: string | undefined }> = {
  name: 'access rule',
  quoting: 'plain',
  parse(tokens) {
    const [permission] = tokens.word(/^(allow|deny)/) ?? [];
    const [action] = tokens.word(/^(publish|subscribe|all)/) ?? [];
    const [user] = tokens.word(/^user=("[^"]*"|'[^']*'|[^\s"']\S*)/) ?? [];
    const [client] = tokens.word(/^client=("[^"]+"|'[^']+'|[^\s"']\S*)/) ?? [];
    if (permission === undefined || action === undefined || !/^(?!user=|client=)\S.*$/.test(tokens.rest))
      return 'a rule is "allow|deny publish|subscribe|all [user=NAME] [client=ID] <topic filter>", with quotes around names that contain a space';
    const written = { permission, action, user, client, filter: tokens.rest };
    const slip = findTypo(written);
    const ambiguity = signInName('user', user) ?? signInName('client', client) ?? slip;
    if (ambiguity !== undefined) tokens.suspect(ambiguity);
    const fields = fieldsOf(written, tokens.template());
    return typeof fields === 'string' ? fields : { ...fields, slip };
  },
};

const QUOTED = /^(?:"([^"]*)"|'([^']*)')$/;

function unquoted(text: string): string {
  const [, double, single] = QUOTED.exec(text) ?? [];
  return double ?? single ?? text;
}

/** Patterns that authors mistakenly write where a single name belongs. Each comes with advice. */
const NOT_A_PLAIN_NAME: readonly (readonly [RegExp, string])[] = [
  [/[*?]/, 'names cannot contain wildcards: write a rule for each name'],
  [/,/, 'a rule applies to one name: write a rule for each name'],
  [/\$\{|^%[cu]$/, 'placeholders are only valid in topics: omit the name'],
];

/** Punctuation, a negation, or a placeholder such as `<name>` or `$username`. */
const STRAY_SIGN = /["'`;:]$|^[`=!]|^[<[{]+[a-z_]+[>\]}]+$|^\$(?:client|user)/i;

/** Returns why an unquoted name may be a mistake, or undefined. */
function signInName(key: 'user' | 'client', name: string | undefined): string | undefined {
  if (name === undefined || QUOTED.test(name)) return undefined;
  const sign = oddCharacterIn(name) ?? (STRAY_SIGN.test(name) ? 'a stray character at its start or end' : undefined);
  const exactly = `${key}="${name}" for exactly this name`;
  if (sign !== undefined) return `the name ${name} contains ${sign}. Correct it, or write ${exactly}`;
  const more = NOT_A_PLAIN_NAME.find(([pattern]) => pattern.test(name));
  return more && `${more[1]}, or ${exactly}`;
}

/** Finds the mistakes that are rejected even in configured rules. */
function findTypo({ permission, user, client, filter }: WrittenRule): string | undefined {
  const name = client ?? user;
  const key = client === undefined ? 'user' : 'client';
  const [first = ''] = filter.split('/', 1);
  if (name !== undefined && !QUOTED.test(name)) {
    if (/%20|\\$/.test(name)) return `a name with a space must be quoted, such as ${key}="living room"`;
    if (NOT_A_PLAIN_NAME.some(([pattern]) => pattern.test(name))) return signInName(key, name);
    if (/\s/.test(first) && !QUOTED.test(filter)) {
      const [more = ''] = first.split(/\s/, 1);
      return (
        `the end of the name is ambiguous. Write ${key}="${name} ${more}" for a name with a space, ` +
        `or ${key}="${name}" for ${name} and a topic with a space`
      );
    }
  }
  if (QUOTED.test(filter)) return undefined;
  if (/^(?:user|client)(?:name|_?id)?\s*[=:]/i.test(filter))
    return 'write the subject as user=NAME or client=ID, without spaces around the =';
  if (/(?:^|\/)%[cu](?:\/|$)/.test(filter)) return `%c and %u of Mosquitto are written \${clientid} and \${username}`;
  if (/(?:^|\/)\*+(?:\/|$)/.test(filter))
    return `* is not a wildcard: + matches one level, and # all levels below. A quoted * is literal`;
  // `allow publish $delayed/#` has no effect, but is accepted because existing configurations contain it.
  const [prefix] = /^\$(?:delayed|queue)\//.exec(filter) ?? [];
  if (prefix !== undefined && permission === 'deny') return `rules apply to the topic after ${prefix}…: omit ${prefix}`;
  return undefined;
}

function fieldsOf({ permission, action, user, client }: WrittenRule, filter: string): RuleFields | string {
  const parts = partsOf(filter);
  for (const { placeholder } of parts) {
    if (placeholder !== undefined && !/^(?:clientid|username|claim\..+)$/.test(placeholder))
      return `\${${placeholder}} is neither \${clientid} nor \${username} nor \${claim.NAME}`;
  }
  const plain = parseTopicFilter(parts.map(({ text }) => text ?? 'x').join(''), TOPIC_LIMITS);
  if (plain.kind === 'invalid') return plain.why;
  if (plain.kind !== 'plain') return 'rules are written without $share/ and $exclusive/';
  const verdict = permission === 'allow' ? 'allow' : 'deny';
  return {
    permission: verdict,
    action: action === 'publish' || action === 'subscribe' ? action : 'all',
    username: user && unquoted(user),
    clientId: client && unquoted(client),
    topicFilter: filter,
    filter: parts.length === 1 ? filter : ownFilter(filter, verdict),
  };
}

function wrong(line: string, why: string): MqttError {
  return new MqttError('INVALID_OPTION', invalidEntry(RULE.name, line, why));
}

type Part =
  | { readonly text: string; readonly placeholder?: never }
  | { readonly text?: never; readonly placeholder: string };

/** Splits a filter at its placeholders. */
function partsOf(filter: string): readonly Part[] {
  const parts: Part[] = [];
  let at = 0;
  for (let start = filter.indexOf('${'); start >= 0; start = filter.indexOf('${', at)) {
    const end = filter.indexOf('}', start);
    if (end < 0) break;
    parts.push({ text: filter.slice(at, start) }, { placeholder: filter.slice(start + 2, end) });
    at = end + 1;
  }
  parts.push({ text: filter.slice(at) });
  assert(parts.length % 2 === 1, 'literal text must surround each placeholder');
  return parts;
}

/** A client's placeholder values. A value is undefined if the name cannot be used in a topic level. */
export interface PlainNames {
  readonly clientid: string | undefined;
  readonly username: string | undefined;
  /** The claims of the login as they were given, including unusable ones. */
  readonly claims?: Readonly<Record<string, string | null>> | undefined;
  /** The values of the claims that are lists. */
  readonly lists?: Readonly<Record<string, readonly (string | null)[]>> | undefined;
}

/** Returns the rule's filter for a client, or undefined if the rule does not apply to that client. */
export const filterFor = ({ filter }: AclRule, names: PlainNames): string | undefined =>
  typeof filter === 'string' ? filter : filter.for(names);

/** Like filterFor(), with one filter for each combination of the values of list claims. */
export function filtersFor(rule: AclRule, names: PlainNames): string[] {
  let variants = [names];
  for (const [name, values] of Object.entries(names.lists ?? {}))
    if (rule.topicFilter.includes(`\${${CLAIM}${name}}`))
      variants = variants.flatMap((one) =>
        values.map((value) => ({ ...one, claims: { ...one.claims, [name]: value } })),
      );
  return variants.flatMap((one) => filterFor(rule, one) ?? []);
}

export const widestOf = ({ filter }: AclRule): string => (typeof filter === 'string' ? filter : filter.widest);

/** Returns the rule's filter with `+` for each level that has a claim, or the user name if that is unknown. */
export function filterForAnyLogin(
  { topicFilter }: AclRule,
  names: PlainNames,
  isNameKnown: boolean,
): string | undefined {
  const isUnknown = (part: Part): boolean =>
    claimOf(part) !== undefined || (part.placeholder === 'username' && !isNameKnown);
  const levels = levelsOf(topicFilter).map((level) => (level.some(isUnknown) ? '+' : fill(level, names)));
  return levels.includes(undefined) ? undefined : levels.join('/');
}

/** Returns the names of the claims that a rule uses. */
export const claimsIn = ({ topicFilter }: AclRule): string[] =>
  partsOf(topicFilter).flatMap((part) => claimOf(part) ?? []);

const claimOf = ({ placeholder }: Part): string | undefined =>
  placeholder?.startsWith(CLAIM) ? placeholder.slice(CLAIM.length) : undefined;

/**
 * Builds the per-client filter of a rule. Clients choose their own names, so a name must never expand beyond one level.
 * A name is unusable if it is missing or empty, contains `/`, `+` or `#`, or starts with `$`. An unusable name matches
 * nothing in an allow rule and any level in a deny rule. If a claim contains `/`, a deny rule matches all further levels.
 */
function ownFilter(topicFilter: string, permission: AclRule['permission']): OwnFilter {
  const levels = levelsOf(topicFilter);
  const ownOf = (names: PlainNames): string | undefined => {
    let filter = '';
    for (const level of levels) {
      const text = fill(level, names);
      if (text === undefined && permission === 'allow') return undefined;
      if (text === undefined && level.some((part) => claimValue(part, names)?.includes('/'))) return `${filter}#`;
      filter += `${text ?? '+'}/`;
    }
    return filter.slice(0, -1);
  };
  const widest = levels.map((level) => (level.length === 1 ? level[0]?.text : '+'));
  const firstClaim = permission === 'deny' ? levels.findIndex((level) => level.some(claimOf)) : -1;
  return { for: ownOf, widest: (firstClaim < 0 ? widest : [...widest.slice(0, firstClaim), '#']).join('/') };
}

/** Splits a filter into levels. A slash in the name of a claim, which may be a URL, separates nothing. */
function levelsOf(topicFilter: string): readonly (readonly Part[])[] {
  const levels: Part[][] = [[]];
  for (const part of partsOf(topicFilter)) {
    const [first = part, ...rest] = part.text?.split('/').map((text) => ({ text })) ?? [];
    levels.at(-1)?.push(first);
    for (const next of rest) levels.push([next]);
  }
  return levels;
}

function claimValue(part: Part, { claims }: PlainNames): string | undefined {
  const name = claimOf(part);
  const value = name === undefined ? undefined : claims?.[name];
  return typeof value === 'string' ? value : undefined;
}

function placeholderValue(part: Part, names: PlainNames): string | undefined {
  if (part.placeholder === 'clientid' || part.placeholder === 'username') return names[part.placeholder];
  const value = claimValue(part, names);
  return isPlainClaim(value) ? value : undefined;
}

function fill(parts: readonly Part[], names: PlainNames): string | undefined {
  let level = '';
  for (const part of parts) {
    const value = part.text ?? placeholderValue(part, names);
    if (value === undefined) return undefined;
    level += value;
  }
  return level;
}

export const DENY_ALL: AclRule = parseAclRule('deny all #');
