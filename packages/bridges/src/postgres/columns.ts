// What stands in the columns of a row. A column has a text with placeholders:
//
//   ${time}               when the broker took the message
//   ${topic}              the topic, as the route names it
//   ${1}                  what the first wildcard of the route's filter stands for
//   ${json}               the whole payload, which must be JSON
//   ${json.room.celsius}  a field of it; NULL where it is missing
//   ${json.values[0]}     an element of an array, also written ${json.values.0}
//   ${json["a.b"]}        a field with any name
//   ${payload}            the payload as text
//   ${bytes}              the payload for a column of the type bytea
//
// A placeholder alone keeps its type; with other text around it is text. The values of a row are written as JSON, and
// the server converts them to the types of its columns.

import { isUtf8 } from 'node:buffer';
import type { SinkMessage } from '../contract/sink.js';
import { BridgeError } from '../errors.js';

/** JSON, or undefined for NULL. */
type Value = (message: MessageFields) => string | undefined;

const PLACEHOLDER = /\$\{([^}]*)\}/;
/** A number with so many digits, or such an exponent, may not fit into a number of JavaScript. */
const LONG_NUMBER = /\d[\d.]{15}|\d[eE][+-]?\d{3}/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** Long numbers are parsed as strings that begin with U+0000, which PostgreSQL takes in no string. */
const MARKED_NUMBER = /"\\u0000(-?\d[\d.eE+-]*)"/g;
/** A step of a path: `.name`, `[0]`, `["name"]` or `['name']`. Other brackets are part of a name. */
const STEP = /\[(\d+)\]|\["([^"]*)"\]|\['([^']*)'\]|\.?((?:(?!\[(?:\d+|"[^"]*"|'[^']*')\])[^.])+)|\.(?!\[)/g;
const MISSPELLED = /\$\{.*|(?:\$\(?|%?\{+ *)(?:\d\d?|time|topic|payload|bytes|json[\w.]*)\b(?![":])[ )}]*/;
const NO_INDEX = /\[(?!\d+\])[-\d *:]*\]/;

/** Why a message is no row. */
export class NoRow extends Error {}

export class Columns {
  readonly names: readonly string[];
  readonly #values: readonly (readonly [string, Value])[];

  /** Errors: INVALID_COLUMN. */
  constructor(columns: Readonly<Record<string, string>>) {
    this.names = Object.keys(columns);
    this.#values = Object.entries(columns).map(([name, text]) => [JSON.stringify(name), fillingOf(name, text)]);
  }

  /** The row as a JSON object. Throws NoRow for a payload that the columns cannot be made of. */
  rowOf(message: SinkMessage): string {
    const fields = new MessageFields(message);
    try {
      const values = this.#values.map(([name, value]) => `${name}:${value(fields) ?? 'null'}`);
      return `{${values.join(',')}}`;
    } catch (error) {
      throw error instanceof NoRow ? error : new NoRow('the payload is too large or too deeply nested for a row');
    }
  }
}

/** Names what looks like a placeholder or an index, and is read as text. */
export function columnWarnings(columns: Readonly<Record<string, string>>): string[] {
  return Object.entries(columns).flatMap(([column, text]) =>
    text.split(PLACEHOLDER).flatMap((part, place) => {
      const [found] = (place % 2 === 0 ? MISSPELLED : NO_INDEX).exec(part) ?? [];
      if (found === undefined) return [];
      return place % 2 === 0
        ? `${column}: ${found} is written to the column as text; a placeholder has the form \${1} or \${json.field}`
        : `${column}: ${found} is read as part of a field name; an index has the form [0], and counts from the start`;
    }),
  );
}

function fillingOf(column: string, text: string): Value {
  // text and placeholders take turns
  const parts = text.split(PLACEHOLDER).map((part, place) => (place % 2 === 0 ? part : placeholder(column, part)));
  const [before, only, after] = parts;
  if (parts.length === 3 && typeof only === 'function' && before === '' && after === '') return only;
  return (message) => {
    const words = parts.map((part) => (typeof part === 'string' ? part : wordOf(part(message))));
    return JSON.stringify(words.join(''));
  };
}

function wordOf(json: string | undefined): string {
  if (json === undefined) return '';
  return json.startsWith('"') ? String(JSON.parse(json)) : json;
}

function placeholder(column: string, name: string): Value {
  if (name === 'time') return ({ message }) => JSON.stringify(new Date(message.publishedAtMs).toISOString());
  if (name === 'topic') return ({ message }) => JSON.stringify(message.topic);
  if (name === 'payload') return ({ text }) => JSON.stringify(text);
  if (name === 'bytes') return ({ message }) => JSON.stringify(`\\x${message.payload.toString('hex')}`);
  if (name === 'json') return (fields) => (fields.json === undefined ? undefined : fields.text);
  if (/^json(\.|\[[\d"'])/.test(name)) return fieldAt(name.slice('json'.length));
  if (/^[1-9]\d?$/.test(name)) return ({ message }) => JSON.stringify(message.wildcards[Number(name) - 1]);
  throw new BridgeError(
    'INVALID_COLUMN',
    `the column ${column} cannot be filled: \${${name}} is not time, topic, payload, bytes, json, json.FIELD or the number of a wildcard`,
  );
}

function fieldAt(path: string): Value {
  const steps = Array.from(path.matchAll(STEP), (step) => step.slice(1).find((part) => part !== undefined) ?? '');
  const names = path.split('.').slice(1); // a field may have brackets in its name
  const mayBeNames = path.startsWith('.') && path.includes('[');
  return ({ json }) => {
    const named = mayBeNames ? names.reduce(inside, json) : undefined;
    const value = named === undefined ? steps.reduce(inside, json) : named;
    return value === undefined ? undefined : JSON.stringify(value).replace(MARKED_NUMBER, '$1');
  };
}

const inside = (value: unknown, field: string): unknown =>
  typeof value === 'object' && value !== null && Object.hasOwn(value, field) ? Reflect.get(value, field) : undefined;

/** The payload is read once, however many columns come from it. */
class MessageFields {
  readonly message: SinkMessage;
  #text: string | undefined;
  #json: { readonly value: unknown } | undefined;

  constructor(message: SinkMessage) {
    this.message = message;
  }

  get text(): string {
    if (this.#text === undefined && !isUtf8(this.message.payload)) throw new NoRow('the payload is no text in UTF-8');
    this.#text ??= String(this.message.payload);
    return this.#text;
  }

  get json(): unknown {
    this.#json ??= { value: parseJson(this.text) };
    return this.#json.value;
  }
}

/** Numbers that JavaScript would round are marked, and keep every digit. */
function parseJson(text: string): unknown {
  try {
    if (!LONG_NUMBER.test(text)) return JSON.parse(text);
    JSON.parse(text); // what follows would accept more
    return JSON.parse(
      text.replace(STRING_OR_NUMBER, (token) =>
        LONG_NUMBER.test(token) && !token.startsWith('"') ? `"\\u0000${token}"` : token,
      ),
    );
  } catch {
    throw new NoRow('the payload is no JSON');
  }
}
