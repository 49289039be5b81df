// The certificates of a TLS listener, and how they are replaced while it runs.
//
//   - What is in force was loaded whole: every certificate with its key, and what clients are checked against.
//   - A set that does not load is refused, and the one in force stays. At start there is none, so the start fails.
//   - Files are compared by their bytes. Renewal tools replace files, directories or links, each in its own
//     way; events of the file system miss some of them, and a read every half minute misses none.
//   - A server forgets what a new set does not name, so each set names all that is in force.
//   - OpenSSL wants a revocation list of every authority in the chain of a client, and Node reads one list from each
//     buffer. What is missing or ends soon is said in time: the clients that are refused then have done nothing wrong.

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
import { keyFor, type PreSharedKeys, PSK_CONTEXT, parsePskFile } from './pre-shared-keys.js';

export interface TlsOptions {
  /**
   * PEM files. The first is shown to clients that name no server, or one that no certificate is for. May be empty with
   * `pskFile`.
   */
  readonly certificates: readonly { readonly cert: string; readonly key: string }[];
  /** PEM file of the authorities that sign client certificates. Required when those are asked for. */
  readonly ca?: string | undefined;
  /** PEM file of revoked client certificates: a list of every authority in the chain of a client. Default: none are. */
  readonly crl?: string | undefined;
  /** Whether clients show a certificate. Default `none`. One that is shown and not trusted is always refused. */
  readonly clientCertificate?: 'none' | 'optional' | 'required';
  /** A file of pre-shared keys, `identity:key` on each line with the key in hexadecimal digits. Default: none. */
  readonly pskFile?: string | undefined;
  /** Default TLSv1.2: older ones are broken. */
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3';
}

export interface TlsCredentialsDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** 48 random bytes that several processes share, so that a client resumes its TLS session at any of them. */
  readonly ticketKeys?: Buffer | undefined;
}

/** How often the files are read, in milliseconds: soon enough for a renewal, days before the old one ends. */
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
  /** The bytes that were refused last, so that they are complained of once. */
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

  /** Errors: INVALID_OPTION, with the file that does not fit. */
  static async load(options: TlsOptions, deps: TlsCredentialsDeps): Promise<TlsCredentials> {
    const asks = (options.clientCertificate ?? 'none') !== 'none';
    if (options.certificates.length === 0 && options.pskFile === undefined)
      throw new MqttError('INVALID_OPTION', 'a TLS listener needs a certificate, or pre-shared keys');
    if (asks && options.ca === undefined) {
      throw new MqttError('INVALID_OPTION', 'client certificates are asked for, and ca names nobody who signs them');
    }
    return new TlsCredentials(options, deps, build(options, await readAll(options), deps.ticketKeys));
  }

  /** Options for a TLS server; clients that name a server are shown its certificate. */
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

  /** Watches the files; `onReplaced` gets what a server shows to clients that name none. */
  watch(onReplaced: (standard: SecureContextOptions) => void): void {
    assert(this.#timer === undefined, 'certificates are of one listener, which is told when there are new ones');
    this.#onReplaced = onReplaced;
    this.#arm();
  }

  close(): void {
    this.#timer?.cancel();
    this.#onReplaced = undefined;
  }

  /** Reads the files now. Never rejects: what does not load is logged, and changes nothing. */
  async reload(): Promise<'replaced' | 'same' | 'refused'> {
    const { logger } = this.#deps;
    let bytes: readonly Buffer[] = [];
    try {
      bytes = await readAll(this.#options);
      if (areEqual(bytes, this.#loaded.bytes)) {
        this.#sayExpiry();
        return 'same';
      }
      this.#loaded = build(this.#options, bytes, this.#deps.ticketKeys);
    } catch (error) {
      if (this.#refused === undefined || !areEqual(bytes, this.#refused)) {
        logger.error({ error: errorMessage(error) }, 'the new TLS files do not load: those before stay in force');
      }
      this.#refused = bytes;
      return 'refused';
    }
    this.#refused = undefined;
    this.#onReplaced?.(this.#loaded.standard);
    this.#report();
    const validTo = this.#loaded.contexts[0]?.certificate.validTo;
    const { certificates, pskFile = [] } = this.#options;
    logger.info({ files: certificates.map(({ cert }) => cert).concat(pskFile), validTo }, 'new TLS files are in force');
    return 'replaced';
  }

  /** Reports how clients are checked. OpenSSL wants a revocation list of every authority in their chain. */
  #report(): void {
    this.#sayExpiry();
    const { ca, crl } = this.#options;
    if (ca === undefined) return;
    const pem = this.#loaded.bytes[this.#loaded.files.indexOf(ca)] ?? Buffer.alloc(0);
    const mistake = mistakeInCertificates({ file: ca, pem });
    if (mistake !== undefined)
      this.#deps.logger.warn({ file: ca }, `each client that shows a certificate is refused: ${mistake}`);
    for (const authority of withoutIssuer(pem)) {
      const message = 'ca lacks the root above an authority: clients whose certificate leads to it are refused';
      this.#deps.logger.warn({ file: ca, authority }, message);
    }
    if (crl === undefined) return;
    const parts = this.#loaded.bytes.flatMap(partsOfPem);
    const listed = new Set(parts.filter(({ kind }) => kind === 'revocation list').map(({ ofWhom }) => ofWhom));
    const authorities = partsOfPem(pem);
    for (const { name, ofWhom } of authorities) {
      if (listed.has(ofWhom)) continue;
      const message =
        'the file of revocation lists has none of an authority: clients whose certificate leads to it are refused';
      this.#deps.logger.warn({ file: crl, authority: name }, message);
    }
  }

  #sayExpiry(): void {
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
  // One at a time, so that the error names the first file that is missing.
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
  const { certificates, ca, crl, pskFile, minVersion = 'TLSv1.2' } = given;
  assert(bytes.length === filesOf(given).length, 'each file of the options was read, in their order');
  let next = certificates.length * 2;
  const common: SecureContextOptions = {
    minVersion, // a server forgets what a new set does not name
    ...(pskFile === undefined ? {} : PSK_CONTEXT),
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
      const why = mistake ?? `${cert} with ${key} is no certificate with its key: ${errorMessage(error)}`;
      throw new MqttError('INVALID_OPTION', why, { cause: error });
    }
  });
  const keys = pskFile === undefined ? new Map() : parsePskFile(String(bytes.at(-1)), pskFile);
  return { files: filesOf(given), bytes, keys, standard: each[0]?.options ?? common, contexts: each };
}

/** Splits a file into its revocation lists, as Node reads them. Errors: INVALID_OPTION, if OpenSSL refuses one. */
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

/** The subjects of the certificates in a file whose issuer is not in it. OpenSSL trusts a chain only up to a root. */
function withoutIssuer(pem: Buffer): string[] {
  const certificates = partsOfPem(pem).flatMap((part) => {
    try {
      return [new X509Certificate(part.pem)];
    } catch {
      return []; // a revocation list, or what mistakeInCertificates() reports
    }
  });
  const subjects = new Set(certificates.map(({ subject }) => subject));
  return certificates.filter(({ issuer }) => !subjects.has(issuer)).map(({ subject }) => subject);
}

function areEqual(some: readonly Buffer[], others: readonly Buffer[]): boolean {
  return some.length === others.length && some.every((one, index) => others[index]?.equals(one) === true);
}
