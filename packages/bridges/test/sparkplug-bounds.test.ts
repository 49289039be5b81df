// A Sparkplug payload is decoded or refused, within bounds, whatever it contains.

import { gzipSync } from 'node:zlib';
import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { type Metric, PropertySet } from '../src/gen/sparkplug/v1/payload.js';
import {
  DECODED_BYTES_MAX,
  ELEMENTS_MAX,
  FIELDS_MAX,
  METRICS_MAX,
  NAME_LENGTH_MAX,
  PAYLOAD_BYTES_MAX,
  TEMPLATE_DEPTH_MAX,
} from '../src/sparkplug/bounds.js';
import { SparkplugDecoder } from '../src/sparkplug/sparkplug-decoder.js';
import { sparkplugJson } from '../src/sparkplug/sparkplug-metric.js';
import {
  bytesValue,
  decode,
  encode,
  int,
  membersOf,
  metric,
  metricsOf,
  NBIRTH,
  NDATA,
  named,
  reasonOf,
} from './sparkplug-messages.js';

const repeated = (bytes: Buffer, count: number): Buffer => Buffer.alloc(bytes.length * count, bytes);
const compressed = (payload: Buffer): Buffer => encode([], { uuid: 'SPBV1.0_COMPRESSED', body: gzipSync(payload) });
const nested = (depth: number): Metric =>
  depth === 0 ? named('m', 'Int8') : named('t', 'Template', membersOf([nested(depth - 1)]));
const arrayOf = (type: string, bytes: Buffer): Buffer => encode([named('m', type, bytesValue(bytes))]);

function delimited(field: number, content: Buffer): Buffer {
  const varint = (n: number): number[] => (n < 128 ? [n] : [(n & 127) | 128, ...varint(n >>> 7)]);
  return Buffer.concat([Buffer.from([...varint(field * 8 + 2), ...varint(content.length)]), content]);
}

const empty = (field: number, count: number): Buffer => repeated(delimited(field, Buffer.alloc(0)), count);
const inDataSet = (content: Buffer): Buffer => delimited(2, delimited(17, content));
const LONG_NAME = 'n'.repeat(NAME_LENGTH_MAX - 2);
const TOO_MANY_NAMES = Math.ceil(DECODED_BYTES_MAX / LONG_NAME.length);

it.each<[string, () => Buffer, RegExp]>([
  ['a large payload', () => encode([], { body: Buffer.alloc(PAYLOAD_BYTES_MAX) }), /is larger than 16 MiB/],
  ['a compression bomb', () => compressed(Buffer.alloc(PAYLOAD_BYTES_MAX + 1)), /inflates to more than 16 MiB/],
  ['compression within compression', () => compressed(compressed(encode([]))), /compressed twice/],
  ['a body that is not compressed', () => encode([], { uuid: 'SPBV1.0_COMPRESSED' }), /neither DEFLATE nor GZIP/],
  ['empty metrics', () => empty(2, METRICS_MAX + 1), /more than 100000 metrics/],
  ['empty members', () => delimited(2, delimited(18, empty(2, METRICS_MAX))), /more than 100000 metrics/],
  ['a repeated timestamp', () => repeated(Buffer.of(8, 1), FIELDS_MAX + 1), /Protobuf fields/],
  ['empty cells', () => inDataSet(delimited(4, empty(1, FIELDS_MAX))), /Protobuf fields/],
  ['packed column types', () => inDataSet(delimited(3, Buffer.alloc(FIELDS_MAX))), /Protobuf fields/],
  [
    'empty properties',
    () => {
      const properties = Buffer.concat([delimited(1, Buffer.from('Quality')), empty(2, FIELDS_MAX)]);
      return encode([named('m', 'Int8', undefined, { properties })]);
    },
    /Protobuf fields/,
  ],
  ['deep templates', () => encode([nested(TEMPLATE_DEPTH_MAX + 1)]), /nests more than 8 templates/],
  ['a long array', () => arrayOf('Int8Array', Buffer.alloc(ELEMENTS_MAX + 1)), /array elements/],
  ['empty strings', () => arrayOf('StringArray', Buffer.alloc(ELEMENTS_MAX + 1)), /array elements/],
  [
    'booleans in many arrays',
    () => repeated(arrayOf('BooleanArray', Buffer.concat([Buffer.of(0, 0, 1, 0), Buffer.alloc(8192)])), 4),
    /array elements/,
  ],
  ['a long name', () => encode([named(`${LONG_NAME}n`, 'Template', membersOf([nested(0)]))]), /longer than 4096/],
  [
    "a template's name in each member",
    () => encode([named(LONG_NAME, 'Template', membersOf(Array(TOO_MANY_NAMES).fill(nested(0))))]),
    /decodes to more than 32 MiB/,
  ],
  [
    'a text that JSON must escape',
    () => encode([named('m', 'Text', { $case: 'stringValue', value: '\x01'.repeat(DECODED_BYTES_MAX / 12) })]),
    /decodes to more than 32 MiB/,
  ],
  ['a metric that runs past its end', () => Buffer.of(0x12, 2, 0x0a, 2, 0x41, 0x42), /not a Sparkplug B message/],
  ['JSON', () => Buffer.from('{"celsius":21.7}'), /not a Sparkplug B message/],
])('refuses %s', (_, payloadOf, reason) => {
  expect(reasonOf(decode(NBIRTH, payloadOf()))).toMatch(reason);
});

