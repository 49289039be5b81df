// The login of an external etcd: a name and a password buy a token, every call shows the token, and a token that etcd
// no longer takes (it was unused for five minutes, or users and roles have changed) is replaced by another login.

import { Metadata, status } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { MetaError } from '../errors.js';
import type { AuthClient } from '../gen/etcdserverpb/rpc.js';
import { fromRpcFailure } from './rpc-status.js';

export interface EtcdUser {
  readonly name: string;
  readonly password: string;
}

export interface EtcdLoginInit {
  readonly user: EtcdUser;
  /** An answer is waited for so many milliseconds. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The server to log in at. */
export interface LoginServer {
  readonly address: string;
  readonly auth: AuthClient;
}

type LoginState =
  | { readonly kind: 'out' }
  | { readonly kind: 'under way'; readonly done: Promise<void> }
  | { readonly kind: 'in'; readonly token: string }
  /** This etcd has authentication switched off. When it is switched on, calls are refused, and a login follows. */
  | { readonly kind: 'not wanted' };

/** The answers of etcd to a call whose token it does not take, or that came without one; it has done nothing then. */
const TOKEN_REFUSED = [
  'etcdserver: invalid auth token',
  'etcdserver: revision of auth store is old',
  'etcdserver: user name is empty',
];
const NOT_ENABLED = 'etcdserver: authentication is not enabled';

export class EtcdLogin {
  readonly #init: EtcdLoginInit;
  #state: LoginState = { kind: 'out' };

  constructor(init: EtcdLoginInit) {
    this.#init = init;
  }

  get token(): string | undefined {
    return this.#state.kind === 'in' ? this.#state.token : undefined;
  }

  /**
   * Logs in when that is due; returns undefined when there is nothing to wait for. Rejects with MetaError; the next
   * caller tries again.
   */
  ready(server: LoginServer): Promise<void> | undefined {
    if (this.#state.kind === 'in' || this.#state.kind === 'not wanted') return undefined;
    if (this.#state.kind === 'under way') return this.#state.done;
    const done = this.#authenticate(server).then(
      (state) => {
        this.#state = state;
      },
      (error: unknown) => {
        this.#state = { kind: 'out' };
        throw error;
      },
    );
    this.#state = { kind: 'under way', done };
    return done;
  }

  /**
   * Returns the error of a call that was refused for its token, which was `shown`, and for nothing else; undefined
   * otherwise.
   */
  expired(error: unknown, shown: string | undefined): MetaError | undefined {
    if (!(error instanceof MetaError) || error.code !== 'UNAUTHENTICATED') return undefined;
    if (!this.refused(errorMessage(error.cause), shown)) return undefined;
    return new MetaError('UNAVAILABLE', 'The login at etcd has expired; nothing was done.', { cause: error });
  }

  /** Tells whether a call may be made again, after ready(), because etcd refused its token and nothing else. */
  refused(reason: string, shown: string | undefined): boolean {
    if (!TOKEN_REFUSED.some((text) => reason.includes(text))) return false;
    this.forget(shown);
    return true;
  }

  /** Forgets the token that was shown: another login comes before the next call, unless it has come already. */
  forget(shown: string | undefined): void {
    const current = this.#state.kind === 'not wanted' ? undefined : this.token;
    if (this.#state.kind !== 'under way' && current === shown) this.#state = { kind: 'out' };
  }

  #authenticate({ address, auth }: LoginServer): Promise<LoginState> {
    const { user, timeoutMs, clock, logger } = this.#init;
    const deadline = clock.wallTime() + timeoutMs;
    return new Promise((resolve, reject) => {
      auth.authenticate(user, new Metadata(), { deadline }, (failure, response) => {
        if (!failure) {
          resolve({ kind: 'in', token: response.token });
        } else if (failure.code === status.FAILED_PRECONDITION && failure.details === NOT_ENABLED) {
          logger.warn({ endpoint: address, user: user.name }, 'etcd asks for no login: everybody may read and write');
          resolve({ kind: 'not wanted' });
        } else {
          reject(asLogin(fromRpcFailure(failure, address, 'etcd')));
        }
      });
    });
  }
}

/**
 * Returns the error of a failed login. A login changes nothing: whatever went wrong, nothing of the caller's was done.
 */
function asLogin(error: MetaError): MetaError {
  if (error.next !== 'unknown') return error;
  return new MetaError('UNAVAILABLE', `The login at etcd was not answered: ${error.message}`, { cause: error });
}
