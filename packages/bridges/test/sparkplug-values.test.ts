// The fields and data types of decoded Sparkplug metrics.

import { deflateSync, gzipSync } from 'node:zlib';
import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import tahu from 'sparkplug-payload';
import type { Metric } from '../src/gen/sparkplug/v1/payload.js';
import { SparkplugDecoder } from '../src/sparkplug/sparkplug-decoder.js';
import { sparkplugJson } from '../src/sparkplug/sparkplug-metric.js';
import {
  bytesValue,
  DBIRTH,
  DDATA,
  decode,
  encode,
  int,
  membersOf,
  metric,
  metricsOf,
  NBIRTH,
  NDATA,
  NOW,
  NOW_MS,
  named,
  reasonOf,
  SCALARS,
  valuesOf,
} from './sparkplug-messages.js';

const SEEDED = { seed: 1, numRuns: 300 };
const intValue = (value: number): Metric['value'] => ({ $case: 'intValue', value });
const hex = (text: string): Metric['value'] => bytesValue(Buffer.from(text, 'hex'));
const decodeOne = (type: string, value: Metric['value']) => decode(NDATA, encode([named('m', type, value)]));
const decodedValue = (type: string, value: Metric['value']) => metricsOf(decodeOne(type, value))[0]?.value;

describe("Tahu's JavaScript library", () => {
  const encodeJs = (payload: object): Uint8Array => tahu.get('spBv1.0')?.encodePayload(payload) ?? new Uint8Array();

  /** The library takes a 64-bit integer as its two halves. */
  function inputOf(type: string, value: string | number | bigint | boolean): unknown {
    if (type === 'Bytes' || type === 'File') return Buffer.from(String(value), 'base64');
    if (type === 'DateTime') return inputOf('Int64', Date.parse(String(value)));
    if (type === 'Float' || type === 'Double') return Number(value);
    if (!type.endsWith('Int64')) return value;
    return { low: Number(BigInt.asIntN(32, BigInt(value))), high: Number(BigInt.asIntN(32, BigInt(value) >> 32n)) };
  }

  it.each(Object.entries(SCALARS))('%s, in a birth and by alias', (type, values) => {
    const metrics = [...values.map((value) => inputOf(type, value)), null].map((value, alias) => ({
      alias,
      type,
      value,
    }));
    const expected = [...values, null].map((value, alias) => [`m${alias}`, type, value]);
    const decoder = new SparkplugDecoder();
    const birth = encodeJs({ metrics: metrics.map((one) => ({ ...one, name: `m${one.alias}` })) });
    expect(valuesOf(decode(NBIRTH, birth, decoder))).toEqual(expected);
    expect(valuesOf(decode(NDATA, encodeJs({ metrics }), decoder))).toEqual(expected);
  });

  it('datasets, templates and qualities', () => {
    const table = { columns: ['a', 'b', 'c'], types: ['Int8', 'UInt32', 'Float'], rows: [[-12, 4e9, 21.7]] };
    const members = [{ name: 'rpm', type: 'Int16', value: -7 }];
    const properties = { engUnit: { type: 'String', value: 'Quality' }, Quality: { type: 'Int32', value: 0 } };
    const metrics = [
      { name: 'table', type: 'DataSet', value: { ...table, numOfColumns: 3 } },
      { name: 'Motor', type: 'Template', value: { isDefinition: true, metrics: members } },
      { name: 'left', type: 'Template', value: { templateRef: 'Motor', metrics: members }, properties },
      { name: 'unit', type: 'Int8', value: 1, properties: { engUnit: properties.engUnit } },
    ];
    expect(metricsOf(decode(NBIRTH, encodeJs({ metrics })))).toMatchObject([
      { name: 'table', value: table, quality: 192 },
      { name: 'left/rpm', value: -7, quality: 0 },
      { name: 'unit', quality: 192 },
    ]);
  });

  it('an array, which the library sends without its type and value, is refused', () => {
    const birth = encodeJs({ metrics: [{ name: 'wave', type: 'Int8Array', value: [1, 2] }] });
    expect(reasonOf(decode(NBIRTH, birth))).toMatch(/^metrics\[0\] has no data type/);
  });
});

