// Reads a client's certificate, and OpenSSL's verdict on it, from a TLS socket.

import type { Socket } from 'node:net';
import type { PeerCertificate as Presented, Server, TLSSocket } from 'node:tls';
import type { Clock } from '@robustmq/stdx/clock';
import { type CertificateId, certificateIdOf } from '@robustmq/stdx/revocation-lists';
import type { TlsAcceptance } from '@robustmq/stdx/tls-acceptance';
import type { Handshake } from './lockout-detector.js';
import { acceptedSocketOf } from './socket-acceptor.js';
import { refusedHandshakes } from './tls-handshake-errors.js';
import type { ListsInForce, PeerAddress, VerifiedChain } from './transport.js';

/** The files with which OpenSSL verifies a handshake: those in use when it began. */
export interface Verifier extends ListsInForce {
  /** Identifies the contents of the files. */
  readonly digest: string;
  readonly acceptance: TlsAcceptance;
  readonly checksRevocation: boolean;
  /** Whether CAs have signed each other. */
  readonly hasIssuerCycle: boolean;
}

interface Observer {
  readonly clock: Clock;
  readonly verifier: () => Verifier;
  readonly onHandshake: (handshake: Handshake) => void;
}

interface HandshakeState {
  readonly verifier: Verifier;
  isObserved?: boolean;
  /** The client's certificate. */
  presented?: Presented | undefined;
}

type CertificateVerdict = Pick<PeerAddress, 'certificate' | 'trustedBy'> | 'untrusted' | undefined;

/** The state of each running handshake, by TCP socket. */
const handshakes = new WeakMap<Socket, HandshakeState>();
/** The result of each completed handshake, until the client is accepted. */
const verdicts = new WeakMap<TLSSocket, CertificateVerdict>();

export function observeHandshakes(server: Server, { clock, verifier, onHandshake }: Observer): void {
  // Access is decided in this documented event. The undocumented `secure` serves only to detect lockouts.
  server.prependListener('secureConnection', (socket) => {
    const accepted = acceptedSocketOf(socket) ?? socket;
    const state = handshakes.get(accepted);
    handshakes.delete(accepted);
    const verdict = verdictOn(socket, state, clock);
    verdicts.set(socket, verdict);
    // Without the lists that have verified it, a later revocation could not disconnect the client.
    if (state === undefined && typeof verdict === 'object' && verifier().checksRevocation)
      refusedHandshakes.set(socket, 'TCP_SOCKET_UNKNOWN');
  });
  server.prependListener('connection', (socket: Socket) => handshakes.set(socket, { verifier: verifier() }));
  // Node destroys a refused socket, with its certificate, before it reports it. Only this event always has it earlier.
  server.on('keylog', (_secret, socket) => {
    const state = handshakes.get(acceptedSocketOf(socket) ?? socket);
    if (state === undefined || state.isObserved) return;
    state.isObserved = true;
    socket.prependOnceListener('secure', () => {
      if (!socket.isSessionReused()) state.presented = presentedBy(socket);
    });
    socket.once('secure', () => {
      const handshake = state.presented && outcomeOf(socket, state.presented, state.verifier, clock);
      if (handshake) onHandshake(handshake);
    });
  });
}

function outcomeOf(socket: TLSSocket, presented: Presented, verifier: Verifier, clock: Clock): Handshake | undefined {
  const handshake = { files: verifier.digest, fingerprint: presented.fingerprint256 };
  if (socket.authorized) return handshake;
  const error = String(socket.authorizationError);
  const id = certificateIdOf(presented.raw);
  // Node reports only the last of several errors.
  if (error === 'CERT_REVOKED' || hasExpired(presented, clock) || verifier.lists.some((list) => list.has(id)))
    return undefined;
  return { ...handshake, refusal: { error, isSignedByCa: verifier.acceptance.hasSignerOf(presented.raw) } };
}

/** Returns the names in the client's certificate, undefined if it presented none, or `untrusted`. */
export function peerCertificateOf(socket: TLSSocket, clock: Clock): CertificateVerdict {
  // The handshakes of an application's own server are not observed.
  const verdict = verdicts.has(socket) ? verdicts.get(socket) : verdictOn(socket, undefined, clock);
  verdicts.delete(socket);
  // After a renegotiation, `authorized` may refer to another certificate.
  return verdict !== undefined && socket.authorizationError ? 'untrusted' : verdict;
}

