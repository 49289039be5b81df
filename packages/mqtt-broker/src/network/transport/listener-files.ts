// The TLS files of a listener, in three groups that are reloaded independently, so that no defect in another file can
// hold back a revocation: the CAs, the revocation lists, and the server's own certificates and keys.

import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { NamedPem } from '@robustmq/stdx/pem-mistakes';
import { partsOfPem } from '@robustmq/stdx/pem-validity';
import { readPemFile, readTextFile } from '@robustmq/stdx/text-file';
import { TlsAcceptance } from '@robustmq/stdx/tls-acceptance';
import { whyUnusablePair } from '@robustmq/stdx/tls-files';
import { type FileContents, WatchedFiles } from '@robustmq/stdx/watched-files';
import { MqttError } from '../../protocol/errors.js';
import { type PreSharedKeys, parsePskFile } from './pre-shared-keys.js';

interface Paths {
  readonly certificates: readonly { readonly cert: string; readonly key: string }[];
  readonly ca?: string | undefined;
  readonly crl?: string | undefined;
  readonly pskFile?: string | undefined;
}

interface Deps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The options that do not come from files. */
  readonly context: SecureContextOptions;
  readonly verifiesClients: boolean;
}

/** The server's own certificates, private keys and pre-shared keys. */
interface OwnFiles {
  readonly pairs: readonly { readonly cert: NamedPem; readonly key: NamedPem }[];
  /** Finds problems of the certificates, and judges their renewal. */
  readonly acceptance: TlsAcceptance;
  readonly keys: PreSharedKeys;
}

export interface ListenerFiles {
  readonly ca: WatchedFiles<(NamedPem & { readonly acceptance: TlsAcceptance }) | undefined>;
  /** Split into lists, because Node reads one per buffer. */
  readonly crl: WatchedFiles<(NamedPem & { readonly lists: string[] }) | undefined>;
  readonly own: WatchedFiles<OwnFiles>;
  /** Why the lists in use differ from their file. */
  whyListsKept(): string | undefined;
}

/** Reload `ca` first, because the other groups are judged with it. Errors: INVALID_OPTION. */
export async function loadListenerFiles(paths: Paths, deps: Deps): Promise<ListenerFiles> {
  const { clock, logger, verifiesClients } = deps;
  const common = { what: 'the TLS files of a listener', clock, logger };
  const own: ListenerFiles['own'] = await WatchedFiles.load<OwnFiles>({
    ...common,
    read: () => readAll([...paths.certificates.flatMap(({ cert, key }) => [cert, key]), paths.pskFile], paths.pskFile),
    parse: (contents) => parseOwn(paths, contents, deps.context),
    problemsOf: ({ acceptance }) => acceptance.problems(clock.wallTime()),
    refusalOf: ({ acceptance }, inUse) => acceptance.refusalOfRenewal(inUse.acceptance, clock.wallTime(), ca.value),
  });
  const parseCa = (given: NamedPem) => ({ ...given, acceptance: new TlsAcceptance({ certificates: [], ca: given }) });
  const ca: ListenerFiles['ca'] = await WatchedFiles.load({
    ...common,
    read: () => readAll([paths.ca]),
    parse: (contents) => (paths.ca === undefined ? undefined : parseCa(named(paths.ca, contents))),
    problemsOf: async (given) => (given && verifiesClients ? await given.acceptance.problems(clock.wallTime()) : []),
  });
  // Set while previous revocation lists stay in use in place of those in the file.
  let kept: { readonly sinceMs: number; readonly why: string } | undefined;
  let crl: ListenerFiles['crl'] | undefined;
  const readLists = async (): Promise<FileContents> => {
    const contents = await readAll([paths.crl]);
    const inUse = crl?.value;
    const nowMs = clock.wallTime();
    const sinceMs = kept?.sinceMs ?? nowMs; // a kept list that expires stays, so that it is reported
    kept = undefined;
    if (inUse === undefined || !verifiesClients || contents.get(inUse.file)?.equals(inUse.pem)) return contents;
    const given = new TlsAcceptance({
      certificates: [],
      ca: ca.value,
      crl: truncateRejected(named(inUse.file, contents)),
    });
    const { lists, reasons } = given.keepingLists(inUse, nowMs, sinceMs);
    if (reasons.length === 0) return contents;
    kept = { sinceMs, why: `some previous revocation lists remain in use: ${reasons.join('; ')}` };
    return new Map([[inUse.file, Buffer.from(lists.toSorted().join('\n'))]]);
  };
  crl = await WatchedFiles.load({
    ...common,
    read: readLists,
    parse: (contents) => (paths.crl === undefined ? undefined : parseLists(named(paths.crl, contents))),
  });
  return { own, ca, crl, whyListsKept: () => kept?.why };
}

/** Reads `textFile` as text, and the others as PEM files. */
async function readAll(files: readonly (string | undefined)[], textFile?: string): Promise<FileContents> {
  const contents = new Map<string, Buffer>();
  // Read sequentially, so that the error names the first missing file.
  for (const file of files.filter((one) => one !== undefined)) {
    try {
      contents.set(file, file === textFile ? Buffer.from(await readTextFile(file)) : await readPemFile(file));
    } catch (cause) {
      throw new MqttError('INVALID_OPTION', `cannot read the TLS file ${file}: ${errorMessage(cause)}`, { cause });
    }
  }
  return contents;
}

function named(file: string, contents: FileContents): NamedPem {
  const pem = contents.get(file);
  assert(pem !== undefined, 'each configured file must have been read');
  return { file, pem };
}

function parseOwn({ certificates, pskFile }: Paths, contents: FileContents, context: SecureContextOptions): OwnFiles {
  const pairs = certificates.map(({ cert, key }) => ({ cert: named(cert, contents), key: named(key, contents) }));
  for (const { cert, key } of pairs) {
    const why = whyUnusablePair(cert, key, context);
    if (why !== undefined) throw new MqttError('INVALID_OPTION', why);
  }
  const keys = pskFile === undefined ? new Map() : parsePskFile(String(contents.get(pskFile)), pskFile);
  return { pairs, keys, acceptance: new TlsAcceptance({ certificates: pairs.map(({ cert }) => cert) }) };
}

function parseLists({ file, pem }: NamedPem) {
  const found = listsIn(pem);
  const lists = found.length > 0 ? found : [String(pem)];
  if (lists.every(isLoadable)) return { file, pem, lists };
  const why = `crl ${file} has no valid revocation list: it needs DER, or PEM with -----BEGIN X509 CRL-----`;
  throw new MqttError('INVALID_OPTION', why);
}

/** Makes a list that OpenSSL rejects count as a damaged part of the file. */
function truncateRejected({ file, pem }: NamedPem): NamedPem {
  const rejected = listsIn(pem).filter((list) => !isLoadable(list));
  return {
    file,
    pem: Buffer.from(rejected.reduce((text, list) => text.replace(list, '-----BEGIN X509 CRL-----'), String(pem))),
  };
}

const listsIn = (pem: Buffer): string[] =>
  partsOfPem(pem).flatMap((part) => (part.kind === 'revocation list' ? part.pem : []));

function isLoadable(list: string): boolean {
  try {
    createSecureContext({ crl: [list] });
    return true;
  } catch {
    return false;
  }
}
