// Converts the values of each Sparkplug data type [Sparkplug 3.0, 6.4.16 and 6.4.17].

import type { DataSet, Metric } from '../gen/sparkplug/v1/payload.js';
import { type Budget, Refusal } from './bounds.js';
import { type DataSetValue, jsonBytesOf, type MetricValue, type Scalar } from './sparkplug-metric.js';

type Wire = NonNullable<Metric['value']>;

export interface DataType {
  readonly name: string;
  /** Returns undefined if the field cannot hold a value of this type. Charges all but a scalar result. */
  readonly read: (wire: Wire, budget: Budget) => MetricValue | undefined;
  readonly isBase64?: true;
}

/** 0001-01-01 and the end of 9999. Beyond them, ISO 8601 needs a sign, which PostgreSQL does not read. */
const TIME_MS_MIN = -62_135_596_800_000;
const TIME_MS_MAX = 253_402_300_799_999;
/** A double holds these exactly, so one division or multiplication by them is rounded correctly. */
const POWERS_OF_TEN = Array.from({ length: 23 }, (_, exponent) => Number(`1e${exponent}`));

export const isoTimeOf = (ms: number): string | undefined =>
  ms >= TIME_MS_MIN && ms <= TIME_MS_MAX ? new Date(ms).toISOString() : undefined;

const narrowed = (value: bigint): number | bigint => (Number.isSafeInteger(Number(value)) ? Number(value) : value);

/** JSON has no NaN and no infinities. */
const finiteOrText = (value: number): number | string => (Number.isFinite(value) ? value : String(value));

const dateTimeOf = (ms: number | bigint): Scalar => isoTimeOf(Number(ms)) ?? ms;

/** Returns the number with the fewest digits that gives the same 32 bits: 21.7 instead of 21.700000762939453. */
function shortestFloat(value: number): number | string {
  if (value === 0 || !Number.isFinite(value)) return finiteOrText(value);
  const exponent = Math.floor(Math.log10(Math.abs(value)));
  // A float keeps any six digits down to 1e-44, so rounding to those also finds the shorter numbers.
  for (let digits = Math.max(1, Math.min(6, exponent + 45)); digits <= 9; digits++) {
    const decimals = digits - 1 - exponent;
    const scale = POWERS_OF_TEN[Math.abs(decimals)];
    let rounded: number;
    if (scale === undefined) rounded = Number(value.toPrecision(digits));
    else rounded = decimals < 0 ? Math.round(value / scale) * scale : Math.round(value * scale) / scale;
    if (Math.fround(rounded) === value) return rounded;
  }
  return value;
}

/** Controllers pad their strings with NUL, which PostgreSQL cannot store. */
function withoutPadding(text: string): string {
  let end = text.length;
  while (end > 0 && text.charCodeAt(end - 1) === 0) end--;
  return text.slice(0, end);
}

/** Libraries extend the sign to the type's width or to 32 bits, so only the type's own bits count. */
const signed = (name: string, bits: number): DataType => ({
  name,
  read: (wire) => (wire.$case === 'intValue' ? (wire.value << (32 - bits)) >> (32 - bits) : undefined),
});

const unsigned = (name: string, bits: number): DataType => ({
  name,
  read: (wire) => (wire.$case === 'intValue' && wire.value < 2 ** bits ? wire.value : undefined),
});

function longOf(wire: Wire, sign: 'signed' | 'unsigned'): number | bigint | undefined {
  if (wire.$case !== 'longValue') return undefined;
  if (wire.value.length <= 15) return Number(wire.value);
  return narrowed(sign === 'signed' ? BigInt.asIntN(64, BigInt(wire.value)) : BigInt(wire.value));
}

/** The specification names `int_value`, but Tahu's Java and JavaScript libraries use `long_value`. */
function readUInt32(wire: Wire): number | undefined {
  const value = wire.$case === 'intValue' ? wire.value : longOf(wire, 'unsigned');
  return typeof value === 'number' && value < 2 ** 32 ? value : undefined;
}

function readDateTime(wire: Wire): Scalar | undefined {
  const ms = longOf(wire, 'signed');
  return ms === undefined ? undefined : dateTimeOf(ms);
}

const text = (name: string): DataType => ({
  name,
  read: (wire) => (wire.$case === 'stringValue' ? withoutPadding(wire.value) : undefined),
});

const base64 = (name: string): DataType => ({
  name,
  read: (wire) => (wire.$case === 'bytesValue' ? wire.value.toString('base64') : undefined),
  isBase64: true,
});

function charged<Value extends Scalar>(value: Value, budget: Budget): Value {
  budget.addBytes(jsonBytesOf(value) + 1);
  return value;
}

function elementsOf(count: number, budget: Budget, elementAt: (index: number) => Scalar): Scalar[] {
  budget.addElements(count);
  return Array.from({ length: count }, (_, index) => charged(elementAt(index), budget));
}

/** Little-endian, as the specification's text says; its examples of floats are big-endian. */
const packed = (name: string, width: number, readAt: (bytes: Buffer, at: number) => Scalar): DataType => ({
  name,
  read: (wire, budget) =>
    wire.$case === 'bytesValue' && wire.value.length % width === 0
      ? elementsOf(wire.value.length / width, budget, (index) => readAt(wire.value, index * width))
      : undefined,
});

