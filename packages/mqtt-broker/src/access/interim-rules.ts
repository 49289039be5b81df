// Computes the access rules that apply between a reload and the restart or confirmation that completes it. A reload can
// change the rules at once, but not the logins that the new rules may depend on, such as a new JWT claim. Until then,
// some verdicts of the new rules are unknown. This file has no side effects.
//
// Invariants:
//   - What the new settings deny for certain is denied at once, and what they allow for certain is allowed at once.
//   - Everything else keeps its verdict. So nothing is granted that both settings deny, or denied that both allow.
//   - A client with a username is judged by its current login, so that no denial has to wait for the new login
//     settings.
//
// A request is checked twice. First, `rules` must allow it: they allow everything that the new settings might allow.
// (For anonymous clients, the entries of `bounds` with `replacesRulesFor` allow more.) Second, one of the other
// `bounds` must allow it: either the old rules, or those new rules whose verdict is already certain.

import { isDeepStrictEqual } from 'node:util';
import { type AclRule, claimsIn, parseConfiguredRule, widenRule } from './acl-rule.js';
import type { AnonymousClients, RuleBound } from './auth-options.js';
import type { ConfiguredRules } from './peer-access.js';

/** Each change before the restart adds a list that requests are checked against. Beyond this, the oldest is dropped. */
const CHANGES_MAX = 32;

/** @internal The parts of the new settings that take effect only after a restart or a confirmation. */
export interface PendingAccess {
  /** The names of the claims that logins do not supply yet. */
  readonly claims: readonly string[];
  /** Whether clients may get other usernames. */
  readonly hasUsernames: boolean;
  /** Whether logins may bring other rules, which can allow what no rule of the server matches. */
  readonly hasLoginRules: boolean;
  /** The users to whom another login or authorizer may deny what the new rules allow. `''` is an anonymous client. */
  readonly restricted: readonly string[] | 'all';
  /** The anonymous clients that a login may identify, and whether it may bring them rules. */
  readonly identified?: { readonly clients: readonly AnonymousClients[]; readonly getRules: boolean };
  /** Whether subscriptions that are only partly readable will be granted, and are not yet. */
  readonly grantsParts?: boolean;
  /** The stricter default for which the new rules were written. */
  readonly default?: ConfiguredRules['default'] | undefined;
}

export interface InterimRules extends ConfiguredRules {
  /** Further rule lists, as described at the top of this file. The first one applied before this change. */
  readonly bounds: readonly RuleBound[];
}

/** @internal `old` may be interim rules too. Returns undefined if the new rules can apply as they are. Errors: INVALID_OPTION. */
export function interimRules(old: RuleBound, next: ConfiguredRules, pending: PendingAccess): InterimRules | undefined {
  const { claims, hasUsernames, hasLoginRules, restricted, identified, grantsParts } = pending;
  if (isDeepStrictEqual(old, next)) return undefined;
  const byDefault = defaultOf(next);
  const finalDefault = defaultOf({ ...next, default: pending.default ?? next.default });
  const isRestricted = restricted === 'all' || restricted.length > 0 || finalDefault !== byDefault;
  if (!isRestricted && claims.length === 0) return undefined;
  const rules = next.rules.map(parseConfiguredRule);
  const claimPlaceholders = placeholdersOf(claims);
  // The rules of the first check: everything that the new settings might allow.
  const possible = {
    rules: favoring('allow', rules, {
      widened: hasUsernames ? [...claimPlaceholders, 'username'] : claimPlaceholders,
      dropped: claimPlaceholders,
    }),
    default: hasLoginRules ? 'allow' : byDefault,
  };
  // What anonymous clients might be allowed once a login identifies them.
  const afterLogin = (identified?.clients ?? []).map((clients) => {
    const unknown = [...placeholdersOf(rules.flatMap(claimsIn)), ...(clients === 'named' ? [] : ['username'])];
    const widened = favoring('allow', rules, { widened: unknown, dropped: unknown });
    return { rules: widened, default: identified?.getRules ? 'allow' : byDefault, replacesRulesFor: clients };
  });
  const areAllVerdictsKnown =
    afterLogin.length === 0 && !grantsParts && isDeepStrictEqual(possible, { rules: next.rules, default: byDefault });
  if (areAllVerdictsKnown && !(isRestricted && (old.bounds || mayGrantMore(old, next)))) return undefined;
  const certainRules = favoring('deny', rules, { widened: claimPlaceholders, dropped: claimPlaceholders });
  const certain = restricted === 'all' ? [] : [{ rules: certainRules, default: finalDefault, except: restricted }];
  const interimAfter = ({ keepsSubscriptions: _, ...previous }: RuleBound): InterimRules => ({
    ...possible,
    bounds: [grantsParts ? { ...previous, keepsSubscriptions: true } : previous, ...certain, ...afterLogin],
  });
  // If `old` already is the result of this same change, no further list is added.
  const repeated = old.bounds?.[0] && interimAfter(old.bounds[0]);
  if (isDeepStrictEqual(repeated, old)) return repeated;
  return interimAfter(changesIn(old) < CHANGES_MAX ? old : withoutOldestChange(old));
}

const placeholdersOf = (claims: readonly string[]): string[] => claims.map((name) => `claim.${name}`);

/**
 * Resolves unknown placeholders in favor of `permission`. In rules with that permission, the `widened` placeholders
 * match anything. Rules with the opposite permission are dropped if they use a `dropped` placeholder.
 */
function favoring(
  permission: AclRule['permission'],
  rules: readonly AclRule[],
  { widened, dropped }: Readonly<Record<'widened' | 'dropped', readonly string[]>>,
): string[] {
  return rules.flatMap((rule) => {
    if (rule.permission === permission) return widenRule(rule, widened);
    return widenRule(rule, dropped) === rule.line ? rule.line : [];
  });
}

/** Counts the changes that are nested in a list: each keeps its predecessor as its first bound. */
const changesIn = ({ bounds: [previous] = [] }: RuleBound): number => (previous ? 1 + changesIn(previous) : 0);

function withoutOldestChange(list: RuleBound): RuleBound {
  const [previous, ...others] = list.bounds ?? [];
  if (previous === undefined) return list;
  return previous.bounds ? { ...list, bounds: [withoutOldestChange(previous), ...others] } : previous;
}

const defaultOf = ({ rules, default: byDefault }: ConfiguredRules): ConfiguredRules['default'] =>
  byDefault === 'deny-with-rules' && rules.length > 0 ? 'deny' : byDefault;

/** Returns false if the new rules only add deny rules and remove allow rules. */
function mayGrantMore(old: ConfiguredRules, next: ConfiguredRules): boolean {
  if (defaultOf(next) !== 'deny' && defaultOf(old) !== 'allow' && defaultOf(next) !== defaultOf(old)) return true;
  const before = old.rules.map(parseConfiguredRule);
  const after = next.rules.map(parseConfiguredRule);
  let at = 0;
  for (const { line, permission } of after) {
    let found = at;
    while (before[found]?.permission === 'allow' && before[found]?.line !== line) found++;
    if (before[found]?.line === line) at = found + 1;
    else if (permission === 'allow') return true;
  }
  return before.slice(at).some(({ permission }) => permission === 'deny');
}
