// Builds Sparkplug messages for the decoder's tests, and lists the values that each library must carry.

import { type Metric, Payload } from '../src/gen/sparkplug/v1/payload.js';
import { type Decoded, SparkplugDecoder } from '../src/sparkplug/sparkplug-decoder.js';
import type { MetricValue, SparkplugMetric } from '../src/sparkplug/sparkplug-metric.js';

export const NBIRTH = 'spBv1.0/plant/NBIRTH/press';
export const NDATA = 'spBv1.0/plant/NDATA/press';
export const DBIRTH = 'spBv1.0/plant/DBIRTH/press/motor';
export const DDATA = 'spBv1.0/plant/DDATA/press/motor';
export const NOW_MS = Date.UTC(2026, 2, 4, 5, 6, 7, 89);
export const NOW = '2026-03-04T05:06:07.089Z';

/** The data types in the order of their codes, from the specification. */
const TYPES = `Unknown Int8 Int16 Int32 Int64 UInt8 UInt16 UInt32 UInt64 Float Double Boolean String DateTime Text UUID
  DataSet Bytes File Template PropertySet PropertySetList Int8Array Int16Array Int32Array Int64Array UInt8Array UInt16Array
  UInt32Array UInt64Array FloatArray DoubleArray BooleanArray StringArray DateTimeArray`.split(/\s+/);

export const codeOf = (type: string): number => TYPES.indexOf(type);

export const metric = (fields: Partial<Metric>): Metric => ({ value: undefined, ...fields });

export const int = (value: number, fields: Partial<Metric> = {}): Metric =>
  metric({ value: { $case: 'intValue', value }, ...fields });

export const named = (name: string, type: string, value?: Metric['value'], fields: Partial<Metric> = {}): Metric =>
  metric({ name, datatype: codeOf(type), value, ...fields });

export const bytesValue = (value: Buffer): Metric['value'] => ({ $case: 'bytesValue', value });

export const membersOf = (metrics: Metric[], isDefinition = false): Metric['value'] => ({
  $case: 'templateValue',
  value: { metrics, isDefinition },
});

export const encode = (metrics: Metric[], fields: Partial<Payload> = {}): Buffer =>
  Buffer.from(Payload.encode({ metrics, ...fields }).finish());

export const decode = (topic: string, payload: Uint8Array, decoder = new SparkplugDecoder()): Decoded =>
  decoder.decode({ topic, payload: Buffer.from(payload), publishedAtMs: NOW_MS, timeMs: NOW_MS });

export function metricsOf(decoded: Decoded): readonly SparkplugMetric[] {
  if (decoded.kind !== 'metrics') throw new Error(`expected metrics, got ${JSON.stringify(decoded)}`);
  return decoded.metrics;
}

export const reasonOf = (decoded: Decoded): string => (decoded.kind === 'refuse' ? decoded.reason : decoded.kind);

/** The extremes and an ordinary value of each scalar type, as the decoder must return them. */
export const SCALARS: Readonly<Record<string, readonly (string | number | bigint | boolean)[]>> = {
  Int8: [-128, -12, 127],
  Int16: [-32_768, -1234, 32_767],
  Int32: [-(2 ** 31), -1, 2 ** 31 - 1],
  Int64: [-(2n ** 63n), -9_007_199_254_740_993n, -5, 2 ** 53 - 1, 2n ** 63n - 1n],
  UInt8: [0, 200, 255],
  UInt16: [0, 40_000, 65_535],
  UInt32: [0, 3_000_000_000, 2 ** 32 - 1],
  UInt64: [0, 9_007_199_254_740_993n, 2n ** 64n - 1n],
  Float: [21.7, -0.1, 3.4028235e38, 1e-45, 'NaN', '-Infinity'],
  Double: [21.700000000000003, -Number.MAX_VALUE, 5e-324, 'Infinity'],
  Boolean: [false, false, true, true, false, true, false, false, true, true],
  String: ['', 'Größe "7" 🔧', 'ABC'],
  DateTime: [NOW, '1969-12-31T23:59:59.999Z'],
  Text: ['a longer text'],
  UUID: ['0a1b2c3d-0000-4000-8000-123456789abc'],
  Bytes: ['AAEC/w=='],
  File: ['iVBORw=='],
};

export const valuesOf = (decoded: Decoded): [string | null, string | null, MetricValue][] =>
  metricsOf(decoded).map(({ name, type, value }) => [name, type, value]);
