// Encodes and decodes the body of a checkpoint of the offline index (checkpoint-store.ts).
//
// A checkpoint states which messages below its end offsets a reader may still need:
//   - A share group needs only the ranges of its entry.
//   - A session needs the ranges of its entry. Beyond the last of those ranges, it needs only the ranges of its
//     filters.
//
// Like a committed cursor, this remains true whatever happens later: acknowledgements are final, and a new subscription
// receives no earlier messages. So a checkpoint never expires. A rewound session looks up its entry by a new name.
//
// The body is a sequence of entries:
//
//   1 byte       kind: 1 filter, 2 session, 3 share group
//   4 + n bytes  name
//   4 + n bytes  ranges, in order. Each is three varints: the message shard, the distance from the end of the previous
//                range in that shard, and the length.

import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import type { StoredCheckpoint } from './checkpoint-store.js';
import type { RangesByShard } from './offset-ranges.js';
import type { UnreadRange } from './unread-offset-tracker.js';

const KINDS = { filter: 1, session: 2, group: 3 } as const;
type EntryKind = keyof typeof KINDS;

export class CheckpointWriter {
  readonly #body = new ByteWriter();
  readonly #ranges = new ByteWriter();

  get bytes(): number {
    return this.#body.length;
  }

  add(kind: EntryKind, name: string, byShard: RangesByShard): void {
    const encoded = this.#ranges.restart();
    for (const [shard, ranges] of byShard) {
      let previous = 0;
      for (const { from, to } of ranges.values()) {
        writeVarint(encoded, shard);
        writeVarint(encoded, from - previous);
        writeVarint(encoded, to - from);
        previous = to;
      }
    }
    this.#body.u8(KINDS[kind]).string(name).bytes(encoded.finish());
  }

  finish(): Buffer {
    return this.#body.finish();
  }
}

export class IndexCheckpoint {
  /** By message shard, the offset below which the checkpoint applies. */
  readonly ends: readonly number[];
  readonly #body: Buffer;
  /** By kind and name, the position of the entry's ranges. They are decoded on demand. */
  readonly #entries = new Map<number, Map<string, number>>(Object.values(KINDS).map((kind) => [kind, new Map()]));

  /** Throws if the body is malformed. */
  constructor({ ends, body }: StoredCheckpoint) {
    this.ends = ends;
    this.#body = body;
    for (const reader = new ByteReader(body); reader.left > 0; reader.bytes()) {
      const entries = this.#entries.get(reader.u8());
      if (entries === undefined) throw new TypeError('the checkpoint has an entry of an unknown kind');
      entries.set(reader.string(), reader.position);
    }
  }

  has(kind: EntryKind, name: string): boolean {
    return this.#entries.get(KINDS[kind])?.has(name) === true;
  }

  /** Returns the ranges of an entry between `from` and the checkpoint's ends, or undefined if there is no entry. */
  rangesOf(kind: EntryKind, name: string, from: readonly number[] = []): UnreadRange[] | undefined {
    const position = this.#entries.get(KINDS[kind])?.get(name);
    if (position === undefined) return undefined;
    const reader = new ByteReader(this.#body, position);
    const limit = reader.u32() + reader.position;
    const ranges: UnreadRange[] = [];
    for (let lastShard = -1, end = 0; reader.position < limit; ) {
      const shard = readVarint(reader);
      const start = (shard === lastShard ? end : 0) + readVarint(reader);
      end = start + readVarint(reader);
      lastShard = shard;
      const range = { shard, offset: Math.max(start, from[shard] ?? 0), to: Math.min(end, this.ends[shard] ?? 0) };
      if (range.offset < range.to) ranges.push(range);
    }
    return ranges;
  }
}

/** Seven bits per byte, lowest first. Uses arithmetic, because offsets exceed 32 bits. */
function writeVarint(writer: ByteWriter, value: number): void {
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) writer.u8(128 + (rest % 128));
  writer.u8(rest);
}

function readVarint(reader: ByteReader): number {
  let value = 0;
  for (let scale = 1; ; scale *= 128) {
    const byte = reader.u8();
    value += (byte % 128) * scale;
    if (byte < 128) return value;
  }
}
