// Executes transactions in two phases: validation finds every error, so that execution cannot fail.

import { assert, unreachable } from '@robustmq/stdx/assert';
import {
  type Condition,
  type DeleteOperation,
  type OperationAnswer,
  type PlainOperation,
  type PutOperation,
  type RangeOperation,
  type RangeQuery,
  type Rejection,
  type Relation,
  rejected,
  type StateOperation,
  type StateTransaction,
} from './command.js';
import { type KeyBytes, type KeyRange, rangeContains } from './key-range.js';
import type { LeaseTable } from './lease-table.js';
import type { ChangeWriter, MvccStore } from './mvcc-store.js';
import type { LeaseId, LiveVersion } from './record-codec.js';

export interface TransactionContext {
  readonly versions: MvccStore;
  readonly leases: LeaseTable;
}

export type TransactionOutcome =
  | {
      readonly outcome: 'done';
      readonly branch: 'then' | 'otherwise';
      readonly answers: readonly OperationAnswer[];
    }
  | { readonly outcome: 'rejected'; readonly rejection: Rejection };

/** Executes a transaction. Both branches are validated, so that its validity does not depend on the state. */
export function executeTransaction(context: TransactionContext, transaction: StateTransaction): TransactionOutcome {
  const wrong = findIllegal(transaction);
  if (wrong) return { outcome: 'rejected', rejection: wrong };
  const plan = choose(context.versions, transaction);
  const impossible = findImpossible(context, plan.steps);
  if (impossible) return { outcome: 'rejected', rejection: impossible };
  const writer = context.versions.write();
  return { outcome: 'done', branch: plan.branch, answers: plan.steps.map((step) => execute(context, writer, step)) };
}

/** The branches to execute. All conditions, including nested ones, are evaluated before anything is written. */
interface Plan {
  readonly branch: 'then' | 'otherwise';
  readonly steps: readonly PlannedStep[];
}

type PlannedStep = PlainOperation | { readonly op: 'transact'; readonly plan: Plan };

function choose(versions: MvccStore, transaction: StateTransaction): Plan {
  const branch = transaction.when.every((condition) => holds(versions, condition)) ? 'then' : 'otherwise';
  const steps = transaction[branch].map(
    (operation): PlannedStep =>
      operation.op === 'transact' ? { op: 'transact', plan: choose(versions, operation) } : operation,
  );
  return { branch, steps };
}

/** Returns a rejection if the range cannot be read. */
export function checkQuery(versions: MvccStore, query: RangeQuery): Rejection | undefined {
  const empty = checkKey(query.range.key);
  if (empty) return empty;
  if (query.revision > versions.revision) {
    return rejected(
      'FUTURE_REVISION',
      `Revision ${query.revision} is in the future; the latest is ${versions.revision}. Read without a revision.`,
    );
  }
  if (query.revision > 0 && query.revision < versions.compactedRevision) {
    return rejected(
      'COMPACTED',
      `Revision ${query.revision} is compacted; history begins at ${versions.compactedRevision}. Read a newer revision.`,
    );
  }
  return undefined;
}

/** Removes the key and detaches it from its lease. */
export function deleteKey(context: TransactionContext, writer: ChangeWriter, version: LiveVersion): void {
  if (version.lease !== undefined) context.leases.detach(version.lease, version.key);
  writer.delete(version.key);
}

function findIllegal(transaction: StateTransaction): Rejection | undefined {
  const wrong = findIllegalCondition(transaction);
  if (wrong) return wrong;
  const then = changesOf(transaction.then);
  if ('kind' in then) return then;
  const otherwise = changesOf(transaction.otherwise);
  return 'kind' in otherwise ? otherwise : undefined;
}

function findIllegalCondition(transaction: StateTransaction): Rejection | undefined {
  for (const condition of transaction.when) {
    const wrong = checkKey(condition.range.key);
    if (wrong) return wrong;
  }
  return undefined;
}

/** The keys that the operations may change in any branch. */
interface Changes {
  readonly puts: Set<KeyBytes>;
  readonly deletes: KeyRange[];
}

/**
 * Collects the changes of a list of operations, and rejects two changes to the same key. The two branches of a nested
 * transaction may overlap, because only one runs.
 */
function changesOf(operations: readonly StateOperation[]): Changes | Rejection {
  const all: Changes = { puts: new Set(), deletes: [] };
  for (const operation of operations) {
    const wrong =
      operation.op === 'transact'
        ? addNested(all, operation)
        : (checkOperationKey(operation) ?? addChange(all, operation));
    if (wrong) return wrong;
  }
  return all;
}

function checkOperationKey(operation: PlainOperation): Rejection | undefined {
  return checkKey(operation.op === 'put' ? operation.key : operation.range.key);
}

function addChange({ puts, deletes }: Changes, operation: PlainOperation): Rejection | undefined {
  if (operation.op === 'range') return undefined;
  if (operation.op === 'delete') {
    for (const key of puts) if (rangeContains(operation.range, key)) return duplicate();
    deletes.push(operation.range);
    return undefined;
  }
  const { key } = operation;
  if (puts.has(key) || deletes.some((range) => rangeContains(range, key))) return duplicate();
  puts.add(key);
  return undefined;
}

