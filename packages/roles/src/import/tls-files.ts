// Refers to Mosquitto's certificates and keys from the generated settings.

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { MosquittoLine } from '@robustmq/bridges';
import { RuntimeError } from '@robustmq/node-runtime';
import { decodePem } from '@robustmq/stdx/text-file';
import type { Conversion } from './conversion.js';
import type { Value } from './settings.js';
import { readBytes } from './source-files.js';

/** Uses a file in place, so that its renewal keeps working. Copies it only if the server could not read it. */
export function tlsFile(line: MosquittoLine | undefined, conversion: Conversion): Value | undefined {
  const { files, host, settings, report } = conversion;
  if (line === undefined) return undefined;
  return files.use(line, (path) => {
    const content = readBytes(path);
    if (host.isReadable(path)) return path;
    report.add('differs', `the server cannot read ${path}, so it uses a copy: renew the copy from now on`, line);
    return settings.addFile(path, content);
  });
}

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
