// Checks the framing of a Protobuf message, and counts its fields, without allocating.
//
// The generated decoder builds every object before anything can count them, and lets a nested message run past its end.
// It therefore gets only what has passed this check.

import { type Budget, Refusal, TEMPLATE_DEPTH_MAX } from './bounds.js';

/** What the length-delimited fields of a message contain, by field number. See proto/sparkplug/v1/payload.proto. */
type Shape = 'payload' | 'metric' | 'template' | 'dataset' | 'row' | 'properties' | 'varints' | 'scalars';

const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;
const FIXED_32 = 5;
const VARINT_BYTES_MAX = 10;
const TAG_MAX = 2 ** 32 - 1;

function shapeInside(shape: Shape, field: number): Shape | undefined {
  switch (shape) {
    case 'payload':
    case 'template':
      return field === 2 ? 'metric' : undefined;
    case 'metric':
      return field === 17 ? 'dataset' : field === 18 ? 'template' : undefined;
    case 'dataset':
      return field === 3 ? 'varints' : field === 4 ? 'row' : undefined;
    case 'row':
      return field === 1 ? 'scalars' : undefined;
    case 'properties':
      return field === 2 ? 'scalars' : undefined;
    default:
      return undefined;
  }
}

/** Throws a Refusal if the message is malformed or beyond a bound. */
export function checkWire(bytes: Buffer, shape: 'payload' | 'properties', budget: Budget): void {
  new WireCheck(bytes, budget).message(shape, bytes.length, 0);
}

class WireCheck {
  readonly #bytes: Buffer;
  readonly #budget: Budget;
  #at = 0;

  constructor(bytes: Buffer, budget: Budget) {
    this.#bytes = bytes;
    this.#budget = budget;
  }

  /** `depth` is the number of templates around the message. */
  message(shape: Shape, end: number, depth: number): void {
    if (shape === 'metric') this.#budget.addMetric();
    if (depth > TEMPLATE_DEPTH_MAX)
      throw new Refusal(`the payload nests more than ${TEMPLATE_DEPTH_MAX} templates: flatten them`);
    while (this.#at < end) {
      this.#budget.addFields(1);
      const tag = this.#varint(end);
      if (shape === 'varints') continue;
      if (tag < 8 || tag > TAG_MAX) throw malformed();
      const wireType = tag & 7;
      if (wireType === VARINT) this.#varint(end);
      else if (wireType === FIXED_64) this.#at += 8;
      else if (wireType === FIXED_32) this.#at += 4;
      else if (wireType === DELIMITED) {
        const length = this.#varint(end);
        if (length > end - this.#at) throw malformed();
        const inner = shapeInside(shape, tag >>> 3);
        if (inner === undefined) this.#at += length;
        else this.message(inner, this.#at + length, inner === 'template' ? depth + 1 : depth);
      } else throw malformed();
    }
    if (this.#at > end) throw malformed();
  }

  /** The result is rounded above 2^53, which no tag or length reaches. */
  #varint(end: number): number {
    const last = Math.min(end, this.#at + VARINT_BYTES_MAX);
    for (let value = 0, scale = 1; this.#at < last; scale *= 128) {
      const byte = this.#bytes[this.#at++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    throw malformed();
  }
}

const malformed = (): Refusal =>
  new Refusal('the payload is not a Sparkplug B message in Protobuf: check the encoder of its publisher');
