// Finds active access rules that probably do not do what their author intended.

import { shadowedEntry } from '../protocol/config-entry-parser.js';
import { covers } from '../protocol/topic-filter.js';
import type { AclRule, PlainNames } from './acl-rule.js';
import { AclRuleIndex } from './acl-rule-index.js';
import { isPlainLevel } from './topic-placeholders.js';

const WARNINGS_MAX = 100;
/**
 * Stand-ins for any topic level, client id and user name. No topic contains U+0000, so only a wildcard or a placeholder
 * matches them.
 */
const ANY_LEVEL = '\0';
const ANY_NAMES = { clientid: '\0client', username: '\0user' } as const;

/**
 * Returns up to 100 warnings about rules that are ambiguous or never apply. `rules` must be in evaluation order. If
 * `only` is given, returns just the warnings that involve a rule in `only`.
 */
export function ruleWarnings(rules: readonly AclRule[], only: readonly AclRule[] = rules): readonly string[] {
  const ordered = new AclRuleIndex(rules);
  const wanted = new Set(only);
  const earlier = new Set<AclRule>();
  const warnings: string[] = [];
  for (const rule of rules) {
    if (warnings.length >= WARNINGS_MAX) break;
    if (rule.warning !== undefined && wanted.has(rule)) warnings.push(rule.warning);
    const shadows = shadowsOf(rule, ordered, earlier);
    const shadow = shadows.find(({ permission }) => permission !== rule.permission) ?? shadows[0];
    if (shadow !== undefined && [rule, ...shadows].some((one) => wanted.has(one)))
      warnings.push(shadowedEntry('access rule', rule.line, shadow.line));
    earlier.add(rule);
  }
  return warnings.slice(0, WARNINGS_MAX);
}

/** Returns the rules that can apply. `rules` must be in evaluation order. */
export function withoutShadowed(rules: readonly AclRule[]): readonly AclRule[] {
  const ordered = new AclRuleIndex(rules);
  const applicable = new Set<AclRule>();
  for (const rule of rules) if (shadowsOf(rule, ordered, applicable).length === 0) applicable.add(rule);
  return [...applicable];
}

/** Returns the earlier rules that completely shadow `rule`, one per action. The list is empty if `rule` can apply. */
function shadowsOf(rule: AclRule, ordered: AclRuleIndex, earlier: ReadonlySet<AclRule>): readonly AclRule[] {
  const names = { clientid: nameOf(rule.clientId, 'clientid'), username: nameOf(rule.username, 'username') };
  const own = filterFor(rule, names);
  if (own === undefined) return [];
  const sample = own.replace(/[+#]/g, ANY_LEVEL);
  const shadows = (rule.action === 'all' ? ['publish', 'subscribe'] : [rule.action]).map((action) =>
    ordered.firstOf(sample, rule, (other) => {
      if (!earlier.has(other) || (other.action !== 'all' && other.action !== action)) return undefined;
      if (other.username !== undefined && other.username !== rule.username) return undefined;
      // A final `deny all #` still has an effect: it denies `$` topics, which a wildcard allow rule does not match.
      if (own === '#' && rule.permission === 'deny' && other.permission === 'allow') return undefined;
      const filter = filterFor(other, names);
      return filter !== undefined && covers(filter, own) ? other : undefined;
    }),
  );
  return shadows.every((one) => one !== undefined) ? shadows : [];
}

function nameOf(name: string | undefined, placeholder: keyof PlainNames): string | undefined {
  if (name === undefined) return ANY_NAMES[placeholder];
  return isPlainLevel(name) ? name : undefined;
}

const filterFor = ({ filter }: AclRule, names: PlainNames): string | undefined =>
  typeof filter === 'string' ? filter : filter.for(names);
