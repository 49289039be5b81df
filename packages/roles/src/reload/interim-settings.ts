// Computes the settings that a running broker uses after a reload, while some of the new ones await a restart. Pure.

import { overlaps } from '@robustmq/mqtt-broker/internal';
import { type Config, type LoadedConfig, otherStorages, takeSettings } from '@robustmq/node-runtime';
import type { ReloadRequest } from '../settings/node-settings.js';

/** Returns the running settings with the new values of `keys`, except for the streams that need a restart. */
export function interimSettings(
  running: LoadedConfig,
  { loaded: requested, keys }: Pick<ReloadRequest, 'loaded' | 'keys'>,
): LoadedConfig {
  const before = running.config;
  const streams = streamsAwaitingRestart(before, requested.config);
  const heldBackKeys = [
    ...streams.map((name) => `streams.${name}`),
    ...(streams.length > 0 ? ['mqtt.topics.streams'] : []),
  ];
  const taken = takeSettings(takeSettings(running, requested, keys), running, heldBackKeys);
  const { storage } = taken.config;
  // A storage stays open until the restart, even if its last stream was removed. A storage rule without a filter
  // expresses that.
  const open = [...otherStorages(before)].filter((name) => !otherStorages(taken.config).has(name));
  const config = { ...taken.config, storage: { ...storage, rules: [...storage.rules, ...open] } };
  return { ...taken, config };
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
