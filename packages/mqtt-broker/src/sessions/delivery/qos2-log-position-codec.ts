// How the session log encodes the position of a QoS 2 message, by its kind (inflight.ts):
//   - A message of the session's own subscriptions has its position in the message shards.
//   - A message of a share group or a replay also has the highest bit of the shard number set, because the session's own
//     subscriptions may match it too, and must not skip it. Both are decoded as `restoredAssignment`.
//   - A message that is in no message shard has NO_POSITION.

import { assert } from '@robustmq/stdx/assert';
import type { StoredAt } from '../../storage/log/message-position.js';
import { DELAYED_SHARD } from './delivery-interfaces.js';
import type { Inflight } from './inflight.js';

/** A position as encoded in the session log. */
export type LoggedPosition = StoredAt;

/**
 * The shard number differs from that of every message shard, whether or not the highest bit is set. It also differs
 * from DELAYED_SHARD (delivery-interfaces.ts).
 */
export const NO_POSITION: LoggedPosition = { shard: 0xfffe, offset: 0 };
/** For a step that must match no handshake. */
export const UNUSED_POSITION: LoggedPosition = { ...NO_POSITION, offset: 1 };

const ASSIGNED = 0x8000;
assert(NO_POSITION.shard > ASSIGNED && NO_POSITION.shard !== DELAYED_SHARD, 'NO_POSITION must not be a valid shard');

export function toLoggedPosition({ kind, at }: Pick<Inflight, 'kind' | 'at'>): LoggedPosition {
  if (at === undefined) return NO_POSITION;
  assert(at.shard < ASSIGNED, 'the highest shard bit is reserved for groups and replays');
  return kind === 'subscription' ? at : { shard: at.shard | ASSIGNED, offset: at.offset };
}

type DecodedPosition =
  | { readonly kind: 'subscription' | 'restoredAssignment'; readonly at: StoredAt }
  | { readonly kind: 'direct'; readonly at: undefined };

export function fromLoggedPosition({ shard, offset }: LoggedPosition): DecodedPosition {
  if (shard === NO_POSITION.shard) return { kind: 'direct', at: undefined };
  if ((shard & ASSIGNED) === 0) return { kind: 'subscription', at: { shard, offset } };
  return { kind: 'restoredAssignment', at: { shard: shard & ~ASSIGNED, offset } };
}
