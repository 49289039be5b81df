// Decodes user-supplied text files. All such files are read through this module.
//
// Supports UTF-8 with or without a byte-order mark, and UTF-16 with one. Other encodings are rejected rather than
// guessed, because a wrong guess would silently garble names.

import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { pemOfDer } from './pem-validity.js';

/** A PEM block without headers. Its lines may be indented, or joined by spaces or a literal `\n`. */
const PEM_BLOCK = /-----BEGIN ([A-Z\d ]+)-----([A-Za-z\d+/=\s\\]*)-----END \1-----/g;
const REGULAR_BODY = /^\r?\n(?:[A-Za-z\d+/=]+\r?\n)+$/;
const COMMENT_LINE = /(?<=^|\n)[ \t]*#[^\r\n]*/g;
/** What the decoder puts in place of invalid bytes. */
const UNDECODED = '\ufffd';
const CAUSES = {
  [UNDECODED]: 'not UTF-8, but another encoding such as Windows-1252, or damaged',
  '\0': 'a NUL character, as in UTF-16 without a byte-order mark',
} as const;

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
  const ofDer = pemOfDer(bytes);
  if (ofDer !== undefined) return ofDer;
  const encoding = getBOMEncoding(bytes);
  const text = withLines(encoding === null ? bytes.toString('latin1') : new TextDecoder(encoding).decode(bytes));
  // OpenSSL silently skips a block unless its markers are on lines of their own. Joining files with `cat`, or pasting
  // with indentation, can break that.
  const repaired = text.replace(PEM_BLOCK, (block: string, label: string, body: string, at: number) => {
    const base64 = body.replace(/\\[rn]|\s/g, '').replace(/.{64}(?=.)/g, '$&\n');
    const regular = REGULAR_BODY.test(body) ? block : `-----BEGIN ${label}-----\n${base64}\n-----END ${label}-----`;
    const startsLine = at === 0 || text[at - 1] === '\n';
    const endsLine = /^(?:[\r\n]|-----BEGIN|$)/.test(text.slice(at + block.length, at + block.length + 10));
    return `${startsLine ? '' : '\n'}${regular}${endsLine ? '' : '\n'}`;
  });
  return Buffer.from(repaired, encoding === null ? 'latin1' : 'utf8');
}

/**
 * Decodes a file's bytes. `file` is its name in messages. Throws TextError with the line and a remedy, but never with
 * the content, which may be secret.
 */
export function decodeText(bytes: Buffer, file: string): string {
  let text: string;
  try {
    text = decode(bytes, { fatal: true });
  } catch {
    throw notText(file, decode(bytes, { fatal: false }), UNDECODED);
  }
  // UTF-16 without a byte-order mark is valid UTF-8.
  if (text.includes('\0')) throw notText(file, text, '\0');
  return text;
}

/** Like decodeText(), for a format whose comment lines may have any encoding. Reduces each of them to its `#`. */
export function decodeWithoutComments(bytes: Buffer, file: string): string {
  const text = decode(bytes, { fatal: false }).replace(COMMENT_LINE, '#');
  for (const sign of ['\0', UNDECODED] as const) if (text.includes(sign)) throw notText(file, text, sign);
  return text;
}

const decode = (bytes: Buffer, options: { readonly fatal: boolean }): string =>
  withLines(new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', options).decode(bytes));

/** Converts classic Mac OS line endings (a lone CR). Otherwise the first comment would swallow the whole file. */
const withLines = (text: string): string => (text.includes('\n') ? text : text.replaceAll('\r', '\n'));

function notText(file: string, text: string, sign: keyof typeof CAUSES): TextError {
  const line = text.slice(0, text.indexOf(sign)).split('\n').length;
  return new TextError(`${file}:${line}: ${CAUSES[sign]}: save it as UTF-8`);
}
