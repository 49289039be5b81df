// The access rules of a broker whose new rules rely on logins or authorizers that await a restart. Pure.
//
// Invariants:
//   - What the new settings deny for certain is denied at once, and what they allow for certain is allowed at once.
//   - Everything else keeps its verdict. So nothing is granted that both settings deny, or denied that both allow.
//
// `rules` allow all that the new settings may allow. One of the `bounds` must agree: the old rules, or those of the new
// rules that are certain.

import { isDeepStrictEqual } from 'node:util';
import { MqttError } from '../protocol/errors.js';
import { type AclRule, parseConfiguredRule, widenRule } from './acl-rule.js';
import type { RuleBound } from './auth-options.js';
import type { ConfiguredRules } from './peer-access.js';

/** Each change before the restart adds a list that requests are checked against. */
const CHANGES_MAX = 32;

/** @internal What the broker learns only at its restart. */
export interface PendingAccess {
  readonly claims: readonly string[];
  /** Whether clients may get other usernames. */
  readonly hasUsernames: boolean;
  /** Whether logins may bring other rules, which can allow what no rule of the server matches. */
  readonly hasLoginRules: boolean;
  /** The users to whom another login or authorizer may deny what the new rules allow. `''` is an anonymous client. */
  readonly restricted: readonly string[] | 'all';
}

export interface InterimRules extends ConfiguredRules {
  readonly bounds: readonly RuleBound[];
}

/** @internal `old` may be interim rules too. Returns undefined if the new rules can apply as they are. Errors: INVALID_OPTION. */
export function interimRules(old: RuleBound, next: ConfiguredRules, pending: PendingAccess): InterimRules | undefined {
  const { claims, hasUsernames, hasLoginRules, restricted } = pending;
  const isRestricted = restricted === 'all' || restricted.length > 0;
  if (isDeepStrictEqual(old, next) || (!isRestricted && claims.length === 0)) return undefined;
  const rules = next.rules.map(parseConfiguredRule);
  const ofClaims = claims.map((name) => `claim.${name}`);
  /** Widens the rules with this permission, and drops the others if they have a pending claim. */
  const favoring = (permission: AclRule['permission'], unknown: readonly string[]): string[] =>
    rules.flatMap((rule) => {
      if (rule.permission === permission) return widenRule(rule, unknown);
      return widenRule(rule, ofClaims) === rule.line ? rule.line : [];
    });
  const byDefault = defaultOf(next);
  const possible = {
    rules: favoring('allow', hasUsernames ? [...ofClaims, 'username'] : ofClaims),
    default: hasLoginRules ? 'allow' : byDefault,
  };
  const isKnown = isDeepStrictEqual(possible, { rules: next.rules, default: byDefault });
  if (isKnown && !(isRestricted && (old.bounds || mayGrantMore(old, next)))) return undefined;
  const certain =
    restricted === 'all' ? [] : [{ rules: favoring('deny', ofClaims), default: byDefault, except: restricted }];
  const after = (previous: RuleBound): InterimRules => ({ ...possible, bounds: [previous, ...certain] });
  const repeated = old.bounds?.[0] && after(old.bounds[0]);
  if (isDeepStrictEqual(repeated, old)) return repeated;
  if (changesIn(old) >= CHANGES_MAX)
    throw new MqttError(
      'INVALID_OPTION',
      `${CHANGES_MAX} changes of the access rules await a restart: restart this broker first`,
    );
  return after(old);
}

const changesIn = ({ bounds: [previous] = [] }: RuleBound): number => (previous ? 1 + changesIn(previous) : 0);

const defaultOf = ({ rules, default: byDefault }: ConfiguredRules): ConfiguredRules['default'] =>
  byDefault === 'deny-with-rules' && rules.length > 0 ? 'deny' : byDefault;

/** Returns false if the new rules only add deny rules and remove allow rules. */
function mayGrantMore(old: ConfiguredRules, next: ConfiguredRules): boolean {
  if (defaultOf(next) !== 'deny' && defaultOf(old) !== 'allow' && defaultOf(next) !== defaultOf(old)) return true;
  const [before, after] = [old.rules.map(parseConfiguredRule), next.rules.map(parseConfiguredRule)];
  let at = 0;
  for (const { line, permission } of after) {
    let found = at;
    while (before[found]?.permission === 'allow' && before[found]?.line !== line) found++;
    if (before[found]?.line === line) at = found + 1;
    else if (permission === 'allow') return true;
  }
  return before.slice(at).some(({ permission }) => permission === 'deny');
}
