// The types from which message schemas are built, each with its encoding. https://kafka.apache.org/protocol
//
// Integers are big-endian. Strings, byte arrays and arrays have a length prefix, in which -1 means null. In a flexible
// version (KIP-482) the prefix is an unsigned varint of the length plus one, and every struct ends with tagged fields.
// No tagged field is needed here, so they are skipped when decoding and omitted when encoding.

import { assert } from '@robustmq/stdx/assert';
import type { ByteReader } from '@robustmq/stdx/byte-reader';
import type { ByteWriter } from '@robustmq/stdx/byte-writer';
import { KafkaWireError } from './errors.js';

interface Format {
  readonly version: number;
  readonly isFlexible: boolean;
}

export interface Decoding extends Format {
  readonly reader: ByteReader;
  /** How many more array elements and tagged fields the message may contain. */
  elementsLeft: number;
}

export interface Encoding extends Format {
  readonly writer: ByteWriter;
  /** If present, large byte arrays are not copied. They are listed here, with their position in the writer. */
  readonly large?: { readonly at: number; readonly bytes: Buffer }[];
}

/** `Value` is the result of decoding. `Input` is accepted for encoding, and may omit optional fields. */
export interface Type<Value, Input = Value> {
  /** The value in versions that lack the field, and of an omitted optional field. */
  readonly fallback: Value;
  read(from: Decoding): Value;
  write(to: Encoding, value: Input): void;
}

/** A type with a length prefix. Only these can be nullable. */
export interface Sized<Value, Input = Value> extends Type<Value, Input> {
  readonly prefixBytes: 2 | 4;
  readBody(from: Decoding, length: number): Value;
}

export type Fields = Readonly<Record<string, Type<unknown, never>>>;
type InputOfType<T> = T extends { write(to: Encoding, value: infer Input): void } ? Input : never;
type OptionalNames<F extends Fields> = { [K in keyof F]: undefined extends InputOfType<F[K]> ? K : never }[keyof F];
type ValueOf<F extends Fields> = { readonly [K in keyof F]: F[K]['fallback'] };
type InputOf<F extends Fields> = { readonly [K in Exclude<keyof F, OptionalNames<F>>]: InputOfType<F[K]> } & {
  readonly [K in OptionalNames<F>]?: InputOfType<F[K]>;
};
export type Struct<F extends Fields> = Type<ValueOf<F>, InputOf<F>>;

const malformed = (why: string): KafkaWireError => new KafkaWireError('MALFORMED', why);

export const int8: Type<number> = {
  fallback: 0,
  read: ({ reader }) => (reader.u8() << 24) >> 24,
  write: ({ writer }, value) => writer.u8(value & 0xff),
};
export const int16: Type<number> = {
  fallback: 0,
  read: ({ reader }) => (reader.u16() << 16) >> 16,
  write: ({ writer }, value) => writer.u16(value & 0xffff),
};
export const int32: Type<number> = {
  fallback: 0,
  read: ({ reader }) => reader.u32() | 0,
  write: ({ writer }, value) => writer.u32(value >>> 0),
};
/** An offset or a time. Values beyond 2^53, which are neither, are rounded. */
export const int64: Type<number> = {
  fallback: 0,
  read: ({ reader }) => (reader.u32() | 0) * 2 ** 32 + reader.u32(),
  write: ({ writer }, value) => writer.u32(Math.min(Math.floor(value / 2 ** 32), 2 ** 31 - 1) >>> 0).u32(value >>> 0),
};
/** A 64-bit identifier, which must stay exact. */
export const bigint64: Type<bigint> = {
  fallback: 0n,
  read: ({ reader }) => reader.raw(8).readBigInt64BE(),
  write: ({ writer }, id) => writer.u32(Number(BigInt.asUintN(32, id >> 32n))).u32(Number(BigInt.asUintN(32, id))),
};
export const boolean: Type<boolean> = {
  fallback: false,
  read: ({ reader }) => reader.u8() !== 0,
  write: ({ writer }, value) => writer.u8(value ? 1 : 0),
};
/** 32 hexadecimal digits. */
export const uuid: Type<string> = {
  fallback: '0'.repeat(32),
  read: ({ reader }) => reader.raw(16).toString('hex'),
  write: ({ writer }, value) => writer.raw(Buffer.from(value, 'hex')),
};

function readVarint(reader: ByteReader): number {
  let value = 0;
  for (let shift = 0; shift < 35; shift += 7) {
    const byte = reader.u8();
    value += (byte & 0x7f) * 2 ** shift;
    if (byte < 0x80) return value;
  }
  throw malformed('a varint is longer than five bytes');
}

function readLength(from: Decoding, prefixBytes: 2 | 4): number {
  const length = from.isFlexible ? readVarint(from.reader) - 1 : (prefixBytes === 2 ? int16 : int32).read(from);
  // Every element takes at least one byte, so this also rejects an oversized count before anything is allocated.
  if (length < -1 || length > from.reader.left) throw malformed(`a length of ${length} does not fit the message`);
  return length;
}

