// The state of a run, which travels in its cursor, and the checks of everything that a caller passes back.

import { MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { check, MqttError } from '../../protocol/errors.js';
import { TEXT_BYTES_MAX } from '../../protocol/packet-writer.js';
import { parseTopicFilter } from '../../protocol/topic-filter.js';
import { list, object, text, wholeNumber } from '../../sessions/state/json-field-validators.js';
import type { ErasurePlan, ErasureSelection } from './erasure-types.js';
import { DEPENDENTS_LENGTH, type Dependents } from './needed-births.js';

/**
 * `dependents` and `births` are the passes of needed-births.ts. A round is `erase`, and then `forget`. It is repeated
 * for the copies that were stored meanwhile.
 */
const STAGES = ['dependents', 'births', 'erase', 'forget'] as const;

export interface ShardProgress {
  readonly shard: string;
  /** The range that the stage has yet to read. */
  from: number;
  to: number;
  /** Whether the stage has work left here. */
  isOpen: boolean;
  /** Whether this round has read a match. */
  hasMatch: boolean;
  messages: number;
  readonly rewrittenBytes: number;
}

export interface RunState {
  stage: (typeof STAGES)[number];
  /** From 1. Nothing is changed before the first round. */
  round: number;
  readonly shards: ShardProgress[];
  births: (readonly [string, Dependents])[];
  readonly keptBirths: { count: number; readonly topics: string[] };
  dueMessages: number;
  /** The revision of the last backup's record when the run began. */
  readonly lastBackup: number;
}

/** With the plan, it fits into a request of 1 MiB. */
const CURSOR_BYTES_MAX = (3 * MiB) / 4;

/** Returns undefined if the state is too large. */
export function encodeCursor(state: RunState): string | undefined {
  const cursor = JSON.stringify(state);
  return Buffer.byteLength(cursor) <= CURSOR_BYTES_MAX ? cursor : undefined;
}

/** Errors: INVALID_ARGUMENT. */
export function decodeCursor(cursor: string): RunState {
  return decodeJson('cursor', cursor, (fields) => {
    const kept = object(fields['keptBirths'], 'keptBirths');
    return {
      stage: check.oneOf('stage', text(fields['stage'], 'stage'), STAGES) as RunState['stage'], // one of them
      round: wholeNumber(fields['round'], 'round'),
      shards: list(fields['shards'], 'shards').map((one) => decodeProgress(object(one, 'a shard'))),
      births: decodeBirths(fields['births']),
      keptBirths: {
        count: wholeNumber(kept['count'], 'count'),
        topics: list(kept['topics'], 'topics').map((one) => text(one, 'a topic')),
      },
      dueMessages: wholeNumber(fields['dueMessages'], 'dueMessages'),
      lastBackup: wholeNumber(fields['lastBackup'], 'lastBackup'),
    };
  });
}

function decodeProgress(fields: Readonly<Record<string, unknown>>): ShardProgress {
  const number = (name: string) => wholeNumber(fields[name], name);
  return {
    shard: text(fields['shard'], 'shard'),
    from: number('from'),
    to: number('to'),
    isOpen: fields['isOpen'] === true,
    hasMatch: fields['hasMatch'] === true,
    messages: number('messages'),
    rewrittenBytes: number('rewrittenBytes'),
  };
}

/** Errors: TypeError. */
export function decodeBirths(value: unknown): RunState['births'] {
  return list(value, 'births').map((entry) => {
    const [topic, dependents] = list(entry, 'a birth');
    const numbers = list(dependents, 'dependents').map((one) => wholeNumber(one, 'a time or position'));
    if (numbers.length !== DEPENDENTS_LENGTH) throw new TypeError('a birth is incomplete');
    return [text(topic, 'a topic'), numbers as Dependents]; // it has that length
  });
}

/** Errors: INVALID_ARGUMENT. */
export function decodeJson<T>(name: string, json: string, decode: (fields: Readonly<Record<string, unknown>>) => T): T {
  check.string(name, json);
  try {
    return decode(object(JSON.parse(json), name));
  } catch (cause) {
    const message = `the ${name} of an erasure is not valid (${errorMessage(cause)}): start the erasure again`;
    throw new MqttError('INVALID_ARGUMENT', message, { cause });
  }
}

/** Errors: INVALID_ARGUMENT, TOPIC_FILTER_INVALID. */
export function checkSelection({ topicFilter, afterMs, beforeMs }: ErasureSelection): void {
  const limits = { bytesMax: TEXT_BYTES_MAX, levelsMax: TEXT_BYTES_MAX };
  const target = parseTopicFilter(check.string('topicFilter', topicFilter), limits);
  if (target.kind !== 'plain') {
    const why = target.kind === 'invalid' ? target.why : `messages are erased by their topics, so use ${target.filter}`;
    throw new MqttError('TOPIC_FILTER_INVALID', `${JSON.stringify(topicFilter)} is not a plain topic filter: ${why}`);
  }
  check.integer('the time of after', afterMs ?? 0);
  check.integer('the time of before', beforeMs ?? 0);
}

/** Errors: INVALID_ARGUMENT, TOPIC_FILTER_INVALID. */
export function checkPlan(plan: ErasurePlan): ErasurePlan {
  checkSelection(check.object('plan', plan));
  check.integer('plan.plannedAtMs', plan.plannedAtMs, { low: check.integer('plan.beforeMs', plan.beforeMs) });
  for (const one of check.array('plan.ends', plan.ends)) {
    check.string('a shard of the plan', check.object('an end of the plan', one).shard);
    check.integer('an end of the plan', one.end);
  }
  return plan;
}
