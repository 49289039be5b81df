// Derives the settings of a running broker from new ones, of which some may await a restart. Pure.

import { interimRules, overlaps, type PendingAccess } from '@robustmq/mqtt-broker/internal';
import { type Config, type LoadedConfig, otherStorages, takeSettings } from '@robustmq/node-runtime';
import { classifyChanges } from '@robustmq/node-runtime/internal';
import { enforcedRules, type ReloadRequest, RULE_KEYS } from './node-settings.js';

/** Takes these reloadable `keys`, except for the parts that rely on a restart. The new rules must be valid. */
export function interimSettings(running: LoadedConfig, request: Pick<ReloadRequest, 'loaded' | 'keys'>): LoadedConfig {
  const { loaded: requested, keys } = request;
  const [before, after] = [running.config, requested.config];
  const rules = interimRules(before.interimRules ?? rulesOf(before), rulesOf(after), pendingAccess(before, after));
  const [quotas, streams] = [waitingQuotas(before, after), waitingStreams(before, after)];
  const held = [
    ...(rules ? RULE_KEYS : []),
    ...quotas.map((name) => `quotas.${name}`),
    ...streams.map((name) => `streams.${name}`),
    ...(streams.length > 0 ? ['mqtt.topics.streams'] : []),
  ];
  const taken = takeSettings(takeSettings(running, requested, keys), running, held);
  const { storage } = taken.config;
  // A storage stays open after its last stream has gone, which a rule without a filter expresses.
  const open = [...otherStorages(before)].filter((name) => !otherStorages(taken.config).has(name));
  const config = { ...taken.config, storage: { ...storage, rules: [...storage.rules, ...open] }, interimRules: rules };
  const rulesBeforeLogin = namesAnonymous(before, after)
    ? (before.rulesBeforeLogin ?? enforcedRules(before))
    : undefined;
  return { ...taken, config: { ...config, rulesBeforeLogin } };
}

const rulesOf = ({ mqtt: { acl } }: Config) => ({ rules: acl.rules, default: acl.default });

type Logins = Config['mqtt']['auth'];

const claimsOf = ({ jwt, http }: Logins) => ({
  jwt: (jwt.jwks_url ?? jwt.key_file) === undefined ? [] : jwt.claims,
  lists: jwt.list_claims,
  http: http.url === undefined ? [] : http.claims,
});

const checksNames = ({ users, password_file, jwt, http }: Logins): boolean =>
  Object.keys(users).length > 0 || (password_file ?? jwt.jwks_url ?? jwt.key_file ?? http.url) !== undefined;

/** Whether the restart may give a name to a client that is anonymous now. */
const namesAnonymous = (before: Config, after: Config): boolean =>
  (!checksNames(before.mqtt.auth) && checksNames(after.mqtt.auth)) ||
  classifyChanges(before, { config: after }).some(
    (one) => (one.row.supplies === 'username' || one.path[1] === 'listeners') && one.row.holdsGrants?.(one),
  );

function pendingAccess(before: Config, after: Config): PendingAccess {
  const changes = classifyChanges(before, { config: after }).filter((one) => one.row.holdsGrants?.(one));
  const [old, next] = [claimsOf(before.mqtt.auth), claimsOf(after.mqtt.auth)];
  return {
    claims: (['jwt', 'lists', 'http'] as const).flatMap((from) => next[from].filter((one) => !old[from].includes(one))),
    hasUsernames: changes.some(({ row }) => row.supplies === 'username'),
    hasLoginRules: changes.some(
      ({ row, after: source }) =>
        row.supplies === 'rules' && (source !== undefined || after.mqtt.acl.rules.length === 0),
    ),
    restricted: changes.length > 0 ? 'all' : restrictedUsers(before.mqtt.auth, after.mqtt.auth),
  };
}

/** Returns the users of whom a client is admitted now, and may be refused after the restart. */
function restrictedUsers(old: Logins, next: Logins): string[] {
  const refusesMore =
    old.anonymous !== next.anonymous && (old.anonymous === 'everywhere' || next.anonymous === 'nowhere');
  return [
    ...(refusesMore ? [''] : []),
    ...Object.keys(old.users).filter((name) => old.users[name] !== next.users[name]),
    ...Object.keys(next.client_ids).filter((name) => old.client_ids[name] !== next.client_ids[name]),
  ];
}

function waitingQuotas(before: Config, after: Config): string[] {
  const supplies = ({ mqtt }: Config, per: string): boolean => {
    const { jwt, http } = claimsOf(mqtt.auth);
    return [...jwt, ...http].some((claim) => per === `claim.${claim}`);
  };
  return Object.entries(after.quotas).flatMap(([name, { per }]) =>
    supplies(after, per) && !supplies(before, per) ? name : [],
  );
}

/** Memory streams and storages are opened at the start. */
function waitingStreams(before: Config, after: Config): string[] {
  const closed: string[] = [after.storage.type, ...otherStorages(after)].filter(
    (name) => name !== 'memory' && name !== before.storage.type && !otherStorages(before).has(name),
  );
  const waiting = new Set(
    Object.keys({ ...before.streams, ...after.streams }).filter((name) => {
      const [old, next] = [before.streams[name]?.store, after.streams[name]?.store];
      return (old === 'memory') !== (next === 'memory') || closed.includes(next ?? '');
    }),
  );
  // A topic belongs to one stream, so a stream also waits for the topics of one that waits.
  for (const name of waiting) {
    const kept = before.streams[name];
    for (const [other, { filter }] of Object.entries(after.streams))
      if (kept && overlaps(kept.filter, filter)) waiting.add(other);
  }
  return [...waiting];
}
