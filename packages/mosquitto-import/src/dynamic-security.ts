// Translates the clients, groups and roles of the dynamic security plugin to users and permissions.
//
// The first match decides: the client's roles, then the roles of its groups, then the default. Mosquitto checks
// reading twice, the filter at SUBSCRIBE and the topic at delivery. RobustMQ has one list of rules for both, so a topic
// is readable only if both checks allow it. The check at SUBSCRIBE sees the prefix of a shared subscription, so it also
// yields the share rules.

import { CLIENT_ID, isTopicFilter, type Permission, USERNAME } from './access-rules.js';
import type { Conversion } from './conversion.js';
import type { DynamicSecurity } from './dynamic-security-file.js';
import type { Report, Source } from './report.js';
import type { User } from './users.js';

type Role = DynamicSecurity['roles'][number];
type Client = DynamicSecurity['clients'][number];
type Entry = Pick<Permission, 'permission' | 'topic' | 'source'>;

/** The entries of each check, in evaluation order. */
interface Checks {
  readonly send: readonly Entry[];
  readonly receive: readonly Entry[];
  readonly subscribe: readonly Entry[];
  /** The entries of the subscribe check that match shared subscriptions, as `<group>/<filter>`. */
  readonly share: readonly Entry[];
  readonly allowsWildcards: boolean;
}

export interface DynamicAccess {
  readonly users: readonly User[];
  /** The client id that a user is restricted to, by user name. */
  readonly clientIds: ReadonlyMap<string, string>;
  readonly permissions: readonly Permission[];
  /** The permissions for shared subscriptions, as `<group>/<filter>`. */
  readonly shares: readonly Permission[];
  /** `whole` if Mosquitto never delivered only a part of a subscription. */
  readonly subscriptions: 'whole' | 'part';
}

