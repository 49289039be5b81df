// Tests the wire formats between nodes.

import { describe, expect, it } from '@jest/globals';
import type { AppendRecord, Offset, StoredRecord } from '@robustmq/storage-adapter';
import fc from 'fast-check';
import { recordBytes } from '../src/batch/batch-encoder.js';
import { AppendRequest } from '../src/gen/robustmq/journal/v1/journal.js';
import type { PushFrame, PushReply } from '../src/model/replica-transport.js';
import {
  framedBytes,
  type Outcome,
  OutcomeWriter,
  readAppends,
  readOutcomes,
  writeAppend,
} from '../src/transport/append-frame.js';
import { decodeAnswers, decodePush, encodeAnswers, encodePush, pushFrameBytes } from '../src/transport/push-frame.js';
import { decodePage, encodePage } from '../src/transport/read-response-codec.js';
import {
  answerFromWire,
  answerToWire,
  requestFromWire,
  requestToWire,
} from '../src/transport/replica-request-codec.js';
import { MESSAGE_HEADER_BYTES, openMessage, sealMessage } from '../src/transport/zero-copy-protobuf-codec.js';

const bytes = (maxLength = 40) => fc.uint8Array({ maxLength }).map((array) => Buffer.from(array));
const u32 = fc.integer({ min: 0, max: 0xffff_ffff });
const u64 = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
const record: fc.Arbitrary<AppendRecord> = fc
  .record({
    key: fc.option(fc.string(), { nil: undefined }),
    tags: fc.array(fc.string(), { maxLength: 3 }),
    payload: bytes(),
  })
  .map(({ key, ...rest }) => (key === undefined ? rest : { key, ...rest }));
const producer = fc.record({ id: fc.string(), epoch: fc.oneof(u32, u64), sequence: u64 });
const append = fc.record({
  shard: fc.string({ minLength: 1, maxLength: 60 }),
  producer: fc.option(producer, { nil: undefined }),
  ifEnd: fc.option(u64, { nil: undefined }),
  appends: fc.array(fc.record({ records: fc.array(record, { minLength: 1, maxLength: 4 }) }), {
    minLength: 1,
    maxLength: 3,
  }),
});

function frameOf(appends: readonly (typeof append extends fc.Arbitrary<infer T> ? T : never)[]): Buffer {
  const framed = appends.map((each) => {
    const records = each.appends.flatMap((one) => one.records);
    return { ...each, recordCount: records.length, recordBytes: recordBytes(records) };
  });
  const message = Buffer.alloc(MESSAGE_HEADER_BYTES + framed.reduce((sum, each) => sum + framedBytes(each), 0));
  let at = MESSAGE_HEADER_BYTES;
  framed.forEach((each, i) => {
    at = writeAppend(message, each, { ordinal: i + 1, at });
  });
  expect(at).toBe(message.length);
  return sealMessage(message);
}

/** Checks that no single-byte change is decoded as the original, or throws anything but a RangeError. */
function refusesFlips(whole: Buffer, read: (changed: Buffer) => unknown, at: number): void {
  const changed = Buffer.from(whole);
  const place = at % changed.length;
  changed[place] = (changed[place] ?? 0) ^ (1 << (at % 8));
  let outcome: unknown;
  try {
    outcome = read(changed);
  } catch (error) {
    expect(error).toBeInstanceOf(RangeError);
    return;
  }
  expect(outcome).not.toEqual(read(whole));
}

describe('appends over gRPC', () => {
  it('survive a round trip, and other protobuf codecs can read the message', () => {
    fc.assert(
      fc.property(fc.array(append, { maxLength: 3 }), (appends) => {
        const message = frameOf(appends);
        const frame = openMessage(message);
        expect(AppendRequest.decode(message).frame.equals(frame)).toBe(true);
        expect(openMessage(Buffer.from(AppendRequest.encode({ frame }).finish())).equals(frame)).toBe(true);
        const found = [...readAppends(frame)];
        expect(found.map(({ ordinal }) => ordinal)).toEqual(appends.map((_, i) => i + 1));
        found.forEach((each, i) => {
          const sent = appends[i];
          expect({ shard: each.shard, producer: each.producer, ifEnd: each.ifEnd }).toEqual({
            shard: sent?.shard,
            producer: sent?.producer,
            ifEnd: sent?.ifEnd,
          });
          const records = sent?.appends.flatMap((one) => one.records) ?? [];
          expect(each.records.map(({ key, tags, payload }) => [key, tags, payload.toString('hex')])).toEqual(
            records.map(({ key, tags, payload }) => [key, tags, payload.toString('hex')]),
          );
        });
      }),
    );
  });

  it('are rejected if a bit flips in transit', () => {
    fc.assert(
      fc.property(append, fc.nat(), (each, at) => {
        const frame = Buffer.from(openMessage(frameOf([each])));
        refusesFlips(frame, (changed) => [...readAppends(changed)].map(({ records }) => records), at);
      }),
    );
  });

  it('have outcomes that survive a round trip', () => {
    const outcome: fc.Arbitrary<Outcome> = fc.oneof(
      fc.record({ kind: fc.constant('done' as const), ordinal: u64, firstOffset: u64 }),
      fc.record({ kind: fc.constant('refused' as const), ordinal: u64, code: fc.string(), message: fc.string() }),
      fc.record({ kind: fc.constant('welcome' as const), windowBytes: u32 }),
    );
    fc.assert(
      fc.property(fc.array(outcome), (outcomes) => {
        const writer = new OutcomeWriter(MESSAGE_HEADER_BYTES);
        for (const each of outcomes) writer.add(each);
        expect([...readOutcomes(openMessage(sealMessage(writer.finish())))]).toEqual(outcomes);
      }),
    );
  });
});

