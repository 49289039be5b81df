// Authenticates with an external etcd. A user name and password are exchanged for a token that is sent with every call.
// If etcd rejects the token (after five idle minutes, or a change to users or roles), the client logs in again.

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
  /** The login timeout in milliseconds. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The server to authenticate with. */
export interface LoginServer {
  readonly address: string;
  readonly auth: AuthClient;
}

type LoginState =
  | { readonly kind: 'out' }
  | { readonly kind: 'pending'; readonly done: Promise<void> }
  | { readonly kind: 'in'; readonly token: string }
  /** Authentication is disabled. If it is enabled later, the next rejected call triggers a login. */
  | { readonly kind: 'not wanted' };

/** etcd's errors for a missing or invalid token. Such a call had no effect. */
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
   * Logs in if necessary. Returns undefined if there is nothing to wait for. If the login fails, rejects with a
   * MetaError, and the next call tries again.
   */
  ready(server: LoginServer): Promise<void> | undefined {
    if (this.#state.kind === 'in' || this.#state.kind === 'not wanted') return undefined;
    if (this.#state.kind === 'pending') return this.#state.done;
    const done = this.#authenticate(server).then(
      (state) => {
        this.#state = state;
      },
      (error: unknown) => {
        this.#state = { kind: 'out' };
        throw error;
      },
    );
    this.#state = { kind: 'pending', done };
    return done;
  }

  /** Returns a retryable error if the call failed only because its token was rejected; otherwise undefined. */
  expired(error: unknown, sentToken: string | undefined): MetaError | undefined {
    if (!(error instanceof MetaError) || error.code !== 'UNAUTHENTICATED') return undefined;
    if (!this.refused(errorMessage(error.cause), sentToken)) return undefined;
    return new MetaError('UNAVAILABLE', 'The etcd auth token has expired; nothing was done.', { cause: error });
  }

  /** Returns whether etcd rejected only the token, so that the call can be retried after ready(). */
  refused(reason: string, sentToken: string | undefined): boolean {
    if (!TOKEN_REFUSED.some((text) => reason.includes(text))) return false;
    this.invalidate(sentToken);
    return true;
  }

  /** Invalidates a rejected token, unless it was already replaced. The next call then logs in again. */
  invalidate(sentToken: string | undefined): void {
    const current = this.#state.kind === 'not wanted' ? undefined : this.token;
    if (this.#state.kind !== 'pending' && current === sentToken) this.#state = { kind: 'out' };
  }

  #authenticate({ address, auth }: LoginServer): Promise<LoginState> {
    const { user, timeoutMs, clock, logger } = this.#init;
    const deadline = clock.wallTime() + timeoutMs;
    return new Promise((resolve, reject) => {
      auth.authenticate(user, new Metadata(), { deadline }, (failure, response) => {
        if (!failure) {
          resolve({ kind: 'in', token: response.token });
        } else if (failure.code === status.FAILED_PRECONDITION && failure.details === NOT_ENABLED) {
          logger.warn(
            { endpoint: address, user: user.name },
            'etcd has authentication disabled: anyone can read and write',
          );
          resolve({ kind: 'not wanted' });
        } else {
          reject(asLogin(fromRpcFailure(failure, address, 'etcd')));
        }
      });
    });
  }
}

/** Converts a login failure into a retryable error, because the caller's request was never sent. */
function asLogin(error: MetaError): MetaError {
  if (error.next !== 'unknown') return error;
  return new MetaError('UNAVAILABLE', `etcd did not respond to the login: ${error.message}`, { cause: error });
}