describe('values', () => {
  it("reads the integers of Tahu's Python library: a sign within the type's width, and UInt32 in int_value", () => {
    expect(decodedValue('Int8', intValue(244))).toBe(-12);
    expect(decodedValue('Int16', intValue(64_302))).toBe(-1234);
    expect(decodedValue('UInt32', intValue(4e9))).toBe(4e9);
  });

  it.each([
    ['BooleanArray', '0900000081ff', [true, false, false, false, false, false, false, true, true]],
    ['BooleanArray', '00000000', []],
    ['StringArray', '41420000c3a400', ['AB', '', 'ä']],
    ['StringArray', '', []],
    ['FloatArray', '9a99ad410000c07f', [21.7, 'NaN']],
    ['Int16Array', 'feff0201', [-2, 258]],
    ['UInt64Array', 'ffffffffffffffff0100000000000000', [2n ** 64n - 1n, 1]],
    ['DateTimeArray', 'e803000000000000ffffffffffffff7f', ['1970-01-01T00:00:01.000Z', 2n ** 63n - 1n]],
  ])('reads the %s %s', (type, bytes, expected) => {
    expect(decodedValue(type, hex(bytes))).toEqual(expected);
  });

  const dataSet = (types: number[], cells: number): Metric['value'] => ({
    $case: 'datasetValue',
    value: { columns: ['a'], types, rows: [{ elements: Array(cells).fill({ value: intValue(1) }) }] },
  });

  it.each<[string, Metric['value']]>([
    ['Float', intValue(1)],
    ['Int32', { $case: 'longValue', value: '1' }],
    ['UInt8', intValue(256)],
    ['UInt32', { $case: 'longValue', value: String(2 ** 32) }],
    ['String', { $case: 'extensionValue', value: Buffer.alloc(0) }],
    ['Template', intValue(1)],
    ['Int8', membersOf([])],
    ['Int16Array', hex('010203')],
    ['BooleanArray', hex('09000000ff')],
    ['BooleanArray', hex('01000000ffffff')],
    ['StringArray', hex('410042')],
    ['DataSet', dataSet([3], 2)],
    ['DataSet', dataSet([3, 3], 1)],
    ['DataSet', dataSet([12], 1)],
    ['DataSet', dataSet([16], 1)],
  ])('refuses a %s that holds something else (%#)', (type, value) => {
    expect(reasonOf(decodeOne(type, value))).toMatch(`metrics[0] has a value that is no valid ${type}:`);
  });

  it('gives any float as the shortest number with the same 32 bits', () => {
    const bits = fc.integer().map((word) => new Float32Array(Int32Array.of(word).buffer)[0] ?? 0);
    const readings = fc.integer({ min: -9_999_999, max: 9_999_999 }).map((n) => Math.fround(n / 1000));
    const tiny = fc.nat(2 ** 23).map((n) => n * 2 ** -149);
    const digitsOf = (value: number) => value.toExponential().replace(/e.*|\D/g, '').length;
    fc.assert(
      fc.property(fc.oneof(bits, readings, tiny).filter(Number.isFinite), (float) => {
        const value = Number(decodedValue('Float', { $case: 'floatValue', value: float }));
        const shortest = [1, 2, 3, 4, 5, 6, 7, 8, 9].find((n) => Math.fround(Number(float.toPrecision(n))) === float);
        expect([Math.fround(value), digitsOf(value)]).toEqual([float, shortest]);
      }),
      { ...SEEDED, numRuns: 2000 },
    );
  });

  it('carries any name, 64-bit integer, double and string into JSON, within the size that it states', () => {
    const text = fc.string({ unit: 'binary', minLength: 1 }).filter((one) => !one.endsWith('\0'));
    const values = fc.oneof(
      fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }).map((n) => ({
        type: 'Int64',
        wire: { $case: 'longValue', value: String(BigInt.asUintN(64, n)) } as const,
        json: String(n),
      })),
      fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => ({
        type: 'Double',
        wire: { $case: 'doubleValue', value } as const,
        json: JSON.stringify(value),
      })),
      text.map((value) => ({
        type: 'Text',
        wire: { $case: 'stringValue', value } as const,
        json: JSON.stringify(value),
      })),
      fc.bigInt64Array().map((array) => ({
        type: 'Int64Array',
        wire: bytesValue(Buffer.from(array.buffer)),
        json: `[${array.join(',')}]`,
      })),
    );
    fc.assert(
      fc.property(fc.array(fc.tuple(text, values), { minLength: 1 }), (sent) => {
        const decoded = decode(DDATA, encode(sent.map(([name, { type, wire }]) => named(name, type, wire))));
        const metrics = metricsOf(decoded);
        const json = sparkplugJson(metrics);
        expect(metrics.map(({ value }) => sparkplugJson(value))).toEqual(sent.map(([, one]) => one.json));
        expect(JSON.parse(json)).toMatchObject(sent.map(([name, { type }]) => ({ name, type })));
        for (const [, one] of sent) expect(json).toContain(`"value":${one.json},`);
        expect(Buffer.byteLength(json)).toBeLessThanOrEqual(decoded.kind === 'metrics' ? decoded.bytes : 0);
      }),
      SEEDED,
    );
  });
});

