// Turns translated permissions into access rules. If the rule syntax cannot express a permission, an allow is omitted
// and a deny is widened.

import { type AclRule, buildAclRule, withoutShadowed } from '@robustmq/mqtt-broker/access';
import type { Report, Source } from './report.js';

/** The placeholders in the topic of a permission. Mosquitto's files cannot contain U+0000. */
export const CLIENT_ID = '\0c';
export const USERNAME = '\0u';

export interface Permission {
  readonly permission: AclRule['permission'];
  readonly action: AclRule['action'];
  /** Undefined for all clients, and empty for anonymous clients. */
  readonly username: string | undefined;

  readonly topic: string;
  readonly source: Source | undefined;
}

/**
 * In Mosquitto, a topic that starts with $ is matched only by a filter that starts with $. In RobustMQ, `deny #`
 * matches such a topic too. So the rules for $ topics come first.
 */
export const dollarTopicsFirst = (permissions: readonly Permission[]): Permission[] => [
  ...permissions.filter(({ topic }) => topic.startsWith('$')),
  ...permissions.filter(({ topic }) => !topic.startsWith('$')),
];

/** Returns the text of each rule that can apply, in the given order. */
export function ruleLines(permissions: readonly Permission[], report: Report): string[] {
  return withoutShadowed(permissions.flatMap((one) => ruleFor(one, report) ?? [])).map(({ line }) => line);
}

export function isTopicFilter(topic: string): boolean {
  const levels = topic.split('/');
  const isLevel = (level: string, index: number): boolean =>
    !/[+#]/.test(level) || level === '+' || (level === '#' && index === levels.length - 1);
  return topic !== '' && Buffer.byteLength(topic) <= 65_535 && levels.every(isLevel);
}

function ruleFor(given: Permission, report: Report): AclRule | undefined {
  if (given.topic.includes(CLIENT_ID) || given.topic.includes(USERNAME))
    report.add(
      'differs',
      'for a name with /, + or #, or with a leading $, %c and %u allow nothing and deny every value',
      given.source,
    );
  const exact = build(given);
  if (exact !== undefined) return exact;
  const cause = 'an access rule cannot express this name or topic';
  if (given.permission === 'allow') {
    report.add('skipped', `${cause}, so nothing is allowed by it`, given.source);
    return undefined;
  }
  const wide = given.topic.replace(/[^/]+/g, (level) => (/^(?:[\w.-]+|#|\$SYS)$/.test(level) ? level : '+'));
  const everyone = { ...given, username: undefined };
  const rule = build({ ...given, topic: wide }) ?? build(everyone) ?? build({ ...everyone, topic: wide });
  const widened = rule ?? build({ ...everyone, topic: '#' });
  report.add('differs', `${cause}, so more is denied: ${widened?.line}`, given.source);
  return widened;
}

function build({ permission, action, username, topic }: Permission): AclRule | undefined {
  if (topic.includes('${')) return undefined; // it would become a placeholder
  const topicFilter = topic.replaceAll(CLIENT_ID, `\${clientid}`).replaceAll(USERNAME, `\${username}`);
  return buildAclRule({ permission, action, username, topicFilter });
}
