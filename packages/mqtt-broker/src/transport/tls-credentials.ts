// Loads the certificates of a TLS listener and reloads them at runtime.
//
//   - Credentials are replaced atomically: all certificates, their keys, and the files for client verification.
//   - If the new files fail to load, the current credentials stay in effect. At startup the failure is fatal.
//   - Files are polled every 30 seconds and compared by content. Renewal tools replace files, directories or symlinks
//     in different ways, and file system events miss some of them.
//   - A server resets any option that a new context omits, so each context includes all options.
//   - OpenSSL requires a revocation list for every CA in a client's chain, and Node reads only one list per buffer.
//     Missing or expiring lists are logged early, because they cause valid clients to be refused.

import { X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { ExpiryReport } from '@robustmq/stdx/expiry-report';
import type { Logger } from '@robustmq/stdx/logger';
import { mistakeInCertificates, mistakeInPair } from '@robustmq/stdx/pem-mistakes';
import { partsOfPem } from '@robustmq/stdx/pem-validity';
import { readPemFile, readTextFile } from '@robustmq/stdx/text-file';
import { MqttError } from '../protocol/errors.js';
import { keyFor, type PreSharedKeys, parsePskFile, pskContext } from './pre-shared-keys.js';

export interface TlsOptions {
  /**
   * PEM files. The first certificate is used if the client sends no server name or no certificate matches it. May be
   * empty if `pskFile` is set.
   */
  readonly certificates: readonly { readonly cert: string; readonly key: string }[];
  /** PEM file of the CAs that sign client certificates. Required if client certificates are requested. */
  readonly ca?: string | undefined;
  /** PEM file with a revocation list for every CA in a client's chain. Default: no revocation checks. */
  readonly crl?: string | undefined;
  /** Whether clients must present a certificate. Default `none`. An untrusted certificate is always refused. */
  readonly clientCertificate?: 'none' | 'optional' | 'required';
  /** A file of pre-shared keys, with one `identity:key` per line and the key in hexadecimal. Default: none. */
  readonly pskFile?: string | undefined;
  /** Default TLSv1.2, because older versions are insecure. */
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3';
  /**
   * An OpenSSL cipher list, which may also name TLS 1.3 suites. Default: the suites of Node.js, and strong PSK suites
   * if `pskFile` is set.
   */
  readonly ciphers?: string | undefined;
}

export interface TlsCredentialsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** 48 random bytes shared by several processes, so that a client can resume its TLS session on any of them. */
  readonly ticketKeys?: Buffer | undefined;
}

/** The polling interval for the files. It is ample, because certificates are renewed days before they expire. */
const CHECK_INTERVAL_MS = 30_000;

interface Loaded {
  readonly files: readonly string[];
  /** The content of each of the `files`. */
  readonly bytes: readonly Buffer[];
  readonly standard: SecureContextOptions;
  readonly keys: PreSharedKeys;
  readonly contexts: readonly { readonly certificate: X509Certificate; readonly context: SecureContext }[];
}

export class TlsCredentials {
  readonly #options: TlsOptions;
  readonly #deps: TlsCredentialsDeps;
  readonly #expiry: ExpiryReport;
  #loaded: Loaded;
  /** The file contents that last failed to load, so that the error is logged only once. */
  #refused: readonly Buffer[] | undefined;
  #timer: Timer | undefined;
  #onReplaced: ((standard: SecureContextOptions) => void) | undefined;

  private constructor(options: TlsOptions, deps: TlsCredentialsDeps, loaded: Loaded) {
    this.#options = options;
    this.#deps = deps;
    this.#loaded = loaded;
    this.#expiry = new ExpiryReport(deps.clock, deps.logger);
    this.#report();
  }

  /** Loads the files. Errors: INVALID_OPTION, which names the invalid file. */
  static async load(options: TlsOptions, deps: TlsCredentialsDeps): Promise<TlsCredentials> {
    const asks = (options.clientCertificate ?? 'none') !== 'none';
    if (options.certificates.length === 0 && options.pskFile === undefined)
      throw new MqttError('INVALID_OPTION', 'a TLS listener needs a certificate, or pre-shared keys');
    if (asks && options.ca === undefined) {
      throw new MqttError('INVALID_OPTION', 'client certificates are requested, but ca is not set');
    }
    return new TlsCredentials(options, deps, build(options, await readAll(options), deps.ticketKeys));
  }

