// The key layout of the S3 driver, under its prefix. Names are URL-encoded, so that their slashes do not create levels.
//
//   names/{shard}                          an empty object that exists while the shard does
//   meta/{shard}/{version}                 one version of the shard's metadata (s3-shard-meta.ts)
//   log/{shard}/{incarnation}/{base}       the records from offset `base` (s3-log-object.ts)
//   producers/{shard}/{incarnation}/{end}  a snapshot of the producer state at offset `end` (s3-producer-snapshot.ts)
//   groups/{group}/{shard}/{epoch}         a committed offset in decimal; the highest epoch wins
//   long-groups/{group}/{shard}/{epoch}    used if the key above is too long: group and shard are SHA-256 in hexadecimal,
//                                          and the value is followed by a space and the shard name
//   claims/{epoch}                         see s3-writer-fencing.ts
//
// Numbers are encoded in descending order. The first key of a listing is thus the latest, and the first key at or after
// an offset's key is the object that contains the offset.

import { createHash } from 'node:crypto';
import type { Offset, ShardId } from '../contract/record.js';
import type { GroupOffset } from '../contract/shard-storage.js';

const DIGITS = 16;
/** S3's key length limit, in UTF-8 bytes. */
const KEY_BYTES_MAX = 1_024;

const fits = (key: string): boolean => Buffer.byteLength(key) <= KEY_BYTES_MAX;
const digestOf = (name: string): string => createHash('sha256').update(name).digest('hex');

export function keysBelow(prefix: string) {
  const of = (shard: string) => encodeURIComponent(shard);
  return {
    names: `${prefix}names/`,
    name: (shard: ShardId) => `${prefix}names/${of(shard)}`,
    metas: (shard: ShardId) => `${prefix}meta/${of(shard)}/`,
    logs: (shard: ShardId) => `${prefix}log/${of(shard)}/`,
    log: (shard: ShardId, incarnation: number) => `${prefix}log/${of(shard)}/${incarnation}/`,
    producers: (shard: ShardId, incarnation: number) => `${prefix}producers/${of(shard)}/${incarnation}/`,
    allProducers: (shard: ShardId) => `${prefix}producers/${of(shard)}/`,
    /** Returns the prefixes under which a group's offsets are stored. */
    group: (group: string): readonly string[] => {
      const plain = `${prefix}groups/${of(group)}/`;
      const long = `${prefix}long-groups/${digestOf(group)}/`;
      return [
        ...(fits(offsetKey(plain, 'x')) ? [plain] : []),
        ...(fits(offsetKey(plain, LONGEST_SHARD)) ? [] : [long]),
      ];
    },
    groupOffset: (group: string, { shard, offset }: GroupOffset, epoch: number) => {
      const key = offsetKey(`${prefix}groups/${of(group)}/`, of(shard), epoch);
      return fits(key)
        ? { key, value: `${offset}` }
        : {
            key: offsetKey(`${prefix}long-groups/${digestOf(group)}/`, digestOf(shard), epoch),
            value: `${offset} ${shard}`,
          };
    },
    /** The two prefixes of all group offsets, each with the shard's name in its keys. */
    offsetsOf: (shard: ShardId) => [
      { prefix: `${prefix}groups/`, name: of(shard) },
      { prefix: `${prefix}long-groups/`, name: digestOf(shard) },
    ],
    claims: `${prefix}claims/`,
  };
}

/** The longest encoded shard name: 255 characters, all slashes except the first and last. */
const LONGEST_SHARD = `x${'%2F'.repeat(253)}x`;

function offsetKey(group: string, shard: string, epoch = 0): string {
  return `${group}${shard}/${descending(epoch)}`;
}

/** Decodes an object written for groupOffset(). */
export function groupOffsetOf(key: string, value: string): GroupOffset {
  const [offset, shard = nameOf(key.slice(0, key.lastIndexOf('/')))] = value.split(' ');
  return { shard: shard as ShardId, offset: Number(offset) as Offset }; // validated on commit
}

export type S3Keys = ReturnType<typeof keysBelow>;

/** Encodes a number so that larger numbers sort first. */
export function descending(number: number): string {
  return String(Number.MAX_SAFE_INTEGER - number).padStart(DIGITS, '0');
}

/** Decodes the number at the end of a key. */
export function numberOf(key: string): number {
  return Number.MAX_SAFE_INTEGER - Number(key.slice(-DIGITS));
}

/** Decodes the name at the end of a key. */
export function nameOf(key: string): string {
  return decodeURIComponent(key.slice(key.lastIndexOf('/') + 1));
}
