// Finds active access rules that probably do not do what their author intended.

import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { shadowedEntry } from '../protocol/config-entry-parser.js';
import { covers, overlaps } from '../protocol/topic-filter.js';
import { type AclRule, claimsIn, filterFor, type PlainNames, widestOf } from './acl-rule.js';
import type { RuleEntry } from './acl-rule-index.js';
import { compareEntries, RuleTable } from './acl-rule-table.js';
import { isPlainLevel } from './topic-placeholders.js';

const WARNINGS_MAX = 100;
/**
 * Stand-ins for any topic level, client id and user name. No topic contains U+0000, so only a wildcard or a placeholder
 * matches them.
 */
const ANY_LEVEL = '\0';
const ANY_NAMES = { clientid: '\0client', username: '\0user' } as const;

/** Returns up to 100 warnings about rules that are ambiguous or never apply. `rules` must be in evaluation order. */
export function ruleWarnings(rules: readonly AclRule[]): readonly string[] {
  const table = RuleTable.of(rules);
  return [...table.entries()].flatMap((entry) => warningsOf(entry, table)).slice(0, WARNINGS_MAX);
}

/** Like ruleWarnings(), for the warnings that involve the named set, or any stored set. Runs in time slices. */
export function storedRuleWarnings(table: RuleTable, name: string | undefined, clock: Clock): Promise<string[]> {
  const mayInvolve = name === undefined ? () => true : subjectFilter(table.rulesOf(name));
  const isWanted = ({ set }: RuleEntry): boolean => set !== undefined && set === (name ?? set);
  return firstWarnings(table, clock, (entry) => (mayInvolve(entry.rule) ? warningsOf(entry, table, isWanted) : []));
}

/** Explains up to 100 deny rules of the named set that an earlier allow rule defeats. Runs in time slices. */
export async function defeatedDenials(table: RuleTable, name: string, clock: Clock): Promise<string[]> {
  const found: string[] = [];
  await forEachTimeSliced(clock, table.entriesOf(name), (entry) => {
    const defeat = found.length < WARNINGS_MAX ? defeatOf(entry, table) : undefined;
    if (defeat !== undefined) found.push(defeat.message);
  });
  return found;
}

/** The warnings of a broker's rules. After a change, only the rules that it can affect are examined again. */
export class RuleWarningCache {
  readonly #warnings = new WeakMap<RuleEntry, readonly string[]>();

  /** `changed` has the old and new rules of each set that has changed since the last call. Calls must not overlap. */
  refresh(table: RuleTable, changed: readonly AclRule[], clock: Clock): Promise<string[]> {
    const mayBeAffected = subjectFilter(changed);
    return firstWarnings(table, clock, (entry) => {
      if (!mayBeAffected(entry.rule)) return this.#warnings.get(entry) ?? [];
      const warnings = warningsOf(entry, table);
      if (warnings.length > 0) this.#warnings.set(entry, warnings);
      else this.#warnings.delete(entry);
      return warnings;
    });
  }
}

/** Returns a predicate that accepts these rules, and all that they could shadow. */
function subjectFilter(rules: readonly AclRule[]): (rule: AclRule) => boolean {
  const clients = new Set<string | undefined>(rules.flatMap(({ clientId }) => clientId ?? []));
  const users = new Set(rules.filter(({ clientId }) => clientId === undefined).map(({ username }) => username));
  return ({ clientId, username }) => users.has(undefined) || users.has(username) || clients.has(clientId);
}

async function firstWarnings(
  table: RuleTable,
  clock: Clock,
  examine: (entry: RuleEntry) => readonly string[],
): Promise<string[]> {
  let found: (readonly [RuleEntry, string])[] = [];
  const first = () => found.sort(([a], [b]) => compareEntries(a, b)).slice(0, WARNINGS_MAX);
  await forEachTimeSliced(clock, table.entries(), (entry) => {
    for (const warning of examine(entry)) found.push([entry, warning]);
    if (found.length > 2 * WARNINGS_MAX) found = first();
  });
  return first().map(([, warning]) => warning);
}

function warningsOf(entry: RuleEntry, table: RuleTable, isWanted = (_: RuleEntry): boolean => true): string[] {
  const { warning, permission, line } = entry.rule;
  const warnings = warning !== undefined && isWanted(entry) ? [warning] : [];
  const shadows = shadowsOf(entry, table);
  const defeat = defeatOf(entry, table, shadows);
  if (defeat !== undefined)
    return [entry, defeat.by, ...shadows].some(isWanted) ? [...warnings, defeat.message] : warnings;
  const shadow = shadows.find(({ rule }) => rule.permission !== permission) ?? shadows[0];
  if (shadow !== undefined && [entry, ...shadows].some(isWanted))
    warnings.push(shadowedEntry('access rule', line, shadow.rule.line));
  return warnings;
}

/** Finds the earlier allow rule that defeats a stored deny rule, wholly or through a placeholder. */
function defeatOf(
  entry: RuleEntry,
  table: RuleTable,
  knownShadows?: readonly RuleEntry[],
): { readonly by: RuleEntry; readonly message: string } | undefined {
  if (entry.set === undefined || entry.rule.permission !== 'deny') return undefined;
  const shadows = knownShadows ?? shadowsOf(entry, table);
  const whole = shadows.find(({ rule }) => rule.permission === 'allow');
  const by = whole ?? placeholderGrantOf(entry, table, shadows);
  if (by === undefined) return undefined;
  const [denial, grant] = [entry, by].map(({ rule }) => JSON.stringify(rule.line));
  const place = by.set === undefined ? 'mqtt.acl.rules' : `the rule set ${by.set}`;
  const effect = whole
    ? `never applies, because ${grant} in ${place} comes before it and covers all of its topics`
    : `does not apply to the clients to which ${grant} in ${place} allows those topics through a placeholder`;
  const orEarlierSet = by.set === undefined || by.set === entry.set ? '' : ', or in a set whose name sorts before it';
  const remedy = `put the deny rule before that rule in ${place}${orEarlierSet}`;
  return { by, message: `the access rule ${denial} ${effect}. The first match decides: ${remedy}` };
}