function verdictOn(socket: TLSSocket, state: HandshakeState | undefined, clock: Clock): CertificateVerdict {
  const { verifier, presented = presentedBy(socket) } = state ?? {};
  if (presented === undefined) return undefined;
  // OpenSSL does not verify the certificate of a resumed session.
  if (socket.isSessionReused() && hasExpired(presented, clock)) {
    refusedHandshakes.set(socket, 'CERT_HAS_EXPIRED');
    return 'untrusted';
  }
  if (!socket.authorized) return 'untrusted';
  const commonName: unknown = presented.subject?.CN; // an array if there are several; then none is used
  const certificate = {
    commonName: typeof commonName === 'string' ? commonName : undefined,
    alternativeNames: alternativeNames(presented.subjectaltname || undefined),
    fingerprint: presented.fingerprint256,
  };
  if (verifier === undefined) return { certificate };
  const id = certificateIdOf(presented.raw);
  const issuers = issuersOf(socket, id, verifier);
  // If its path is unknown, the client must reconnect after the removal of any CA, so that OpenSSL decides.
  const known = verifier.acceptance.authorityIdsAmong(issuers ?? []);
  return {
    certificate: verifier.checksRevocation
      ? { ...certificate, chain: verifiedChain(id, issuers, verifier) }
      : certificate,
    trustedBy: known.length > 0 ? known : verifier.acceptance.authorityIds,
  };
}

function presentedBy(socket: TLSSocket): Presented | undefined {
  const presented: Presented | null = socket.getPeerCertificate();
  return presented?.raw === undefined ? undefined : presented;
}

const hasExpired = (presented: Presented, clock: Clock): boolean => Date.parse(presented.valid_to) < clock.wallTime();

/** Returns undefined if only the client has the issuers, because a resumed session does not include them. */
function issuersOf(socket: TLSSocket, id: CertificateId, verifier: Verifier): CertificateId[] | undefined {
  const known = verifier.acceptance.issuersOf(id);
  if (known.length > 0) return known;
  return socket.isSessionReused() ? undefined : verifier.acceptance.issuersOf(id, sentIssuers(socket, verifier));
}

function verifiedChain(
  id: CertificateId,
  issuers: readonly CertificateId[] | undefined,
  { version, lists }: Verifier,
): VerifiedChain {
  const chain = { version, id, overruled: lists.filter((list) => list.has(id)).map(({ digest }) => digest) };
  if (issuers === undefined) return chain;
  // A CA that is listed already cannot be on the path that OpenSSL has verified.
  return { ...chain, issuers: issuers.filter((one) => !lists.some((list) => list.has(one))) };
}

interface ChainedCertificate {
  readonly raw: Buffer;
  readonly issuerCertificate?: ChainedCertificate | undefined;
}

/**
 * Returns the issuers in the client's chain. getPeerCertificate(true) is preferred, because getPeerX509Certificate()
 * leaks the issuers in Node 20. But the former never returns if CAs have signed each other.
 */
function sentIssuers(socket: TLSSocket, { hasIssuerCycle }: Verifier): Buffer[] {
  const leaf: ChainedCertificate | undefined = hasIssuerCycle
    ? socket.getPeerX509Certificate()
    : socket.getPeerCertificate(true);
  const issuers = new Set<ChainedCertificate>();
  for (let at = leaf?.issuerCertificate; at && !issuers.has(at); at = at.issuerCertificate) issuers.add(at);
  return Array.from(issuers, ({ raw }) => raw);
}

/**
 * Parses Node's format `DNS:a, URI:b`. Returns no names if any is quoted, because a quoted name has characters that are
 * not allowed.
 */
function alternativeNames(text: string | undefined): readonly string[] {
  if (text === undefined || text.includes('"')) return [];
  return text.split(', ').flatMap((entry) => {
    const colon = entry.indexOf(':');
    return colon < 0 ? [] : [entry.slice(colon + 1)];
  });
}
