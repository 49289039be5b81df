// Reads and validates the certificate, key and CA files of a TLS client or server.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { errorMessage } from './coded-error.js';
import { mistakeInCertificates, mistakeInPair, type NamedPem } from './pem-mistakes.js';
import { decodePem, readPemFile } from './text-file.js';

export interface TlsFiles {
  /** The CA certificates that verify the peer, instead of the system's. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** The file contents, as options for a TLS connection. */
export type TlsPem = { [Name in keyof TlsFiles]?: Buffer };

/** A TLS file is unreadable or invalid. The message names the setting, the file and the remedy. */
export class TlsFileError extends Error {
  override readonly name = 'TlsFileError';
  readonly kind: 'unreadable' | 'invalid';

  constructor(kind: TlsFileError['kind'], message: string, options?: ErrorOptions) {
    super(message, options);
    this.kind = kind;
  }
}

/** Reads the given files. `table` is the configuration table of their settings, for messages. Throws TlsFileError. */
export async function readTlsFiles(files: TlsFiles, table?: string): Promise<TlsPem> {
  const read = async (name: keyof TlsFiles): Promise<NamedPem | undefined> => {
    const file = files[name];
    try {
      return file === undefined ? undefined : { file, pem: await readPemFile(file) };
    } catch (error) {
      throw unreadable(name, table, error);
    }
  };
  return validated([await read('cert'), await read('key'), await read('ca')], table);
}

/** Like readTlsFiles(), for a caller that cannot wait. */
export function readTlsFilesSync(files: TlsFiles, table?: string): TlsPem {
  const read = (name: keyof TlsFiles): NamedPem | undefined => {
    const file = files[name];
    try {
      return file === undefined ? undefined : { file, pem: decodePem(readFileSync(resolve(file))) };
    } catch (error) {
      throw unreadable(name, table, error);
    }
  };
  return validated([read('cert'), read('key'), read('ca')], table);
}

function unreadable(name: keyof TlsFiles, table: string | undefined, cause: unknown): TlsFileError {
  const setting = table === undefined ? name : `${table}.${name}`;
  return new TlsFileError('unreadable', `${setting}: ${errorMessage(cause)}`, { cause });
}

function validated([cert, key, ca]: readonly (NamedPem | undefined)[], table: string | undefined): TlsPem {
  const mistake = (cert && key && whyUnusablePair(cert, key)) ?? (ca && mistakeInCertificates(ca));
  if (mistake !== undefined) throw new TlsFileError('invalid', table === undefined ? mistake : `${table}: ${mistake}`);
  return { ...(ca && { ca: ca.pem }), ...(cert && { cert: cert.pem }), ...(key && { key: key.pem }) };
}

/** Explains why a certificate and a key cannot be used together. Returns undefined if they can. */
export function whyUnusablePair(cert: NamedPem, key: NamedPem, options?: SecureContextOptions): string | undefined {
  try {
    createSecureContext({ ...options, cert: cert.pem, key: key.pem });
    // OpenSSL keeps one pair for each key type, so it does not compare an ECDSA certificate with an RSA key.
    if (new X509Certificate(cert.pem).checkPrivateKey(createPrivateKey(key.pem))) return undefined;
    return mistakeInPair(cert, key) ?? `the private key ${key.file} does not match ${cert.file}`;
  } catch (error) {
    return mistakeInPair(cert, key) ?? `${cert.file} and ${key.file} cannot be used together: ${errorMessage(error)}`;
  }
}
