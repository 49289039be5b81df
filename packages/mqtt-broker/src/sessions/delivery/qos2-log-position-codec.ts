// The source of a QoS 2 message, which determines how the session log encodes its position:
//   - own: the session's own subscriptions. Encoded as the position in the message shards.
//   - group: a share group. Encoded with the highest bit of the shard number set. The bit is needed because the
//     session's own subscriptions may also match the message, and must not skip it.
//   - replay: encoded like `group`. After a restart the subscriptions tell the two apart.
//   - other: not in a message shard (a retained message). Encoded as NOWHERE.

import { assert } from '@robustmq/stdx/assert';
import type { StoredAt } from '../../storage/log/message-position.js';
import { type Assignment, DELAYED_SHARD } from './delivery-interfaces.js';

export type DeliverySource = 'own' | 'group' | 'replay' | 'other';

/** A position as encoded in the session log. */
export type LoggedPosition = StoredAt;

/**
 * The shard number differs from that of every message shard, whether or not the highest bit is set. It also differs
 * from DELAYED_SHARD (delivery-interfaces.ts).
 */
export const NO_POSITION: LoggedPosition = { shard: 0xfffe, offset: 0 };
/** For a step that must match no handshake. */
export const UNUSED_POSITION: LoggedPosition = { ...NO_POSITION, offset: 1 };

const GROUP = 0x8000;
assert(NO_POSITION.shard > GROUP && NO_POSITION.shard !== DELAYED_SHARD, 'NO_POSITION must not be a valid shard');

export function sourceOf(at: StoredAt | undefined, assignment: Assignment | undefined): DeliverySource {
  if (at === undefined) return 'other';
  if (assignment === undefined) return 'own';
  return assignment.onDetach === 'return' ? 'group' : 'replay';
}

export function toLoggedPosition(delivery: {
  readonly source: DeliverySource;
  readonly at: StoredAt | undefined;
}): LoggedPosition {
  const { source, at } = delivery;
  if (source === 'other' || at === undefined) return NO_POSITION;
  assert(at.shard < GROUP, 'the highest shard bit is reserved for groups and replays');
  return source === 'own' ? at : { shard: at.shard | GROUP, offset: at.offset };
}

export function fromLoggedPosition({ shard, offset }: LoggedPosition): {
  readonly source: DeliverySource;
  readonly at: StoredAt | undefined;
} {
  if (shard === NO_POSITION.shard) return { source: 'other', at: undefined };
  if ((shard & GROUP) === 0) return { source: 'own', at: { shard, offset } };
  return { source: 'group', at: { shard: shard & ~GROUP, offset } };
}
