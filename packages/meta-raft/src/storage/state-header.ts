// The header of a stored state, with all fields that are not records. Big-endian.
//
//   u8      format: 1; 2 if members have addresses or ids are retired; 3 if members have incarnations
//   u64     applied index
//   u64     applied term
//   u64     revision
//   u64     compacted revision
//   u64     log time, milliseconds since 1970
//   u64     number of records            } the digest (record-change-sink.ts), recomputed during loading
//   u64     sum of their checksums       } to detect lost records
//   u8      1 if a membership follows, else 0
//   4 lists (u32 count, then u64 node ids): voters, outgoing voters, learners, next learners
//   u8      1 if a joint configuration is left automatically, else 0
//   formats 2 and 3: u32 count of addresses, then per address u64 node, u32 length and UTF-8; u32 count of retired ids, then u64 each
//   format 3: u32 count of incarnations, then per incarnation u64 node, u32 length and UTF-8
//   u32     CRC-32 of the preceding bytes

import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32 } from '@robustmq/stdx/crc32';
import type { MemberAddress, MemberIncarnation, Membership, NodeId } from '../core/types.js';
import type { AppliedState } from '../driver/state-machine-interface.js';
import { MetaError, REPAIR_OR_REPLACE } from '../errors.js';
import type { StateHeader } from '../state/kv-state-machine.js';
import type { Digest } from '../state/record-change-sink.js';

export interface StoredHeader {
  readonly applied: AppliedState;
  readonly state: StateHeader;
  readonly digest: Digest;
}

const FORMAT = 1;
const FORMAT_WITH_ADDRESSES = 2;
const FORMAT_WITH_INCARNATIONS = 3;
const CRC_BYTES = 4;

export function encodeHeader({ applied, state, digest }: StoredHeader): Buffer {
  const out = new ByteWriter(160);
  const format = formatFor(applied.membership);
  out.u8(format);
  out.u64(applied.index).u64(applied.term);
  out.u64(state.revision).u64(state.compactedRevision).u64(state.timeMs);
  out.u64(digest.records).u64(digest.sum);
  out.u8(applied.membership ? 1 : 0);
  if (applied.membership) writeMembership(out, applied.membership);
  if (applied.membership && format >= FORMAT_WITH_ADDRESSES) writeAddresses(out, applied.membership);
  if (applied.membership && format >= FORMAT_WITH_INCARNATIONS) writeIncarnations(out, applied.membership);
  const crc = crc32(out.finish());
  return out.u32(crc).finish();
}

/** Decodes a header. Throws MetaError DAMAGED if it is corrupt. */
export function decodeHeader(bytes: Buffer): StoredHeader {
  const bodyBytes = bytes.length - CRC_BYTES;
  if (bodyBytes < 1 || bytes.readUInt32BE(bodyBytes) !== crc32(bytes.subarray(0, bodyBytes))) {
    throw damaged('its checksum does not match');
  }
  const read = new ByteReader(bytes.subarray(0, bodyBytes));
  const format = read.u8();
  if (format < FORMAT || format > FORMAT_WITH_INCARNATIONS) {
    throw new MetaError(
      'DIRECTORY_MISMATCH',
      `The stored state has format ${format}; this version reads ${FORMAT} to ${FORMAT_WITH_INCARNATIONS}. Start the version that wrote it.`,
    );
  }
  try {
    const position = { index: read.u64(), term: read.u64() };
    const state = { revision: read.u64(), compactedRevision: read.u64(), timeMs: read.u64() };
    const digest = { records: read.u64(), sum: read.u64() };
    const known = read.u8() === 1 ? readMembership(read) : undefined;
    const addressed = known && format >= FORMAT_WITH_ADDRESSES ? { ...known, ...readAddresses(read) } : known;
    const membership =
      addressed && format >= FORMAT_WITH_INCARNATIONS ? { ...addressed, ...readIncarnations(read) } : addressed;
    return { applied: { ...position, membership }, state, digest };
  } catch (error) {
    if (error instanceof UnexpectedEnd || error instanceof RangeError) throw damaged(error.message);
    throw error;
  }
}

function formatFor(membership: Membership | undefined): number {
  if (membership?.incarnations) return FORMAT_WITH_INCARNATIONS;
  return membership?.addresses || membership?.retired ? FORMAT_WITH_ADDRESSES : FORMAT;
}

function writeMembership(out: ByteWriter, membership: Membership): void {
  for (const list of [membership.voters, membership.votersOutgoing, membership.learners, membership.learnersNext]) {
    out.u32(list.length);
    for (const node of list) out.u64(node);
  }
  out.u8(membership.autoLeave ? 1 : 0);
}

function writeAddresses(out: ByteWriter, { addresses = [], retired = [] }: Membership): void {
  out.u32(addresses.length);
  for (const { node, address } of addresses) {
    out.u64(node).string(address);
  }
  out.u32(retired.length);
  for (const node of retired) out.u64(node);
}

function readAddresses(read: ByteReader): Pick<Membership, 'addresses' | 'retired'> {
  const addresses: MemberAddress[] = [];
  for (let left = read.u32(); left > 0; left--) {
    addresses.push({ node: read.u64(), address: read.string() });
  }
  const retired: NodeId[] = [];
  for (let left = read.u32(); left > 0; left--) retired.push(read.u64());
  return { ...(addresses.length > 0 ? { addresses } : {}), ...(retired.length > 0 ? { retired } : {}) };
}

function writeIncarnations(out: ByteWriter, { incarnations = [] }: Membership): void {
  out.u32(incarnations.length);
  for (const { node, incarnation } of incarnations) out.u64(node).string(incarnation);
}

function readIncarnations(read: ByteReader): Pick<Membership, 'incarnations'> {
  const incarnations: MemberIncarnation[] = [];
  for (let left = read.u32(); left > 0; left--) incarnations.push({ node: read.u64(), incarnation: read.string() });
  return incarnations.length > 0 ? { incarnations } : {};
}

function readMembership(read: ByteReader): Membership {
  const list = () => {
    const nodes: NodeId[] = [];
    for (let left = read.u32(); left > 0; left--) nodes.push(read.u64());
    return nodes;
  };
  const voters = list();
  const votersOutgoing = list();
  const learners = list();
  const learnersNext = list();
  return { voters, votersOutgoing, learners, learnersNext, autoLeave: read.u8() === 1 };
}

function damaged(why: string): MetaError {
  return new MetaError('DAMAGED', `The header of the stored state cannot be trusted: ${why}. ${REPAIR_OR_REPLACE}`);
}
