// Authenticates requests, and serves the routes that log in and out.

import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { type Config, isLoopback } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import * as z from 'zod';
import { CurrentUser, LoginRequest } from '../api-schemas/index.js';
import { hashOfToken, TOKEN_PREFIX } from '../operations/api-token-store.js';
import { OperationError } from '../operations/operation-error.js';
import type { Identity, LoginSessions } from './login-sessions.js';
import { LoginThrottle } from './login-throttle.js';
import { basicLogin, bearerToken, cookieIn } from './request-validation.js';
import { defineRoute, type Exchange, type Route } from './route.js';

export interface LoginDeps {
  readonly config: Pick<Config, 'cluster_name' | 'http'>;
  readonly clock: Clock;
  /** Errors: UNAVAILABLE until the metadata is available. */
  readonly logins: () => LoginSessions;
}

/** Includes the cluster name, because several clusters may run on one host and cookies are not scoped by port. */
const cookieName = ({ cluster_name }: LoginDeps['config']): string => `robustmq-${cluster_name}`;

/** Browsers do not let plain HTTP replace a secure cookie (RFC 6265bis, 5.7), so the secure cookie has its own name. */
const SECURE_PREFIX = '__Host-';

const isHttps = ({ socket, headers }: IncomingMessage): boolean =>
  socket instanceof TLSSocket || headers['x-forwarded-proto'] === 'https';

type Credentials = { readonly code: string } | { readonly name: string; readonly password: string };

export interface LoginApi {
  /** Sets the cookie. */
  readonly logIn: (given: Credentials, exchange: Exchange) => Promise<Identity>;
  /** Ends the login, and removes the cookie. */
  readonly logOut: (exchange: Exchange) => Promise<{ warnings?: string[] }>;
  /** Returns the authenticated user, or undefined if the request has no login. Errors: as for a login. */
  readonly identify: (request: IncomingMessage) => Promise<Identity | undefined>;
}

/** Browsers log in once and get a cookie. Other clients send an API token or Basic credentials with each request. */
export function createLoginApi(deps: LoginDeps): LoginApi {
  const { config, clock, logins } = deps;
  const throttle = new LoginThrottle(clock);

  /** Returns the remote address. Errors: ENCRYPTION_REQUIRED. */
  const safeAddress = ({ socket }: IncomingMessage): string => {
    const address = socket.remoteAddress ?? '';
    const isEncrypted = socket instanceof TLSSocket;
    if (config.http.login === 'safe' && !isEncrypted && !isLoopback(address.replace(/^::ffff:/, ''))) throw unsafe();
    return address;
  };

  /** Each token is throttled like one user, so a revoked token in a busy script locks out no other. */
  const checkToken = async (token: string, request: IncomingMessage): Promise<Identity> => {
    const account = { name: `token ${hashOfToken(token)}`, password: '' };
    const identity = await throttle.attempt(safeAddress(request), account, () => logins().identityOfToken(token));
    if (identity !== undefined) return identity;
    throw new OperationError('INVALID_CREDENTIALS', 'The API token is unknown, revoked or expired.', {
      hint: 'Create a token on any node: robust-server tokens add NAME --role view',
      headers: { 'www-authenticate': 'Bearer realm="RobustMQ", error="invalid_token"' },
    });
  };

  /** Errors: ENCRYPTION_REQUIRED, TOO_MANY_REQUESTS, INVALID_CREDENTIALS, ROLE_REQUIRED; MetaError. */
  const check = async (given: Credentials, request: IncomingMessage, { isChange = false } = {}): Promise<Identity> => {
    const address = safeAddress(request);
    const identity = await throttle.attempt(
      address,
      given,
      async (haveAllLeft) =>
        'code' in given ? await logins().redeemCode(given.code) : await logins().userWith(given, haveAllLeft),
      () => !isChange && request.socket.destroyed, // a client may request a change without waiting for the response
    );
    if (identity !== undefined) return identity;
    throw refused(given);
  };

  const logIn: LoginApi['logIn'] = async (given, { request, response }) => {
    const identity = await check(given, request);
    const { value, seconds } = await logins().sign(
      'code' in given ? identity : { name: identity.name, passwordId: identity.passwordId },
    );
    response.setHeader('set-cookie', cookie(config, isHttps(request) ? SECURE_PREFIX : '', value, seconds));
    return identity;
  };
  const identify = async (request: IncomingMessage): Promise<Identity | undefined> => {
    const token = bearerToken(request.headers);
    if (token?.startsWith(TOKEN_PREFIX)) return await checkToken(token, request);
    const basic = basicLogin(request.headers);
    const isChange = request.method !== 'GET' && request.method !== 'HEAD';
    if (basic !== undefined) return await check(basic, request, { isChange });
    const name = cookieName(config);
    const value = cookieIn(request.headers, SECURE_PREFIX + name) ?? cookieIn(request.headers, name);
    if (value !== undefined) return await logins().identityIn(value);
    // Any other token counts as a failed login, except for a JWT, which a single sign-on proxy may add.
    if (token === undefined || token.includes('.')) return undefined;
    return await throttle.attempt(
      request.socket.remoteAddress ?? '',
      { name: 'token ', password: '' },
      async () => undefined,
    );
  };
  return { logIn, logOut: (exchange) => logOut(exchange, deps), identify };
}