describe('pages of records', () => {
  it('survive a round trip, in runs with one timestamp and across gaps', () => {
    const stored = fc.record({
      gap: fc.nat(5),
      later: fc.nat(1),
      key: fc.option(fc.string(), { nil: undefined }),
      payload: bytes(),
    });
    fc.assert(
      fc.property(fc.array(stored, { maxLength: 20 }), u32, fc.nat(), (steps, from, flip) => {
        let offset = from;
        let timestampMs = 1_700_000_000_000;
        const records = steps.map(({ gap, later, key, payload }): StoredRecord => {
          offset += 1 + gap;
          timestampMs += later;
          return { offset: offset as Offset, timestampMs, key, tags: [], payload };
        });
        const page = encodePage(records);
        expect(decodePage(page)).toEqual(records);
        if (page.length > 0) refusesFlips(page, decodePage, flip);
      }),
    );
  });
});

describe('between journal nodes', () => {
  const frame: fc.Arbitrary<PushFrame> = fc.record({
    shardUid: u32,
    epoch: u32,
    writerEpoch: u32,
    committedBytes: u64,
    batches: fc.array(bytes(80), { maxLength: 4 }),
  });

  it('frames and responses survive a round trip', () => {
    const reason = fc.constantFrom('fenced', 'gap', 'busy', 'unknown', 'invalid' as const);
    const answer: fc.Arbitrary<PushReply> = fc.oneof(
      fc.record({ shardUid: u32, epoch: u32, kind: fc.constant('durable' as const), bytes: u64 }),
      fc.record({ shardUid: u32, epoch: u32, kind: fc.constant('refused' as const), reason, bytes: u64 }),
    );
    fc.assert(
      fc.property(fc.array(frame, { maxLength: 4 }), fc.array(answer), (frames, answers) => {
        const size = frames.reduce((sum, each) => sum + pushFrameBytes(each), 0);
        expect(decodePush(openMessage(encodePush(frames, size)))).toEqual(frames);
        expect(decodeAnswers(openMessage(encodeAnswers(answers)))).toEqual(answers);
      }),
    );
  });

  it('malformed bytes cause a RangeError', () => {
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 200 }), (array) => {
        const garbage = Buffer.from(array);
        for (const read of [openMessage, decodePush, decodePage, (b: Buffer) => [...readAppends(b)]]) {
          try {
            read(garbage);
          } catch (error) {
            expect(error).toBeInstanceOf(RangeError);
          }
        }
      }),
    );
  });

  it('requests and responses survive a round trip', () => {
    const segment = { shardUid: 3, epoch: 4 };
    const batches = [Buffer.from('one'), Buffer.from('two')];
    for (const request of [
      { kind: 'fence', writerEpoch: 5, baseOffset: 9, ...segment },
      { kind: 'copy', writerEpoch: 5, batches, ...segment },
      { kind: 'read', generation: 1, from: { offset: 7 }, maxBytes: 9, ...segment },
    ] as const)
      expect(requestFromWire(requestToWire(request))).toEqual(request);
    for (const answer of [
      { kind: 'vote', bytes: 1, endOffset: 2, digest: 3, committedBytes: 1, lastTimestampMs: 5 },
      { kind: 'batches', batches: Buffer.from('all'), position: 4, bytes: 8 },
      { kind: 'not-yet', bytes: 3 },
    ] as const)
      expect(answerFromWire(answerToWire(answer))).toEqual(answer);
    expect(() => requestFromWire({ request: Buffer.from('{"kind":"erase"}'), batches: [] })).toThrow(RangeError);
  });
});
