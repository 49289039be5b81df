import { assert } from './assert.js';

/**
 * Returns the element at an index and asserts that the index is in bounds. This costs a few nanoseconds, so per-byte
 * loops index directly.
 */
export function at<Item>(list: ArrayLike<Item>, index: number): Item {
  const item = list[index];
  if (item === undefined) assert(Object.hasOwn(list, index), 'an index is within its list', index);
  return item as Item; // undefined only if that is the element
}
