// The object keys of a tiered segment, relative to the store's prefix:
//
//   segments/<shardUid>/<epoch>-<generation>/<upload>/<part>   the segment file, split every partBytes
//   segments/<shardUid>/<epoch>-<generation>/<upload>/index    its sidecar (segment/index-sidecar.ts)
//
// <upload> is <writerEpoch>-<attempt>-<uploader>. Numbers are zero-padded: the uid, the epochs and the uploader to ten
// digits, the others to four. The path without its last element is stored in the segment record.
//
// Each upload attempt has a unique path: `attempt` increases within a process, and `writerEpoch` changes with every
// restart or takeover. `uploader` is a random number of the process, because another cluster under the same prefix
// counts in the same way. Releases up to 0.14 wrote no uploader, and their orphan collector ignores keys that have one.

import { assert } from '@robustmq/stdx/assert';
import type { TierLocation } from '../model/meta-records.js';
import type { SegmentName } from './segment.js';

export const TIER_PREFIX = 'segments/';

const KEY = /^(segments\/(\d{10})\/(\d{10})-\d{4,10}\/\d{10}-\d{4,}(-\d{10})?)\/(?:\d{4,}|index)$/;

export interface UploadAttempt {
  readonly writerEpoch: number;
  readonly attempt: number;
  readonly uploader: number;
}

export function tierObjects({ shardUid, epoch, generation }: SegmentName, by: UploadAttempt): string {
  const segment = `${digits(epoch, 10)}-${digits(generation, 4)}`;
  const upload = `${digits(by.writerEpoch, 10)}-${digits(by.attempt, 4)}-${digits(by.uploader, 10)}`;
  const objects = `${TIER_PREFIX}${digits(shardUid, 10)}/${segment}/${upload}`;
  assert(parseTierKey(indexKey(objects))?.objects === objects, 'the orphan collector can parse the object keys');
  return objects;
}

export const partKey = (objects: string, part: number): string => `${objects}/${digits(part, 4)}`;

export const indexKey = (objects: string): string => `${objects}/index`;

/** Returns the keys of all objects of a tiered segment. The sidecar's is the last. */
export function keysOf({ objects, partBytes }: TierLocation, bytes: number): string[] {
  assert(partBytes > 0, 'an object is not empty');
  const parts = Array.from({ length: Math.ceil(bytes / partBytes) }, (_, part) => partKey(objects, part));
  return [...parts, indexKey(objects)];
}

/** Returns the segment to which an object belongs, or undefined for a foreign key. */
export function parseTierKey(
  key: string,
): { objects: string; shardUid: number; epoch: number; hasUploader: boolean } | undefined {
  const [, objects, uid, epoch, uploader] = KEY.exec(key) ?? [];
  if (objects === undefined) return undefined;
  return { objects, shardUid: Number(uid), epoch: Number(epoch), hasUploader: uploader !== undefined };
}

const digits = (value: number, width: number) => String(value).padStart(width, '0');
