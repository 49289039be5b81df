// The acceptance step of all TLS files. Only OpenSSL validates certificate paths, so a problem is a defect that is
// certain without a path, or a real handshake that fails. Anything less certain is a warning.

import { createHash, X509Certificate } from 'node:crypto';
import { Duplex, PassThrough } from 'node:stream';
import { checkServerIdentity, connect, createServer, type TLSSocket } from 'node:tls';
import { describePartExpiry } from './certificate-expiry-warnings.js';
import { mistakeInCertificates, type NamedPem } from './pem-mistakes.js';
import { type PemPart, partsOfPem } from './pem-validity.js';
import { RevocationList } from './revocation-lists.js';
import type { FileProblem } from './watched-files.js';
import { type CertificateId, certificateIdOf, subjectKeyOf, subjectOf } from './x509-names.js';

export interface AcceptedFiles {
  /** The chains that the server presents. */
  readonly certificates: readonly NamedPem[];
  /** The CAs that verify clients. */
  readonly ca?: NamedPem | undefined;
  readonly crl?: NamedPem | undefined;
  /** Set if the first chain is also a client's, towards peers that have the same `ca`, and reach it at `hosts`. */
  readonly node?: { readonly key: Buffer; readonly hosts: readonly string[] } | undefined;
}

const USAGES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const;
const ANY_USAGE = '2.5.29.37.0';
const LIST_BEGIN = /-----BEGIN X509 CRL-----/g;
const WRONG_ISSUERS = 'comes with issuers of which no valid one has signed it';

interface Names {
  readonly subject: string;
  readonly subjectKey: string;
  readonly id: CertificateId;
}

interface Certificate extends Names {
  readonly file: string;
  readonly part: PemPart;
  readonly x509: X509Certificate;
}

interface Warning {
  readonly fields: { readonly file: string; readonly authority?: string };
  readonly message: string;
}

/** The files are parsed once, so that they can be judged again cheaply as time passes. */
export class TlsAcceptance {
  readonly #files: AcceptedFiles;
  readonly #chains: readonly (readonly Certificate[])[];
  readonly #authorities: readonly Certificate[];
  readonly #authorityIds: ReadonlyMap<CertificateId, string>;
  /** Identifies each CA by its name and key, which a renewal keeps. @internal */
  readonly authorityIds: readonly string[];
  readonly #lists: readonly RevocationList[];
  /** The lists that each of the CAs has signed. */
  readonly #signed: ReadonlyMap<Certificate, readonly RevocationList[]>;
  /** The lists of other CAs, which may be intermediates that clients send. */
  readonly #foreign: readonly RevocationList[];
  readonly #damaged: readonly FileProblem[];
  #handshake: { readonly validity: string; readonly error: Promise<string | undefined> } | undefined;