describe('records', () => {
  it('has every field', () => {
    const payload = encode([named('rpm', 'Int32', intValue(7), { timestamp: '1001', isHistorical: true })]);
    expect(sparkplugJson(metricsOf(decode(DDATA, payload)))).toBe(
      '[{"group":"plant","node":"press","device":"motor","event":"DDATA","name":"rpm","type":"Int32",' +
        '"time":"1970-01-01T00:00:01.001Z","value":7,"number":7,"text":null,"quality":192,"historical":true}]',
    );
  });

  it('sets number and text only where they apply', () => {
    const payload = encode([
      named('a', 'Boolean', { $case: 'booleanValue', value: true }),
      named('b', 'Double', { $case: 'doubleValue', value: Number.NaN }),
      named('c', 'String', { $case: 'stringValue', value: '12\0\0' }),
      named('d', 'Bytes', hex('ff')),
      named('e', 'Int32', intValue(0), { isNull: true }),
      named('f', 'Int8Array', hex('01')),
    ]);
    expect(metricsOf(decode(NDATA, payload)).map(({ value, number, text }) => [value, number, text])).toEqual([
      [true, 1, null],
      ['NaN', null, 'NaN'],
      ['12', null, '12'],
      ['/w==', null, null],
      [null, null, null],
      [[1], null, null],
    ]);
  });

  it("takes the time of the metric, its template, its payload or the caller's, and refuses one in another unit", () => {
    const member = named('m', 'Int8');
    const metrics = [
      { ...member, timestamp: '0' },
      named('t', 'Template', membersOf([member]), { timestamp: '2' }),
      member,
    ];
    const timesOf = (payload: Buffer) => metricsOf(decode(NDATA, payload)).map(({ time }) => Date.parse(time));
    expect(timesOf(encode(metrics, { timestamp: '3' }))).toEqual([0, 2, 3]);
    expect(timesOf(encode(metrics))).toEqual([0, 2, NOW_MS]);
    expect(reasonOf(decode(NDATA, encode(metrics, { timestamp: `${NOW_MS}000` })))).toMatch(
      /^metrics\[2\].*milliseconds/,
    );
  });

  it('gives one record for a death, and does not date an NDEATH by its will', () => {
    const payload = encode([named('bdSeq', 'Int64')], { timestamp: '5' });
    const death = { name: null, type: null, value: null, quality: null };
    expect(metricsOf(decode('spBv1.0/plant/NDEATH/press', payload))).toMatchObject([
      { ...death, device: null, time: NOW },
    ]);
    expect(metricsOf(decode('spBv1.0/plant/DDEATH/press/motor', payload))).toMatchObject([
      { ...death, event: 'DDEATH', time: '1970-01-01T00:00:00.005Z' },
    ]);
  });

  it('skips states, commands, controls and transient metrics', () => {
    const reading = encode([named('m', 'Int8')]);
    const controls = ['bdSeq', 'Node Control/Rebirth', 'Device Control/Reboot'].map((name) => named(name, 'Boolean'));
    expect([
      decode('spBv1.0/STATE/scada', Buffer.from('{"online":true}')),
      decode('spBv1.0/plant/NCMD/press', reading),
      decode('spBv1.0/plant/DCMD/press/motor', reading),
      decode(NBIRTH, encode(controls)),
      decode(NDATA, encode([named('m', 'Int8', undefined, { isTransient: true })])),
    ]).toEqual(Array(5).fill({ kind: 'skip' }));
  });

  it.each(['spBv1.0/plant', 'spBv1.0/plant/DDATA/press', 'spBv1.0/plant/NDATA/press/motor', 'spBv1.0//NDATA/press'])(
    'refuses the topic %s',
    (topic) => expect(reasonOf(decode(topic, encode([named('m', 'Int8')])))).toMatch(/^the topic is not/),
  );

  it('finds the members of templates by name or by alias, and names the position of an unknown one', () => {
    const motor = (name: string, alias: string, type: string) =>
      named(name, 'Template', membersOf([named('rpm', type, undefined, { alias: '1' })]), { alias });
    const decoder = new SparkplugDecoder();
    const line = named('line', 'Template', membersOf([motor('a', '1', 'Int8'), motor('b', '2', 'UInt8')]), {
      alias: '1',
    });
    decode(DBIRTH, encode([line]), decoder);
    const dataOf = (...motors: Metric[]) => encode([metric({ alias: '1', value: membersOf(motors) })]);
    const b = metric({ alias: '2', value: membersOf([int(244, { alias: '1' })]) });
    const a = metric({ name: 'a', value: membersOf([int(244, { name: 'rpm' })]) });
    expect(valuesOf(decode(DDATA, dataOf(b, a), decoder))).toEqual([
      ['line/b/rpm', 'UInt8', 244],
      ['line/a/rpm', 'Int8', -12],
    ]);
    expect(reasonOf(decode(DDATA, dataOf(a, { ...b, value: membersOf([int(1, { alias: '2' })]) }), decoder))).toMatch(
      /^metrics\[0\]\.metrics\[1\]\.metrics\[0\] has an alias that its birth does not define/,
    );
  });

  it.each([deflateSync, gzipSync])('inflates a compressed birth (%#)', (compress) => {
    const decoder = new SparkplugDecoder();
    const body = compress(encode([named('rpm', 'Int8', undefined, { alias: '0' })]));
    decode(NBIRTH, encode([], { uuid: 'SPBV1.0_COMPRESSED', body }), decoder);
    expect(valuesOf(decode(NDATA, encode([int(3, { alias: '0' })]), decoder))).toEqual([['rpm', 'Int8', 3]]);
  });
});
