// Determines which writes are safe to retry on a service without deduplication.

import { MetaError } from '../errors.js';
import type { StateTransaction } from '../state/command.js';

/**
 * Returns whether a transaction can be applied at most once. That is the case if it compares a key's revision and also
 * changes that key. Revisions are never reused, so the condition fails permanently after the first success. Conditions
 * on `version`, `value` or absence give no such guarantee, because other writes can make them true again.
 */
export function isAppliedAtMostOnce({ when, then, otherwise }: StateTransaction): boolean {
  if (otherwise.some(({ op }) => op !== 'range')) return false;
  return when.some((condition) => {
    if (condition.is !== 'equal' || condition.range.end !== '') return false;
    const { key } = condition.range;
    if (condition.target === 'modRevision' && condition.than > 0) {
      return then.some((operation) => (operation.op === 'put' || operation.op === 'delete') && changes(operation, key));
    }
    // A put keeps the key's createRevision; only a delete changes it.
    if (condition.target !== 'createRevision' || condition.than === 0) return false;
    return then.some((operation) => operation.op === 'delete' && changes(operation, key));
  });
}

type Change = Extract<StateTransaction['then'][number], { readonly op: 'put' | 'delete' }>;

function changes(operation: Change, key: string): boolean {
  // ranges would need etcd's range-end rules
  return operation.op === 'put' ? operation.key === key : operation.range.end === '' && operation.range.key === key;
}

/** Returns the error for a retry whose condition failed, possibly because an earlier attempt succeeded. */
export function ambiguousRetry(): MetaError {
  return new MetaError(
    'OUTCOME_UNKNOWN',
    'The response to a transaction was lost, and its conditions failed on retry: either it was applied, or another client changed the keys first. Read the keys to find out.',
  );
}
