import { quoteTopic } from '../protocol/config-entry-parser.js';
import { Acl } from './acl.js';
import { type AclRule, parseConfiguredRule } from './acl-rule.js';
import { OFFLINE_CLIENT } from './authorizer.js';

export type RuleFields = Pick<AclRule, 'permission' | 'action' | 'username' | 'topicFilter'>;

/**
 * Builds a rule for the configuration. Returns undefined if the syntax cannot express it. The text is parsed back, so a
 * name or topic can never change the meaning of the rule.
 */
export function buildAclRule(fields: RuleFields): AclRule | undefined {
  const { permission, action, username, topicFilter } = fields;
  const start = `${permission} ${action} ${userField(username)}`;
  for (const filter of [quoteTopic(topicFilter, 'plain'), `"${topicFilter}"`, topicFilter]) {
    try {
      const rule = parseConfiguredRule(start + filter);
      const isSame = rule.username === username && rule.clientId === undefined && rule.topicFilter === topicFilter;
      if (isSame && rule.warning === undefined) return rule;
    } catch {
      // The next way of quoting the filter may be valid.
    }
  }
  return undefined;
}

/** Returns whether configured rules let a client publish on a topic. If no rule matches, they do not. */
export function publishPermission(
  rules: readonly string[],
): (client: { readonly clientId: string; readonly username: string | undefined }, topicName: string) => boolean {
  const acl = new Acl(rules.map(parseConfiguredRule), { default: 'deny' });
  return ({ clientId, username }, topicName) =>
    acl.mayPublish({ ...OFFLINE_CLIENT, clientId, username }, topicName) === 'allow';
}

function userField(name: string | undefined): string {
  if (name === undefined) return '';
  const isBare = /^[\w.:@/-]+(?<!:)$/.test(name) || (name.includes('"') && name.includes("'"));
  const quote = name.includes('"') ? "'" : '"';
  return `user=${isBare ? name : quote + name + quote} `;
}