function addNested(all: Changes, transaction: StateTransaction): Rejection | undefined {
  const wrong = findIllegalCondition(transaction);
  if (wrong) return wrong;
  const then = changesOf(transaction.then);
  if ('kind' in then) return then;
  const otherwise = changesOf(transaction.otherwise);
  if ('kind' in otherwise) return otherwise;
  const puts = new Set([...then.puts, ...otherwise.puts]);
  const deletes = [...then.deletes, ...otherwise.deletes];
  for (const key of puts)
    if (all.puts.has(key) || all.deletes.some((range) => rangeContains(range, key))) return duplicate();
  for (const key of all.puts) if (deletes.some((range) => rangeContains(range, key))) return duplicate();
  for (const key of puts) all.puts.add(key);
  all.deletes.push(...deletes);
  return undefined;
}

function duplicate(): Rejection {
  return rejected('DUPLICATE_KEY', 'A transaction changes the same key twice. Change each key once.');
}

function checkKey(key: string): Rejection | undefined {
  return key === '' ? rejected('INVALID', 'The key is empty. Give a key of at least one byte.') : undefined;
}

/**
 * Returns a rejection if an operation is impossible in the current state. The transaction's own writes cannot change
 * the answer, because each key is written only once.
 */
function findImpossible(context: TransactionContext, steps: readonly PlannedStep[]): Rejection | undefined {
  for (const step of steps) {
    const wrong = whyImpossible(context, step);
    if (wrong) return wrong;
  }
  return undefined;
}

function whyImpossible(context: TransactionContext, step: PlannedStep): Rejection | undefined {
  switch (step.op) {
    case 'put':
      return checkPut(context, step);
    case 'range':
      return checkQuery(context.versions, step);
    case 'transact':
      return findImpossible(context, step.plan.steps);
    case 'delete':
      return undefined;
    default:
      return unreachable(step);
  }
}

function checkPut(context: TransactionContext, put: PutOperation): Rejection | undefined {
  const keeps = put.value === 'keep' || put.lease === 'keep';
  if (keeps && !context.versions.current(put.key)) {
    return rejected('KEY_NOT_FOUND', 'The put keeps the value or lease of a key that does not exist.');
  }
  if (put.lease !== 'keep' && put.lease !== undefined && !context.leases.get(put.lease)) {
    return leaseNotFound(put.lease);
  }
  return undefined;
}

export function leaseNotFound(id: LeaseId): Rejection {
  return rejected('LEASE_NOT_FOUND', `There is no lease ${id}: it expired or was revoked. Grant a new one.`);
}

function execute(context: TransactionContext, writer: ChangeWriter, operation: PlannedStep): OperationAnswer {
  switch (operation.op) {
    case 'transact': {
      const { branch, steps } = operation.plan;
      return { op: 'transact', branch, answers: steps.map((step) => execute(context, writer, step)) };
    }
    case 'put':
      return executePut(context, writer, operation);
    case 'delete':
      return executeDelete(context, writer, operation);
    case 'range':
      return executeRange(context, operation);
    default:
      return unreachable(operation);
  }
}

function executePut(context: TransactionContext, writer: ChangeWriter, put: PutOperation): OperationAnswer {
  const previous = context.versions.current(put.key);
  const lease = put.lease === 'keep' ? previous?.lease : put.lease;
  const value = put.value === 'keep' ? previous?.value : put.value;
  assert(value !== undefined, 'a put that keeps its value was checked to have one');
  if (previous?.lease !== undefined && previous.lease !== lease) context.leases.detach(previous.lease, put.key);
  writer.put(put.key, value, lease);
  if (lease !== undefined) context.leases.attach(lease, put.key);
  return { op: 'put', previous: put.returns === 'previous' ? previous : undefined };
}

function executeDelete(context: TransactionContext, writer: ChangeWriter, operation: DeleteOperation): OperationAnswer {
  const doomed: LiveVersion[] = [];
  context.versions.walk(operation.range, 0, (version) => {
    doomed.push(version);
    return 'go-on';
  });
  for (const version of doomed) deleteKey(context, writer, version);
  return { op: 'delete', deleted: doomed.length, previous: operation.returns === 'previous' ? doomed : [] };
}

function executeRange(context: TransactionContext, operation: RangeOperation): OperationAnswer {
  return { op: 'range', ...context.versions.range(operation) };
}

function holds(versions: MvccStore, condition: Condition): boolean {
  let met = 0;
  let failed = 0;
  versions.walk(condition.range, 0, (version) => {
    if (compare(condition, version)) met++;
    else failed++;
    return failed === 0 ? 'go-on' : 'stop';
  });
  return failed === 0 && (met > 0 || compare(condition, undefined));
}

function compare(condition: Condition, version: LiveVersion | undefined): boolean {
  switch (condition.target) {
    case 'value':
      return version !== undefined && related(condition.is, Buffer.compare(version.value, condition.than));
    case 'lease':
      return related(condition.is, compareLeases(version?.lease, condition.than));
    default:
      return related(condition.is, (version?.[condition.target] ?? 0) - condition.than);
  }
}

/** Compares ids numerically. Without leading zeros, the longer decimal string is larger. No lease counts as 0. */
function compareLeases(a: LeaseId | undefined, b: LeaseId | undefined): number {
  const left = a ?? '';
  const right = b ?? '';
  if (left === right) return 0;
  return left.length - right.length || (left < right ? -1 : 1);
}

function related(is: Relation, order: number): boolean {
  switch (is) {
    case 'equal':
      return order === 0;
    case 'notEqual':
      return order !== 0;
    case 'less':
      return order < 0;
    case 'greater':
      return order > 0;
    default:
      return unreachable(is);
  }
}
