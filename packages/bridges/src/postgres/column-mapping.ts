// Maps a message to a row. Each column has a template with these placeholders:
//
//   ${time}               when the message was accepted: by the site of a trusted origin, or else by this broker
//   ${received}           when this broker accepted the message
//   ${id}                 the message id, which identifies a repeat
//   ${topic}              the destination topic of the route
//   ${1}                  the value of the first wildcard in the route's filter
//   ${json}               the whole payload, which must be JSON
//   ${json.room.celsius}  a field of the payload; NULL if it is missing
//   ${json.values[0]}     an array element, also written ${json.values.0}
//   ${json["a.b"]}        a field with an arbitrary name
//   ${payload}            the payload as text
//   ${bytes}              the payload, for a bytea column
//   ${property.NAME}      the first user property with that name, as text; NULL if there is none
//
// A template that is a single placeholder keeps the value's type; any other template yields text. Rows are sent as
// JSON, and PostgreSQL converts the values to the column types. Where that would change a value, as with times and
// bytes, it is converted here.

import { isUtf8 } from 'node:buffer';
import { userProperty } from '@robustmq/mqtt-broker/client/internal';
import { type SinkMessage, timeOf } from '../contract/sink-interface.js';
import { BridgeError } from '../errors.js';
import { convertTimes, STRING_OR_NUMBER } from './time-values.js';

/** Returns a column value as JSON, or undefined for NULL. */
type Value = (message: MessageFields) => string | undefined;

const PLACEHOLDER = /\$\{([^}]*)\}/;
/** Matches a number whose digits or exponent may not fit in a double. */
const LONG_NUMBER = /\d[\d.]{15}|\d[eE][+-]?\d{3}/;
/**
 * Long numbers are parsed as strings and marked with a U+0000 prefix. That character cannot occur in a PostgreSQL
 * string.
 */
const MARKED_NUMBER = /"\\u0000(-?\d[\d.eE+-]*)"/g;
/** A path step: `.name`, `[0]`, `["name"]` or `['name']`. Other brackets are part of the name. */
const STEP = /\[(\d+)\]|\["([^"]*)"\]|\['([^']*)'\]|\.?((?:(?!\[(?:\d+|"[^"]*"|'[^']*')\])[^.])+)|\.(?!\[)/g;
const MISSPELLED =
  /\$\{.*|(?:\$\(?|%?\{+ *)(?:\d\d?|time|received|id|topic|payload|bytes|json[\w.]*|property\.[\w.-]+)\b(?![":])[ )}]*/;
const INVALID_INDEX = /\[(?!\d+\])[-\d *:]*\]/;

const BYTEA = 17;
const UTF8 = new TextDecoder();

/** The message cannot be converted to a row. */
export class RowConversionError extends Error {}

export class ColumnMapping {
  readonly names: readonly string[];
  /** The columns that contain the message id. */
  readonly idNames: readonly string[];
  readonly #values: readonly { readonly name: string; readonly value: Value; readonly bytes: Value }[];

  /** Errors: INVALID_COLUMN. */
  constructor(columns: Readonly<Record<string, string>>) {
    this.names = Object.keys(columns);
    this.idNames = this.names.filter((name) => columns[name]?.includes(`\${id}`));
    this.#values = Object.entries(columns).map(([name, text]) => {
      const value = compileTemplate(name, text);
      return { name: JSON.stringify(name), value, bytes: asBytes(text, value) };
    });
  }

  /**
   * Returns the row as a JSON object. `types` has the type OID of each column. Throws RowConversionError if the payload
   * does not fit the templates.
   */
  rowOf(message: SinkMessage, types: readonly number[] = []): string {
    const fields = new MessageFields(message);
    try {
      const values = this.#values.map(({ name, value, bytes }, index) => {
        const type = types[index] ?? 0;
        const json = convertTimes((type === BYTEA ? bytes : value)(fields) ?? 'null', type);
        if (typeof json === 'string') return `${name}:${json}`;
        throw new RowConversionError(`the value for the column ${name} ${json.problem}`);
      });
      return `{${values.join(',')}}`;
    } catch (error) {
      throw error instanceof RowConversionError
        ? error
        : new RowConversionError('the payload is too large or too deeply nested for a row');
    }
  }
}

/** Whether a template has only text and the values that the bridge supplies, whatever the message contains. */
export const isSuppliedByBridge = (text: string): boolean =>
  text.split(PLACEHOLDER).every((part, index) => index % 2 === 0 || ['id', 'time', 'received'].includes(part));

/** Returns warnings about text that looks like a placeholder or an index but is treated literally. */
export function columnWarnings(columns: Readonly<Record<string, string>>): string[] {
  return Object.entries(columns).flatMap(([column, text]) =>
    text.split(PLACEHOLDER).flatMap((part, index) => {
      const [found] = (index % 2 === 0 ? MISSPELLED : INVALID_INDEX).exec(part) ?? [];
      if (found === undefined) return [];
      return index % 2 === 0
        ? `${column}: ${found} is written to the column as text; a placeholder has the form \${1} or \${json.field}`
        : `${column}: ${found} is read as part of a field name; an index has the form [0], and counts from the start`;
    }),
  );
}

