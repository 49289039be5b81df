// UTF-8 encoded strings (MQTT5 §1.5.4, MQTT 3.1.1 §1.5.3): well-formed, no surrogates, no U+0000.
//
// Names (topics, client identifiers, user names) end up in logs, access rules and file names, so the
// characters that both specifications advise against (§1.5.4, "SHOULD NOT") are refused there as well:
// U+0001 to U+001F, U+007F to U+009F, and the non-characters. Free text (user properties, reason
// strings, content types) may hold them.

import { isUtf8 } from 'node:buffer';
import { assert } from '@robustmq/stdx/assert';
import { malformed } from './malformed.js';
import { quoted } from './quoted.js';

/** A `secret name` is checked like a name, and no error quotes it: a user name may be a token. */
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
  assert(start <= end && end <= buffer.length, 'a text lies inside its buffer');
  const isName = field.rule !== 'free text';
  let bits = 0;
  for (let i = start; i < end; i++) {
    const byte = buffer[i] as number; // the caller gives a range inside the buffer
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
  const text = buffer.toString('utf8', start, end); // keeps a U+FEFF in front [MQTT-1.5.4-3]
  const point = isName ? firstUnwanted(text) : undefined;
  if (point !== undefined) throw unwanted(point, range, field);
  return text;
}

/** Non-characters: U+FDD0 to U+FDEF and the last two code points of every plane (Unicode 15, §23.7). */
function firstUnwanted(text: string): number | undefined {
  for (let i = 0; i < text.length; i++) {
    const point = text.codePointAt(i) as number; // i is inside the text
    if (point > 0xffff) i++; // a pair of code units
    const isControl = point >= DEL && point <= 0x9f;
    const isNonCharacter = (point >= 0xfdd0 && point <= 0xfdef) || (point & 0xfffe) === 0xfffe;
    if (isControl || isNonCharacter) return point;
  }
  return undefined;
}

function unwanted(point: number, range: ByteRange, field: TextField) {
  if (point === 0) return malformed(`${field.what} holds U+0000${shown(range, field)}`, 'MQTT-1.5.4-2');
  const name = point.toString(16).toUpperCase().padStart(4, '0');
  return malformed(`${field.what} holds U+${name}, a control or non-character${shown(range, field)}`, 'MQTT5 §1.5.4');
}

/** A faulty topic or client id is how an operator finds the device. */
function shown({ buffer, start, end }: ByteRange, { rule }: TextField): string {
  return rule === 'name' ? `: ${quoted(buffer.toString('utf8', start, end))}` : '';
}
