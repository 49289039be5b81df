// Decodes user-supplied text files. All such files are read through this module.
//
// Supports UTF-8 with or without a byte-order mark, and UTF-16 with one. Other encodings are rejected rather than
// guessed, because a wrong guess would silently garble names.

import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { pemOfDer } from './pem-validity.js';

const UTF8_MARK = Buffer.from([0xef, 0xbb, 0xbf]);
const NEWLINE = 0x0a;
/** A PEM block without headers. Its lines may be indented, or joined by spaces or a literal `\n`. */
const PEM_BLOCK = /-----BEGIN ([A-Z\d ]+)-----([A-Za-z\d+/=\s\\]*)-----END \1-----/g;
const REGULAR_BODY = /^\r?\n(?:[A-Za-z\d+/=]+\r?\n)+$/;
const REMEDY = 'save it as UTF-8';

/** A file is not valid text. The message gives the file, the line and the remedy. */
export class TextError extends Error {
  override readonly name = 'TextError';
}

/** Reads a text file. Rejects with the system error or the error from decodeText(). */
export async function readTextFile(path: string): Promise<string> {
  return decodeText(await readFile(path), path);
}

export function readTextFileSync(path: string): string {
  return decodeText(readFileSync(path), path);
}

/**
 * Reads a PEM file and normalizes it for OpenSSL. Only the ASCII blocks matter, so the text around them may be in any
 * encoding. A DER certificate or revocation list is converted to PEM. Rejects with the system error, which
 * has the absolute path, because a relative one is easily taken to start at the configuration file.
 */
export async function readPemFile(path: string): Promise<Buffer> {
  return decodePem(await readFile(resolve(path)));
}

export function decodePem(bytes: Buffer): Buffer {
  const encoding = markOf(bytes);
  const ofDer = encoding === undefined ? pemOfDer(bytes) : undefined;
  if (ofDer !== undefined) return ofDer;
  const text = withLines(encoding === undefined ? bytes.toString('latin1') : new TextDecoder(encoding).decode(bytes));
  // OpenSSL silently skips a block unless its markers are on lines of their own. Joining files with `cat`, or pasting
  // with indentation, can break that.
  const repaired = text.replace(PEM_BLOCK, (block: string, label: string, body: string, at: number) => {
    const base64 = body.replace(/\\[rn]|\s/g, '').replace(/.{64}(?=.)/g, '$&\n');
    const regular = REGULAR_BODY.test(body) ? block : `-----BEGIN ${label}-----\n${base64}\n-----END ${label}-----`;
    const startsLine = at === 0 || text[at - 1] === '\n';
    const endsLine = /^(?:[\r\n]|-----BEGIN|$)/.test(text.slice(at + block.length, at + block.length + 10));
    return `${startsLine ? '' : '\n'}${regular}${endsLine ? '' : '\n'}`;
  });
  return Buffer.from(repaired, encoding === undefined ? 'latin1' : 'utf8');
}

/**
 * Decodes a file's bytes. `file` is its name in messages. Throws TextError with the line and a remedy, but never with
 * the content, which may be secret.
 */
export function decodeText(bytes: Buffer, file: string): string {
  const encoding = markOf(bytes) ?? 'utf-8';
  if (encoding === 'utf-8' && !isUtf8(bytes)) {
    throw new TextError(
      `${file}:${lineWithoutUtf8(bytes)}: not UTF-8, but another encoding such as Windows-1252: ${REMEDY}`,
    );
  }
  const text = new TextDecoder(encoding).decode(bytes);
  const odd = encoding === 'utf-8' ? text.indexOf('\0') : text.search(/[\0\ufffd]/);
  if (odd < 0) return withLines(text);
  const why = encoding === 'utf-8' ? 'a NUL character, as in UTF-16 without a byte-order mark' : 'damaged UTF-16';
  throw new TextError(`${file}:${text.slice(0, odd).split('\n').length}: ${why}: ${REMEDY}`);
}

/** Converts classic Mac OS line endings (a lone CR). Otherwise the first comment would swallow the whole file. */
const withLines = (text: string): string => (text.includes('\n') ? text : text.replaceAll('\r', '\n'));

function markOf(bytes: Buffer): 'utf-8' | 'utf-16le' | 'utf-16be' | undefined {
  if (bytes.subarray(0, UTF8_MARK.length).equals(UTF8_MARK)) return 'utf-8';
  const mark = bytes.length < 2 ? 0 : bytes.readUInt16BE(0);
  return mark === 0xfffe ? 'utf-16le' : mark === 0xfeff ? 'utf-16be' : undefined;
}

/**
 * Returns the number of the first line that is not valid UTF-8, counted from 1. Lines can be checked separately,
 * because no multibyte character contains a newline byte.
 */
function lineWithoutUtf8(bytes: Buffer): number {
  let line = 1;
  for (let start = 0, end = bytes.indexOf(NEWLINE); end >= 0; start = end + 1, end = bytes.indexOf(NEWLINE, start)) {
    if (!isUtf8(bytes.subarray(start, end))) break;
    line++;
  }
  return line;
}