it('refuses a long name that an alias repeats, and a long topic', () => {
  const decoder = new SparkplugDecoder();
  decode(NBIRTH, encode([named(LONG_NAME, 'Int8', undefined, { alias: '1' })]), decoder);
  const data = repeated(encode([int(1, { alias: '1' })]), TOO_MANY_NAMES);
  expect(reasonOf(decode(NDATA, data, decoder))).toMatch(/decodes to more than 32 MiB/);
  expect(reasonOf(decode(NDATA + LONG_NAME, encode([nested(0)])))).toMatch(/topic is longer than 4096/);
});

it('decodes a message at the bounds', () => {
  const reading = encode([named('Line 7/Press 12/Hydraulics/Pressure', 'Int8', { $case: 'intValue', value: 1 })]);
  expect(metricsOf(decode(NDATA, repeated(reading, METRICS_MAX))).length).toBe(METRICS_MAX);
  expect(metricsOf(decode(NDATA, encode([nested(TEMPLATE_DEPTH_MAX)])))[0]?.name).toBe('t/t/t/t/t/t/t/t/m');
  const [array] = metricsOf(decode(NDATA, arrayOf('Int8Array', Buffer.alloc(ELEMENTS_MAX))));
  expect(Array.isArray(array?.value) && array.value.length).toBe(ELEMENTS_MAX);
});

it('turns mutated payloads into valid JSON or a refusal that quotes nothing', () => {
  const secret = { $case: 'stringValue', value: 'secret' } as const;
  const properties = Buffer.from(PropertySet.encode({ keys: ['Quality'], values: [{ intValue: 500 }] }).finish());
  const table = {
    columns: ['secret', 'b'],
    types: [12, 1],
    rows: [{ elements: [{ value: secret }, { value: undefined }] }],
  };
  const metrics = [
    named('secret a', 'String', secret, { properties, timestamp: '1700000000000' }),
    named('secret b', 'DataSet', { $case: 'datasetValue', value: table }),
    named('secret c', 'Template', membersOf([named('secret', 'Int64', { $case: 'longValue', value: `${2n ** 63n}` })])),
    named('secret d', 'BooleanArray', bytesValue(Buffer.of(3, 0, 0, 0, 0xa0))),
    named('secret e', 'DateTimeArray', bytesValue(Buffer.from('secret!\0'))),
    named('secret f', 'Float', { $case: 'floatValue', value: 21.7 }),
  ].map((one, alias) => ({ ...one, alias: String(alias) }));
  const birth = encode(metrics, { timestamp: '1700000000000' });
  const data = encode(metrics.map(({ alias, value }) => metric({ alias, value })));
  const edit = fc.tuple(fc.nat(), fc.constantFrom(0, 1, 1, 1, 1, 9), fc.uint8Array({ minLength: 1, maxLength: 1 }));
  const kinds = new Set<string>();
  fc.assert(
    fc.property(fc.boolean(), fc.array(edit, { minLength: 1, maxLength: 3 }), (isBirth, edits) => {
      const bytes = [...(isBirth ? birth : data)];
      for (const [at, removed, added] of edits) bytes.splice(at % bytes.length, removed, ...added);
      const decoder = new SparkplugDecoder();
      const mutated = Buffer.from(bytes);
      for (const decoded of [
        decode(NBIRTH, isBirth ? mutated : birth, decoder),
        decode(NDATA, isBirth ? data : mutated, decoder),
      ]) {
        kinds.add(decoded.kind);
        if (decoded.kind === 'refuse') expect(decoded.reason).not.toContain('secr');
        if (decoded.kind !== 'metrics') continue;
        const json = sparkplugJson(decoded.metrics);
        expect(JSON.parse(json)).toHaveLength(decoded.metrics.length);
        expect(Buffer.byteLength(json)).toBeLessThanOrEqual(decoded.bytes);
      }
    }),
    { seed: 1, numRuns: 1500 },
  );
  expect([...kinds]).toEqual(expect.arrayContaining(['metrics', 'refuse']));
});
