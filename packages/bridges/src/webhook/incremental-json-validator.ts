// Validates JSON [RFC 8259] incrementally, so that a large payload does not block the event loop.

const CHUNK_BYTES = 64 * 1024;
const LITERAL = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/;
const ESCAPE = /^(?:["\\/bfnrt]|u[\da-fA-F]{4})/;
const LITERAL_CHARACTER = /[\w.+-]/;
/** A payload with a longer number or deeper nesting is treated as text. */
const LITERAL_BYTES_MAX = 4096;
const DEPTH_MAX = 100_000;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const SPACE = 0x20;

type Expected = 'value' | 'value or ]' | 'key' | 'key or }' | ':' | ', or end';

/** Returns whether the payload, which must be valid UTF-8, is JSON. Yields after each chunk. */
export function* scanJson(payload: Buffer): Generator<undefined, boolean> {
  const closers: string[] = [];
  let expected: Expected | undefined = 'value';
  let isInString = false;
  for (let at = 0, yieldAt = CHUNK_BYTES; at < payload.length; at++) {
    if (at >= yieldAt) {
      yieldAt += CHUNK_BYTES;
      yield;
    }
    const byte = payload[at] as number;
    if (isInString) {
      if (byte < SPACE || (byte === BACKSLASH && !ESCAPE.test(payload.toString('latin1', ++at, at + 5)))) return false;
      isInString = byte !== QUOTE;
      continue;
    }
    const character = String.fromCharCode(byte);
    if (' \t\n\r'.includes(character)) continue;
    if (LITERAL_CHARACTER.test(character)) {
      const literal = literalAt(payload, at);
      if (literal.length > LITERAL_BYTES_MAX || !LITERAL.test(literal) || !expected.startsWith('value')) return false;
      at += literal.length - 1;
      expected = ', or end';
      continue;
    }
    isInString = byte === QUOTE;
    expected = after(character, expected, closers);
    if (expected === undefined || closers.length > DEPTH_MAX) return false;
  }
  return !isInString && closers.length === 0 && expected === ', or end';
}

function literalAt(payload: Buffer, from: number): string {
  let literal = '';
  for (let at = from; at < payload.length && literal.length <= LITERAL_BYTES_MAX; at++) {
    const character = String.fromCharCode(payload[at] as number);
    if (!LITERAL_CHARACTER.test(character)) break;
    literal += character;
  }
  return literal;
}

/** Returns the next state after a structural character or a string, or undefined on a syntax error. */
function after(character: string, expected: Expected, closers: string[]): Expected | undefined {
  const isValue = expected.startsWith('value');
  switch (character) {
    case '"':
      return isValue ? ', or end' : expected.startsWith('key') ? ':' : undefined;
    case '[':
      closers.push(']');
      return isValue ? 'value or ]' : undefined;
    case '{':
      closers.push('}');
      return isValue ? 'key or }' : undefined;
    case ':':
      return expected === ':' ? 'value' : undefined;
    case ',':
      if (expected !== ', or end' || closers.length === 0) return undefined;
      return closers.at(-1) === ']' ? 'value' : 'key';
    default:
      return closers.pop() === character && (expected === ', or end' || expected.endsWith(character))
        ? ', or end'
        : undefined;
  }
}
