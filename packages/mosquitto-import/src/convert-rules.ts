// Writes the access rules. Mosquitto can have a rule set per listener, but the rules of RobustMQ depend only on the
// user. So each user, and the anonymous clients, get the rule set of the listeners where they can connect. If those
// differ, the first one with rules applies, and a listener with other rules stays closed.

import { plural } from '@robustmq/stdx/internal/wording';
import { dollarTopicsFirst, type Permission, ruleLines, USERNAME } from './access-rules.js';
import type { Conversion } from './conversion.js';
import type { DynamicAccess } from './dynamic-security.js';
import type { Candidate } from './listener-policy.js';
import type { Report } from './report.js';
import type { User } from './users.js';

export interface RuleSet {
  /** In evaluation order. */
  readonly permissions: readonly Permission[];
  readonly dynamic?: DynamicAccess;
}

export interface ListenerAccess {
  readonly listener: Candidate;
  /** Undefined if the listener checks no passwords. */
  readonly users: readonly User[] | undefined;
  /** Undefined if the listener allows everything. */
  readonly rules: RuleSet | undefined;
}

const ANONYMOUS = '';

interface Assignment {
  readonly served: readonly ListenerAccess[];
  /** The listener whose rules apply to a user name, or to ANONYMOUS. */
  readonly byName: ReadonlyMap<string, ListenerAccess>;
  /** The listener whose rules apply to all other names. */
  readonly general: ListenerAccess | undefined;
}

const everything = (permission: Permission['permission'], username?: string): Permission[] =>
  ['$SYS/#', '#'].map((topic) => ({ permission, action: 'all', username, topic, source: undefined }));

/** Returns the listeners that can be opened, in the given order. */
export function convertRules(all: readonly ListenerAccess[], conversion: Conversion): readonly ListenerAccess[] {
  const { settings, report } = conversion;
  const { served, byName, general } = assignRules(all, report);
  const exceptions = new Map([...byName].filter(([, { rules }]) => rules !== general?.rules));
  if (general?.rules === undefined && exceptions.size === 0) return served;

  const isGeneral = ({ username }: Permission): boolean =>
    username === undefined || (!exceptions.has(username) && (username !== ANONYMOUS || byName.has(ANONYMOUS)));
  const permissions = (general?.rules?.permissions ?? everything('allow')).filter(isGeneral);
  const needsDenial = permissions.some(({ permission, username }) => permission === 'allow' && username === undefined);
  const own = [...exceptions].flatMap(([username, { rules }]) => [
    ...dollarTopicsFirst(permissionsOf(username, rules)),
    ...(needsDenial ? everything('deny', username) : []),
  ]);
  const lines = ruleLines([...own, ...dollarTopicsFirst(permissions)], report);
  settings.set('mqtt.acl.default', 'deny');
  settings.set('mqtt.acl.rules', lines);
  report.add('imported', plural(lines.length, 'access rule'));
  // An imported session has no owner, and Mosquitto accepts subscriptions that its user may not read. The default
  // would refuse that user, and also one whose client id dynamic security assigns to another.
  settings.set('mqtt.auth.session_takeover', 'any');
  report.add(
    'imported',
    'as in Mosquitto, any user can end a session by taking its client id. Once each client has reconnected, remove mqtt.auth.session_takeover',
  );
  report.add('differs', 'a client that may not publish to its will topic is refused; Mosquitto only drops the will');
  for (const access of served) reportDifferences(access, report);

  const dynamic = general?.rules?.dynamic;
  if (dynamic === undefined) return served;
  const shares = [...exceptions.keys()].flatMap((username) => permissionsOf(username, undefined).slice(-1));
  settings.set('mqtt.acl.subscriptions', dynamic.subscriptions);
  settings.set('mqtt.acl.share_rules', ruleLines([...shares, ...dynamic.shares.filter(isGeneral)], report));
  for (const [username, id] of dynamic.clientIds) settings.table('mqtt.auth.client_ids').values.set(username, id);
  const partly = dynamic.subscriptions === 'whole' ? 'is rejected' : 'delivers only the readable topics';
  report.add('differs', `a subscription that is partly readable ${partly} (mqtt.acl.subscriptions)`);
  return served;
}

