// A decoded metric, and its JSON.

/** An integer is a bigint only if a double would round it, so equal values have one type. */
export type Scalar = null | boolean | number | bigint | string;

export interface DataSetValue {
  readonly columns: readonly string[];
  readonly types: readonly string[];
  readonly rows: readonly (readonly Scalar[])[];
}

export type MetricValue = Scalar | readonly Scalar[] | DataSetValue;

export type SparkplugEvent = 'NBIRTH' | 'NDATA' | 'NDEATH' | 'DBIRTH' | 'DDATA' | 'DDEATH';

export interface SparkplugMetric {
  readonly group: string;
  readonly node: string;
  /** Null for the edge node's own metrics. */
  readonly device: string | null;
  readonly event: SparkplugEvent;
  /** Null for a death, like the type and the quality. */
  readonly name: string | null;
  /** As the specification spells it, such as `UInt32`. */
  readonly type: string | null;
  /** ISO 8601 in UTC, with milliseconds. */
  readonly time: string;
  readonly value: MetricValue;
  /** The value if it is a finite number, and 1 or 0 for a Boolean. */
  readonly number: number | bigint | null;
  /** The value if it is a string other than base64. */
  readonly text: string | null;
  readonly quality: number | null;
  readonly historical: boolean;
}

/** The length of a metric's JSON without its strings and values, at most. */
export const METRIC_FRAME_BYTES = 192;

const ESCAPED_OR_WIDE = /[^ !#-[\]-~]/;
/** Escapes can make a text six times as long, so it is measured in slices. */
const SLICE_LENGTH = 16_384;

/** Like JSON.stringify() for metrics, arrays of them and their fields, but writes a bigint with all its digits. */
export function sparkplugJson(value: MetricValue | SparkplugMetric | readonly SparkplugMetric[]): string {
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null || isPlainMetric(value)) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(sparkplugJson).join(',')}]`;
  const members = Object.entries(value).map(([key, member]) => `"${key}":${sparkplugJson(member)}`);
  return `{${members.join(',')}}`;
}

const isPlainMetric = (value: object): boolean =>
  'value' in value && typeof value.value !== 'bigint' && typeof value.value !== 'object';

/** Returns the length of a value's JSON in UTF-8, or a little more. */
export function jsonBytesOf(value: Scalar): number {
  if (typeof value !== 'string') return typeof value === 'number' || typeof value === 'bigint' ? 25 : 5;
  if (!ESCAPED_OR_WIDE.test(value)) return value.length + 2;
  let bytes = 0;
  for (let start = 0; start < value.length; start += SLICE_LENGTH)
    bytes += Buffer.byteLength(JSON.stringify(value.slice(start, start + SLICE_LENGTH)));
  return bytes;
}
