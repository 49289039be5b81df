// Computes the settings that a running broker uses after a reload, while some of the new ones still await a restart or
// a confirmation. Pure.

import { interimRules, overlaps } from '@robustmq/mqtt-broker/internal';
import { type Config, type LoadedConfig, otherStorages, takeSettings } from '@robustmq/node-runtime';
import { enforcedRules, type ReloadRequest, RULE_KEYS } from './node-settings.js';
import { claimsOf, pendingAccess } from './pending-access.js';

/**
 * Returns the running settings with the new values of `request.keys`, except for the access rules, quotas and streams
 * that rely on a change which is not in effect yet. The new rules must be valid.
 */
export function interimSettings(
  running: LoadedConfig,
  request: Pick<ReloadRequest, 'loaded' | 'keys' | 'unconfirmedDefault'>,
): LoadedConfig {
  const { loaded: requested, keys } = request;
  const before = running.config;
  const after = requested.config;
  const pending = { ...pendingAccess(before, after), default: request.unconfirmedDefault };
  const rules = interimRules(before.interimRules ?? rulesOf(before), rulesOf(after), pending);
  const quotas = quotasAwaitingRestart(before, after);
  const streams = streamsAwaitingRestart(before, after);
  const heldBackKeys = [
    ...(rules ? RULE_KEYS : []),
    ...quotas.map((name) => `quotas.${name}`),
    ...streams.map((name) => `streams.${name}`),
    ...(streams.length > 0 ? ['mqtt.topics.streams'] : []),
  ];
  const taken = takeSettings(takeSettings(running, requested, keys), running, heldBackKeys);
  const { storage } = taken.config;
  // A storage stays open until the restart, even if its last stream was removed. A storage rule without a filter
  // expresses that.
  const open = [...otherStorages(before)].filter((name) => !otherStorages(taken.config).has(name));
  const config = { ...taken.config, storage: { ...storage, rules: [...storage.rules, ...open] }, interimRules: rules };
  const rulesBeforeLogin = pending.identified ? (before.rulesBeforeLogin ?? enforcedRules(before)) : undefined;
  return { ...taken, config: { ...config, rulesBeforeLogin } };
}

const rulesOf = ({ mqtt: { acl } }: Config) => ({ rules: acl.rules, default: acl.default });

/** Returns the quotas that count by a login claim which is available only after the restart. */
function quotasAwaitingRestart(before: Config, after: Config): string[] {
  const supplies = ({ mqtt }: Config, per: string): boolean => {
    const { jwt, http } = claimsOf(mqtt.auth);
    return [...jwt, ...http].some((claim) => per === `claim.${claim}`);
  };
  return Object.entries(after.quotas).flatMap(([name, { per }]) =>
    supplies(after, per) && !supplies(before, per) ? name : [],
  );
}

/**
 * Returns the streams whose change awaits a restart, because memory streams and storages are opened only at startup.
 */
function streamsAwaitingRestart(before: Config, after: Config): string[] {
  const closed: string[] = [after.storage.type, ...otherStorages(after)].filter(
    (name) => name !== 'memory' && name !== before.storage.type && !otherStorages(before).has(name),
  );
  const waiting = new Set(
    Object.keys({ ...before.streams, ...after.streams }).filter((name) => {
      const old = before.streams[name]?.store;
      const next = after.streams[name]?.store;
      return (old === 'memory') !== (next === 'memory') || closed.includes(next ?? '');
    }),
  );
  // A topic belongs to only one stream. So a stream must also wait if it overlaps the old filter of a waiting stream.
  for (const name of waiting) {
    const kept = before.streams[name];
    for (const [other, { filter }] of Object.entries(after.streams))
      if (kept && overlaps(kept.filter, filter)) waiting.add(other);
  }
  return [...waiting];
}
