// The states of one message shard in a share group's backlog. Only a `local` shard is dispatched by this broker.

import { assert } from '@robustmq/stdx/assert';

export type ShardState =
  | { readonly kind: 'local' }
  /** Waits for acknowledgements in order to move to another broker. If `isForced`, it also moves without them. */
  | { readonly kind: 'draining'; readonly untilMs: number; readonly isForced: boolean }
  /** The peer with this epoch dispatches the shard. `isRecalled`: it has been asked to give the shard back. */
  | {
      readonly kind: 'delegated';
      readonly id: number;
      readonly epoch: number;
      readonly isQueue: boolean;
      isRecalled: boolean;
    }
  /** Resumes once the group has finished the earlier shards, and this broker has read the log up to its progress. */
  | { readonly kind: 'awaitingEarlier' };

export const LOCAL = { kind: 'local' } as const;
export const AWAITING_EARLIER = { kind: 'awaitingEarlier' } as const;

const TRANSITIONS: Readonly<Record<ShardState['kind'], readonly ShardState['kind'][]>> = {
  local: ['draining', 'awaitingEarlier'],
  draining: ['draining', 'delegated', 'awaitingEarlier'],
  delegated: ['awaitingEarlier'],
  awaitingEarlier: ['local', 'draining'],
};

export function assertShardTransition(from: ShardState, to: ShardState): void {
  assert(TRANSITIONS[from.kind].includes(to.kind), 'invalid transition of a shard', `${from.kind} to ${to.kind}`);
}
