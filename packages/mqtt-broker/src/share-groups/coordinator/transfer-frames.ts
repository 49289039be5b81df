// Encodes frame 36, with which a broker learns which QoS 2 messages of share groups the sessions of a peer have taken over
// (transfer-recovery.ts). The content is JSON. It needs the feature `namedHandshakes`.

import { list, object, text, wholeNumber } from '../../sessions/state/json-field-validators.js';
import type { GroupTransfers } from '../../sessions/state/session-log-entry.js';

/** The peer answers once it has seen the same brokers stop. */
export interface TransferQuestion {
  readonly is: 'question';
  readonly id: number;
  /** The epoch of the coordinator. All earlier ones have stopped. */
  readonly coordinator: number;
  /** The epochs of other stopped brokers that have dispatched messages. */
  readonly stopped: readonly number[];
}

type TransferFrame =
  | TransferQuestion
  | { readonly is: 'answer'; readonly id: number; readonly entries: readonly GroupTransfers[] };

export function encodeTransferFrame(frame: TransferFrame): Buffer {
  if (frame.is === 'question') return Buffer.from(JSON.stringify(frame));
  const entries = frame.entries.map(({ group, positions }) => ({
    group,
    positions: positions.map(({ shard, offset }) => [shard, offset]),
  }));
  return Buffer.from(JSON.stringify({ ...frame, entries }));
}

/** Errors: TypeError, SyntaxError. */
export function decodeTransferFrame(content: Buffer): TransferFrame {
  const { is, id: number, coordinator, stopped, entries } = object(JSON.parse(content.toString('utf8')), 'transfers');
  const id = wholeNumber(number, 'id');
  if (is === 'question')
    return { is, id, coordinator: wholeNumber(coordinator, 'coordinator'), stopped: numbers(stopped, 'stopped') };
  return { is: 'answer', id, entries: list(entries, 'entries').map(entryOf) };
}

const numbers = (given: unknown, name: string): number[] => list(given, name).map((one) => wholeNumber(one, name));

function entryOf(given: unknown): GroupTransfers {
  const { group, positions } = object(given, 'entry');
  const pairs = list(positions, 'positions').map((pair) => numbers(pair, 'position'));
  return {
    kind: 'transfers',
    group: text(group, 'group'),
    positions: pairs.map(([shard = 0, offset = 0]) => ({ shard, offset })),
  };
}
