// Tracks recently revoked credentials, so that their connections can be closed.
//
// A client whose authentication was in progress during a revocation must not be admitted afterwards. So each revocation
// is remembered for as long as authentication can take. It applies to all connections that were opened before it.
// Certificates need no such memory: they are looked up in the current lists of their listener.

import type { Clock } from '@robustmq/stdx/clock';
import type { CertificateId } from '@robustmq/stdx/revocation-lists';

const REASONS = {
  user: 'its user was removed',
  password: 'the password of its user was changed',
  key: 'the key that signed its token was removed',
} as const;

type Kind = keyof typeof REASONS;

/** Called with the users that were removed, or whose password was changed. */
export type OnUsersRevoked = (kind: 'user' | 'password', usernames: readonly string[]) => void;

type IsListed = (id: CertificateId) => boolean;

interface Peer {
  readonly certificate?: { readonly chain?: readonly CertificateId[] } | undefined;
}

/** The revocation lists of one listener. */
export interface ListenerRevocations {
  /** Subjects an accepted client to the lists. */
  add(peer: Peer): void;
  readonly replace: (isListed: IsListed) => void;
}

export class RevocationTracker {
  readonly #certificates = new WeakMap<object, IsListed>();
  readonly #clock: Clock;
  readonly #rememberMs: number;
  readonly #revocations = new Map<string, { readonly generation: number; readonly atMs: number }>();
  /** Incremented by each revocation. A connection records the value when it opens. */
  generation = 0;
  #onChange: (() => void) | undefined;

  constructor(clock: Clock, rememberMs: number) {
    this.#clock = clock;
    this.#rememberMs = rememberMs;
  }

  /** `names` are user names or key ids. */
  add(kind: Kind, names: readonly string[]): void {
    if (names.length === 0) return;
    const atMs = this.#clock.now();
    for (const [key, revocation] of this.#revocations) {
      if (revocation.atMs > atMs - this.#rememberMs) break; // entries are ordered by time
      this.#revocations.delete(key);
    }
    this.generation++;
    for (const name of names) {
      this.#revocations.delete(`${kind} ${name}`);
      this.#revocations.set(`${kind} ${name}`, { generation: this.generation, atMs });
    }
    this.#onChange?.();
  }

  forListener(): ListenerRevocations {
    let current: IsListed = () => false;
    const isListed: IsListed = (id) => current(id);
    return {
      add: ({ certificate }) => void (certificate?.chain && this.#certificates.set(certificate, isListed)),
      replace: (next) => {
        current = next;
        this.#onChange?.();
      },
    };
  }

  /** Returns why a connection must close because of its certificate, if it must. */
  reasonFor({ certificate }: Peer): string | undefined {
    const isListed = certificate && this.#certificates.get(certificate);
    return isListed && certificate.chain?.some(isListed) ? 'its TLS certificate is revoked' : undefined;
  }

  onChange(listener: () => void): void {
    this.#onChange = listener;
  }

  /** Returns why a connection that was opened at `generation` must close, if it must. */
  reasonSince(generation: number, username: string | undefined, keyId: string | undefined): string | undefined {
    if (generation === this.generation || username === undefined) return undefined;
    const reasonFor = (kind: Kind, name: string) =>
      (this.#revocations.get(`${kind} ${name}`)?.generation ?? 0) > generation ? REASONS[kind] : undefined;
    return (
      reasonFor('user', username) ?? (keyId === undefined ? reasonFor('password', username) : reasonFor('key', keyId))
    );
  }
}
