// The routes of a bridge and the options of a queue are stored once for the cluster, but the brokers' files may give
// them different values. Such a setting is "contested". A reload writes its values, but a start only those that were
// edited since the broker last wrote them. A broker that joins with other routes or consumers also "defers" to the
// running ones, until the files agree, the others have left, or an operator edits the table in its file. Pure.
//
// A table is named `bridges.NAME` or `queues.NAME`.

import type { SettingsRecord } from '../node-state/settings-record.js';
import { differingKeys } from './compare-settings.js';
import type { NodeSettings } from './node-settings.js';

type Digests = SettingsRecord['digests'];
type OtherRecord = Pick<SettingsRecord, 'source' | 'digests' | 'deferred'>;

/** Matches the keys of a bridge's routes and of a queue's consumers, and captures the name of the table. */
const CONTESTABLE = /^(bridges\..+)\.(?:in|out)$|^(queues\..+)\.consumers$/;

/** Returns the names of the bridges or queues among the tables: `cloud` for `bridges.cloud`. */
export const namesIn = (kind: 'bridges' | 'queues', tables: readonly string[]): string[] =>
  tables.flatMap((table) => (table.startsWith(`${kind}.`) ? table.slice(kind.length + 1) : []));

const tablesOf = (keys: readonly string[]): string[] => [
  ...new Set(keys.flatMap((key) => CONTESTABLE.exec(key)?.slice(1).find(Boolean) ?? [])),
];

const differingTables = (one: Digests, other: Digests): string[] => tablesOf(differingKeys(one, other));

export const tableOf = (key: string): string => key.slice(0, key.lastIndexOf('.'));

export const ofBridgesAndQueues = (digests: Digests): Digests =>
  Object.fromEntries(Object.entries(digests).filter(([key]) => /^(bridges|queues)\./.test(key)));

/** Returns the settings of this broker's bridges and queues for which another broker may have written other values. */
export function contestedKeys(own: Digests, others: readonly OtherRecord[]): string[] {
  const tablesIn = (digests: Digests) => new Set(Object.keys(ofBridgesAndQueues(digests)).map(tableOf));
  const ofOwn = tablesIn(own);
  const keys = others.flatMap(({ source, digests, deferred = [] }) => {
    const differing = source === 'own' ? differingKeys(own, digests).filter((key) => ofOwn.has(tableOf(key))) : [];
    const ofOther = tablesIn(differing.length > 0 ? digests : {});
    // A file that names no consumers leaves them in place.
    const writes = (key: string) => (key.endsWith('.consumers') ? key in digests : ofOther.has(tableOf(key)));
    return differing.filter((key) => writes(key) && !deferred.includes(tableOf(key)));
  });
  return [...new Set(keys)];
}

/**
 * Returns the tables in which this broker would have to defer. A queue also counts if another file names no consumers
 * for it. A table in which the other broker defers is ignored.
 */
export function deferrableTables(own: Digests, others: readonly OtherRecord[]): string[] {
  const tables = others.flatMap(({ source, digests, deferred = [] }) => {
    const ofOther = tablesOf(Object.keys(digests));
    const counts = (table: string) => ofOther.includes(table) || table.startsWith('queues.');
    return source === 'own'
      ? differingTables(own, digests).filter((one) => counts(one) && !deferred.includes(one))
      : [];
  });
  return tablesOf(Object.keys(own)).filter((table) => tables.includes(table));
}

/**
 * Returns the settings that a start leaves as they are stored: those in which another file differs, unless they were
 * edited since this broker has `written` them. A file that omits one may have had another value before.
 */
export function keptAtStart(own: Digests, others: readonly OtherRecord[], written: Digests): string[] {
  const differing = others.flatMap(({ source, digests }) =>
    source === 'own' ? differingKeys(ofBridgesAndQueues(own), ofBridgesAndQueues(digests)) : [],
  );
  return [...new Set(differing)].filter((key) => own[key] === written[key]);
}

/**
 * Returns the tables in which a starting broker defers. `previous` is the record of its last run, or `'joining'` if the
 * broker is new to the cluster.
 */
export function deferredAtStart(
  own: Digests,
  others: readonly OtherRecord[],
  previous: OtherRecord | 'joining',
): string[] {
  const deferrable = deferrableTables(own, others);
  if (previous === 'joining') return deferrable;
  const edited = differingTables(own, previous.digests);
  return deferrable.filter((table) => previous.deferred?.includes(table) && !edited.includes(table));
}

/**
 * Returns the tables that are still deferred after a reload. A reload writes the consumers of all queues, and the
 * routes of the bridges that it changes.
 */
export function deferredAfterReload(deferred: readonly string[], before: Digests, after: Digests): string[] {
  const edited = differingTables(before, after);
  return deferred.filter((table) => table.startsWith('bridges.') && !edited.includes(table));
}

const OTHER_ROUTES =
  'it has joined with other routes than the other brokers have. Give all brokers the same routes, or remove the outdated broker with `nodes delete`';

/** Returns why this node does not run a bridge, by its name. */
export function bridgesNotRun({ withheldBridges = new Map(), deferred = [] }: NodeSettings): Map<string, string> {
  return new Map([...namesIn('bridges', deferred).map((name) => [name, OTHER_ROUTES] as const), ...withheldBridges]);
}
