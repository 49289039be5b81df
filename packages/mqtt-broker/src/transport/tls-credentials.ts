// Loads the certificates of a TLS listener and reloads them at runtime.
//
//   - Credentials are replaced atomically: all certificates, their keys, and the files for client verification.
//   - A server resets any option that a new context omits, so each context includes all options.
//   - OpenSSL requires a revocation list for every CA in a client's chain, and Node reads only one list per buffer.
//     Missing or expiring lists are logged early, because they cause valid clients to be refused.
//   - OpenSSL does not verify the certificate of a resumed session. A session therefore resumes only under the options
//     and files with which it was verified, in any process, and until one of those files expires.

import { createHash, X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { CertificateExpiryWarnings } from '@robustmq/stdx/expiry-report';
import type { Logger } from '@robustmq/stdx/logger';
import { partsOfPem } from '@robustmq/stdx/pem-validity';
import { readPemFile, readTextFile } from '@robustmq/stdx/text-file';
import { TlsAcceptance } from '@robustmq/stdx/tls-acceptance';
import { whyUnusablePair } from '@robustmq/stdx/tls-files';
import {
  type FileContents,
  type FileProblem,
  type FileStatus,
  type ReloadOutcome,
  WatchedFiles,
} from '@robustmq/stdx/watched-files';
import { MqttError } from '../protocol/errors.js';
import { defaultCertificates, type ServerCertificate, selectionWarnings } from './certificate-selection.js';
import { keyFor, type PreSharedKeys, parsePskFile, pskContext } from './pre-shared-keys.js';
import type { OnRevocationList } from './transport.js';

export interface TlsOptions {
  /**
   * PEM files. The first certificate is used if the client sends no server name or no certificate matches it. An RSA
   * and an ECDSA certificate for the same names are both offered. May be empty if `pskFile` is set.
   */
  readonly certificates: readonly { readonly cert: string; readonly key: string }[];
  /**
   * PEM file of the CAs that sign client certificates. Required if client certificates are requested. Default: none.
   */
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
  readonly onRevocationList?: OnRevocationList | undefined;
}

interface Loaded {
  readonly contents: FileContents;
  readonly acceptance: TlsAcceptance;
  /** Identifies the files and the options for client verification. */
  readonly digest: string;
  /** When the CA certificates and revocation lists expire, in Unix milliseconds. */
  readonly expiries: readonly number[];
  readonly standard: SecureContextOptions;
  readonly keys: PreSharedKeys;
  readonly contexts: readonly (ServerCertificate & { readonly context: SecureContext })[];
}

export class TlsCredentials {
  readonly #options: TlsOptions;
  readonly #deps: TlsCredentialsDeps;
  readonly #expiry: CertificateExpiryWarnings;
  readonly #files: WatchedFiles<Loaded>;
  #sessionIdContext: string;
  #onReplaced: ((standard: SecureContextOptions) => void) | undefined;

  private constructor(options: TlsOptions, deps: TlsCredentialsDeps, files: WatchedFiles<Loaded>) {
    this.#options = options;
    this.#deps = deps;
    this.#files = files;
    this.#expiry = new CertificateExpiryWarnings(deps.clock, deps.logger);
    this.#sessionIdContext = sessionIdContextOf(files.value, deps.clock.wallTime());
    files.onReload = (outcome) => {
      this.#updateContext();
      if (outcome !== 'replaced') return this.#logExpiry();
      this.#reportReload();
      this.#announceRevoked();
    };
    this.#report();
    this.#announceRevoked();
  }

  /** Loads the files. Errors: INVALID_OPTION, which names the invalid file. */
  static async load(options: TlsOptions, deps: TlsCredentialsDeps): Promise<TlsCredentials> {
    const asks = (options.clientCertificate ?? 'none') !== 'none';
    if (options.certificates.length === 0 && options.pskFile === undefined)
      throw new MqttError('INVALID_OPTION', 'a TLS listener needs a certificate, or pre-shared keys');
    if (asks && options.ca === undefined) {
      throw new MqttError('INVALID_OPTION', 'client certificates are requested, but ca is not set');
    }
    const files = await WatchedFiles.load<Loaded>({
      what: 'the TLS files of a listener',
      read: () => readAll(options),
      parse: (contents) => build(options, contents, deps.ticketKeys),
      problemsOf: async ({ acceptance, keys }) => [
        ...(await acceptance.problems(deps.clock.wallTime())),
        ...problemsOfKeys(options, keys),
      ],
      expiryOf: ({ acceptance }) => acceptance.expiry(deps.clock.wallTime()),
      clock: deps.clock,
      logger: deps.logger,
    });
    return new TlsCredentials(options, deps, files);
  }

  get files(): FileStatus {
    return this.#files;
  }

  get checksRevocation(): boolean {
    return this.#options.crl !== undefined;
  }

  get #loaded(): Loaded {
    return this.#files.value;
  }

  /** Options for a TLS server, including certificate selection by SNI. */
  get serverOptions() {
    const { clientCertificate = 'none', pskFile } = this.#options;
    const pskCallback = (socket: TLSSocket, identity: string) => keyFor(this.#loaded.keys, socket, identity);
    return {
      ...this.#loaded.standard,
      sessionIdContext: this.#sessionIdContext,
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
    this.#onReplaced = onReplaced;
    this.#files.watch();
  }

  close(): void {
    this.#files.close();
    this.#onReplaced = undefined;
  }

  /** Reloads the files immediately. Never rejects: a failure is logged and leaves the credentials unchanged. */
  reload(): Promise<ReloadOutcome> {
    return this.#files.reload();
  }

  #updateContext(): void {
    const sessionIdContext = sessionIdContextOf(this.#loaded, this.#deps.clock.wallTime());
    if (sessionIdContext === this.#sessionIdContext) return;
    this.#sessionIdContext = sessionIdContext;
    this.#onReplaced?.({ ...this.#loaded.standard, sessionIdContext });
  }

  #announceRevoked(): void {
    const { onRevocationList, clock } = this.#deps;
    if (this.checksRevocation) onRevocationList?.(this.#loaded.acceptance.revoked(clock.wallTime()));
  }

  #reportReload(): void {
    const { logger } = this.#deps;
    this.#report();
    const validTo = this.#loaded.contexts[0]?.certificate.validTo;
    const { certificates, pskFile = [] } = this.#options;
    logger.info(
      { files: certificates.map(({ cert }) => cert).concat(pskFile), validTo },
      'the TLS files were reloaded',
    );
  }

  /** Warns about expiring files and about CA or revocation list problems that would cause some clients to be refused. */
  #report(): void {
    this.#logExpiry();
    const { ca, crl, ciphers = '', clientCertificate = 'none' } = this.#options;
    if (/(?:^|:)\w[\w-]*CCM_?8/.test(ciphers) && !ciphers.includes('@SECLEVEL=0'))
      this.#deps.logger.warn(
        { ciphers },
        'OpenSSL 3.2 and later refuse CCM-8 suites unless ciphers ends with :@SECLEVEL=0',
      );
    for (const warning of selectionWarnings(this.#loaded.contexts, process.versions.node))
      this.#deps.logger.warn(warning);
    if (ca === undefined || clientCertificate === 'none') return;
    const pem = this.#loaded.contents.get(ca) ?? Buffer.alloc(0);
    for (const authority of withoutIssuer(pem)) {
      const message =
        'ca lacks the root certificate of an intermediate CA: clients whose certificate chain includes it are refused';
      this.#deps.logger.warn({ file: ca, authority }, message);
    }
    if (crl === undefined) return;
    const parts = [...this.#loaded.contents.values()].flatMap(partsOfPem);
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
    this.#expiry.check(Array.from(this.#loaded.contents, ([file, pem]) => ({ file, pem })));
  }

  /** Returns undefined to keep the default context, which may have several certificates. */
  #contextFor(name: string): SecureContext | undefined {
    const { contexts } = this.#loaded;
    const found = contexts.find(({ certificate }) => certificate.checkHost(name) !== undefined);
    return found === contexts[0] ? undefined : found?.context;
  }
}

const filesOf = ({ certificates, ca, crl, pskFile }: TlsOptions): readonly string[] => [
  ...certificates.flatMap(({ cert, key }) => [cert, key]),
  ...[ca, crl, pskFile].filter((one) => one !== undefined),
];

async function readAll(options: TlsOptions): Promise<FileContents> {
  const contents = new Map<string, Buffer>();
  // Read sequentially, so that the error names the first missing file.
  for (const file of filesOf(options)) {
    try {
      contents.set(file, file === options.pskFile ? Buffer.from(await readTextFile(file)) : await readPemFile(file));
    } catch (error) {
      throw new MqttError('INVALID_OPTION', `cannot read the TLS file ${file}: ${errorMessage(error)}`, {
        cause: error,
      });
    }
  }
  return contents;
}

function build(given: TlsOptions, contents: FileContents, ticketKeys: Buffer | undefined): Loaded {
  const { certificates, ca, crl, pskFile, ciphers, minVersion = 'TLSv1.2' } = given;
  const bytesOf = (file: string): Buffer => {
    const bytes = contents.get(file);
    assert(bytes !== undefined, 'each configured file must have been read');
    return bytes;
  };
  const common: SecureContextOptions = {
    minVersion, // a new context resets omitted options
    // Without parameters, OpenSSL silently ignores the DHE suites of the list.
    ...(ciphers === undefined ? {} : { ciphers: checkedCiphers(ciphers), dhparam: 'auto' }),
    ...(pskFile === undefined ? {} : pskContext(ciphers)),
    ...(ticketKeys === undefined ? {} : { ticketKeys }),
    ...(ca === undefined ? {} : { ca: bytesOf(ca) }),
    ...(crl === undefined ? {} : { crl: listsIn(crl, bytesOf(crl)) }),
  };
  const each = certificates.map(({ cert, key }) => {
    const options = { ...common, cert: bytesOf(cert), key: bytesOf(key) };
    const why = whyUnusablePair({ file: cert, pem: options.cert }, { file: key, pem: options.key }, common);
    if (why !== undefined) throw new MqttError('INVALID_OPTION', why);
    return {
      file: cert,
      options,
      certificate: new X509Certificate(options.cert),
      context: createSecureContext(options),
    };
  });
  const keys = pskFile === undefined ? new Map() : parsePskFile(String(bytesOf(pskFile)), pskFile);
  const defaults = defaultCertificates(each).map(({ options }) => options);
  const standard =
    defaults.length < 2
      ? (defaults[0] ?? common)
      : { ...common, cert: defaults.map(({ cert }) => cert), key: defaults.map(({ key }) => key) };
  const digest = digestOf(JSON.stringify([given.clientCertificate, ciphers, ca, crl]), ...contents.values());
  const verifying = [ca, crl].flatMap((file) => (file === undefined ? [] : partsOfPem(bytesOf(file))));
  const expiries = verifying.flatMap(({ untilMs }) => untilMs ?? []);
  const named = (file: string) => ({ file, pem: bytesOf(file) });
  const verifies = ca !== undefined && (given.clientCertificate ?? 'none') !== 'none';
  const acceptance = new TlsAcceptance({
    certificates: certificates.map(({ cert }) => named(cert)),
    ...(verifies && { ca: named(ca), crl: crl === undefined ? undefined : named(crl) }),
  });
  return { contents, acceptance, digest, expiries, keys, standard, contexts: each };
}

function problemsOfKeys({ certificates, pskFile }: TlsOptions, keys: PreSharedKeys): FileProblem[] {
  if (certificates.length > 0 || keys.size > 0) return [];
  return [{ kind: 'no key', message: `every client is refused: ${pskFile} has no key`, isWithdrawal: true }];
}

/** A session resumes only where this value is the same. OpenSSL allows 32 bytes. */
function sessionIdContextOf({ digest, expiries }: Loaded, nowMs: number): string {
  return digestOf(digest, String(expiries.filter((untilMs) => untilMs <= nowMs).length)).slice(0, 32);
}

const digestOf = (...parts: readonly (string | Buffer)[]): string =>
  parts.reduce((hash, part) => hash.update(part), createHash('sha256')).digest('base64');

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
      return []; // a revocation list, or damage that TlsAcceptance reports
    }
  });
  const subjects = new Set(certificates.map(({ subject }) => subject));
  return certificates.filter(({ issuer }) => !subjects.has(issuer)).map(({ subject }) => subject);
}
