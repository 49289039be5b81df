import { describe, expect, it } from '@jest/globals';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { crc32c } from '@robustmq/stdx/internal/crc32c';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import * as apis from './apis.js';
import { type AnyApi, decodeRequest, decodeResponse, encodeRequest, encodeResponse, FrameSplitter } from './codec.js';
import { KafkaWireError } from './errors.js';
import { RecordSetWriter } from './record-batch.js';
import { int64 } from './schema.js';

const { ApiVersions, Metadata } = apis;
const APIS: AnyApi[] = Object.values(apis).filter((api) => api.key >= 0); // the test bundle adds two exports
const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex');
/** Mostly small numbers, so that many random messages are valid. */
const randomBytes = (prng: Prng, length: number) =>
  Buffer.from(
    Array.from({ length }, () => (prng.chance(0.7) ? prng.pick([0, 0, 1, 2]) : prng.pick([0, 1, 2, 0x7f, 0x80, 0xff]))),
  );

describe('the codec', () => {
  it.each([
    [1, '00000014 0003 0001 00000007 0001 63 00000001 0003 616263'],
    [9, '00000016 0003 0009 00000007 0001 63 00 02 04 616263 00 01 00 00 00'],
  ])('encodes version %i of a request', (version, expected) => {
    const frame = encodeRequest(Metadata, { version, correlationId: 7, clientId: 'c' }, { topics: [{ name: 'abc' }] });
    expect(frame).toEqual(hex(expected));
  });

  it('omits the tagged fields only in the response header of ApiVersions', () => {
    expect(encodeResponse(ApiVersions, { version: 3, correlationId: 7 }, { errorCode: 0, apiKeys: [] })).toEqual([
      hex('0000000c 00000007 0000 01 00000000 00'),
    ]);
  });

  it('skips unknown tagged fields', () => {
    const frame = hex('0012 0003 00000007 ffff 01 05 02 aaaa 02 61 02 62 01 00 01 bb');
    expect(decodeRequest(ApiVersions, frame)).toEqual({ clientSoftwareName: 'a', clientSoftwareVersion: 'b' });
  });

  it.each([-1, -2, 2 ** 32, -(2 ** 32) - 1, Number.MAX_SAFE_INTEGER])('encodes %d in 64 bits', (value) => {
    const writer = new ByteWriter();
    int64.write({ writer, version: 0, isFlexible: false }, value);
    expect(writer.finish().readBigInt64BE()).toBe(BigInt(value));
    expect(
      int64.read({ reader: new ByteReader(writer.finish()), version: 0, isFlexible: false, elementsLeft: 0 }),
    ).toBe(value);
  });

  it('rejects oversized counts before it allocates', () => {
    const head = hex('0003 0001 00000007 ffff');
    expect(() => decodeRequest(Metadata, Buffer.concat([head, hex('7fffffff')]))).toThrow('does not fit');
    expect(() => decodeRequest(Metadata, Buffer.concat([head, hex('00010000'), Buffer.alloc(2 ** 17)]))).toThrow(
      'too many elements',
    );
    expect(() =>
      decodeRequest(Metadata, Buffer.concat([head, hex('00000001 7000'), Buffer.alloc(0x7000, 0xff)])),
    ).toThrow('too long');
  });

  it.each(APIS.map((api) => [api.name, api] as const))(
    'rejects random bytes as %s, or decodes what it can encode again',
    (name, api) => {
      const prng = createPrng(name);
      const decoded = { request: 0, response: 0 };
      for (let round = 0; round < 200; round++) {
        const header = { version: prng.between(...api.versions), correlationId: 0, clientId: null };
        const body =
          round % 8 === 0
            ? Buffer.alloc(99, header.version >= (api.flexibleSince ?? 99) ? 1 : 0)
            : randomBytes(prng, prng.between(0, 99));
        const directions = {
          request: [
            Buffer.from([0, api.key, 0, header.version, 0, 0, 0, 0, 0xff, 0xff]),
            (frame: Buffer) => decodeRequest(api, frame),
            (value: never) => encodeRequest(api, header, value),
          ],
          response: [
            Buffer.alloc(4),
            (frame: Buffer) => decodeResponse(api, header.version, frame),
            (value: never) => Buffer.concat(encodeResponse(api, header, value)),
          ],
        } as const;
        for (const direction of ['request', 'response'] as const) {
          const [head, decode, encode] = directions[direction];
          let value: unknown;
          try {
            value = decode(Buffer.concat([head, body]));
          } catch (error) {
            if (error instanceof KafkaWireError) continue;
            throw error;
          }
          const frame = encode(value as never).subarray(4);
          expect(encode(decode(frame) as never).toString('hex', 4)).toBe(frame.toString('hex'));
          expect(() => decode(frame.subarray(0, prng.between(0, frame.length - 1)))).toThrow(KafkaWireError);
          decoded[direction]++;
        }
      }
      expect(Math.min(decoded.request, decoded.response)).toBeGreaterThan(0);
    },
  );
});