export function translateDynamicSecurity(file: DynamicSecurity, conversion: Conversion): DynamicAccess {
  const { report } = conversion;
  const isWrittenBy21 =
    file.changeindex !== undefined || file.clients.some((one) => one.encoded_password !== undefined);
  const version = conversion.version ?? (isWrittenBy21 ? '2.1' : undefined);
  const topics = ['$SYS', ...file.roles.flatMap(({ acls }) => acls.map(({ topic }) => topic))];
  const dollarLevels = [...new Set(topics.flatMap((topic) => /^\$(?!CONTROL|share\/)[^/+#]*/.exec(topic)?.[0] ?? []))];
  const roles = new Map(
    firstOfEach(file.roles, 'rolename').map((role) => {
      const source = file.sourceOf('rolename', role.rolename);
      return [role.rolename, checksOf(role, { source, version, dollarLevels, report })];
    }),
  );
  const rolesOf = (owner: Pick<Client, 'roles'>): Checks[] =>
    byPriority(firstOfEach(owner.roles, 'rolename'), 'rolename').flatMap(({ rolename }) => roles.get(rolename) ?? []);
  const groups = firstOfEach(file.groups, 'groupname');
  const memberships = new Map<string, ((typeof groups)[number] & { readonly priority: number })[]>();
  for (const group of groups) {
    for (const { username, priority } of firstOfEach(group.clients, 'username'))
      memberships.set(username, [...(memberships.get(username) ?? []), { ...group, priority }]);
  }
  const clients = firstOfEach(file.clients, 'username').filter((client) => isEnabled(client, file, report));
  const subjects = [
    ...clients.map((client) => ({
      username: client.username,

      roles: [client, ...byPriority(memberships.get(client.username) ?? [], 'groupname')].flatMap(rolesOf),
    })),
    { username: '', roles: groups.filter(({ groupname }) => groupname === file.anonymousgroup).flatMap(rolesOf) },
  ];
  const permissions = subjects.flatMap(({ roles: own, username }) =>
    permissionsOf(own, file.defaultaclaccess, report).map((one) => ({ ...one, username })),
  );
  const anyGroup = file.defaultaclaccess?.subscribe ? ALLOW_ALL.filter(({ topic }) => topic === '#') : [];
  const shares = subjects.flatMap(({ roles: own, username }) => {
    const checks = own.map((role) => ({ ...role, subscribe: role.share }));
    return subscribeEntries(checks, anyGroup, report).map((one) => ({
      ...one,
      action: 'subscribe' as const,
      username,
    }));
  });
  if (permissions.some(({ permission, topic }) => permission === 'allow' && /^[+#]/.test(topic)))
    report.add('differs', 'wildcards and defaults of dynamic security do not allow every topic that starts with $');
  const isWhole =
    file.defaultaclaccess?.publishclientreceive === true &&
    !permissions.some(({ permission, action }) => permission === 'deny' && action === 'subscribe');
  return {
    users: clients.flatMap((client) => userOf(client, file.sourceOf('username', client.username), report)),
    clientIds: new Map(clients.flatMap(({ username, clientid }) => (clientid ? [[username, clientid]] : []))),
    permissions,
    shares,
    subscriptions: isWhole ? 'whole' : 'part',
  };
}

function isEnabled({ username, clientid, disabled }: Client, file: DynamicSecurity, report: Report): boolean {
  // The import cannot restrict a user to an empty client id. It also cannot restrict a user named `__proto__`, because
  // that name is not a valid key in the settings.
  const isUsable = clientid === undefined || (clientid !== '' && username !== '__proto__');
  if (!disabled && isUsable) return true;
  const reason = disabled ? 'is disabled' : 'cannot be restricted to its client id';
  report.add('skipped', `client ${username} ${reason}`, file.sourceOf('username', username));
  return false;
}

function userOf(client: Client, source: Source, report: Report): User[] {
  const { username, encoded_password: encoded, password, salt, iterations } = client;
  const hash = encoded ?? (password && `$7$${iterations}$${salt}$${password}`);

  if (hash?.startsWith('$')) return [{ username, hash, source }];
  report.add('skipped', `client ${username} has no password`, source);
  return [];
}

function firstOfEach<Key extends string, Item extends Record<Key, string>>(items: readonly Item[], key: Key): Item[] {
  const first = new Map<string, Item>();
  for (const item of items) if (!first.has(item[key])) first.set(item[key], item);
  return [...first.values()];
}

const byPriority = <Key extends string, Item extends Record<Key, string> & { readonly priority: number }>(
  items: readonly Item[],
  key: Key,
): Item[] => items.toSorted((a, b) => b.priority - a.priority || Buffer.from(a[key]).compare(Buffer.from(b[key])));

interface RoleContext {
  readonly source: Source;
  readonly version: Conversion['version'];
  /** The first topic levels that start with $, such as `$SYS`, and that an entry or a default may allow. */
  readonly dollarLevels: readonly string[];
  readonly report: Report;
}

function checksOf(role: Role, context: RoleContext): Checks {
  const entries = (type: string): Entry[] => {
    const acls = role.acls.filter(({ acltype }) => acltype === type);
    const first = new Set(firstOfEach(acls, 'topic'));
    return acls
      .filter((acl) => first.has(acl) || !acl.allow) // versions differ in which duplicate applies
      .sort((a, b) => b.priority - a.priority)
      .flatMap((acl) => entryOf(acl, role.rolename, context));
  };
  // A literal entry matches one filter only, so its priority is irrelevant.
  const literals = entries('subscribeliteral');
  const denied = new Set(literals.filter(({ permission }) => permission === 'deny').map(({ topic }) => topic));
  const allowed = literals.filter(({ permission, topic }) => permission === 'allow' && !denied.has(topic));
  const ofLiterals = [
    ...literals.filter(({ permission, topic }) => permission === 'deny' && !hasWildcard(topic)),
    ...allowed,
    ...literals.filter(({ permission, topic }) => permission === 'deny' && hasWildcard(topic)),
  ];
  const patterns = entries('subscribepattern');
  const isPlain = ({ topic }: Entry): boolean => !topic.startsWith('$share/');
  return {
    send: entries('publishclientsend'),
    receive: entries('publishclientreceive'),
    subscribe: [...ofLiterals, ...patterns.flatMap((entry) => [entry, ...dollarDenials(entry, context)])].filter(
      isPlain,
    ),
    share: [
      ...ofLiterals.flatMap((entry) => shareEntryOf(entry, 'literal', context)),
      ...patterns
        .flatMap((entry) => [entry, ...dollarDenials(entry, { ...context, dollarLevels: ['$share'] })])
        .flatMap((entry) => shareEntryOf(entry, 'pattern', context)),
    ],
    allowsWildcards: role.allowwildcardsubs !== false,
  };
}

/**
 * Converts a `$share/` entry to a share rule by removing the prefix. Returns nothing for other entries, or if the share
 * rule would allow more than the entry does.
 */
function shareEntryOf(entry: Entry, kind: 'literal' | 'pattern', { report }: RoleContext): Entry[] {
  const [, topic] = /^\$share\/(.+)$/s.exec(entry.topic) ?? [];
  if (topic === undefined) return [];
  // No allow rule matches a share group whose name starts with $, so such a group needs no deny rule either.
  const isReserved = topic.startsWith('$');
  if (entry.permission === 'deny') return isReserved ? [] : [{ ...entry, topic }];
  if (!isReserved && (kind === 'pattern' || !hasWildcard(topic))) return [{ ...entry, topic }];
  const cause = isReserved ? 'a group that starts with $' : 'a subscribeLiteral with wildcards';
  report.add('skipped', `${cause} allows no shared subscription: add it to mqtt.acl.share_rules`, entry.source);
  return [];
}

/** In Mosquitto 2.0, a first-level wildcard in a subscribePattern also matches filters that start with $. */
function dollarDenials(entry: Entry, { version, dollarLevels }: RoleContext): Entry[] {
  if (version === '2.1' || entry.permission === 'allow' || !/^[+#]/.test(entry.topic)) return [];
  return dollarLevels.map((level) => ({
    ...entry,
    topic: level + (entry.topic === '#' ? '/#' : entry.topic.slice(1)),
  }));
}

function entryOf({ acltype, allow, topic }: Role['acls'][number], role: string, context: RoleContext): Entry[] {
  const { source, version, report } = context;
  const note = (section: 'skipped' | 'differs', text: string): void =>
    report.add(section, `role ${role}: ${text}`, source);
  if (topic.startsWith('$CONTROL')) {
    note('skipped', 'there are no $CONTROL topics; manage access with "users" and "acl"');
    return [];
  }
  const isSubscription = acltype.startsWith('subscribe');
  if (!isTopicFilter(topic)) {
    note(allow ? 'skipped' : 'differs', `${topic} is not a valid filter${allow ? '' : ', so it denies every topic'}`);
    const everything = ['$SYS/#', '#', ...(isSubscription ? ['$share/#'] : [])];
    return allow ? [] : everything.map((all) => ({ permission: 'deny', topic: all, source }));
  }
  if (isSubscription && !allow)
    note('differs', `the denied subscription ${topic} denies its topics under every filter`);
  const filled =
    acltype === 'subscribeliteral'
      ? topic
      : topic.replace(/(?<=^|\/)%([cu])(?=\/|$)/g, (_, key) => (key === 'c' ? CLIENT_ID : USERNAME));
  if (filled !== topic && version === '2.1' && acltype !== 'publishclientsend')
    note(
      'differs',
      `${topic} is readable only if subscribe and receive entries both have a wildcard or the same placeholder at that level`,
    );
  if (filled !== topic && version === undefined)
    report.askForVersion(`role ${role}: Mosquitto 2.1 substitutes %c and %u, and 2.0 takes them literally`, source);
  return [{ permission: allow ? 'allow' : 'deny', topic: version === '2.1' ? filled : topic, source }];
}

const hasWildcard = (topic: string): boolean => /[+#]/.test(topic);

const ALLOW_ALL: readonly Entry[] = ['#', '$SYS/#'].map((topic) => ({ permission: 'allow', topic, source: undefined }));

function permissionsOf(
  roles: readonly Checks[],
  defaults: DynamicSecurity['defaultaclaccess'],
  report: Report,
): Omit<Permission, 'username'>[] {
  const send = [...roles.flatMap((role) => role.send), ...(defaults?.publishclientsend ? ALLOW_ALL : [])];
  const subscribe = subscribeEntries(roles, defaults?.subscribe ? ALLOW_ALL : [], report);
  const read = [
    ...roles
      .flatMap((role) => role.receive)
      .flatMap((entry) => (entry.permission === 'deny' ? [entry] : subscribe.flatMap((one) => restrict(one, entry)))),
    ...(defaults?.publishclientreceive ? subscribe : []),
  ];
  return [
    ...send.map((entry) => ({ ...entry, action: 'publish' as const })),
    ...read.map((entry) => ({ ...entry, action: 'subscribe' as const })),
  ];
}

/**
 * Returns the subscribe entries of the roles in order, then the defaults. If a role forbids wildcard subscriptions,
 * allow entries with wildcards are dropped from that role, all later roles and the defaults.
 */
function subscribeEntries(roles: readonly Checks[], defaults: readonly Entry[], report: Report): Entry[] {
  const first = roles.findIndex(({ allowsWildcards }) => !allowsWildcards);
  if (first < 0) return [...roles.flatMap((role) => role.subscribe), ...defaults];
  const restricted = [...roles.slice(first).flatMap((role) => role.subscribe), ...defaults].filter((entry) => {
    if (entry.permission === 'deny' || !hasWildcard(entry.topic)) return true;
    report.add('skipped', 'allowwildcardsubs is false, so entries with wildcards allow no subscription', entry.source);
    return false;
  });
  return [...roles.slice(0, first).flatMap((role) => role.subscribe), ...restricted];
}

/**
 * Returns the entry with its filter narrowed to the topics that `scope` also matches. If the overlap depends on the
 * client id or user name, an allow entry is dropped and a deny entry is kept.
 */
function restrict(entry: Entry, scope: Entry): Entry[] {
  if (entry.topic.startsWith('$') !== scope.topic.startsWith('$')) return [];
  const own = entry.topic.split('/');
  const other = scope.topic.split('/');
  const levels: string[] = [];
  for (let index = 0; index < Math.max(own.length, other.length); index++) {
    const a = own[index];
    const b = other[index];
    if (a === '#' || b === '#')
      return [{ ...entry, topic: [...levels, ...(a === '#' ? other : own).slice(index)].join('/') }];
    if (a === undefined || b === undefined) return [];
    const dependsOnClient = [a, b].some((level) => level === CLIENT_ID || level === USERNAME);
    if (a === '+' || b === '+' || a === b) levels.push(a === '+' ? b : a);
    else if (dependsOnClient && entry.permission === 'deny') levels.push(a);
    else return [];
  }
  return [{ ...entry, topic: levels.join('/') }];
}
