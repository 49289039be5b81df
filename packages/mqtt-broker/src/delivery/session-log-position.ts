// The source of a QoS 2 message, which determines how the session log encodes its position:
//   - own: the session's own subscriptions. Encoded as the position in the message shards.
//   - group: a share group. Encoded with the highest bit of the shard number set, because the session's own
//     subscriptions may also match the message and must not skip it.
//   - replay: encoded like `group`. After a restart the subscriptions tell the two apart.
//   - other: not in a message shard (a retained message). Encoded as NOWHERE.

import { assert } from '@robustmq/stdx/assert';
import type { StoredAt } from '../log/message-position.js';
import { type Assignment, DELAYED_SHARD } from './session-delivery.js';

export type DeliverySource = 'own' | 'group' | 'replay' | 'other';

/** A position as encoded in the session log. */
export type LoggedPlace = StoredAt;

/**
 * Differs from every message shard number, with or without the highest bit, and from DELAYED_SHARD
 * (session-delivery.ts).
 */
export const NOWHERE: LoggedPlace = { shard: 0xfffe, offset: 0 };

const GROUP = 0x8000;
assert(NOWHERE.shard > GROUP && NOWHERE.shard !== DELAYED_SHARD, 'no message lies where there is no shard');

export function sourceOf(at: StoredAt | undefined, assignment: Assignment | undefined): DeliverySource {
  if (at === undefined) return 'other';
  if (assignment === undefined) return 'own';
  return assignment.onDetach === 'return' ? 'group' : 'replay';
}

export function loggedPlace(delivery: {
  readonly source: DeliverySource;
  readonly at: StoredAt | undefined;
}): LoggedPlace {
  const { source, at } = delivery;
  if (source === 'other' || at === undefined) return NOWHERE;
  assert(at.shard < GROUP, 'the highest bit of a shard says that a message is of a group or a replay');
  return source === 'own' ? at : { shard: at.shard | GROUP, offset: at.offset };
}

export function placeOf({ shard, offset }: LoggedPlace): {
  readonly source: DeliverySource;
  readonly at: StoredAt | undefined;
} {
  if (shard === NOWHERE.shard) return { source: 'other', at: undefined };
  if ((shard & GROUP) === 0) return { source: 'own', at: { shard, offset } };
  return { source: 'group', at: { shard: shard & ~GROUP, offset } };
}
