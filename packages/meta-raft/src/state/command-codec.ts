// The encoding of a command in a Raft entry. Big-endian. `string`, `bytes` and `key` have a u32 length prefix, and
// `list` a u32 count.
//
//   u8      format, 1
//   u64     time, milliseconds since 1970
//   string  client id; empty if the request is never retried, in which case the next three fields are 0
//   u64     sequence
//   u64     settled below
//   u32     attempt
//   u8      kind: 1 transact, 2 grant-lease, 3 revoke-lease, 4 expire-lease, 5 compact
//   ...     by kind:
//     transact      list of conditions, list of operations (then), list of operations (otherwise)
//     grant-lease   string lease id, u64 ttl in milliseconds
//     revoke-lease  string lease id
//     expire-lease  string lease id, u64 log index of its grant
//     compact       u64 revision
//
//   condition   key, key end, u8 relation (1 equal, 2 not equal, 3 less, 4 greater),
//               u8 target (1 version, 2 create revision, 3 mod revision: u64; 4 value: bytes; 5 lease: string)
//   operation   u8 op:
//     1 put     key, u8 value (0 keep; 1 then bytes), u8 lease (0 keep; 1 then string), u8 returns (0 nothing, 1 previous)
//     2 delete  key, key end, u8 returns (as put)
//     3 range   key, key end, u64 revision, u64 limit, u8 returns (0 all, 1 keys, 2 count),
//               u8 sort by (0 none, 1 key, 2 version, 3 create revision, 4 mod revision, 5 value),
//               u8 order (0 ascending, 1 descending), u64 x 4: min and max mod revision, min and max create revision
//     4 transact  same as the kind transact; at most 8 levels deep, including the outermost

import { unreachable } from '@robustmq/stdx/assert';
import { BufferSlabAllocator, MAPPED_BLOCK_BYTES } from '@robustmq/stdx/buffer-slab-allocator';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { KiB } from '@robustmq/stdx/byte-size';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { writeU64 } from '@robustmq/stdx/u64';
import {
  type Command,
  type CommandBody,
  type Condition,
  type RangeQuery,
  type Relation,
  type RequestIdentity,
  type SortTarget,
  type StateOperation,
  type StateTransaction,
  TRANSACTION_DEPTH_MAX,
} from './command.js';
import type { KeyBytes, KeyRange } from './key-range.js';

const FORMAT = 1;
const KINDS = ['transact', 'grant-lease', 'revoke-lease', 'expire-lease', 'compact'] as const;
const RELATIONS: readonly Relation[] = ['equal', 'notEqual', 'less', 'greater'];
const TARGETS = ['version', 'createRevision', 'modRevision', 'value', 'lease'] as const;
const OPERATIONS = ['put', 'delete', 'range', 'transact'] as const;
const RETURNS = ['keys-and-values', 'keys', 'count'] as const;
const SORT_TARGETS: readonly SortTarget[] = ['key', 'version', 'createRevision', 'modRevision', 'value'];

/**
 * A reusable encoder, and an arena for its output. Encoded commands live as long as the log, so they are freed in FIFO
 * order.
 */
const encoder = new ByteWriter(8 * KiB);
const encoded = new BufferSlabAllocator(MAPPED_BLOCK_BYTES);

export function encodeCommand(command: Command): Buffer {
  const out = encoder.restart();
  const { identity, body } = command;
  out.u8(FORMAT).u64(command.timeMs);
  out
    .string(identity?.client ?? '')
    .u64(identity?.sequence ?? 0)
    .u64(identity?.settledBelow ?? 0);
  out.u32(identity?.attempt ?? 0);
  out.u8(KINDS.indexOf(body.kind) + 1);
  writeBody(out, body);
  return encoded.copy(out.finish());
}

/** Writes the leader's timestamp into an encoded command, which may have been encoded on another node. */
export function stampCommand(payload: Buffer, timeMs: number): void {
  if (payload.length < 9) return; // apply() will reject it as malformed
  writeU64(payload, timeMs, 1);
}

/**
 * Decodes a command. Buffers in the result are views of `payload`. Throws RangeError or UnexpectedEnd if it is
 * malformed.
 */
export function decodeCommand(payload: Buffer): Command {
  const read = new ByteReader(payload);
  const format = read.u8();
  if (format !== FORMAT) throw new RangeError(`a command of format ${format}; this version knows ${FORMAT}`);
  const timeMs = read.u64();
  const identity: RequestIdentity = {
    client: read.string(),
    sequence: read.u64(),
    settledBelow: read.u64(),
    attempt: read.u32(),
  };
  const body = readBody(read);
  if (read.left !== 0) throw new RangeError(`${read.left} bytes after the end of a command`);
  return { timeMs, identity: identity.client === '' ? undefined : identity, body };
}

function writeBody(out: ByteWriter, body: CommandBody): void {
  switch (body.kind) {
    case 'transact':
      writeTransaction(out, body);
      return;
    case 'grant-lease':
      out.string(body.id).u64(body.ttlMs);
      return;
    case 'revoke-lease':
      out.string(body.id);
      return;
    case 'expire-lease':
      out.string(body.id).u64(body.grantIndex);
      return;
    case 'compact':
      out.u64(body.revision);
      return;
    default:
      unreachable(body);
  }
}

function readBody(read: ByteReader): CommandBody {
  const kind = choice(read, KINDS);
  switch (kind) {
    case 'transact': {
      const { when, then, otherwise } = readTransaction(read, 1);
      return { kind, when, then, otherwise };
    }
    case 'grant-lease':
      return { kind, id: read.string(), ttlMs: read.u64() };
    case 'revoke-lease':
      return { kind, id: read.string() };
    case 'expire-lease':
      return { kind, id: read.string(), grantIndex: read.u64() };
    case 'compact':
      return { kind, revision: read.u64() };
    default:
      return unreachable(kind);
  }
}

