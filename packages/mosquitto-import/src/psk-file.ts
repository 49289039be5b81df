// Converts a psk_file. Mosquitto ignores some lines that the server refuses, and reads only two fields of a line.

import { isDeepStrictEqual } from 'node:util';
import { parsePskFile } from '@robustmq/mqtt-broker/access';
import { readTextFileSync } from '@robustmq/stdx/text-file';
import type { MosquittoLine } from './bridges/convert-mosquitto-bridges.js';
import type { Conversion } from './conversion.js';
import type { Report } from './report.js';
import type { Value } from './settings.js';
import { tlsFile } from './tls-files.js';

/** Uses the file in place if the server reads the same keys from it as Mosquitto, and otherwise a corrected copy. */
export function convertPskFile(line: MosquittoLine | undefined, conversion: Conversion): Value | undefined {
  const { files, report, settings } = conversion;
  const file = line && files.use(line, (path) => ({ path, text: readTextFileSync(path) }));
  if (file === undefined) return undefined;
  const effective = effectiveLines(file.text, file.path, report).join('');
  if (isDeepStrictEqual(keysOf(file.text), keysOf(effective))) return tlsFile(line, conversion);
  report.add('differs', `the server uses a corrected copy of ${file.path}. Add and remove keys in the copy`, line);
  return settings.addFile(file.path, Buffer.from(effective));
}

function effectiveLines(text: string, file: string, report: Report): string[] {
  const byIdentity = new Map<string, string>();
  for (const [index, line] of text.split('\n').entries()) {
    if (line.trim() === '' || line.trim().startsWith('#')) continue;
    const source = { file, number: index + 1, text: line };
    const fields = line.split(':').filter((field) => field !== '');
    const [identity = '', key = '', rest = ''] = fields.map((field) => field.trim());
    const entry = `${identity}:${key.toLowerCase()}\n`;
    const first = byIdentity.get(identity) ?? entry;
    if (first !== entry) report.add('skipped', 'an earlier line has this identity, and Mosquitto uses that', source);
    else if (/[^\da-f]/i.test(key)) report.add('errors', 'the key is not hexadecimal', source);
    else if (keysOf(entry) === undefined) report.add('skipped', 'not IDENTITY:KEY, of 1 to 256 bytes each', source);
    else if (rest !== '') report.add('differs', 'the text after the second colon is ignored, as in Mosquitto', source);
    if (fields.length > 1) byIdentity.set(identity, first);
  }
  return [...byIdentity.values()].filter((entry) => keysOf(entry) !== undefined);
}

function keysOf(text: string): ReadonlyMap<string, Buffer> | undefined {
  try {
    return parsePskFile(text, '');
  } catch {
    return undefined;
  }
}
