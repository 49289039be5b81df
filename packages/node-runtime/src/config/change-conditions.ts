// The conditions with which setting-table.ts classifies the change of one setting. This file has no side effects.

import { parseDuration } from '@robustmq/stdx/duration';

export interface ValueChange {
  readonly path: readonly string[];
  /** Undefined if the setting has no value, or its named table does not exist. */
  readonly before: unknown;
  readonly after: unknown;
  /** Whether the new file does not mention the setting. */
  readonly isOmitted: boolean;
  /** The table that has the setting, such as one bridge. */
  readonly tableBefore: Readonly<Record<string, unknown>> | undefined;
  readonly tableAfter: Readonly<Record<string, unknown>> | undefined;
  /** Whether the nodes add a secret to the new table. */
  readonly hasSecret: boolean;
}

export type Condition = (change: ValueChange) => boolean;

export const all =
  (...conditions: Condition[]): Condition =>
  (change) =>
    conditions.every((one) => one(change));
export const either =
  (...conditions: Condition[]): Condition =>
  (change) =>
    conditions.some((one) => one(change));
export const not =
  (condition: Condition): Condition =>
  (change) =>
    !condition(change);

export const always: Condition = () => true;
export const omitted: Condition = ({ isOmitted }) => isOmitted;
export const wasSet: Condition = ({ before }) => before !== undefined;
export const isSet: Condition = ({ after }) => after !== undefined;
export const tableAdded: Condition = ({ tableBefore }) => tableBefore === undefined;
export const tableRemoved: Condition = ({ tableAfter }) => tableAfter === undefined;
export const tableKept: Condition = not(either(tableAdded, tableRemoved));

export const raised: Condition = ({ before, after }) => Number(after) > Number(before);
export const lowered: Condition = ({ before, after }) => Number(after) < Number(before);

/** Returns a limit as a number. A limit that is 0, `off` or unset counts as infinite. */
const limitOf = (value: unknown): number =>
  (typeof value === 'string' ? parseDuration(value) : Number(value)) || Number.POSITIVE_INFINITY;
export const loosened: Condition = ({ before, after }) => limitOf(after) > limitOf(before);
export const tightened: Condition = ({ before, after }) => limitOf(after) < limitOf(before);

/** True if the new value comes after the old one in this list of choices. */
export const movesAlong =
  (...choices: string[]): Condition =>
  ({ before, after }) =>
    choices.indexOf(`${after}`) > choices.indexOf(`${before}`);

const itemsOf = (value: unknown): string[] => [value ?? []].flat().map(String);

/** Whether `one` has an item that matches the pattern, and that `other` lacks. */
function hasExtraItem(one: unknown, other: unknown, pattern: RegExp): boolean {
  const known = new Set(itemsOf(other));
  return itemsOf(one).some((item) => pattern.test(item) && !known.has(item));
}

export const gainsItem =
  (pattern = /^/): Condition =>
  ({ before, after }) =>
    hasExtraItem(after, before, pattern);
export const losesItem =
  (pattern = /^/): Condition =>
  ({ before, after }) =>
    hasExtraItem(before, after, pattern);

/**
 * For a list in which the first match decides, such as access rules. True if an item that matches the pattern is new,
 * or has moved ahead of a non-matching item that preceded it, or if that item was removed.
 */
export const advancesItem =
  (pattern: RegExp): Condition =>
  ({ before, after }) => {
    // Reversed, so that a repeated item keeps its first position.
    const positions = new Map(Array.from(itemsOf(after).entries(), ([at, item]) => [item, at] as const).reverse());
    let lastNonMatching = -1;
    for (const item of itemsOf(before)) {
      const at = positions.get(item) ?? Number.POSITIVE_INFINITY;
      if (!pattern.test(item)) lastNonMatching = Math.max(lastNonMatching, at);
      else if (at < lastNonMatching) return true;
    }
    return hasExtraItem(after, before, pattern);
  };

export const losesKey: Condition = ({ before, after }) =>
  Object.keys(before ?? {}).some((key) => !Object.hasOwn(after ?? {}, key));

const hostsOf = (urls: unknown): string[] =>
  itemsOf(urls).map((url) => (URL.canParse(url) ? new URL(url).hostname : url));
export const gainsHost: Condition = ({ before, after }) => hasExtraItem(hostsOf(after), hostsOf(before), /^/);
