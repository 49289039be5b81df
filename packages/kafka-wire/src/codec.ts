// Encodes and decodes requests and responses. A frame is a 32-bit length followed by a header and a body.
//
//   request header    int16 API key | int16 version | int32 correlation id | client id | tagged fields
//   response header   int32 correlation id | tagged fields
//
// The encoders return the whole frame. The decoders take a frame without its length, as FrameSplitter returns it.

import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import { KafkaWireError } from './errors.js';
import {
  type Decoding,
  type Encoding,
  type Fields,
  int16,
  int32,
  nullable,
  type Struct,
  skipTaggedFields,
  string,
  struct,
  type Type,
} from './schema.js';

interface ApiOf<Request, Response> {
  readonly name: string;
  readonly key: number;
  /** The lowest and the highest version that the schemas describe. */
  readonly versions: readonly [number, number];
  /** The first flexible version, if any. */
  readonly flexibleSince?: number;
  readonly request: Request;
  readonly response: Response;
}

export type Api<Request extends Fields, Response extends Fields> = ApiOf<Struct<Request>, Struct<Response>>;
/** Any API, for code that does not depend on the fields. */
export type AnyApi = ApiOf<Type<unknown, never>, Type<unknown, never>>;
export type RequestOf<A extends AnyApi> = A['request']['fallback'];
export type ResponseOf<A extends AnyApi> = A['response']['fallback'];
export type RequestInput<A extends AnyApi> = Parameters<A['request']['write']>[1];
export type ResponseInput<A extends AnyApi> = Parameters<A['response']['write']>[1];

export function defineApi<Request extends Fields, Response extends Fields>(
  schema: ApiOf<Request, Response>,
): Api<Request, Response> {
  return { ...schema, request: struct(schema.request), response: struct(schema.response) };
}

export interface RequestHeader {
  readonly apiKey: number;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string | null;
}

/** Bounds the work for one request. It allows 64 partitions in each of 256 topics. */
const REQUEST_ELEMENTS_MAX = 20_000;
/** A client reads this API's response before it knows the server's versions, so its header is never flexible. */
const API_VERSIONS_KEY = 18;
const CLIENT_ID = nullable(string);

const isFlexible = ({ flexibleSince }: AnyApi, version: number): boolean =>
  flexibleSince !== undefined && version >= flexibleSince;

function decode<Value>(from: Decoding, read: (from: Decoding) => Value): Value {
  try {
    return read(from);
  } catch (error) {
    throw error instanceof UnexpectedEnd ? new KafkaWireError('MALFORMED', 'the message is truncated') : error;
  }
}

/** The client id has a two-byte length in every version. */
function readHeader(reader: ByteReader): RequestHeader {
  return decode({ reader, version: 0, isFlexible: false, elementsLeft: 0 }, (from) => ({
    apiKey: int16.read(from),
    version: int16.read(from),
    correlationId: int32.read(from),
    clientId: CLIENT_ID.read(from),
  }));
}

/** Errors: MALFORMED. */
export const decodeRequestHeader = (frame: Buffer): RequestHeader => readHeader(new ByteReader(frame));

/** Decodes the body. Like Kafka, it ignores trailing bytes, which some clients send. Errors: MALFORMED. */
export function decodeRequest<A extends AnyApi>(api: A, frame: Buffer): RequestOf<A> {
  const reader = new ByteReader(frame);
  const { version } = readHeader(reader);
  const from = { reader, version, isFlexible: isFlexible(api, version), elementsLeft: REQUEST_ELEMENTS_MAX };
  return decode(from, () => {
    skipTaggedFields(from);
    return api.request.read(from);
  });
}

/** Errors: MALFORMED. */
export function decodeResponse<A extends AnyApi>(api: A, version: number, frame: Buffer): ResponseOf<A> {
  const reader = new ByteReader(frame);
  const from = { reader, version, isFlexible: isFlexible(api, version), elementsLeft: frame.length };
  return decode(from, () => {
    reader.u32(); // the correlation id
    if (api.key !== API_VERSIONS_KEY) skipTaggedFields(from);
    return api.response.read(from);
  });
}

export function encodeRequest<A extends AnyApi>(
  api: A,
  { version, correlationId, clientId }: Omit<RequestHeader, 'apiKey'>,
  body: RequestInput<A>,
): Buffer {
  const writer = new ByteWriter().u32(0).u16(api.key).u16(version);
  const to = { writer, version, isFlexible: isFlexible(api, version) };
  int32.write(to, correlationId);
  CLIENT_ID.write({ writer, version, isFlexible: false }, clientId);
  if (to.isFlexible) writer.u8(0);
  api.request.write(to, body);
  const frame = writer.finish();
  frame.writeUInt32BE(frame.length - 4);
  return frame;
}

/** Returns the frame in pieces, among which are the large byte arrays of the body. */
export function encodeResponse<A extends AnyApi>(
  api: A,
  { version, correlationId }: Pick<RequestHeader, 'version' | 'correlationId'>,
  body: ResponseInput<A>,
): Buffer[] {
  const writer = new ByteWriter().u32(0);
  const to: Required<Encoding> = { writer, version, isFlexible: isFlexible(api, version), large: [] };
  int32.write(to, correlationId);
  if (to.isFlexible && api.key !== API_VERSIONS_KEY) writer.u8(0);
  api.response.write(to, body);
  const rest = writer.finish();
  rest.writeUInt32BE(to.large.reduce((sum, { bytes }) => sum + bytes.length, rest.length - 4));
  const chunks = to.large.flatMap(({ at, bytes }, n) => [rest.subarray(to.large[n - 1]?.at, at), bytes]);
  return [...chunks, rest.subarray(to.large.at(-1)?.at)];
}

/** Splits a byte stream into frames. Memory grows with the bytes received, not with the announced length. */
export class FrameSplitter {
  #buffer: Buffer = Buffer.alloc(0);
  #length = 0;

  /** The number of buffered bytes. */
  get length(): number {
    return this.#length;
  }

  push(chunk: Buffer): void {
    const length = this.#length + chunk.length;
    if (this.#length === 0) this.#buffer = chunk;
    else {
      if (length > this.#buffer.length) this.#buffer = Buffer.concat([this.#buffer], 2 * length);
      chunk.copy(this.#buffer, this.#length);
    }
    this.#length = length;
  }

  /** Returns the next complete frame, without its length. Errors: MALFORMED if the length exceeds `bytesMax`. */
  next(bytesMax: number): Buffer | undefined {
    if (this.#length < 4) return undefined;
    const size = this.#buffer.readUInt32BE();
    if (size > bytesMax) throw new KafkaWireError('MALFORMED', `a frame of ${size} bytes exceeds ${bytesMax} bytes`);
    if (this.#length < 4 + size) return undefined;
    const frame = this.#buffer.subarray(4, 4 + size);
    this.#length -= 4 + size;
    this.#buffer = this.#length === 0 ? Buffer.alloc(0) : this.#buffer.subarray(4 + size);
    return frame;
  }
}