it('splits frames wherever the chunks end', () => {
  const prng = createPrng('chunks');
  const frames = Array.from({ length: 200 }, () => randomBytes(prng, prng.between(0, 60)));
  const stream = Buffer.concat(frames.flatMap((frame) => [Buffer.from([0, 0, 0, frame.length]), frame]));
  const splitter = new FrameSplitter();
  const found: Buffer[] = [];
  for (let at = 0, size = 0; at < stream.length; at += size) {
    size = prng.between(1, 90);
    splitter.push(stream.subarray(at, at + size));
    for (let frame = splitter.next(60); frame !== undefined; frame = splitter.next(60)) found.push(frame);
  }
  expect(found).toEqual(frames);
});

it('computes the CRC-32C examples of RFC 3720', () => {
  const ascending = Buffer.from(Array.from({ length: 32 }, (_, n) => n));
  expect(
    [Buffer.alloc(32), Buffer.alloc(32, 0xff), ascending, Buffer.from('123456789')].map((bytes) => crc32c(bytes)),
  ).toEqual([0x8a9136aa, 0x62a8ab43, 0x46dd794e, 0xe3069283]);
});

it('starts a new batch when an offset delta exceeds 31 bits', () => {
  const writer = new RecordSetWriter(0);
  for (const offset of [5, 4 + 2 ** 31, 5 + 2 ** 31])
    writer.add(offset, { key: Buffer.from('k'), value: null, headers: [], timeMs: 1 });
  const bytes = writer.finish();
  const second = bytes.subarray(12 + bytes.readInt32BE(8));
  const describeBatch = (batch: Buffer) => [
    Number(batch.readBigInt64BE()),
    batch.readInt32BE(23),
    batch.readInt32BE(57),
  ];
  expect([bytes, second].map(describeBatch)).toEqual([
    [5, 2 ** 31 - 1, 2],
    [5 + 2 ** 31, 0, 1],
  ]);
});

it('encodes a packed record like any other', () => {
  const prng = createPrng('packed');
  const upTo = (length: number) => randomBytes(prng, prng.between(0, length));
  const [packed, plain] = [new RecordSetWriter(0), new RecordSetWriter(0)];
  for (let offset = 0; offset < 100_000; offset += prng.between(1, 500)) {
    const [head, key, between, value] = [upTo(12), upTo(50), upTo(20), upTo(300)];
    const [topicStart, topicEnd] = [head.length, head.length + key.length];
    const bytes = Buffer.concat([head, key, between, value]);
    const timeMs = 2 ** prng.between(0, 40);
    const payloadStart = topicEnd + between.length;
    packed.addPacked({ offset, appendedAtMs: timeMs, bytes, topicStart, topicEnd, payloadStart }, 2 ** 30);
    plain.add(offset, { key, value, headers: [], timeMs });
  }
  expect(packed.finish().equals(plain.finish())).toBe(true);
});

it.each([
  [63, '7e'],
  [64, '8001'],
  [8191, 'fe7f'],
  [8192, '808001'],
  [2 ** 35, '808080808002'],
  [-1, '01'],
])('encodes the timestamp delta %d as a zigzag varint', (delta, varint) => {
  const writer = new RecordSetWriter(0);
  writer.add(0, { key: Buffer.alloc(0), value: null, headers: [], timeMs: 5 });
  const start = writer.length;
  writer.add(1, { key: Buffer.alloc(0), value: null, headers: [], timeMs: 5 + delta });
  const record = hex(`00 ${varint} 02 00 01 00`);
  expect(writer.finish().subarray(start)).toEqual(Buffer.from([2 * record.length, ...record]));
});
