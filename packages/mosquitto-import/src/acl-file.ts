// Translates an acl_file. Mosquitto does not evaluate it from top to bottom, but in this order:
//
//   1. the `topic deny` lines of the user, then the user's other `topic` lines,
//   2. the `pattern deny` lines, then the other `pattern` lines. A pattern applies to all clients, wherever it stands.
//
// `topic` lines before the first `user` apply to anonymous clients only.

import { CLIENT_ID, isTopicFilter, type Permission, USERNAME } from './access-rules.js';
import type { MosquittoVersion } from './conversion.js';
import type { Report, Source } from './report.js';

interface AclContext {
  readonly file: string;
  readonly report: Report;
  /** The users that can log in, as far as they are known. */
  readonly usernames: readonly string[];
  /** Mosquitto 2.1 substitutes %c and %u only if they are a whole level. Earlier versions substitute them anywhere. */
  readonly version: MosquittoVersion | undefined;
}

const ACCESS: ReadonlyMap<string, Pick<Permission, 'permission' | 'action'>> = new Map([
  ['read', { permission: 'allow', action: 'subscribe' }],
  ['write', { permission: 'allow', action: 'publish' }],
  ['readwrite', { permission: 'allow', action: 'all' }],
  ['deny', { permission: 'deny', action: 'all' }],
]);

export function translateAclFile(text: string, context: AclContext): Permission[] {
  const { file, report } = context;
  const users = new Map<string, Permission[]>();
  const patterns: Permission[] = [];
  let username = '';
  for (const [index, written] of text.split('\n').entries()) {
    const source = { file, number: index + 1, text: written };
    const [keyword, rest] = splitWord(written);
    if (keyword === '' || keyword.startsWith('#')) continue;
    if (keyword === 'user' && rest !== '') {
      username = rest;
    } else if (keyword === 'topic' || keyword === 'pattern') {
      const entry = parseEntry(written, source, report);
      if (entry === undefined) continue;
      if (keyword === 'pattern') patterns.push({ ...entry, topic: withPlaceholders(entry, context) });
      else
        users
          .set(username, users.get(username) ?? [])
          .get(username)
          ?.push({ ...entry, username });
    } else {
      report.add('errors', 'a line must be "user NAME", "topic [ACCESS] TOPIC" or "pattern [ACCESS] TOPIC"', source);
    }
  }
  // This grants nothing new, because a client chooses its id.
  for (const { permission, topic, source } of patterns)
    if (permission === 'allow' && !topic.includes(CLIENT_ID))
      report.add('differs', 'this pattern also applies to a client whose id contains + or #', source);
  const names = new Set([...context.usernames, ...users.keys()]);
  return [
    ...[...users.values()].flatMap(denyFirst),
    ...[...names].flatMap((name) => patternExceptions(name, patterns, report)),
    ...denyFirst(patterns),
  ];
}

/** Returns the first word and the rest. Only ASCII white space separates, as in Mosquitto. */
function splitWord(text: string): readonly [string, string] {
  const [, word = '', rest = ''] = /^[ \t\r]*([^ \t\r]*)[ \t\r]*(.*[^ \t\r\v\f])?/s.exec(text) ?? [];
  return [word, rest];
}

function parseEntry(line: string, source: Source, report: Report): Permission | undefined {
  const [first, rest] = splitWord(splitWord(line)[1]);
  const [access, topic] = rest === '' ? [ACCESS.get('readwrite'), first] : [ACCESS.get(first), rest];
  if (access === undefined) report.add('errors', 'the access must be read, write, readwrite or deny', source);
  else if (!isTopicFilter(topic))
    report.add('errors', 'the topic is not a valid filter; no comment can follow it', source);
  else if (access.permission === 'allow' && /^ *\w+ +\w+\t/.test(line) && rest !== '')
    report.add('skipped', 'Mosquitto reads this tab as part of a topic: replace it with a space', source);
  else return { ...access, username: undefined, topic, source };
  return undefined;
}

function withPlaceholders({ permission, topic, source }: Permission, { report, version }: AclContext): string {
  const substitute = (text: string): string => text.replaceAll('%c', CLIENT_ID).replaceAll('%u', USERNAME);
  const ofLevels = topic.replace(/(?<=^|\/)%[cu](?=\/|$)/g, substitute);
  if (permission === 'deny' && topic.includes('%u'))
    report.add('differs', 'for an anonymous client, this line denies every value of %u', source);
  if (ofLevels !== substitute(topic) && version === undefined)
    report.askForVersion('Mosquitto 2.0 substitutes %c and %u inside a level, and 2.1 takes them literally', source);
  return version === '2.1' ? ofLevels : substitute(topic);
}

const denyFirst = (permissions: readonly Permission[]): Permission[] => [
  ...permissions.filter(({ permission }) => permission === 'deny'),
  ...permissions.filter(({ permission }) => permission === 'allow'),
];

/**
 * Returns extra deny rules for a user whose name cannot be substituted for %u. Such a name contains `+`, `#` or `/`, or
 * starts with `$`.
 */
function patternExceptions(username: string, patterns: readonly Permission[], report: Report): Permission[] {
  // Mosquitto applies no pattern at all to a user with a wildcard in the name.
  if (/[+#]/.test(username)) {
    const applicable = patterns.filter(({ permission, topic }) => permission === 'allow' && !topic.includes(USERNAME));
    return applicable.map((pattern) => ({ ...pattern, permission: 'deny', username }));
  }
  if (!/^\$|\//.test(username)) return [];
  return patterns.flatMap((pattern) => {
    if (!pattern.topic.includes(USERNAME)) return [];
    if (pattern.permission === 'deny')
      return [{ ...pattern, username, topic: pattern.topic.split(USERNAME).join(username) }];
    report.add('skipped', `%u does not match the user ${username}: add a rule with user= for it`, pattern.source);
    return [];
  });
}