  /** Options for a TLS server, including certificate selection by SNI. */
  get serverOptions() {
    const { clientCertificate = 'none', pskFile } = this.#options;
    const pskCallback = (socket: TLSSocket, identity: string) => keyFor(this.#loaded.keys, socket, identity);
    return {
      ...this.#loaded.standard,
      ...(pskFile === undefined ? {} : { pskCallback }),
      requestCert: clientCertificate !== 'none',
      rejectUnauthorized: clientCertificate === 'required',
      SNICallback: (name: string, done: (error: Error | null, context?: SecureContext) => void) => {
        done(null, this.#contextFor(name));
      },
    };
  }

  /** Starts polling the files. After a reload, `onReplaced` receives the new default context options. */
  watch(onReplaced: (standard: SecureContextOptions) => void): void {
    assert(this.#timer === undefined, 'credentials must be watched by only one listener');
    this.#onReplaced = onReplaced;
    this.#arm();
  }

  close(): void {
    this.#timer?.cancel();
    this.#onReplaced = undefined;
  }

  /** Reloads the files immediately. Never rejects: a failure is logged and leaves the credentials unchanged. */
  async reload(): Promise<'replaced' | 'same' | 'refused'> {
    const { logger } = this.#deps;
    let bytes: readonly Buffer[] = [];
    try {
      bytes = await readAll(this.#options);
      if (areEqual(bytes, this.#loaded.bytes)) {
        this.#logExpiry();
        return 'same';
      }
      this.#loaded = build(this.#options, bytes, this.#deps.ticketKeys);
    } catch (error) {
      if (this.#refused === undefined || !areEqual(bytes, this.#refused)) {
        logger.error(
          { error: errorMessage(error) },
          'the new TLS files cannot be loaded: the previous ones remain in use',
        );
      }
      this.#refused = bytes;
      return 'refused';
    }
    this.#refused = undefined;
    this.#onReplaced?.(this.#loaded.standard);
    this.#report();
    const validTo = this.#loaded.contexts[0]?.certificate.validTo;
    const { certificates, pskFile = [] } = this.#options;
    logger.info(
      { files: certificates.map(({ cert }) => cert).concat(pskFile), validTo },
      'the TLS files were reloaded',
    );
    return 'replaced';
  }

  /** Warns about expiring files and about CA or revocation list problems that would cause clients to be refused. */
  #report(): void {
    this.#logExpiry();
    const { ca, crl, ciphers = '', clientCertificate = 'none' } = this.#options;
    if (/(?:^|:)\w[\w-]*CCM_?8/.test(ciphers) && !ciphers.includes('@SECLEVEL=0'))
      this.#deps.logger.warn(
        { ciphers },
        'OpenSSL 3.2 and later refuse CCM-8 suites unless ciphers ends with :@SECLEVEL=0',
      );
    if (ca === undefined || clientCertificate === 'none') return;
    const pem = this.#loaded.bytes[this.#loaded.files.indexOf(ca)] ?? Buffer.alloc(0);
    const mistake = mistakeInCertificates({ file: ca, pem });
    if (mistake !== undefined)
      this.#deps.logger.warn({ file: ca }, `every client that presents a certificate is refused: ${mistake}`);
    for (const authority of withoutIssuer(pem)) {
      const message =
        'ca lacks the root certificate of an intermediate CA: clients whose certificate chain includes it are refused';
      this.#deps.logger.warn({ file: ca, authority }, message);
    }
    if (crl === undefined) return;
    const parts = this.#loaded.bytes.flatMap(partsOfPem);
    const listed = new Set(parts.filter(({ kind }) => kind === 'revocation list').map(({ ofWhom }) => ofWhom));
    const authorities = partsOfPem(pem);
    for (const { name, ofWhom } of authorities) {
      if (listed.has(ofWhom)) continue;
      const message =
        'the crl file has no revocation list for a CA: clients whose certificate chain includes it are refused';
      this.#deps.logger.warn({ file: crl, authority: name }, message);
    }
  }

  #logExpiry(): void {
    const { files, bytes } = this.#loaded;
    this.#expiry.look(files.map((file, index) => ({ file, pem: bytes[index] ?? Buffer.alloc(0) })));
  }

  #arm(): void {
    this.#timer = this.#deps.clock.setTimer(CHECK_INTERVAL_MS, () => {
      void this.reload().then(() => {
        if (this.#onReplaced !== undefined) this.#arm();
      });
    });
  }

  #contextFor(name: string): SecureContext | undefined {
    const { contexts } = this.#loaded;
    return (contexts.find(({ certificate }) => certificate.checkHost(name) !== undefined) ?? contexts[0])?.context;
  }
}

