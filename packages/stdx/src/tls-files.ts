// Reads the certificate, the key and the authorities of a TLS client or server, and says what is wrong with them.

import { createSecureContext } from 'node:tls';
import { errorMessage } from './coded-error.js';
import { mistakeInCertificates, mistakeInPair, type NamedPem } from './pem-mistakes.js';
import { readPemFile } from './text-file.js';

export interface TlsFiles {
  /** Authorities that may vouch for the other side, in place of those of the system. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** Options of a TLS connection. */
export type TlsPem = { [Name in keyof TlsFiles]?: Buffer };

/** The message names the setting, the file and the remedy. */
export class TlsFileError extends Error {
  override readonly name = 'TlsFileError';
  readonly kind: 'unreadable' | 'invalid';

  constructor(kind: TlsFileError['kind'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.kind = kind;
  }
}

/** Reads the files that are named. `table` is the table of their settings, for messages. Errors: TlsFileError. */
export async function readTlsFiles(files: TlsFiles, table?: string): Promise<TlsPem> {
  const read = async (name: keyof TlsFiles): Promise<NamedPem | undefined> => {
    const file = files[name];
    try {
      return file === undefined ? undefined : { file, pem: await readPemFile(file) };
    } catch (error) {
      const setting = table === undefined ? name : `${table}.${name}`;
      throw new TlsFileError('unreadable', `${setting}: ${errorMessage(error)}`, { cause: error });
    }
  };
  const [cert, key, ca] = [await read('cert'), await read('key'), await read('ca')];
  const mistake = (cert && key && whyUnusable(cert, key)) ?? (ca && mistakeInCertificates(ca));
  if (mistake !== undefined) throw new TlsFileError('invalid', table === undefined ? mistake : `${table}: ${mistake}`);
  return { ...(ca && { ca: ca.pem }), ...(cert && { cert: cert.pem }), ...(key && { key: key.pem }) };
}

function whyUnusable(cert: NamedPem, key: NamedPem): string | undefined {
  try {
    createSecureContext({ cert: cert.pem, key: key.pem });
    return undefined;
  } catch (error) {
    return mistakeInPair(cert, key) ?? `${cert.file} and ${key.file} cannot be used together: ${errorMessage(error)}`;
  }
}