function permissionsOf(username: string, rules: RuleSet | undefined): Permission[] {
  return (rules?.permissions ?? everything('allow'))
    .filter((one) => (one.username ?? username) === username)
    .map((one) => ({ ...one, username }));
}

function assignRules(all: readonly ListenerAccess[], report: Report): Assignment {
  const byName = new Map<string, ListenerAccess>();
  /** The listener that accepts names which are not known in advance. */
  let anyName: ListenerAccess | undefined;
  const ownerOf = (name: string) => byName.get(name) ?? (name === ANONYMOUS ? undefined : anyName);
  const userOwners = () => [...byName].flatMap(([name, owner]) => (name === ANONYMOUS ? [] : owner));
  const closed = new Set<ListenerAccess>();
  for (const access of all.toSorted((a, b) => Number(!a.rules) - Number(!b.rules))) {
    const { listener, users = [], rules } = access;
    const { port, line, usesIdentity, policy } = listener;
    const names = [
      ...users.map(({ username }) => username),
      ...(policy.allowsAnonymous && !usesIdentity ? [ANONYMOUS] : []),
    ];
    // Dynamic security also has settings that apply to all users.
    const hasAnyName = usesIdentity || rules?.dynamic !== undefined;
    const owners = new Set([...names.map(ownerOf), ...(hasAnyName ? [anyName, ...userOwners()] : [])]);
    const rivals = [...owners]
      .flatMap((owner) => (owner && owner.rules !== rules ? owner.listener.port : []))
      .join(', ');
    if (rivals !== '' && rules !== undefined) {
      const reason = `a client has the same access rules on all listeners, and its clients can also use listener ${rivals}, whose rules differ`;
      report.add('skipped', `listener ${port} stays closed: ${reason}`, line);
      closed.add(access);
      continue;
    }
    if (rivals !== '')
      report.requireAcceptance(
        'per_listener_settings',
        `listener ${port} has no access rules, but its clients that can also use listener ${rivals} get the rules of that listener, because rules belong to users. Give those clients users of their own`,
        line,
      );
    for (const name of names) if (ownerOf(name) === undefined) byName.set(name, access);
    if (hasAnyName) anyName ??= access;
  }
  const general = anyName ?? userOwners()[0] ?? byName.get(ANONYMOUS) ?? all[0];
  return { served: all.filter((access) => !closed.has(access)), byName, general };
}

function reportDifferences({ listener, users, rules }: ListenerAccess, report: Report): void {
  const { port, line, usesIdentity, policy } = listener;
  const differs = (text: string): void => report.add('differs', text, policy.dynamicSecurity ?? policy.aclFile ?? line);
  if (rules === undefined) {
    differs(`on listener ${port}, a topic that starts with $, except $SYS, needs an access rule`);
    differs('a shared subscription is rejected unless all its topics are readable');
    return;
  }
  if (rules.dynamic !== undefined) {
    differs('roles and groups become rules per user, which accept any filter for readable topics');
    differs(
      'a shared subscription needs access to its plain filter, and a rule in mqtt.acl.share_rules; only $share/ entries and the subscribe default become such rules, # does not',
    );
  } else
    differs(
      'a shared subscription is rejected unless all its topics are readable; Mosquitto delivers the readable ones',
    );
  differs('a subscription that matches no readable topic is rejected; Mosquitto may accept it');
  if (users !== undefined || usesIdentity || !policy.allowsAnonymous) return;
  // Mosquitto believes any user name, and gives such a client the rules of that user instead of the anonymous ones.
  const unverified = 'without a password file, a client that sends a user name gets the rules of anonymous clients';
  const gains = ({ permission, username }: Permission): boolean =>
    permission === 'allow' ? username === ANONYMOUS : Boolean(username);
  if (rules.permissions.some(gains)) report.requireAcceptance('acl_file', unverified, policy.aclFile);
  else if (rules.permissions.some(({ username, topic }) => username || topic.includes(USERNAME))) differs(unverified);
}
