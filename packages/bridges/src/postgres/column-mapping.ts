// Maps a message to a row, or a decoded one to a row for each metric. Each column has a template with placeholders
// (payloads/message-fields.ts). A missing field or property is NULL.
//
// A template that is a single placeholder keeps the value's type; any other template yields text. Rows are sent as
// JSON, and PostgreSQL converts the values to the column types. Where that would change a value, as with times and
// bytes, it is converted here.

import { userProperty } from '@robustmq/mqtt-broker/client/internal';
import { MiB } from '@robustmq/stdx/byte-size';
import { type Content, type SinkMessage, timeOf } from '../contract/sink-interface.js';
import { BridgeError } from '../errors.js';
import { PayloadContent, PayloadError, parsePlaceholder } from '../payloads/message-fields.js';
import { convertTimes } from './time-values.js';

interface RowSource {
  readonly message: SinkMessage;
  readonly content: Content;
  /** Follows the message id in the id of a metric's row. */
  readonly idSuffix: string;
}

/** Returns a column value as JSON, or undefined for NULL. */
type Value = (source: RowSource) => string | undefined;

const PLACEHOLDER = /\$\{([^}]*)\}/;
const MISSPELLED =
  /\$\{.*|(?:\$\(?|%?\{+ *)(?:\d\d?|time|received|id|topic|payload|bytes|json[\w.]*|property\.[\w.-]+)\b(?![":])[ )}]*/;
const INVALID_INDEX = /\[(?!\d+\])[-\d *:]*\]/;

const BYTEA = 17;
/** Each row repeats the topic and the properties that its columns name, so the decoder's limits do not bound them. */
const METRIC_ROWS_LENGTH_MAX = 64 * MiB;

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
   * Returns the row as a JSON object. `types` has the type OID of each column. Throws PayloadError if the payload does
   * not fit the templates.
   */
  rowOf(message: SinkMessage, types: readonly number[] = []): string {
    return this.#row({ message, content: new PayloadContent(message.payload), idSuffix: '' }, types);
  }

  /** Like rowOf(), but for a decoded message too. */
  rowsOf(message: SinkMessage, types: readonly number[]): string[] {
    if (message.metrics === undefined) return [this.rowOf(message, types)];
    let length = 0;
    return message.metrics.map((content) => {
      const row = this.#row({ message, content, idSuffix: `.${content.index}` }, types);
      length += row.length;
      if (length <= METRIC_ROWS_LENGTH_MAX) return row;
      throw new PayloadError(`the rows of its metrics are larger than ${METRIC_ROWS_LENGTH_MAX / MiB} MiB`);
    });
  }

  #row(source: RowSource, types: readonly number[]): string {
    try {
      let row = '';
      for (const [index, { name, value, bytes }] of this.#values.entries()) {
        const type = types[index] ?? 0;
        const json = convertTimes((type === BYTEA ? bytes : value)(source) ?? 'null', type);
        if (typeof json !== 'string') throw new PayloadError(`the value for the column ${name} ${json.problem}`);
        row += `${index === 0 ? '' : ','}${name}:${json}`;
      }
      return `{${row}}`;
    } catch (error) {
      throw error instanceof PayloadError
        ? error
        : new PayloadError('the payload is too large or too deeply nested for a row');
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
  return (source) => {
    const texts = parts.map((part) => (typeof part === 'string' ? part : toText(part(source))));
    return JSON.stringify(texts.join(''));
  };
}

/** The value for a bytea column, whose text input would interpret backslashes. A constant is left to that input. */
function asBytes(text: string, value: Value): Value {
  if (text === `\${payload}`) return ({ content }) => hexOf(content.bytes);
  if (text.includes(`\${bytes}`) || !PLACEHOLDER.test(text)) return value;
  return (source) => {
    const json = value(source);
    return json === undefined || json === 'null' ? undefined : hexOf(Buffer.from(toText(json)));
  };
}

const hexOf = (bytes: Buffer): string => `"\\\\x${bytes.toString('hex')}"`;

function toText(json: string | undefined): string {
  if (json === undefined) return '';
  return json.startsWith('"') ? String(JSON.parse(json)) : json;
}

function placeholder(column: string, name: string): Value {
  const parsed = parsePlaceholder(name);
  switch (parsed?.kind) {
    case 'time':
      return ({ message }) => JSON.stringify(timeOf(message));
    case 'received':
      return ({ message }) => JSON.stringify(new Date(message.publishedAtMs).toISOString());
    case 'id':
      return ({ message, idSuffix }) => JSON.stringify(message.id + idSuffix);
    case 'topic':
      return ({ message }) => JSON.stringify(message.topic);
    case 'payload':
      return ({ content }) => JSON.stringify(content.text);
    case 'bytes':
      return ({ content }) => hexOf(content.bytes);
    case 'json':
      return ({ content }) => (content.json === undefined ? undefined : content.text);
    case 'field':
      return ({ content }) => content.exactTextAt(parsed.find);
    case 'property':
      return ({ message }) => JSON.stringify(userProperty(message.properties, parsed.name));
    case 'wildcard':
      return ({ message }) => JSON.stringify(message.wildcards[parsed.index]);
    case undefined:
      throw new BridgeError(
        'INVALID_COLUMN',
        `the column ${column} has an invalid template: \${${name}} is not time, received, id, topic, payload, bytes, json, json.FIELD, property.NAME or the number of a wildcard`,
      );
  }
}
