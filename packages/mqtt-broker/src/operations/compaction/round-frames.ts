// The requests and responses of a compaction round, as JSON in the frame `compaction`.

import { list, object, text, wholeNumber } from '../../sessions/state/json-field-validators.js';
import type { Pin } from './live-set.js';

export type RoundRequest =
  | {
      readonly step: 'begin';
      readonly round: number;
      /** The epochs of the brokers that the leader asks. */
      readonly brokers: readonly number[];
      readonly shards: readonly number[];
    }
  /** Repeated while the response is `more`. */
  | { readonly step: 'collect'; readonly round: number };

export interface RoundResponse {
  readonly step: 'done' | 'more' | 'refused';
  readonly round: number;
  readonly pins: readonly Pin[];
}

export const encodeRoundFrame = (frame: RoundRequest | RoundResponse): Buffer => Buffer.from(JSON.stringify(frame));

/** Errors: TypeError, SyntaxError. */
export function decodeRoundFrame(content: Buffer): RoundRequest | RoundResponse {
  const fields = object(JSON.parse(content.toString()), 'the frame');
  const { step } = fields;
  const round = wholeNumber(fields['round'], 'round');
  const numbers = (name: string) => list(fields[name], name).map((value) => wholeNumber(value, name));
  if (step === 'begin') return { step, round, brokers: numbers('brokers'), shards: numbers('shards') };
  if (step === 'collect') return { step, round };
  if (step !== 'done' && step !== 'more' && step !== 'refused') throw new TypeError(`unknown step ${String(step)}`);
  return { step, round, pins: list(fields['pins'], 'pins').map(decodePin) };
}

function decodePin(value: unknown): Pin {
  const [first, kind, third, filter] = list(value, 'a pin');
  const shard = wholeNumber(first, 'shard');
  const offset = wholeNumber(third, 'offset');
  if (kind === 'matching') return [shard, kind, offset, text(filter, 'filter')];
  if (kind === 'at' || kind === 'below' || kind === 'from') return [shard, kind, offset];
  throw new TypeError(`unknown pin ${String(kind)}`);
}
