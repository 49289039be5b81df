// Reads the values that placeholders name, for columns and for conditions:
//
//   ${time}               when the message was accepted: by the site of a trusted origin, or else by this broker
//   ${received}           when this broker accepted the message
//   ${id}                 the message id, which identifies a repeat
//   ${topic}              the destination topic of the route
//   ${1}                  the value of the first wildcard in the route's filter
//   ${json}               the whole payload, which must be JSON
//   ${json.room.celsius}  a field of the payload
//   ${json.values[0]}     an array element, also written ${json.values.0}
//   ${json["a.b"]}        a field with an arbitrary name
//   ${payload}            the payload as text
//   ${bytes}              the payload as bytes
//   ${property.NAME}      the first user property with that name

import { isUtf8 } from 'node:buffer';
import type { Content } from '../contract/sink-interface.js';

const PLAIN_NAMES = ['time', 'received', 'id', 'topic', 'payload', 'bytes', 'json'] as const;

export type Placeholder =
  | { readonly kind: (typeof PLAIN_NAMES)[number] }
  /** `find` returns undefined if the field is missing. */
  | { readonly kind: 'field'; readonly find: (json: unknown) => unknown }
  | { readonly kind: 'property'; readonly name: string }
  | { readonly kind: 'wildcard'; readonly index: number };

export const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** Matches a number whose digits or exponent may not fit in a double. V8 searches far more slowly with `{15}`. */
const LONG_NUMBERS = [new RegExp(`\\d${'[\\d.]'.repeat(15)}`), /\d[eE][+-]?\d{3}/];
const hasLongNumber = (text: string): boolean => LONG_NUMBERS.some((pattern) => pattern.test(text));
/**
 * Long numbers are parsed as strings and marked with a U+0000 prefix. That character cannot occur in a PostgreSQL
 * string.
 */
const MARKED_NUMBER = /"\\u0000(-?\d[\d.eE+-]*)"/g;
/** A path step: `.name`, `[0]`, `["name"]` or `['name']`. Other brackets are part of the name. */
const STEP = /\[(\d+)\]|\["([^"]*)"\]|\['([^']*)'\]|\.?((?:(?!\[(?:\d+|"[^"]*"|'[^']*')\])[^.])+)|\.(?!\[)/g;
const UTF8 = new TextDecoder();

/** The payload does not have what the bridge's settings need. The message quotes none of its values. */
export class PayloadError extends Error {}

/** Parses the text between the braces. Returns undefined for an unknown name. */
export function parsePlaceholder(name: string): Placeholder | undefined {
  const kind = PLAIN_NAMES.find((one) => one === name);
  if (kind !== undefined) return { kind };
  if (/^json(\.|\[[\d"'])/.test(name)) return { kind: 'field', find: fieldAt(name.slice('json'.length)) };
  const [, property] = /^property\.(.+)$/s.exec(name) ?? [];
  if (property !== undefined) return { kind: 'property', name: property };
  return /^[1-9]\d?$/.test(name) ? { kind: 'wildcard', index: Number(name) - 1 } : undefined;
}

function fieldAt(path: string): (json: unknown) => unknown {
  const steps = Array.from(path.matchAll(STEP), (step) => step.slice(1).find((part) => part !== undefined) ?? '');
  const names = path.split('.').slice(1); // a field name may contain brackets
  const mayBeNames = path.startsWith('.') && path.includes('[');
  return (json) => {
    const named = mayBeNames ? names.reduce(inside, json) : undefined;
    return named === undefined ? steps.reduce(inside, json) : named;
  };
}

const inside = (value: unknown, field: string): unknown =>
  typeof value === 'object' && value !== null && Object.hasOwn(value, field) ? Reflect.get(value, field) : undefined;

/** Decodes a payload lazily, and at most once. The getters throw PayloadError. */
export class PayloadContent implements Content {
  readonly #payload: Buffer;
  #text: string | undefined;
  #json: unknown;
  #exactJson: unknown;

  constructor(payload: Buffer) {
    this.#payload = payload;
  }

  get bytes(): Buffer {
    return this.#payload;
  }

  get text(): string {
    this.#text ??= textOf(this.bytes);
    return this.#text;
  }

  get json(): unknown {
    this.#json ??= this.parse(this.text);
    return this.#json;
  }

  exactTextAt(find: (json: unknown) => unknown): string | undefined {
    const { json, text } = this; // validate first: the replacement makes some invalid JSON valid
    this.#exactJson ??= hasLongNumber(text) ? JSON.parse(text.replace(STRING_OR_NUMBER, markIfLong)) : json;
    const value = find(this.#exactJson);
    return value === undefined ? undefined : JSON.stringify(value).replace(MARKED_NUMBER, '$1');
  }

  protected parse(text: string): unknown {
    try {
      return JSON.parse(text);
    } catch {
      throw new PayloadError('the payload is not valid JSON');
    }
  }
}

const markIfLong = (token: string): string =>
  hasLongNumber(token) && !token.startsWith('"') ? `"\\u0000${token}"` : token;

/** The terminator or the padding of a C string, and a byte-order mark, are not part of the text. */
function textOf(payload: Buffer): string {
  if (!isUtf8(payload)) throw new PayloadError('the payload is not valid UTF-8');
  let end = payload.length;
  while (payload[end - 1] === 0) end--;
  const text = UTF8.decode(payload.subarray(0, end));
  if (text.includes('\0')) throw new PayloadError('the payload has a NUL byte within its text');
  return text;
}
