// Encodes frame 31, with which the group coordinator delegates one shard of a share group to a peer
// (share-groups/coordinator/shard-delegation.ts). The content is JSON. `id` identifies a delegation on its coordinator.

import { list, object, text, wholeNumber } from '../../sessions/state/json-field-validators.js';
import type { GroupName } from '../members/share-group-frames.js';

/** The messages of one shard that a group has yet to acknowledge: `left`, `unread`, and everything from `end` on. */
export interface ShardProgress {
  /** Ascending offsets below `unread`. */
  readonly left: readonly number[];
  /** Ascending ranges below `end`. They also contain records of other topics. */
  readonly unread: readonly { readonly from: number; readonly to: number }[];
  readonly end: number;
}

/** A job that a delegate has not completed at its first attempt. The progress of the same report omits it. */
export interface ReturnedJob {
  readonly offset: number;
  readonly id: string;
  /** An encoded job record. Undefined if the attempt does not count. */
  readonly record: string | undefined;
}

/**
 *   - `delegate`: the peer dispatches the shard from now on. For a declared queue, it returns the jobs that fail.
 *   - `recall`: asks for the shard back, if its messages are acknowledged soon. `revoke`: also if they are not.
 *   - `progress`, `idle`: the peer's periodic report, with or without activity since the previous one.
 *   - `release`: its last report.
 */
export type DelegationFrame = { readonly id: number } & (
  | (GroupName & {
      readonly is: 'delegate';
      readonly shard: number;
      readonly progress: ShardProgress;
      readonly isQueue?: true | undefined;
    })
  | { readonly is: 'recall' | 'revoke' }
  | {
      readonly is: 'progress' | 'idle' | 'release';
      readonly progress: ShardProgress;
      readonly returned?: readonly ReturnedJob[] | undefined;
    }
);

export const encodeDelegation = (frame: DelegationFrame): Buffer => Buffer.from(JSON.stringify(frame));

/** Errors: TypeError, SyntaxError. */
export function decodeDelegation(content: Buffer): DelegationFrame {
  const fields = object(JSON.parse(content.toString('utf8')), 'delegation');
  const { is, group, filter, shard } = fields;
  const id = wholeNumber(fields['id'], 'id');
  if (is === 'recall' || is === 'revoke') return { is, id };
  const progress = progressOf(fields['progress']);
  if (is === 'progress' || is === 'idle' || is === 'release')
    return {
      is,
      id,
      progress,
      ...('returned' in fields && { returned: list(fields['returned'], 'returned').map(jobOf) }),
    };
  if (is !== 'delegate') throw new TypeError('a peer sent an unknown kind of delegation frame');
  return {
    is,
    id,
    group: text(group, 'group'),
    filter: text(filter, 'filter'),
    shard: wholeNumber(shard, 'shard'),
    progress,
    ...(fields['isQueue'] === true && { isQueue: true }),
  };
}

export const isOpenIn = ({ left, unread, end }: ShardProgress): ((offset: number) => boolean) => {
  const open = new Set(left);
  return (offset) => offset >= end || open.has(offset) || unread.some(({ from, to }) => from <= offset && offset < to);
};

function jobOf(given: unknown): ReturnedJob {
  const { offset, id, record } = object(given, 'returned');
  return {
    offset: wholeNumber(offset, 'offset'),
    id: text(id, 'id'),
    record: record === undefined ? undefined : text(record, 'record'),
  };
}

function progressOf(given: unknown): ShardProgress {
  const { left, unread, end } = object(given, 'progress');
  return {
    left: list(left, 'left').map((offset) => wholeNumber(offset, 'left')),
    unread: list(unread, 'unread').map((range) => {
      const { from, to } = object(range, 'unread');
      return { from: wholeNumber(from, 'from'), to: wholeNumber(to, 'to') };
    }),
    end: wholeNumber(end, 'end'),
  };
}
