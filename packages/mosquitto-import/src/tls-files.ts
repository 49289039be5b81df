// Refers to Mosquitto's certificates and keys from the generated settings.

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { RuntimeError } from '@robustmq/node-runtime';
import { decodePem } from '@robustmq/stdx/text-file';
import type { MosquittoLine } from './bridges/convert-mosquitto-bridges.js';
import type { Conversion } from './conversion.js';
import type { Value } from './settings.js';
import { readBytes } from './source-files.js';

/**
 * Uses files in place, so that their renewal keeps working. If the server could not read one of them, copies them all:
 * a renewed certificate would not match the copy of its key.
 */
export function tlsFiles(lines: readonly (MosquittoLine | undefined)[], conversion: Conversion): (Value | undefined)[] {
  const { files, host, settings, report } = conversion;
  const found = lines.map((line) => line && files.use(line, (path) => ({ line, path, content: readBytes(path) })));
  const unreadable = found.find((file) => file !== undefined && !host.isReadable(file.path));
  if (unreadable === undefined) return found.map((file) => file?.path);
  const paths = [...new Set(found.flatMap((file) => file?.path ?? []))].join(' and ');
  report.add(
    'differs',
    `the server cannot read ${unreadable.path}, so it uses a copy of ${paths}. A renewal must replace the copy`,
    unreadable.line,
  );
  return found.map((file) => file && settings.addFile(file.path, file.content));
}

export const tlsFile = (line: MosquittoLine | undefined, conversion: Conversion): Value | undefined =>
  tlsFiles([line], conversion)[0];

/** Returns one file with the certificates of a CA file and a CA directory. */
export function authorities(
  file: MosquittoLine | undefined,
  directory: MosquittoLine | undefined,
  conversion: Conversion,
): Value | undefined {
  const { files, settings, report } = conversion;
  if (directory === undefined) return tlsFile(file, conversion);
  // In a CA directory, OpenSSL trusts only the files with a hash as their name, as created by `openssl rehash`.
  const hashed = files.use(directory, (path) => {
    const names = readdirSync(path).filter((name) => /^[\da-f]{8}\.\d+$/.test(name));
    if (names.length === 0 && file === undefined)
      throw new RuntimeError('CONFIG_INVALID', `${path} has no certificate: run openssl rehash on it`);
    return names.sort().map((name) => readBytes(join(path, name)));
  });
  const all = [...(hashed ?? []), (file && files.use(file, readBytes)) ?? Buffer.alloc(0)];
  report.add('differs', `${directory.option}: its certificates are copied into one file`, directory);
  return settings.addFile('ca.pem', Buffer.from(all.map((one) => `${decodePem(one)}\n`).join('')));
}
