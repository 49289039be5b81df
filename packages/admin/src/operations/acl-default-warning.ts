// With mqtt.acl.default = "deny-with-rules", the first and the last access rule change the decision for all clients.

import type { Config } from '@robustmq/node-runtime';

type Acl = Pick<Config['mqtt']['acl'], 'default' | 'rules'>;

export interface RuleSet {
  readonly name: string;
  readonly rules: readonly string[];
}

/** Returns the decision for a request that no rule matches. */
export function defaultDecision(acl: Acl, stored: readonly RuleSet[]): 'allow' | 'deny' {
  if (acl.default !== 'deny-with-rules') return acl.default;
  return acl.rules.length > 0 || stored.some(({ rules }) => rules.length > 0) ? 'deny' : 'allow';
}

/** Returns a warning if replacing a rule set changes that decision. A set without rules is a removal. */
export function defaultDecisionWarning(acl: Acl, stored: readonly RuleSet[], change: RuleSet): string | undefined {
  const after = defaultDecision(acl, [...stored.filter(({ name }) => name !== change.name), change]);
  if (after === defaultDecision(acl, stored)) return undefined;
  return after === 'deny'
    ? 'the first rule changes the default (mqtt.acl.default): every request that no rule allows is denied, for all clients. To allow the rest, make "allow all #" the last rule'
    : 'removing the last rule changes the default (mqtt.acl.default): every request is allowed, for all clients';
}