function writeTransaction(out: ByteWriter, { when, then, otherwise }: StateTransaction): void {
  writeList(out, when, writeCondition);
  writeList(out, then, writeOperation);
  writeList(out, otherwise, writeOperation);
}

function readTransaction(read: ByteReader, depth: number): StateTransaction {
  if (depth > TRANSACTION_DEPTH_MAX) throw new RangeError('transactions are nested too deeply');
  const operation = (from: ByteReader) => readOperation(from, depth);
  return {
    when: readList(read, readCondition),
    then: readList(read, operation),
    otherwise: readList(read, operation),
  };
}

function writeCondition(out: ByteWriter, condition: Condition): void {
  writeRange(out, condition.range);
  out.u8(RELATIONS.indexOf(condition.is) + 1);
  out.u8(TARGETS.indexOf(condition.target) + 1);
  if (condition.target === 'value') out.bytes(condition.than);
  else if (condition.target === 'lease') out.string(condition.than ?? '');
  else out.u64(condition.than);
}

function readCondition(read: ByteReader): Condition {
  const range = readRange(read);
  const is = choice(read, RELATIONS);
  const target = choice(read, TARGETS);
  if (target === 'value') return { range, is, target, than: read.bytes() };
  if (target === 'lease') return { range, is, target, than: read.string() || undefined };
  return { range, is, target, than: read.u64() };
}

function writeOperation(out: ByteWriter, operation: StateOperation): void {
  out.u8(OPERATIONS.indexOf(operation.op) + 1);
  switch (operation.op) {
    case 'put':
      writeKey(out, operation.key);
      if (operation.value === 'keep') out.u8(0);
      else out.u8(1).bytes(operation.value);
      if (operation.lease === 'keep') out.u8(0);
      else out.u8(1).string(operation.lease ?? '');
      out.u8(operation.returns === 'previous' ? 1 : 0);
      return;
    case 'delete':
      writeRange(out, operation.range);
      out.u8(operation.returns === 'previous' ? 1 : 0);
      return;
    case 'range':
      writeQuery(out, operation);
      return;
    case 'transact':
      writeTransaction(out, operation);
      return;
    default:
      unreachable(operation);
  }
}

function readOperation(read: ByteReader, depth: number): StateOperation {
  const op = choice(read, OPERATIONS);
  switch (op) {
    case 'put': {
      const key = readKey(read);
      const value = flag(read) ? read.bytes() : 'keep';
      const lease = flag(read) ? read.string() || undefined : 'keep';
      return { op, key, value, lease, returns: flag(read) ? 'previous' : 'nothing' };
    }
    case 'delete':
      return { op, range: readRange(read), returns: flag(read) ? 'previous' : 'nothing' };
    case 'range':
      return { op, ...readQuery(read) };
    case 'transact':
      return { op, ...readTransaction(read, depth + 1) };
    default:
      return unreachable(op);
  }
}

function writeQuery(out: ByteWriter, query: RangeQuery): void {
  writeRange(out, query.range);
  out.u64(query.revision).u64(query.limit).u8(RETURNS.indexOf(query.returns));
  out.u8(query.sort ? SORT_TARGETS.indexOf(query.sort.by) + 1 : 0);
  out.u8(query.sort?.order === 'descending' ? 1 : 0);
  out.u64(query.modRevision?.min ?? 0).u64(query.modRevision?.max ?? 0);
  out.u64(query.createRevision?.min ?? 0).u64(query.createRevision?.max ?? 0);
}

function readQuery(read: ByteReader): RangeQuery {
  const range = readRange(read);
  const revision = read.u64();
  const limit = read.u64();
  const returns = RETURNS[read.u8()];
  const sortCode = read.u8();
  const order = flag(read) ? 'descending' : 'ascending';
  const modRevision = { min: read.u64(), max: read.u64() };
  const createRevision = { min: read.u64(), max: read.u64() };
  if (returns === undefined || sortCode > SORT_TARGETS.length)
    throw new RangeError('an unknown range return or sort mode');
  const by = SORT_TARGETS[sortCode - 1];
  const sort = by === undefined ? {} : { sort: { by, order } as const };
  return { range, revision, limit, returns, modRevision, createRevision, ...sort };
}

function writeRange(out: ByteWriter, range: KeyRange): void {
  writeKey(out, range.key);
  writeKey(out, range.end);
}

function readRange(read: ByteReader): KeyRange {
  return { key: readKey(read), end: readKey(read) };
}

function writeKey(out: ByteWriter, key: KeyBytes): void {
  out.latin1(key);
}

function readKey(read: ByteReader): KeyBytes {
  return read.latin1() as KeyBytes; // one character for each byte
}

function writeList<T>(out: ByteWriter, list: readonly T[], write: (out: ByteWriter, item: T) => void): void {
  out.u32(list.length);
  for (const item of list) write(out, item);
}

/** Reads a list without preallocating, so that a corrupt count causes UnexpectedEnd instead of a huge allocation. */
function readList<T>(read: ByteReader, item: (read: ByteReader) => T): T[] {
  const count = read.u32();
  const list: T[] = [];
  for (let i = 0; i < count; i++) list.push(item(read));
  return list;
}

function choice<T>(read: ByteReader, of: readonly T[]): T {
  const code = read.u8();
  const chosen = of[code - 1];
  if (chosen === undefined) throw new RangeError(`code ${code}, expected 1 to ${of.length}`);
  return chosen;
}

function flag(read: ByteReader): boolean {
  const code = read.u8();
  if (code > 1) throw new RangeError(`flag ${code}, expected 0 or 1`);
  return code === 1;
}
