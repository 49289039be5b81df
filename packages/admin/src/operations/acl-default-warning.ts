// With mqtt.acl.default = "deny-with-rules", the first access rule changes the decision for all clients. Deleting the
// last stored rule does not change it back.

import type { Config } from '@robustmq/node-runtime';

type Acl = Pick<Config['mqtt']['acl'], 'default' | 'rules'>;

/** The rules in the metadata. `deleted`: there were some, and none is left. */
export type StoredRules = 'never' | 'some' | 'deleted';

const TO_ALLOW = 'set mqtt.acl.default = "allow", or make "allow all #" the last rule';

/** Returns the decision for a request that no rule matches. */
export function defaultDecision(acl: Acl, stored: StoredRules): 'allow' | 'deny' {
  if (acl.default !== 'deny-with-rules') return acl.default;
  return acl.rules.length > 0 || stored !== 'never' ? 'deny' : 'allow';
}

/** Returns a warning if a change adds the first rule, or removes the last. */
export function defaultDecisionWarning(acl: Acl, before: StoredRules, after: 'some' | 'none'): string | undefined {
  if (acl.default !== 'deny-with-rules' || acl.rules.length > 0) return undefined;
  if (before === 'never' && after === 'some')
    return `the first rule changes the default (mqtt.acl.default): every request that no rule allows is denied, for all clients, also after this rule is deleted. To allow the rest, ${TO_ALLOW}`;
  if (before === 'some' && after === 'none')
    return `no rule is left, so every request is denied, for all clients. To allow them, ${TO_ALLOW}`;
  return undefined;
}
