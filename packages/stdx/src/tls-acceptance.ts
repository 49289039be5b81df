// The acceptance step of all TLS files: finds out whether files that OpenSSL can load would also work.

import { X509Certificate } from 'node:crypto';
import { Duplex, PassThrough } from 'node:stream';
import { checkServerIdentity, connect, createServer, type TLSSocket } from 'node:tls';
import { describePartExpiry } from './certificate-expiry-warnings.js';
import { mistakeInCertificates, type NamedPem } from './pem-mistakes.js';
import { type PemPart, partsOfPem } from './pem-validity.js';
import { type CertificateId, certificateIdOf, RevocationList, subjectOf } from './revocation-lists.js';
import type { FileProblem } from './watched-files.js';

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

interface Certificate {
  readonly file: string;
  readonly part: PemPart;
  readonly x509: X509Certificate;
  readonly subject: string;
  readonly id: CertificateId;
}

/** The files are parsed once, so that they can be judged again cheaply as time passes. */
export class TlsAcceptance {
  readonly #files: AcceptedFiles;
  readonly #chains: readonly (readonly Certificate[])[];
  readonly #authorities: readonly Certificate[];
  /** Without those that the CA of their name has not signed. */
  readonly #lists: readonly RevocationList[];
  readonly #damaged: readonly FileProblem[];
  #handshake: { readonly validity: string; readonly error: Promise<string | undefined> } | undefined;

  constructor(files: AcceptedFiles) {
    const { certificates, ca, crl } = files;
    this.#files = files;
    this.#chains = certificates.map(certificatesIn);
    this.#authorities = ca ? certificatesIn(ca) : [];
    const parts = crl ? partsOfPem(crl.pem).filter(({ kind }) => kind === 'revocation list') : [];
    this.#lists = parts.map((part) => new RevocationList(part)).filter((list) => this.#isGenuine(list));
    this.#damaged = [
      ...damageIn(ca, /-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/g, this.#authorities.length),
      ...damageIn(crl, /-----BEGIN X509 CRL-----/g, parts.length),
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

  /** Describes the first certificate, CA or revocation list that has expired or expires soon. */
  expiry(nowMs: number): string | undefined {
    // Beyond the issuer, a chain may have an expired certificate that clients do not need.
    const own = this.#chains.flatMap(([leaf, ...rest]) => [
      ...(leaf ? [leaf] : []),
      ...lastToExpire(
        rest.filter(({ subject }) => subject === leaf?.id.issuer),
        ({ subject }) => subject,
      ),
    ]);
    const authorities = lastToExpire(this.#authorities, ({ subject }) => subject);
    const lists = lastToExpire(this.#lists, ({ scope }) => scope);
    const all = [
      ...[...own, ...authorities].map((one) => ({ part: one.part, name: this.#nameOf(one) })),
      ...lists.map((list) => ({ part: list.part, name: this.#nameOfList(list) })),
    ];
    return all.flatMap(({ part, name }) => describePartExpiry(name, part, nowMs) ?? [])[0];
  }

  /** Returns a test for the certificates that a currently valid list names. */
  revoked(nowMs: number): (id: CertificateId) => boolean {
    const valid = this.#lists.filter(({ part }) => isValid(part, nowMs));
    const newest = new Map(valid.toSorted((a, b) => a.part.fromMs - b.part.fromMs).map((list) => [list.scope, list]));
    const lists = [...newest.values()];
    return (id) => lists.some((list) => list.has(id));
  }

  #isGenuine(list: RevocationList): boolean {
    const signers = this.#authorities.filter(({ subject }) => subject === list.issuer);
    // A client may send an intermediate CA that the file lacks.
    return !list.isDelta && (signers.length === 0 || signers.some(({ x509 }) => list.mayBeSignedBy(x509)));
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
    const stale = this.#lists.flatMap((list) => {
      const isReplaced = this.#lists.some(({ issuer, part }) => issuer === list.issuer && isValid(part, nowMs));
      const message = isReplaced ? undefined : whyInvalid(this.#nameOfList(list), list.part, nowMs);
      return message === undefined ? [] : { kind: `list ${list.issuer}`, message };
    });
    // A CA that has signed another one in the file usually signs no clients.
    const issuing = this.#authorities.filter(
      (one) => !this.#authorities.some(({ id, subject }) => id.issuer === one.subject && subject !== one.subject),
    );
    const isRevoked = this.revoked(nowMs);
    const obstacles = issuing.map((one) => this.#obstacleTo(one, { nowMs, isRevoked, below: [] }));
    const obstacle = obstacles.includes(undefined) ? undefined : obstacles[0];
    if (obstacle === undefined) return [...this.#damaged, ...stale];
    const all = { ...obstacle, message: refusing(obstacle.message) };
    return [all, ...this.#damaged, ...stale.filter(({ kind }) => kind !== all.kind)];
  }

  /** Returns why OpenSSL refuses the certificates of a CA. It needs a root, and a valid list of each CA up to it. */
  #obstacleTo(one: Certificate, search: ChainSearch): FileProblem | undefined {
    const { nowMs, isRevoked, below } = search;
    const name = this.#nameOf(one);
    const invalid = whyInvalid(name, one.part, nowMs);
    if (invalid !== undefined) return { kind: 'CA validity', message: invalid };
    if (isRevoked(one.id)) return { kind: 'CA revoked', message: `${name} is revoked`, isWithdrawal: true };
    const ofList = this.#obstacleInLists(one, nowMs);
    if (ofList || one.id.issuer === one.subject || one.part.pem.includes('BEGIN TRUSTED')) return ofList;
    const issuers = this.#authorities.filter((other) => other.subject === one.id.issuer && !below.includes(other));
    const obstacles = issuers.map((issuer) => this.#obstacleTo(issuer, { ...search, below: [...below, one] }));
    if (obstacles.includes(undefined)) return undefined;
    return obstacles[0] ?? { kind: 'root', message: `${name} lacks its root certificate: add the whole chain` };
  }

  #obstacleInLists({ subject, part }: Certificate, nowMs: number): FileProblem | undefined {
    const { crl } = this.#files;
    if (crl === undefined) return undefined;
    const lists = this.#lists.filter(({ issuer }) => issuer === subject);
    const reasons = lists.map((list) => whyInvalid(this.#nameOfList(list), list.part, nowMs));
    if (reasons.includes(undefined)) return undefined;
    const message = reasons[0] ?? `${crl.file} has no revocation list that the CA "${part.name}" has signed: add it`;
    return { kind: `list ${subject}`, message };
  }
}

interface ChainSearch {
  readonly nowMs: number;
  readonly isRevoked: (id: CertificateId) => boolean;
  /** Two CAs may have signed each other. */
  readonly below: readonly Certificate[];
}

function certificatesIn({ file, pem }: NamedPem): Certificate[] {
  return partsOfPem(pem).flatMap((part) => {
    try {
      const x509 = new X509Certificate(part.pem);
      return { file, part, x509, subject: subjectOf(x509.raw), id: certificateIdOf(x509.raw) };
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
  const [up, down] = [new PassThrough(), new PassThrough()];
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
