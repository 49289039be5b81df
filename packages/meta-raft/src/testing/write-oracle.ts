// Checks invariants that hold for every write in any valid order. It needs no search, because every write puts a unique
// value and every change has a revision.
//
// The violations are:
//   phantom         a value was observed that was never written, not yet written, or rejected
//   repeated        a value was observed at two revisions, or not at its acknowledged revision
//   lost            an acknowledged put is missing at the end, although no later change replaced it
//   out of order    an operation that started after an acknowledged change has an earlier revision
//   same revision   two acknowledged changes share a revision

import type { KeyValue } from '../client/meta-client-interface.js';
import type { RegisterInput, RegisterOutput } from './linearizability-key-model.js';
import type { HistoryRecord } from './operation-history.js';

export type WriteRecord = HistoryRecord<RegisterInput, RegisterOutput>;

export interface WriteOracleInput {
  readonly records: readonly WriteRecord[];
  /** All keys of the history, read after the cluster has healed. */
  readonly atTheEnd: readonly KeyValue[];
  /** Further observations of values and revisions, for example from watches. */
  readonly sightings?: readonly ObservedValue[];
}

export interface ObservedValue {
  readonly key: string;
  readonly value: string;
  readonly modRevision: number;
}

/** Returns one sentence per violation. */
export function checkWrites(input: WriteOracleInput): string[] {
  return [
    ...judgeSightings(input),
    ...judgeDurability(input),
    ...judgeTime(input.records),
    ...judgeIdentity(input.records),
  ];
}

/** Returns the acknowledged puts, which every watch on those keys must deliver. */
export function acknowledgedPuts(records: readonly WriteRecord[]): ObservedValue[] {
  return records.flatMap((record) => {
    const value = valueWritten(record.input);
    const modRevision = changedAt(record);
    return value === undefined || modRevision === undefined ? [] : [{ key: record.partition, value, modRevision }];
  });
}

/** Finds phantom and repeated values. */
function judgeSightings({ records, atTheEnd, sightings = [] }: WriteOracleInput): string[] {
  const faults: string[] = [];
  const writers = new Map<string, WriteRecord>();
  const revisions = new Map<string, number>();
  for (const record of records) {
    const value = valueWritten(record.input);
    if (value === undefined) continue;
    const id = `${record.partition}=${value}`;
    if (writers.has(id)) faults.push(`the history itself is wrong: ${id} was written twice`);
    writers.set(id, record);
    const revision = changedAt(record);
    if (revision !== undefined) revisions.set(id, revision);
  }
  const see = ({ key, value, modRevision }: ObservedValue, returnedAt: number) => {
    const id = `${key}=${value}`;
    const writer = writers.get(id);
    if (!writer) faults.push(`phantom: ${id} was seen and never written`);
    else if (writer.end === 'failed')
      faults.push(`phantom: ${id} was seen, and its writer was told that nothing was done`);
    else if (writer.invokedAt > returnedAt) faults.push(`phantom: ${id} was seen before it was written`);
    const known = revisions.get(id);
    if (known !== undefined && known !== modRevision) {
      faults.push(`repeated: ${id} was written at revision ${known} and at ${modRevision}`);
    }
    revisions.set(id, modRevision);
  };
  for (const { output, partition, returnedAt } of records) {
    if (output?.op === 'get' && output.seen) see({ key: partition, ...output.seen }, returnedAt);
  }
  for (const kv of atTheEnd) see({ ...kv, value: kv.value.toString() }, Number.POSITIVE_INFINITY);
  for (const sighting of sightings) see(sighting, Number.POSITIVE_INFINITY);
  return faults;
}

/** Finds lost writes. */
function judgeDurability({ records, atTheEnd }: WriteOracleInput): string[] {
  const faults: string[] = [];
  const last = new Map(atTheEnd.map((kv) => [kv.key, kv]));
  const deletedAt = new Map<string, number>();
  for (const record of records) {
    if (record.input.op !== 'delete' || record.end === 'failed') continue;
    // A delete with an unknown outcome may have been the last change.
    const at = record.output === undefined ? Number.POSITIVE_INFINITY : (changedAt(record) ?? 0);
    deletedAt.set(record.partition, Math.max(at, deletedAt.get(record.partition) ?? 0));
  }
  for (const record of records) {
    const value = valueWritten(record.input);
    const revision = changedAt(record);
    if (value === undefined || revision === undefined) continue;
    const kv = last.get(record.partition);
    const said = `lost: ${record.partition}=${value} was acknowledged at revision ${revision}`;
    if (!kv) {
      if ((deletedAt.get(record.partition) ?? 0) <= revision) faults.push(`${said}, and the key is gone`);
    } else if (kv.modRevision < revision) {
      faults.push(`${said}, and the key was last changed at ${kv.modRevision}`);
    } else if (kv.modRevision === revision && kv.value.toString() !== value) {
      faults.push(`${said}, and the key is ${kv.value} of that revision`);
    }
  }
  return faults;
}

/** Finds responses that are out of order. */
function judgeTime(records: readonly WriteRecord[]): string[] {
  const faults: string[] = [];
  const returned = records.filter((record) => record.output !== undefined).sort((a, b) => a.returnedAt - b.returnedAt);
  const invoked = [...returned].sort((a, b) => a.invokedAt - b.invokedAt);
  let seen = 0;
  let next = 0;
  for (const record of invoked) {
    for (let before = returned[next]; before && before.returnedAt < record.invokedAt; before = returned[++next]) {
      seen = Math.max(seen, before.output?.revision ?? 0);
    }
    const revision = record.output?.revision ?? 0;
    const changed = changedAt(record) !== undefined;
    if (revision < seen || (changed && revision === seen)) {
      const what = `${record.input.op} of ${record.partition} by ${record.client}`;
      faults.push(
        `out of order: ${what} answered with revision ${revision} though ${seen} was answered before it began`,
      );
    }
  }
  return faults;
}

/** Finds changes with the same revision. */
function judgeIdentity(records: readonly WriteRecord[]): string[] {
  const faults: string[] = [];
  const changes = new Map<number, WriteRecord>();
  for (const record of records) {
    const revision = changedAt(record);
    if (revision === undefined) continue;
    const other = changes.get(revision);
    if (other) faults.push(`same revision: revision ${revision} was told to ${other.client} and to ${record.client}`);
    changes.set(revision, record);
  }
  return faults;
}

function valueWritten(input: RegisterInput): string | undefined {
  return input.op === 'put' || input.op === 'cas' ? input.value : undefined;
}

/** Returns the revision of the change that the operation definitely made. */
function changedAt({ output }: WriteRecord): number | undefined {
  switch (output?.op) {
    case 'put':
      return output.revision;
    case 'delete':
      return output.deleted > 0 ? output.revision : undefined;
    case 'cas':
      return output.succeeded ? output.revision : undefined;
    default:
      return undefined;
  }
}
