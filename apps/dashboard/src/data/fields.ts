// The fields of a payload: of a JSON object, or one value.
import type { Payload } from './contract.js';

/** Between the names that lead to a field: a name may contain a dot. */
export const BETWEEN_NAMES = ' › ';

export interface Field {
  /** Names with BETWEEN_NAMES between them. Empty for a payload that is one value. */
  readonly path: string;
  /** As it was sent: a number has all of its digits. */
  readonly text: string;
  /** For charts. Undefined for what is no number, and for an integer that a double does not hold exactly. */
  readonly value: number | undefined;
}

export const FIELDS_MAX = 60;
const DEPTH_MAX = 20;
const VALUE_LENGTH_MAX = 60;
const NUMBER = /^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i;
/** A string, a bracket, a separator, or any other value of valid JSON. */
const JSON_TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g;

const parsed = new WeakMap<Payload, readonly Field[]>();

/** Nothing for bytes that are no text, and for long texts: the page shows those as they are. */
export function fieldsOf(payload: Payload): readonly Field[] {
  const fields = parsed.get(payload) ?? parse(payload);
  parsed.set(payload, fields);
  return fields;
}

function parse(payload: Payload): Field[] {
  const { text, isCut } = payload;
  if (text === undefined || isCut) return [];
  if (isJson(payload)) return jsonFields(text);
  const isShort = text.length <= VALUE_LENGTH_MAX && !text.trim().includes('\n');
  return isShort ? [{ path: '', text, value: numberIn(text.trim()) }] : [];
}

function numberIn(text: string): number | undefined {
  const value = NUMBER.test(text) ? Number(text) : Number.NaN;
  const isExact = !/^[-+]?\d+$/.test(text) || Number.isSafeInteger(value);
  return Number.isFinite(value) && isExact ? value : undefined;
}

/** A whole JSON object or array. */
export function isJson({ text = '', isCut }: Payload): boolean {
  if (isCut || !/^\s*[[{]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Reads the tokens, because JSON.parse() rounds long numbers and drops the zero of 20.0. */
function jsonFields(json: string): Field[] {
  const fields: Field[] = [];
  /** The present name in each open object, and the index in each open array. */
  const path: (string | number | undefined)[] = [];
  for (const [token] of json.matchAll(JSON_TOKENS)) {
    const name = path.at(-1);
    if (token === '{' || token === '[') path.push(token === '[' ? 0 : undefined);
    else if (token === '}' || token === ']') path.pop();
    else if (token === ',') path[path.length - 1] = typeof name === 'number' ? name + 1 : undefined;
    else if (name === undefined) path[path.length - 1] = String(JSON.parse(token));
    else if (token !== ':' && path.length <= DEPTH_MAX) {
      const text = token.startsWith('"') ? String(JSON.parse(token)) : token;
      if (fields.push({ path: path.join(BETWEEN_NAMES), text, value: numberIn(token) }) === FIELDS_MAX) break;
    }
  }
  return fields;
}

/** Valid JSON with one value on each line, and each value as it was sent. */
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
  /** It differs from the message before. */
  readonly isNew: boolean;
}

/** A number, a word or a text in quotes, with what stands between them. */
const TOKENS = /"(?:[^"\\]|\\.)*"|[\p{L}\p{N}_.+-]+|[^"\p{L}\p{N}_.+-]+|"/gu;
const SHOWN_MAX = 400;

/** The text of a message in parts, those marked that the message before did not have in their place. */
export function changed(payload: Payload, before: Payload | undefined): Part[] {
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

function tokensOf({ text, hex = '' }: Payload): string[] {
  const shown = text ?? hex;
  return (shown.length > SHOWN_MAX ? `${shown.slice(0, SHOWN_MAX)} …` : shown).match(TOKENS) ?? [];
}