  constructor(files: AcceptedFiles) {
    const { certificates, ca, crl } = files;
    this.#files = files;
    this.#chains = certificates.map(certificatesIn);
    this.#authorities = ca ? certificatesIn(ca) : [];
    this.#authorityIds = new Map(this.#authorities.map((one) => [one.id, authorityIdOf(one)]));
    this.authorityIds = [...this.#authorityIds.values()];
    const parts = crl ? partsOfPem(crl.pem).filter(({ kind }) => kind === 'revocation list') : [];
    this.#lists = parts.map((part) => new RevocationList(part));
    const complete = this.#lists.filter(({ isDelta }) => !isDelta);
    const signedBy = (one: Certificate) =>
      complete.filter((list) => namesIssuer(list, one) && list.mayBeSignedBy(one.x509));
    this.#signed = new Map(this.#authorities.map((one) => [one, signedBy(one)]));
    this.#foreign = complete.filter((list) => !this.#authorities.some((one) => namesIssuer(list, one)));
    this.#damaged = [
      ...damageIn(ca, /-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/g, this.#authorities.length),
      ...damageIn(crl, LIST_BEGIN, parts.length),
    ];
  }

  /** Returns what makes connections fail. */
  async problems(nowMs: number): Promise<FileProblem[]> {
    const own = this.#chains.flatMap(([leaf], index) => (leaf ? this.#problemsOfOwn(leaf, index, nowMs) : []));
    if (this.#files.node === undefined) return [...own, ...this.#problemsOfClients(nowMs)];
    const refusal = await this.#refusalByPeer(nowMs);
    // OpenSSL's code says less than a known cause.
    const ofPeer = refusal === undefined ? [] : [{ kind: 'peer', message: own[0]?.message ?? refusal }];
    return [...own, ...ofPeer, ...this.#problemsOfNames(), ...this.#damaged];
  }

  /** Describes the first certificate, CA or revocation list whose renewal is overdue. */
  expiry(nowMs: number): string | undefined {
    // Beyond the issuer, a chain may have an expired certificate that clients do not need.
    const own = this.#chains.flatMap(([leaf, ...rest]) => [
      ...(leaf ? [leaf] : []),
      ...lastToExpire(
        rest.filter(({ subject }) => subject === leaf?.id.issuer),
        ({ subject }) => subject,
      ),
    ]);
    // An expired CA, and an expired list of another CA, may be leftovers that no client needs.
    const current = this.#authorities.filter(({ part }) => isValid(part, nowMs));
    const authorities = lastToExpire(this.#authorities, ({ subject }) => subject).filter((one) =>
      current.includes(one),
    );
    const lists = lastToExpire(
      [...current.flatMap((one) => this.#listsOf(one)), ...this.#foreign.filter(({ part }) => isValid(part, nowMs))],
      ({ scope }) => scope,
    );
    const all = [
      ...[...own, ...authorities].map((one) => ({ part: one.part, name: this.#nameOf(one) })),
      ...lists.map((list) => ({ part: list.part, name: this.#nameOfList(list) })),
    ];
    return all.flatMap(({ part, name }) => describePartExpiry(name, part, nowMs) ?? [])[0];
  }

  /** Returns a test for the certificates that a currently valid list names. */
  revoked(nowMs: number): (id: CertificateId) => boolean {
    const lists = this.listsInForce(nowMs);
    return (id) => lists.some((list) => list.has(id));
  }

  /** Returns the newest valid list of each scope. @internal */
  listsInForce(nowMs: number): RevocationList[] {
    const valid = [...this.#signed.values(), this.#foreign].flat().filter(({ part }) => isValid(part, nowMs));
    return [
      ...new Map(valid.toSorted((a, b) => a.part.fromMs - b.part.fromMs).map((one) => [one.scope, one])).values(),
    ];
  }

  /** Returns what may make connections fail. `before` has the files that these replace. @internal */
  warnings(nowMs: number, before?: TlsAcceptance): Warning[] {
    const { crl, node } = this.#files;
    const found: Warning[] = [];
    for (const [index, chain] of this.#chains.entries()) {
      const fields = { file: chain[0]?.file ?? '' };
      if (hasWrongIssuers(chain, nowMs))
        found.push({ fields, message: `a certificate ${WRONG_ISSUERS}: clients may refuse it` });
      else if (before && chain.length < (before.#chains[index]?.length ?? 0))
        found.push({
          fields,
          message:
            'the certificate chain has become shorter: clients that lack an issuer will refuse it, so add the issuer to the file unless it is a root',
        });
    }
    for (const one of node ? [] : this.#authorities) {
      const warn = (file: string, what: string) =>
        found.push({
          fields: { file, authority: one.part.name },
          message: `${what}: clients whose certificate chain includes it are refused`,
        });
      if (!this.#authorities.some(({ subject }) => subject === one.id.issuer))
        warn(one.file, 'ca lacks the root certificate of an intermediate CA');
      if (crl && this.#listsOf(one).length === 0) warn(crl.file, 'the crl file has no revocation list for a CA');
    }
    return found;
  }

  /** Returns why these chains must not replace those in use. OpenSSL completes a lone certificate from `ca`. @internal */
  refusalOfRenewal(inUse: TlsAcceptance, nowMs: number, ca = this.#files.ca): string | undefined {
    for (const [index, chain] of this.#chains.entries()) {
      const [leaf, ...issuers] = chain;
      const previous = inUse.#chains[index] ?? [];
      if (!leaf || !previous[0] || !isValid(previous[0].part, nowMs)) continue;
      const refusal = (defect: string) =>
        `${this.#nameOf(leaf)} ${defect}: install its full chain. A restart overrides this check`;
      const lost = validSignerOf(leaf, previous.slice(1), nowMs);
      const sent = issuers.length === 0 && ca ? certificatesIn(ca) : issuers;
      if (hasWrongIssuers(chain, nowMs) && !hasWrongIssuers(previous, nowMs)) return refusal(WRONG_ISSUERS);
      if (lost && !isRoot(lost) && !validSignerOf(leaf, sent, nowMs))
        return refusal(`lacks its issuer "${lost.part.name}", which the previous version had`);
    }
    return undefined;
  }

  /**
   * Returns these lists, and those of `inUse` that a CA would otherwise lose, with the reasons. A list that had expired at
   * `sinceMs` is not kept. @internal
   */
  keepingLists(inUse: NamedPem, nowMs: number, sinceMs: number): { lists: string[]; reasons: string[] } {
    const before = new TlsAcceptance({ ...this.#files, crl: inUse });
    const wasValid = ({ part }: RevocationList) => isValid(part, sinceMs) || isValid(part, nowMs);
    const reasons = damageIn(this.#files.crl, LIST_BEGIN, this.#lists.length).map(({ message }) => message);
    const inForce = this.listsInForce(nowMs);
    const isLost = (list: RevocationList) => wasValid(list) && !inForce.some(({ scope }) => scope === list.scope);
    const isDamaged = reasons.length > 0 || this.#lists.length === 0; // the damaged part may be the list of any CA
    const kept: RevocationList[] = [];
    for (const list of before.#foreign.filter(isLost)) {
      const next = this.#foreign.find(({ scope }) => scope === list.scope);
      const why = next && whyInvalid(this.#nameOfList(next), next.part, nowMs);
      if (why) reasons.push(why);
      if (why || isDamaged) kept.push(list);
    }
    let others = this.#lists;
    for (const [index, had] of [...before.#signed.values()].entries()) {
      const one = this.#authorities[index];
      if (!one || !had.some(isLost)) continue;
      const valid = this.#listsOf(one).filter(({ part }) => isValid(part, nowMs));
      // A full list, or one with a new scope, may replace any other.
      if (valid.some((list) => !list.isPartial || !had.some(({ scope }) => scope === list.scope))) continue;
      kept.push(...had.filter(isLost));
      others = others.filter((list) => inForce.includes(list) || !namesIssuer(list, one)); // OpenSSL might prefer them
      reasons.push(
        valid.length > 0
          ? `${inUse.file} lacks a valid version of one of the lists of the CA "${one.part.name}": add it, or restart if it is retired`
          : (this.#whyListsInvalid(one, nowMs) ??
              `${inUse.file} has no revocation list that the CA "${one.part.name}" has signed: add it`),
      );
    }
    return { lists: [...new Set([...others, ...kept].map(({ part }) => part.pem))], reasons };
  }

  /** Whether one of the CAs has signed this certificate. @internal */
  hasSignerOf(der: Buffer): boolean {
    const id = certificateIdOf(der);
    return this.#authorities.some((one) => one.subject === id.issuer && isSignedBy(new X509Certificate(der), one));
  }

  /** Returns the CAs above a certificate, by their names. A CA in the file takes the place of one that was sent. @internal */
  issuersOf(id: CertificateId, sent: readonly Buffer[] = []): CertificateId[] {
    const others = sent.map(namesIn);
    const found = new Set([id]);
    for (const below of found) {
      const own = this.#authorities.filter((one) => namesIssuer(below, one));
      for (const one of own.length > 0 ? own : others.filter((other) => namesIssuer(below, other))) found.add(one.id);
    }
    return [...found].slice(1);
  }

  /** Returns the `authorityIds` of those results of issuersOf() that are in the CA file. @internal */
  authorityIdsAmong(issuers: readonly CertificateId[]): string[] {
    return issuers.flatMap((id) => this.#authorityIds.get(id) ?? []);
  }

  /** Whether some of the CAs may have signed each other. @internal */
  hasIssuerCycle(): boolean {
    let left = this.#authorities.filter(({ x509 }) => !x509.checkIssued(x509));
    for (let count = -1; count !== left.length; ) {
      count = left.length;
      left = left.filter((one, _, all) => all.some((other) => namesIssuer(one.id, other)));
    }
    return left.length > 0;
  }

  #listsOf(one: Certificate): readonly RevocationList[] {
    return this.#signed.get(one) ?? [];
  }

  /** Returns undefined if the CA has a valid list, or none at all. */
  #whyListsInvalid(one: Certificate, nowMs: number): string | undefined {
    const reasons = this.#listsOf(one).map((list) => whyInvalid(this.#nameOfList(list), list.part, nowMs));
    return reasons.includes(undefined) ? undefined : reasons[0];
  }

  #nameOf(one: Certificate): string {
    const isLeaf = this.#chains.some(([leaf]) => leaf === one);
    return isLeaf ? `the certificate ${one.file}` : `the CA "${one.part.name}" in ${one.file}`;
  }

  #nameOfList({ part }: RevocationList): string {
    return `the revocation list of "${part.name}" in ${this.#files.crl?.file}`;
  }

  #problemsOfOwn(leaf: Certificate, index: number, nowMs: number): FileProblem[] {
    const name = this.#nameOf(leaf);
    const invalid = whyInvalid(name, leaf.part, nowMs);
    const usages: readonly string[] | undefined = leaf.x509.keyUsage; // the extended ones; undefined allows all
    const needed = this.#files.node ? (['serverAuth', 'clientAuth'] as const) : (['serverAuth'] as const);
    const lacking = needed.filter((usage) => usages && !usages.includes(USAGES[usage]) && !usages.includes(ANY_USAGE));
    return [
      ...(invalid === undefined ? [] : [{ kind: `validity ${index}`, message: invalid }]),
      ...lacking.map((usage) => ({
        kind: `${usage} ${index}`,
        message: `${name} lacks the extended key usage ${usage}, so it is refused: issue it with ${needed.join(' and ')}`,
      })),
    ];
  }

  #problemsOfNames(): FileProblem[] {
    const leaf = this.#chains[0]?.[0];
    if (leaf === undefined) return [];
    const certificate = leaf.x509.toLegacyObject();
    const names = certificate.subjectaltname || leaf.part.name;
    return [...new Set(this.#files.node?.hosts)]
      .filter((host) => checkServerIdentity(host, certificate) !== undefined)
      .map((host) => ({
        kind: `host ${host}`,
        message: `this node advertises ${host}, for which ${leaf.file} is not valid, so other nodes cannot connect to it: issue the certificate for that host, or set advertise_host to one of its names (${names})`,
      }));
  }

  /** The handshake is repeated only when a certificate has become valid or invalid. */
  async #refusalByPeer(nowMs: number): Promise<string | undefined> {
    const {
      certificates: [cert],
      ca,
      node,
    } = this.#files;
    if (!cert || !ca || !node) return undefined;
    const validity = [...this.#chains.flat(), ...this.#authorities].map(({ part }) => isValid(part, nowMs)).join();
    if (this.#handshake?.validity !== validity)
      this.#handshake = { validity, error: handshakeError({ cert: cert.pem, key: node.key, ca: ca.pem }) };
    const error = await this.#handshake.error;
    return (
      error &&
      `a node that trusts ${ca.file} refuses the certificate ${cert.file} (${error}): the CA file needs the valid root of its issuer. Add a new CA to all nodes before you use its certificates`
    );
  }

  #problemsOfClients(nowMs: number): FileProblem[] {
    const { ca } = this.#files;
    if (ca === undefined) return [];
    const refusing = (why: string) => `every client that presents a certificate is refused: ${why}`;
    const mistake = mistakeInCertificates(ca);
    if (mistake !== undefined) return [{ kind: 'no CA', message: refusing(mistake) }];
    const current = this.#authorities.filter(({ part }) => isValid(part, nowMs));
    const stale = current.flatMap((one) => {
      const why = this.#whyListsInvalid(one, nowMs);
      return why === undefined
        ? []
        : { kind: `list ${one.subject}`, message: `every client of a CA is refused: ${why}` };
    });
    const rootless = refusing(`${ca.file} has no root certificate that is valid now: add the whole chain`);
    return [...(current.some(isRoot) ? [] : [{ kind: 'root', message: rootless }]), ...this.#damaged, ...stale];
  }
}

const namesIn = (der: Buffer): Names => ({
  subject: subjectOf(der),
  subjectKey: subjectKeyOf(der),
  id: certificateIdOf(der),
});

const namesIssuer = ({ issuer, issuerKey }: Omit<CertificateId, 'serial'>, { subject, subjectKey }: Names): boolean =>
  issuer === subject && (!issuerKey || !subjectKey || issuerKey === subjectKey);

function authorityIdOf({ subject, x509 }: Certificate): string {
  const hash = createHash('sha256').update(subject);
  try {
    hash.update(x509.publicKey.export({ type: 'spki', format: 'der' }));
  } catch {
    hash.update(x509.raw); // a type of key that OpenSSL does not know
  }
  return hash.digest('base64').slice(0, 16);
}

const isRoot = ({ id, subject, part }: Certificate): boolean =>
  id.issuer === subject || part.pem.includes('BEGIN TRUSTED');

function isSignedBy(x509: X509Certificate, signer: Certificate): boolean {
  try {
    return x509.verify(signer.x509.publicKey);
  } catch {
    return false; // a type of key that OpenSSL does not know
  }
}

const validSignerOf = (
  { id, x509 }: Certificate,
  among: readonly Certificate[],
  nowMs: number,
): Certificate | undefined =>
  among.find((one) => one.subject === id.issuer && isValid(one.part, nowMs) && isSignedBy(x509, one));

const hasWrongIssuers = ([leaf, ...issuers]: readonly Certificate[], nowMs: number): boolean =>
  leaf !== undefined && issuers.length > 0 && validSignerOf(leaf, issuers, nowMs) === undefined;

function certificatesIn({ file, pem }: NamedPem): Certificate[] {
  return partsOfPem(pem).flatMap((part) => {
    try {
      const x509 = new X509Certificate(part.pem);
      return { file, part, x509, ...namesIn(x509.raw) };
    } catch {
      return []; // a revocation list, or damage that damageIn() reports
    }
  });
}

/** OpenSSL silently ignores the rest of a file after a damaged block. */
function damageIn(given: NamedPem | undefined, begin: RegExp, readable: number): FileProblem[] {
  if (given === undefined || (given.pem.toString('latin1').match(begin)?.length ?? 0) <= readable) return [];
  return [{ kind: `damage ${given.file}`, message: `a part of ${given.file} is incomplete or damaged: copy it again` }];
}

const isValid = ({ fromMs, untilMs = Number.POSITIVE_INFINITY }: PemPart, nowMs: number): boolean =>
  fromMs <= nowMs && nowMs < untilMs;

function whyInvalid(name: string, part: PemPart, nowMs: number): string | undefined {
  if (isValid(part, nowMs)) return undefined;
  if (nowMs >= part.fromMs) return `${describePartExpiry(name, part, nowMs)}: renew it`;
  return `${name} is not valid before ${new Date(part.fromMs).toISOString()}: check the clocks of this server and of the CA`;
}

/** Omits what has a renewed version beside it. */
function lastToExpire<One extends { readonly part: PemPart }>(all: readonly One[], keyOf: (one: One) => string): One[] {
  const untilOf = ({ part }: One) => part.untilMs ?? Number.MAX_SAFE_INTEGER;
  return [...new Map(all.toSorted((a, b) => untilOf(a) - untilOf(b)).map((one) => [keyOf(one), one])).values()];
}

/** Connects a client and a server with the same files in memory. Returns the error of either side. */
async function handshakeError(pem: { readonly cert: Buffer; readonly key: Buffer; readonly ca: Buffer }) {
  const up = new PassThrough();
  const down = new PassThrough();
  const near = Duplex.from({ readable: down, writable: up }).on('error', () => {});
  const far = Duplex.from({ readable: up, writable: down }).on('error', () => {});
  const verdictOf = (socket: TLSSocket) => (socket.authorized ? undefined : String(socket.authorizationError));
  try {
    return await new Promise<string | undefined>((resolve) => {
      const onError = (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message);
      const options = { ...pem, rejectUnauthorized: false };
      // The client has verified the server by the time the server finishes.
      createServer({ ...options, requestCert: true }, (accepted) =>
        resolve(verdictOf(accepted.on('error', onError)) ?? verdictOf(client)),
      )
        .on('tlsClientError', onError)
        .emit('connection', far);
      const client = connect({ ...options, socket: near, checkServerIdentity: () => undefined }).on('error', onError);
    });
  } finally {
    for (const end of [near, far]) end.destroy();
  }
}
