// Parses a payload into fields: the leaves of a JSON document, or a single value.
import type { Payload } from './api-types.js';
import { displayText, textOf } from './payload-encoding.js';

/** The separator of path segments. It is not a dot, because a name may contain one. */
export const PATH_SEPARATOR = ' › ';

export interface Field {
  /** The names joined with PATH_SEPARATOR. Empty if the payload is a single value. */
  readonly path: string;
  /** The value as it was sent, so that a number keeps all its digits. */
  readonly text: string;
  /**
   * The numeric value for charts. Undefined if the field is not a number, or is an integer too large for a double to
   * represent exactly.
   */
  readonly value: number | undefined;
}

export const FIELDS_MAX = 60;
const DEPTH_MAX = 20;
const VALUE_LENGTH_MAX = 60;
const NUMBER = /^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i;
/** Matches a string, a bracket, a separator, or any other value in valid JSON. */
const JSON_TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g;

const parsed = new WeakMap<Payload, readonly Field[]>();

/** Returns no fields for binary payloads and long texts, which are displayed raw. */
export function fieldsOf(payload: Payload): readonly Field[] {
  const fields = parsed.get(payload) ?? parse(payload);
  parsed.set(payload, fields);
  return fields;
}

function parse(payload: Payload): Field[] {
  const text = textOf(payload);
  if (text === undefined || payload.truncated) return [];
  if (isJson(payload)) return jsonFields(text);
  const isShort = text.length <= VALUE_LENGTH_MAX && !text.trim().includes('\n');
  return isShort ? [{ path: '', text, value: numberIn(text.trim()) }] : [];
}

function numberIn(text: string): number | undefined {
  const value = NUMBER.test(text) ? Number(text) : Number.NaN;
  const isExact = !/^[-+]?\d+$/.test(text) || Number.isSafeInteger(value);
  return Number.isFinite(value) && isExact ? value : undefined;
}

/** Whether the payload is a complete JSON object or array. */
export function isJson(payload: Payload): boolean {
  const text = textOf(payload) ?? '';
  if (payload.truncated || !/^\s*[[{]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Scans the tokens, because JSON.parse() rounds long numbers and drops the zero of 20.0. */
function jsonFields(json: string): Field[] {
  const fields: Field[] = [];
  /** The current key in each open object, and the current index in each open array. */
  const path: (string | number | undefined)[] = [];
  for (const [token] of json.matchAll(JSON_TOKENS)) {
    const name = path.at(-1);
    if (token === '{' || token === '[') path.push(token === '[' ? 0 : undefined);
    else if (token === '}' || token === ']') path.pop();
    else if (token === ',') path[path.length - 1] = typeof name === 'number' ? name + 1 : undefined;
    else if (name === undefined) path[path.length - 1] = String(JSON.parse(token));
    else if (token !== ':' && path.length <= DEPTH_MAX) {
      const text = token.startsWith('"') ? String(JSON.parse(token)) : token;
      if (fields.push({ path: path.join(PATH_SEPARATOR), text, value: numberIn(token) }) === FIELDS_MAX) break;
    }
  }
  return fields;
}

/** Pretty-prints valid JSON, preserving each value as it was sent. */
export function indented(json: string): string {
  let depth = 0;
  const newLine = (): string => `\n${'  '.repeat(Math.min(depth, DEPTH_MAX))}`;
  const written = Array.from(json.matchAll(JSON_TOKENS), ([token]) => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (token === '{' || token === '[' || token === ',') return token + newLine();
    if (token === '}' || token === ']') return newLine() + token;
    return token === ':' ? ': ' : token;
  });
  return written.join('');
}

export interface Part {
  readonly text: string;
  /** Whether this part differs from the previous message. */
  readonly isNew: boolean;
}

/** Matches a number, a word, a quoted string, or the text between them. */
const TOKENS = /"(?:[^"\\]|\\.)*"|[\p{L}\p{N}_.+-]+|[^"\p{L}\p{N}_.+-]+|"/gu;
const SHOWN_MAX = 400;

/** Splits a message into parts. Marks each part that differs from the corresponding part of the previous message. */
export function diffParts(payload: Payload, before: Payload | undefined): Part[] {
  const tokens = tokensOf(payload);
  const old = before && tokensOf(before);
  const parts: Part[] = [];
  for (const [index, text] of tokens.entries()) {
    const isNew = old !== undefined && old[index] !== text;
    const last = parts.at(-1);
    if (last?.isNew === isNew) parts[parts.length - 1] = { text: last.text + text, isNew };
    else parts.push({ text, isNew });
  }
  return parts;
}

function tokensOf(payload: Payload): string[] {
  const shown = displayText(payload, SHOWN_MAX + 1);
  return (shown.length > SHOWN_MAX ? `${shown.slice(0, SHOWN_MAX)} …` : shown).match(TOKENS) ?? [];
}
