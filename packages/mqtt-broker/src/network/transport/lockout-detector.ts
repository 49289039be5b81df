// Concludes from real handshakes that a listener's files lock out its clients. Only certificates that a CA in `ca` has
// signed, or that were admitted before, count, so that a stranger cannot raise the problem.

import type { Logger } from '@robustmq/stdx/logger';
import { whyDistrusted } from './tls-handshake-errors.js';

/** How many fingerprints of admitted clients are remembered. */
const ADMITTED_MAX = 1_000;
/**
 * How many versions of the files have their outcomes kept. Listener processes may reload their files before or after
 * the server.
 */
const VERSIONS_MAX = 8;

/** A full handshake with a client certificate that is neither expired nor revoked. */
export interface Handshake {
  /** A digest of the files with which it began. */
  readonly files: string;
  readonly fingerprint: string;
  /** `error` is OpenSSL's reason. */
  readonly refusal?: { readonly error: string; readonly isSignedByCa: boolean };
}

/** What the handshakes have shown about one version of the files. */
interface Outcomes {
  hasAdmitted?: boolean;
  /** The message that reports the lockout. An admitted client clears it. */
  problem?: string | undefined;
  /** The message that reports an expired CA or revocation list. */
  expiry?: string;
}

/** The client's own certificate is valid, so these errors show that something expired is still needed. */
const EXPIRED: Readonly<Record<string, string>> = { CERT_HAS_EXPIRED: 'a CA', CRL_HAS_EXPIRED: 'a revocation list' };

export class LockoutDetector {
  readonly #logger: Logger;
  /** Fingerprints, the most recent last. */
  readonly #admitted = new Set<string>();
  /** By the digest of the files. */
  readonly #outcomes = new Map<string, Outcomes>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  record({ files, fingerprint, refusal }: Handshake): void {
    const outcomes = this.#outcomes.get(files) ?? {};
    dropOldestAbove(this.#outcomes.set(files, outcomes), VERSIONS_MAX);
    if (refusal === undefined) {
      outcomes.hasAdmitted = true;
      outcomes.problem = undefined;
      this.#admitted.delete(fingerprint);
      dropOldestAbove(this.#admitted.add(fingerprint), ADMITTED_MAX);
    } else {
      const { error } = refusal;
      const isKnown = refusal.isSignedByCa || this.#admitted.has(fingerprint);
      // A stranger can send an expired CA, but lists come only from the server's file.
      if (isKnown ? error in EXPIRED : error === 'CRL_HAS_EXPIRED')
        outcomes.expiry = `${EXPIRED[error]} that a client needs has expired (${error})`;
      if (!isKnown || outcomes.hasAdmitted || outcomes.problem !== undefined) return;
      outcomes.problem = `a listener has admitted no client certificate since its TLS files were loaded, so check ca and crl. OpenSSL refused a known client with ${error}: ${whyDistrusted(error)}`;
      this.#logger.error({ error, fingerprint }, outcomes.problem);
    }
  }

  outcomesOf(files: string): Readonly<Outcomes> {
    return this.#outcomes.get(files) ?? {};
  }

  forget(files: string): void {
    this.#outcomes.delete(files);
  }
}

function dropOldestAbove(entries: Set<string> | Map<string, unknown>, sizeMax: number): void {
  const [oldest = ''] = entries.keys();
  if (entries.size > sizeMax) entries.delete(oldest);
}