/** `shadows` are earlier deny rules that do the entry's work, unless the allow rule precedes them too. */
function placeholderGrantOf(entry: RuleEntry, table: RuleTable, shadows: readonly RuleEntry[]): RuleEntry | undefined {
  const denial = entry.rule;
  const meets = (one: AclRule, other: AclRule) => [other.action, 'all'].includes(one.action) || other.action === 'all';
  return table.find(widestOf(denial), denial, (candidate) => {
    const { rule } = candidate;
    if (rule.permission !== 'allow' || typeof rule.filter === 'string' || !meets(rule, denial)) return false;
    // A rule for one user among those denied is an intended exception.
    if (rule.username !== undefined && rule.username !== denial.username) return false;
    const deciding = shadows.length > 0 ? shadows.filter((shadow) => meets(rule, shadow.rule)) : [entry];
    return deciding.some((one) => compareEntries(candidate, one) < 0) && grantsDenied(candidate, entry);
  });
}

/**
 * Whether a rule with placeholders grants what a later deny rule is meant to take away. A grant that lies within the
 * denial for every client is an exception to it, as `allow all devices/${clientid}/#` is to `deny all devices/#`.
 */
function grantsDenied({ rule: grant, set }: RuleEntry, { rule: denial, set: ownSet }: RuleEntry): boolean {
  const known: Record<string, string | undefined> = { username: denial.username, clientid: denial.clientId };
  const levelsOf = ({ topicFilter }: AclRule): string[] =>
    topicFilter.replace(/\$\{([^}]*)\}/g, (_, name: string) => known[name] ?? ANY_LEVEL).split('/');
  const widest = (levels: string[]): string => levels.map((one) => (one.includes(ANY_LEVEL) ? '+' : one)).join('/');
  const granted = levelsOf(grant);
  const denied = levelsOf(denial);
  if (!overlaps(widest(granted), widest(denied))) return false;
  const named = granted.flatMap((level, at) => {
    const value = denied[at] ?? '+';
    return level.includes(ANY_LEVEL) && !/[+#]/.test(value) && !value.includes(ANY_LEVEL) ? { level, value } : [];
  });
  if (named.length > 0)
    return named.every(({ level, value }) => {
      const parts = level.split(ANY_LEVEL);
      return value.startsWith(parts[0] ?? '') && value.endsWith(parts.at(-1) ?? '');
    });
  const subjectOf = (rule: AclRule) => rule.username ?? rule.clientId;
  if (subjectOf(denial) !== undefined && subjectOf(grant) === undefined && set !== ownSet) return true;
  return covers(widest(granted), widest(denied)) && widest(granted) !== widest(denied);
}

/** Returns the rules that can apply. `rules` must be in evaluation order. */
export function withoutShadowed(rules: readonly AclRule[]): readonly AclRule[] {
  const table = RuleTable.of(rules);
  const applicable = new Set<RuleEntry>();
  for (const entry of table.entriesOf(undefined))
    if (shadowsOf(entry, table, (other) => applicable.has(other)).length === 0) applicable.add(entry);
  return Array.from(applicable, ({ rule }) => rule);
}

/** Returns the earlier rules that completely shadow a rule, one per action. The list is empty if it can apply. */
function shadowsOf(
  entry: RuleEntry,
  table: RuleTable,
  isEarlier = (other: RuleEntry): boolean => compareEntries(other, entry) < 0,
): readonly RuleEntry[] {
  const { rule } = entry;
  const names = { clientid: nameOf(rule.clientId, 'clientid'), username: nameOf(rule.username, 'username') };
  const filterOf = (one: AclRule): string | undefined =>
    typeof one.filter === 'string' ? one.filter : filterFor(one, { ...names, claims: anyClaims(one) });
  const own = filterOf(rule);
  if (own === undefined) return [];
  const sample = own.replace(/[+#]/g, ANY_LEVEL);
  const shadows = (rule.action === 'all' ? ['publish', 'subscribe'] : [rule.action]).map((action) =>
    table.find(sample, rule, (candidate) => {
      const other = candidate.rule;
      if (!isEarlier(candidate) || (other.action !== 'all' && other.action !== action)) return false;
      if (other.username !== undefined && other.username !== rule.username) return false;
      // A final `deny all #` still has an effect: it denies `$` topics, which a wildcard allow rule does not match.
      const isFinal = own === '#' && rule.permission === 'deny' && candidate.set === entry.set;
      if (isFinal && other.permission === 'allow') return false;
      const filter = filterOf(other);
      return filter !== undefined && covers(filter, own);
    }),
  );
  return shadows.every((one) => one !== undefined) ? shadows : [];
}

function nameOf(name: string | undefined, placeholder: keyof typeof ANY_NAMES): string | undefined {
  if (name === undefined) return ANY_NAMES[placeholder];
  return isPlainLevel(name) ? name : undefined;
}

/** Stand-ins for the claims of a rule. A claim cannot contain U+0000, so they start with a noncharacter. */
const anyClaims = (rule: AclRule): PlainNames['claims'] =>
  Object.fromEntries(claimsIn(rule).map((name) => [name, `\uffff${Buffer.from(name).toString('hex')}`]));
