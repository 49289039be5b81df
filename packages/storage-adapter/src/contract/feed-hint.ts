// Feed hints let a writer say which of its records a listener of watch() needs. They are not stored, and a driver may
// ignore them.

import { check } from './argument-validation.js';
import type { FeedFilter } from './read-types.js';

/** Allows a driver to omit records of one append from the pages of one listener. */
export interface FeedHint extends FeedFilter {
  /** The indexes of the records that the listener needs, in ascending order. */
  readonly needed: readonly number[];
}

/** Validates and copies the hints for an append of `records` records. */
export function parseFeedHints(hints: readonly FeedHint[], records: number): FeedHint[] {
  return check.array('feedHints', hints).map((hint) => {
    const { listener, version, needed } = check.object('feedHints', hint);
    const indexes = [...check.array('feedHints.needed', needed)];
    if (!indexes.every((index, i) => Number.isInteger(index) && index > (indexes[i - 1] ?? -1) && index < records))
      throw check.error('feedHints.needed', needed, 'ascending indexes of the records');
    return {
      listener: check.integer('feedHints.listener', listener, { low: 1 }),
      version: check.integer('feedHints.version', version),
      needed: indexes,
    };
  });
}