/** A count, and then the bits, the highest of each byte first. One spare byte is tolerated. */
function readBooleans(wire: Wire, budget: Budget): Scalar[] | undefined {
  if (wire.$case !== 'bytesValue' || wire.value.length < 4) return undefined;
  const bits = wire.value.subarray(4);
  const count = wire.value.readUInt32LE(0);
  if (count > bits.length * 8 || count < bits.length * 8 - 8) return undefined;
  return elementsOf(count, budget, (index) => (bits.readUInt8(index >> 3) & (0x80 >> (index & 7))) !== 0);
}

/** Each string ends with NUL. */
function readStrings(wire: Wire, budget: Budget): Scalar[] | undefined {
  if (wire.$case !== 'bytesValue' || (wire.value.at(-1) ?? 0) !== 0) return undefined;
  const strings: string[] = [];
  for (let start = 0; start < wire.value.length; ) {
    const end = wire.value.indexOf(0, start);
    budget.addElements(1);
    strings.push(charged(wire.value.toString('utf8', start, end), budget));
    start = end + 1;
  }
  return strings;
}

function readDataSet({ columns, types, rows }: DataSet, budget: Budget): DataSetValue | undefined {
  budget.addElements(Math.max(1, columns.length) * (rows.length + 1));
  const columnTypes = types.flatMap((code) => (code <= LAST_SCALAR && DATA_TYPES[code]) || []);
  if (types.length !== columns.length || columnTypes.length !== columns.length) return undefined;
  const values: Scalar[][] = [];
  for (const { elements } of rows) {
    if (elements.length !== columns.length) return undefined;
    const row = elements.map(({ value }, index) => (value ? columnTypes[index]?.read(value, budget) : null));
    if (row.includes(undefined)) return undefined;
    budget.addBytes(3);
    values.push(row.map((cell) => charged(cell as Scalar, budget)));
  }
  budget.addBytes('{"columns":[],"types":[],"rows":[]}'.length);
  return {
    columns: columns.map((column) => charged(column, budget)),
    types: columnTypes.map(({ name }) => charged(name, budget)),
    rows: values,
  };
}

/** A template has no value of its own: its members become metrics. */
export const TEMPLATE: DataType = { name: 'Template', read: () => undefined };

const LAST_SCALAR = 15;

/** By code. 0 means unknown, and 20 and 21 are only for properties. */
const DATA_TYPES: Readonly<Record<number, DataType>> = {
  1: signed('Int8', 8),
  2: signed('Int16', 16),
  3: signed('Int32', 32),
  4: { name: 'Int64', read: (wire) => longOf(wire, 'signed') },
  5: unsigned('UInt8', 8),
  6: unsigned('UInt16', 16),
  7: { name: 'UInt32', read: readUInt32 },
  8: { name: 'UInt64', read: (wire) => longOf(wire, 'unsigned') },
  9: { name: 'Float', read: (wire) => (wire.$case === 'floatValue' ? shortestFloat(wire.value) : undefined) },
  10: { name: 'Double', read: (wire) => (wire.$case === 'doubleValue' ? finiteOrText(wire.value) : undefined) },
  11: { name: 'Boolean', read: (wire) => (wire.$case === 'booleanValue' ? wire.value : undefined) },
  12: text('String'),
  13: { name: 'DateTime', read: readDateTime },
  14: text('Text'),
  15: text('UUID'),
  16: {
    name: 'DataSet',
    read: (wire, budget) => (wire.$case === 'datasetValue' ? readDataSet(wire.value, budget) : undefined),
  },
  17: base64('Bytes'),
  18: base64('File'),
  19: TEMPLATE,
  22: packed('Int8Array', 1, (bytes, at) => bytes.readInt8(at)),
  23: packed('Int16Array', 2, (bytes, at) => bytes.readInt16LE(at)),
  24: packed('Int32Array', 4, (bytes, at) => bytes.readInt32LE(at)),
  25: packed('Int64Array', 8, (bytes, at) => narrowed(bytes.readBigInt64LE(at))),
  26: packed('UInt8Array', 1, (bytes, at) => bytes.readUInt8(at)),
  27: packed('UInt16Array', 2, (bytes, at) => bytes.readUInt16LE(at)),
  28: packed('UInt32Array', 4, (bytes, at) => bytes.readUInt32LE(at)),
  29: packed('UInt64Array', 8, (bytes, at) => narrowed(bytes.readBigUInt64LE(at))),
  30: packed('FloatArray', 4, (bytes, at) => shortestFloat(bytes.readFloatLE(at))),
  31: packed('DoubleArray', 8, (bytes, at) => finiteOrText(bytes.readDoubleLE(at))),
  32: { name: 'BooleanArray', read: readBooleans },
  33: { name: 'StringArray', read: readStrings },
  34: packed('DateTimeArray', 8, (bytes, at) => dateTimeOf(narrowed(bytes.readBigInt64LE(at)))),
};

/** A metric cannot be decoded. The text follows the metric's position, which its catcher knows. */
export class MetricRefusal extends Refusal {}

/** Throws a MetricRefusal. */
export function dataTypeOf(code: number): DataType {
  const type = DATA_TYPES[code];
  if (type !== undefined) return type;
  throw new MetricRefusal('has no data type that Sparkplug 3.0 defines for metrics: correct the edge node');
}
