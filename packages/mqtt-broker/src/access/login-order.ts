// Says which login methods apply on a listener, and in which order. Pure, except for a warning.

import type { Logger } from '@robustmq/stdx/logger';
import type { ListenerAuth } from '../network/transport/listener-options.js';
import { MqttError } from '../protocol/errors.js';
import { AUTH_METHODS, type AuthMethod, type AuthOptions } from './auth-options.js';

/** Warns about users whose passwords are never checked. This is not an error, so that existing configurations still start. */
export function warnOfUncheckedUsers({ order, users = {}, passwordFile }: AuthOptions, logger: Logger): void {
  const hasUsers = Object.keys(users).length > 0 || passwordFile !== undefined;
  if (hasUsers && order !== undefined && !order.includes('password'))
    logger.warn(
      { order },
      'auth.order does not include password, so users from auth.users or a password file cannot authenticate: add it, or remove the users',
    );
}

/**
 * Returns the configured methods in the given order. Throws if `order` omits a configured method, because that method
 * would never be used. Only `password` may be omitted.
 */
export function orderOf(order: readonly AuthMethod[] = AUTH_METHODS, options: AuthOptions = {}): readonly AuthMethod[] {
  const configured = configuredMethods(options);
  const left = AUTH_METHODS.find((method) => configured[method] && !order.includes(method));
  if (left !== undefined && left !== 'password') {
    const [name, method] = left === 'certificate' && options.certificate === undefined ? ['psk', left] : [left, 'it'];
    throw new MqttError('INVALID_OPTION', `auth.${name} is configured, but auth.order does not include ${method}`);
  }
  return [...new Set(order)].filter((method) => configured[method]);
}

function configuredMethods({ certificate, psk, jwt, http }: AuthOptions): Readonly<Record<AuthMethod, boolean>> {
  return {
    certificate: certificate !== undefined || psk !== undefined,
    jwt: jwt !== undefined,
    password: true, // users may be added to the metadata at any time
    http: http !== undefined,
  };
}

export interface Policy extends Pick<AuthOptions, 'certificate' | 'psk'> {
  /** Replaces all other sources of users. */
  readonly listenerFile?: string | undefined;
}

/** Applies a listener's overrides. Errors: INVALID_OPTION if its order omits a method that it configures itself. */
export function listenerPolicy(
  options: AuthOptions,
  { name, auth }: { readonly name: string; readonly auth: ListenerAuth },
): Policy & { readonly order: readonly AuthMethod[] } {
  const { order = options.order ?? AUTH_METHODS, passwordFile } = auth;
  const namesClients = [auth.certificate, auth.psk].some((one) => one !== undefined && one !== 'none');
  const needed = { certificate: namesClients, jwt: false, password: passwordFile !== undefined, http: false };
  const omitted = AUTH_METHODS.find((method) => needed[method] && !order.includes(method));
  if (omitted !== undefined)
    throw new MqttError(
      'INVALID_OPTION',
      `listener ${name} configures the ${omitted} method, but its auth.order does not include it`,
    );
  const certificate = auth.certificate === 'none' ? undefined : (auth.certificate ?? options.certificate);
  const psk = auth.psk === 'none' ? undefined : (auth.psk ?? options.psk);
  const configured = configuredMethods({ ...options, certificate, psk });
  return { certificate, psk, listenerFile: passwordFile, order: [...new Set(order)].filter((one) => configured[one]) };
}