function cookie(config: LoginDeps['config'], prefix: string, value: string, seconds: number): string {
  const attributes = `Path=/; Max-Age=${seconds}; HttpOnly; SameSite=Strict${prefix === SECURE_PREFIX ? '; Secure' : ''}`;
  return `${prefix}${cookieName(config)}=${value}; ${attributes}`;
}

async function logOut({ request, response }: Exchange, { config, logins }: LoginDeps): ReturnType<LoginApi['logOut']> {
  const prefixes = isHttps(request) ? [SECURE_PREFIX, ''] : [''];
  response.setHeader(
    'set-cookie',
    prefixes.map((prefix) => cookie(config, prefix, '', 0)),
  );
  const values = [SECURE_PREFIX, ''].flatMap((prefix) => cookieIn(request.headers, prefix + cookieName(config)) ?? []);
  const outcomes = await Promise.all(values.map((value) => logins().logOut(value)));
  const warning = 'other nodes accept a copy of the cookie until the metadata accepts writes again';
  return outcomes.includes('pending') ? { warnings: [warning] } : {};
}

export function loginRoutes({ logIn, logOut }: LoginApi, serverVersion: string): Route[] {
  const describe = ({ name, role }: Identity): CurrentUser => ({ username: name, role, serverVersion });
  return [
    defineRoute({
      name: 'logIn',
      summary: 'Logs in and sets a cookie that is valid for 12 hours',
      method: 'POST',
      path: '/login',
      role: undefined,
      input: LoginRequest,
      output: CurrentUser,
      handle: async (given, exchange) =>
        describe(await logIn('code' in given ? given : { name: given.username, password: given.password }, exchange)),
    }),
    defineRoute({
      name: 'getCurrentUser',
      summary: 'Returns the authenticated user',
      method: 'GET',
      path: '/whoami',
      role: 'view',
      input: z.strictObject({}),
      output: CurrentUser,
      handle: async (_, { caller }) => describe(caller),
    }),
    defineRoute({
      name: 'logOut',
      summary: 'Logs out and removes the cookie',
      method: 'POST',
      path: '/logout',
      role: undefined,
      input: z.strictObject({}),
      output: z.object({ warnings: z.array(z.string()).optional() }),
      handle: async (_, exchange) => logOut(exchange),
    }),
  ];
}

const unsafe = (): OperationError =>
  new OperationError(
    'ENCRYPTION_REQUIRED',
    'This connection is not encrypted, so your credentials could be intercepted.',
    {
      hint: 'Log in on the server host or through an SSH tunnel. To log in remotely, configure a certificate (http.tls.cert, http.tls.key). Behind a TLS-terminating proxy or in a container, set http.login to everywhere.',
    },
  );

function refused(given: Credentials): OperationError {
  const advice = 'Print a new login URL on any node: robust-server dashboard';
  if ('code' in given)
    return new OperationError(
      'INVALID_CREDENTIALS',
      'This login URL has already been used, or is more than an hour old.',
      {
        hint: advice,
      },
    );
  return new OperationError('INVALID_CREDENTIALS', 'The user name or password is incorrect.', { hint: advice });
}
