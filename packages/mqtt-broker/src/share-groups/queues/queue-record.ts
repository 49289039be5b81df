// The stored declaration of a queue, and the rules for changing it.
//
//   mqtt/<tenant>/queues/<group>    {"queue":{"group":"workers","filter":"jobs/#",…},"state":"active"}
//
// Any broker requests a change by writing another state than `active`. The group coordinator carries it out, and then
// writes `active` or deletes the key. Every step can be repeated, so the next coordinator completes it after a crash.
//
// `start` and `widenings` need the feature `filterStarts`. Release 0.15 ignores them, and so delivers more jobs, but never
// fewer.

import { isDeepStrictEqual } from 'node:util';
import { withoutUndefined } from '@robustmq/stdx/without-undefined';
import { MqttError } from '../../protocol/errors.js';
import {
  type QueueDeclaration,
  type QueueEntry,
  SHARE_GROUP_OPTIONS,
  type ShareGroupPolicy,
  withOptions,
} from '../../sessions/routing/share-group-policy.js';
import { object, text } from '../../sessions/state/json-field-validators.js';
import type { GroupName } from '../jobs/share-groups.js';
import { type EarlierMessages, type FilterNarrowing, type FilterWidening, withWidening } from './filter-narrowing.js';

export type QueueRecord = {
  readonly queue: QueueDeclaration;
  /** The log ends at the last change of the filter, which may have moved the cursor back. */
  readonly rewoundAt?: readonly number[] | undefined;
  /** Identifies that change. Undefined if there was none, or if release 0.5 took part in it. */
  readonly changeId?: number | undefined;
  readonly narrowings?: readonly FilterNarrowing[] | undefined;
  readonly widenings?: readonly FilterWidening[] | undefined;
} & (
  | { readonly state: 'creating' | 'active' | 'deleting' }
  | {
      readonly state: 'changingFilter';
      readonly previousFilter: string;
      readonly previousChangeId?: number | undefined;
      /** The new filter's own cursor. It is stored first, because the change then moves that cursor back. */
      readonly start?: EarlierMessages | undefined;
    }
);

/** Errors: TypeError, SyntaxError. */
export function decodeQueueRecord(value: Buffer): QueueRecord {
  const record = JSON.parse(value.toString());
  const queue = object(object(record, 'queue record')['queue'], 'queue');
  for (const field of ['group', 'filter']) text(queue[field], field);
  return record;
}

/** Returns the shared subscriptions whose messages the record keeps. */
export function subscriptionsOf(record: QueueRecord | undefined): GroupName[] {
  if (record === undefined) return [];
  const { group, filter } = record.queue;
  const previous = record.state === 'changingFilter' ? [{ group, filter: record.previousFilter }] : [];
  return [{ group, filter }, ...previous];
}

/** Returns the id of the change that gave the queue this filter, 0 if there was none, or undefined if it is unknown. */
export function changeIdOf(record: QueueRecord, filter: string): number | undefined {
  if (record.state !== 'changingFilter') return record.rewoundAt === undefined ? 0 : record.changeId;
  return filter === record.previousFilter ? record.previousChangeId : record.changeId;
}

/** Returns the widenings that apply to one of the record's filters, if it is at these cursors. */
export function wideningsOf(
  record: QueueRecord,
  filter: string,
  cursors?: readonly number[],
): readonly FilterWidening[] {
  const { widenings = [] } = record;
  if (record.state !== 'changingFilter' || filter === record.previousFilter) return widenings;
  const { start, previousFilter: from } = record;
  return start === undefined ? [] : withWidening(widenings, { ...start, from, to: filter }, cursors);
}

/** Returns the options that differ, by their names in an entry. */
export const differences = (one: ShareGroupPolicy, other: ShareGroupPolicy): string[] =>
  SHARE_GROUP_OPTIONS.flatMap(({ name, field }) => (isDeepStrictEqual(one[field], other[field]) ? [] : name));

/** Applies an entry, except for its filter. */
export const withEntry = (queue: QueueDeclaration, entry: QueueEntry | undefined): QueueDeclaration => ({
  ...withOptions(queue, entry ?? {}),
  group: queue.group,
  filter: queue.filter,
});

/** Refuses a declaration that the next start or reload would undo. Errors: QUEUE_CONFLICT. */
export function checkAgainstEntry(queue: QueueDeclaration, entry: QueueEntry | undefined): void {
  const configured = { ...withEntry(queue, entry), filter: entry?.filter ?? queue.filter };
  const conflicts = differences(configured, { ...configured, ...withoutUndefined(queue) });
  if (conflicts.length > 0)
    throw new MqttError(
      'QUEUE_CONFLICT',
      `the configuration determines ${conflicts.join(', ')} of the queue ${queue.group}: change or remove it there first`,
    );
}

/** Returns the record that declares the queue, which is `stored` if nothing changes. Errors: QUEUE_CONFLICT. */
export function declaring(
  stored: QueueRecord | undefined,
  queue: QueueDeclaration,
  change?: { readonly replacesFilter: string | undefined; readonly nowMs: number },
): QueueRecord {
  if (stored === undefined) return { queue, state: 'creating' };
  const { filter } = stored.queue;
  if (filter === queue.filter) return differences(stored.queue, queue).length === 0 ? stored : { ...stored, queue };
  if (filter === change?.replacesFilter)
    return {
      queue,
      state: 'changingFilter',
      previousFilter: filter,
      previousChangeId: changeIdOf(stored, filter),
      changeId: Math.max(Math.ceil(change.nowMs), (stored.changeId ?? 0) + 1),
      narrowings: stored.narrowings,
      widenings: stored.widenings,
    };
  throw new MqttError(
    'QUEUE_CONFLICT',
    `the queue ${queue.group} has the filter ${filter}, not ${queue.filter}: use another name, or change the filter explicitly, which deletes the queued messages that the new filter does not match`,
  );
}