const filesOf = ({ certificates, ca, crl, pskFile }: TlsOptions): readonly string[] => [
  ...certificates.flatMap(({ cert, key }) => [cert, key]),
  ...[ca, crl, pskFile].filter((one) => one !== undefined),
];

async function readAll(options: TlsOptions): Promise<readonly Buffer[]> {
  const contents: Buffer[] = [];
  // Read sequentially, so that the error names the first missing file.
  for (const file of filesOf(options)) {
    try {
      contents.push(file === options.pskFile ? Buffer.from(await readTextFile(file)) : await readPemFile(file));
    } catch (error) {
      throw new MqttError('INVALID_OPTION', `cannot read the TLS file ${file}: ${errorMessage(error)}`, {
        cause: error,
      });
    }
  }
  return contents;
}

function build(given: TlsOptions, bytes: readonly Buffer[], ticketKeys: Buffer | undefined): Loaded {
  const { certificates, ca, crl, pskFile, ciphers, minVersion = 'TLSv1.2' } = given;
  assert(bytes.length === filesOf(given).length, 'each configured file must have been read');
  let next = certificates.length * 2;
  const common: SecureContextOptions = {
    minVersion, // a new context resets omitted options
    ...(ciphers === undefined ? {} : { ciphers: checkedCiphers(ciphers) }),
    ...(pskFile === undefined ? {} : pskContext(ciphers)),
    ...(ticketKeys === undefined ? {} : { ticketKeys }),
    ...(ca === undefined ? {} : { ca: bytes[next++] }),
    ...(crl === undefined ? {} : { crl: listsIn(crl, bytes[next] ?? Buffer.alloc(0)) }),
  };
  const each = certificates.map(({ cert, key }, index) => {
    const options = { ...common, cert: bytes[index * 2], key: bytes[index * 2 + 1] };
    try {
      const certificate = new X509Certificate(bytes[index * 2] ?? '');
      return { options, certificate, context: createSecureContext(options) };
    } catch (error) {
      const mistake = mistakeInPair(
        { file: cert, pem: options.cert ?? Buffer.alloc(0) },
        { file: key, pem: options.key ?? Buffer.alloc(0) },
      );
      const why = mistake ?? `${cert} and ${key} are not a matching certificate and key: ${errorMessage(error)}`;
      throw new MqttError('INVALID_OPTION', why, { cause: error });
    }
  });
  const keys = pskFile === undefined ? new Map() : parsePskFile(String(bytes.at(-1)), pskFile);
  return { files: filesOf(given), bytes, keys, standard: each[0]?.options ?? common, contexts: each };
}

/** Errors: INVALID_OPTION if OpenSSL rejects the list. */
function checkedCiphers(ciphers: string): string {
  try {
    createSecureContext({ ciphers });
    return ciphers;
  } catch (cause) {
    const why = `ciphers "${ciphers}" selects no cipher suite: use the names that \`openssl ciphers\` prints, separated by colons`;
    throw new MqttError('INVALID_OPTION', why, { cause });
  }
}

/**
 * Splits a file into revocation lists, because Node reads one per buffer. Errors: INVALID_OPTION if OpenSSL rejects a
 * list.
 */
function listsIn(file: string, pem: Buffer): (string | Buffer)[] {
  const lists = partsOfPem(pem).filter(({ kind }) => kind === 'revocation list');
  const crl = lists.length === 0 ? [pem] : lists.map((list) => list.pem);
  try {
    createSecureContext({ crl });
    return crl;
  } catch (cause) {
    const why = `crl ${file} has no valid revocation list: it needs DER, or PEM with -----BEGIN X509 CRL-----`;
    throw new MqttError('INVALID_OPTION', why, { cause });
  }
}

/**
 * Returns the subjects of the certificates whose issuer is not in the file. OpenSSL trusts only chains that end in a
 * root.
 */
function withoutIssuer(pem: Buffer): string[] {
  const certificates = partsOfPem(pem).flatMap((part) => {
    try {
      return [new X509Certificate(part.pem)];
    } catch {
      return []; // a revocation list, or an error that mistakeInCertificates() reports
    }
  });
  const subjects = new Set(certificates.map(({ subject }) => subject));
  return certificates.filter(({ issuer }) => !subjects.has(issuer)).map(({ subject }) => subject);
}

function areEqual(some: readonly Buffer[], others: readonly Buffer[]): boolean {
  return some.length === others.length && some.every((one, index) => others[index]?.equals(one) === true);
}
