// Node failures that are expected in a simulation, and do not indicate a bug.

import { AssertionFailure } from '@robustmq/stdx/assert';
import { SimDiskFault } from '@robustmq/wal/testing';
import { MetaError } from '../../errors.js';

/** Returns whether a node that lost its disk was rejected. */
export function isRejectedNode(error: unknown): boolean {
  return error instanceof MetaError && (error.code === 'WRONG_INCARNATION' || error.code === 'ALREADY_FOUNDED');
}

/** Returns whether a node detected corruption on its disk. */
export function isDamage(error: unknown): boolean {
  return error instanceof MetaError && error.code === 'DAMAGED';
}

export function isDiskFault(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof AssertionFailure || (cause instanceof MetaError && cause.code === 'DAMAGED')) return false;
    if (cause instanceof SimDiskFault) return true;
  }
  return false;
}
