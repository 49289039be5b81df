// Decodes and validates UTF-8 strings (MQTT5 §1.5.4, MQTT 3.1.1 §1.5.3). They must be well-formed, without surrogates
// or U+0000.
//
// Names (topics, client identifiers, user names) appear in logs, access rules and file names. They therefore also must
// not contain the characters that both specifications discourage (§1.5.4, "SHOULD NOT"): U+0001 to U+001F, U+007F to
// U+009F, and non-characters. Free text (user properties, reason strings, content types) may contain them.

import { isUtf8 } from 'node:buffer';
import { assert } from '@robustmq/stdx/assert';
import { malformed } from './decode-errors.js';
import { quoted } from './quote-client-text.js';

/** A `secret name` is validated like a name but never quoted in errors, because a user name may be a token. */
export type TextRule = 'name' | 'secret name' | 'free text';

export interface ByteRange {
  readonly buffer: Buffer;
  readonly start: number;
  readonly end: number;
}

const DEL = 0x7f;
const SPACE = 0x20;

interface TextField {
  readonly what: string;
  readonly rule: TextRule;
}

export function readText(range: ByteRange, field: TextField): string {
  const { buffer, start, end } = range;
  assert(start <= end && end <= buffer.length, 'a string must be within its buffer');
  const isName = field.rule !== 'free text';
  let bits = 0;
  for (let i = start; i < end; i++) {
    const byte = buffer[i] as number; // the range is inside the buffer
    if (byte < SPACE && (isName || byte === 0)) throw unwanted(byte, range, field);
    bits |= byte;
  }
  if (bits < 0x80) {
    const text = buffer.toString('latin1', start, end);
    if (isName && bits === DEL && text.includes('\u007f')) throw unwanted(DEL, range, field);
    return text;
  }
  if (!isUtf8(buffer.subarray(start, end))) {
    throw malformed(`${field.what} is not well-formed UTF-8${shown(range, field)}`, 'MQTT-1.5.4-1');
  }
  const text = buffer.toString('utf8', start, end); // preserves a leading U+FEFF [MQTT-1.5.4-3]
  const point = isName ? firstUnwanted(text) : undefined;
  if (point !== undefined) throw unwanted(point, range, field);
  return text;
}

/**
 * Returns the first control character or non-character. Non-characters are U+FDD0 to U+FDEF and the last two code
 * points of every plane (Unicode 15, §23.7).
 */
function firstUnwanted(text: string): number | undefined {
  for (let i = 0; i < text.length; i++) {
    const point = text.codePointAt(i) as number; // i is inside the text
    if (point > 0xffff) i++; // surrogate pair
    const isControl = point >= DEL && point <= 0x9f;
    const isNonCharacter = (point >= 0xfdd0 && point <= 0xfdef) || (point & 0xfffe) === 0xfffe;
    if (isControl || isNonCharacter) return point;
  }
  return undefined;
}

function unwanted(point: number, range: ByteRange, field: TextField) {
  if (point === 0) return malformed(`${field.what} contains U+0000${shown(range, field)}`, 'MQTT-1.5.4-2');
  const name = point.toString(16).toUpperCase().padStart(4, '0');
  return malformed(
    `${field.what} contains U+${name}, a control or non-character${shown(range, field)}`,
    'MQTT5 §1.5.4',
  );
}

/** Quotes an invalid topic or client id for the error message, so that an operator can identify the device. */
function shown({ buffer, start, end }: ByteRange, { rule }: TextField): string {
  return rule === 'name' ? `: ${quoted(buffer.toString('utf8', start, end))}` : '';
}