function compileTemplate(column: string, text: string): Value {
  // Text and placeholders alternate.
  const parts = text.split(PLACEHOLDER).map((part, index) => (index % 2 === 0 ? part : placeholder(column, part)));
  const [before, only, after] = parts;
  if (parts.length === 3 && typeof only === 'function' && before === '' && after === '') return only;
  return (message) => {
    const texts = parts.map((part) => (typeof part === 'string' ? part : toText(part(message))));
    return JSON.stringify(texts.join(''));
  };
}

/** The value for a bytea column, whose text input would interpret backslashes. A constant is left to that input. */
function asBytes(text: string, value: Value): Value {
  if (text === `\${payload}`) return ({ message }) => hexOf(message.payload);
  if (text.includes(`\${bytes}`) || !PLACEHOLDER.test(text)) return value;
  return (fields) => {
    const json = value(fields);
    return json === undefined || json === 'null' ? undefined : hexOf(Buffer.from(toText(json)));
  };
}

const hexOf = (bytes: Buffer): string => `"\\\\x${bytes.toString('hex')}"`;

function toText(json: string | undefined): string {
  if (json === undefined) return '';
  return json.startsWith('"') ? String(JSON.parse(json)) : json;
}

function placeholder(column: string, name: string): Value {
  if (name === 'time') return ({ message }) => JSON.stringify(timeOf(message));
  if (name === 'received') return ({ message }) => JSON.stringify(new Date(message.publishedAtMs).toISOString());
  if (name === 'id') return ({ message }) => JSON.stringify(message.id);
  if (name === 'topic') return ({ message }) => JSON.stringify(message.topic);
  if (name === 'payload') return ({ text }) => JSON.stringify(text);
  if (name === 'bytes') return ({ message }) => hexOf(message.payload);
  if (name === 'json') return (fields) => (fields.json === undefined ? undefined : fields.text);
  if (/^json(\.|\[[\d"'])/.test(name)) return fieldAt(name.slice('json'.length));
  const [, property] = /^property\.(.+)$/s.exec(name) ?? [];
  if (property !== undefined) return ({ message }) => JSON.stringify(userProperty(message.properties, property));
  if (/^[1-9]\d?$/.test(name)) return ({ message }) => JSON.stringify(message.wildcards[Number(name) - 1]);
  throw new BridgeError(
    'INVALID_COLUMN',
    `the column ${column} has an invalid template: \${${name}} is not time, received, id, topic, payload, bytes, json, json.FIELD, property.NAME or the number of a wildcard`,
  );
}

function fieldAt(path: string): Value {
  const steps = Array.from(path.matchAll(STEP), (step) => step.slice(1).find((part) => part !== undefined) ?? '');
  const names = path.split('.').slice(1); // a field name may contain brackets
  const mayBeNames = path.startsWith('.') && path.includes('[');
  return ({ json }) => {
    const named = mayBeNames ? names.reduce(inside, json) : undefined;
    const value = named === undefined ? steps.reduce(inside, json) : named;
    return value === undefined ? undefined : JSON.stringify(value).replace(MARKED_NUMBER, '$1');
  };
}

const inside = (value: unknown, field: string): unknown =>
  typeof value === 'object' && value !== null && Object.hasOwn(value, field) ? Reflect.get(value, field) : undefined;

/** Decodes the payload lazily and at most once for all columns. */
class MessageFields {
  readonly message: SinkMessage;
  #text: string | undefined;
  #json: { readonly value: unknown } | undefined;

  constructor(message: SinkMessage) {
    this.message = message;
  }

  get text(): string {
    this.#text ??= textOf(this.message.payload);
    return this.#text;
  }

  get json(): unknown {
    this.#json ??= { value: parseJson(this.text) };
    return this.#json.value;
  }
}

/** The terminator or the padding of a C string, and a byte-order mark, are not part of the text. */
function textOf(payload: Buffer): string {
  if (!isUtf8(payload)) throw new RowConversionError('the payload is not valid UTF-8');
  let end = payload.length;
  while (payload[end - 1] === 0) end--;
  const text = UTF8.decode(payload.subarray(0, end));
  if (text.includes('\0')) throw new RowConversionError('the payload has a NUL byte within its text');
  return text;
}

/** Parses JSON. Numbers that a double would round become marked strings, so that no digit is lost. */
function parseJson(text: string): unknown {
  try {
    if (!LONG_NUMBER.test(text)) return JSON.parse(text);
    JSON.parse(text); // validate first: the replacement below makes some invalid JSON valid
    return JSON.parse(
      text.replace(STRING_OR_NUMBER, (token) =>
        LONG_NUMBER.test(token) && !token.startsWith('"') ? `"\\u0000${token}"` : token,
      ),
    );
  } catch {
    throw new RowConversionError('the payload is not valid JSON');
  }
}