function writeLength(to: Encoding, prefixBytes: 2 | 4, length: number): void {
  if (!to.isFlexible) {
    (prefixBytes === 2 ? int16 : int32).write(to, length);
    return;
  }
  let left = length + 1;
  for (; left >= 0x80; left >>>= 7) to.writer.u8((left & 0x7f) | 0x80);
  to.writer.u8(left);
}

function sized<Value, Input>(type: Omit<Sized<Value, Input>, 'read'>): Sized<Value, Input> {
  const read = (from: Decoding): Value => {
    const length = readLength(from, type.prefixBytes);
    if (length < 0) throw malformed('a required field is null');
    return type.readBody(from, length);
  };
  return { ...type, read };
}

const STRING_BYTES_MAX = 0x7fff;

export const string: Sized<string> = sized({
  fallback: '',
  prefixBytes: 2,
  readBody({ reader }, length) {
    const text = reader.raw(length).toString();
    // Replacing invalid UTF-8 can triple the size, and responses repeat the strings of their request.
    if (Buffer.byteLength(text) > STRING_BYTES_MAX) throw malformed('a string is too long');
    return text;
  },
  write(to, value: string) {
    const length = Buffer.byteLength(value);
    assert(length <= STRING_BYTES_MAX, 'a string must fit its length prefix', length);
    writeLength(to, 2, length);
    to.writer.text(value, length);
  },
});

const LARGE_BYTES = 16 * 1024;

/** Decodes to a view of the message. Copy it to keep it. */
export const bytes: Sized<Buffer> = sized<Buffer, Buffer>({
  fallback: Buffer.alloc(0),
  prefixBytes: 4,
  readBody: ({ reader }, length) => reader.raw(length),
  write(to, value) {
    writeLength(to, 4, value.length);
    if (to.large === undefined || value.length < LARGE_BYTES) to.writer.raw(value);
    else to.large.push({ at: to.writer.length, bytes: value });
  },
});

function countElements(from: Decoding, count: number): void {
  from.elementsLeft -= count;
  if (from.elementsLeft < 0) throw malformed('the message has too many elements');
}

export function array<Value, Input>(element: Type<Value, Input>): Sized<readonly Value[], readonly Input[]> {
  return sized<readonly Value[], readonly Input[]>({
    fallback: [],
    prefixBytes: 4,
    readBody(from, length) {
      countElements(from, length);
      return Array.from({ length }, () => element.read(from));
    },
    write(to, values) {
      writeLength(to, 4, values.length);
      for (const value of values) element.write(to, value);
    },
  });
}

export function nullable<Value, Input>(type: Sized<Value, Input>): Type<Value | null, Input | null> {
  return {
    fallback: null,
    read(from) {
      const length = readLength(from, type.prefixBytes);
      return length < 0 ? null : type.readBody(from, length);
    },
    write: (to, value) => (value === null ? writeLength(to, type.prefixBytes, -1) : type.write(to, value)),
  };
}

/** A field that exists from version `first` to version `last`. It may be omitted when encoding. */
export function between<Value extends Input, Input>(
  [first, last]: readonly [number, number],
  type: Type<Value, Input>,
  fallback: NoInfer<Value> = type.fallback,
): Type<Value, Input | undefined> {
  const exists = ({ version }: Format): boolean => version >= first && version <= last;
  return {
    fallback,
    read: (from) => (exists(from) ? type.read(from) : fallback),
    write(to, value) {
      if (exists(to)) type.write(to, value === undefined ? fallback : value);
    },
  };
}

/** A field that exists from a version on. `since(0, …)` only makes it optional when encoding. */
export const since = <Value extends Input, Input>(
  version: number,
  type: Type<Value, Input>,
  fallback: NoInfer<Value> = type.fallback,
): Type<Value, Input | undefined> => between([version, Number.POSITIVE_INFINITY], type, fallback);

export function skipTaggedFields(from: Decoding): void {
  const count = from.isFlexible ? readVarint(from.reader) : 0;
  countElements(from, count);
  for (let field = 0; field < count; field++) {
    readVarint(from.reader); // the tag
    from.reader.raw(readVarint(from.reader));
  }
}

/** The fields are encoded in the order in which they are written. */
export function struct<F extends Fields>(fields: F): Struct<F> {
  const entries = Object.entries(fields);
  return {
    fallback: {} as ValueOf<F>, // never used, because only arrays of structs are optional
    read(from) {
      const value: Record<string, unknown> = {};
      for (const [name, type] of entries) value[name] = type.read(from);
      skipTaggedFields(from);
      return value as ValueOf<F>; // each field has the value of its type
    },
    write(to, value) {
      for (const [name, type] of entries) type.write(to, (value as Record<string, never>)[name] as never); // see InputOf
      if (to.isFlexible) to.writer.u8(0);
    },
  };
}

/** An array of structs. */
export const structs = <F extends Fields>(fields: F): Sized<readonly ValueOf<F>[], readonly InputOf<F>[]> =>
  array(struct(fields));
