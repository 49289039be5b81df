// aedes ignores unknown options, and admits anonymous clients. Neither may defeat a protection that a program states.

import { nearestKey } from '@robustmq/stdx/spelling-suggestion';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';
import type { BrokerOptions } from '../options/options.js';

/** What to use instead of each name that states a protection, but is not an option. */
const REFUSED: ReadonlyMap<string, string> = new Map([
  ['hooks', 'use handlers such as authenticate and authorizePublish, or createBroker() from robustmq'],
  ['acl', 'use auth.acl'],
  ['users', 'use auth.users'],
  ['tls', "use listeners, such as [{ kind: 'tls', port, tls }], or a TLS server of your own"],
  ['authorizer', 'use authorizePublish and authorizeSubscribe'],
  ['dataDirectory', 'use directory'],
]);

/** The options whose misspelling would lose messages or admit clients. */
const PROTECTIVE = [
  'auth',
  'preConnect',
  'authenticate',
  'authorizePublish',
  'authorizeSubscribe',
  'authorizeForward',
  'trustedProxies',
  'directory',
  'storage',
  'persistence',
  'cluster',
  'limits',
  'quotas',
];

const refuse = (problem: string): MqttError => new MqttError('INVALID_OPTION', problem);

/** Refuses a top-level name that states a protection without effect. `isKnown`: createBroker() has this option. */
export function refuseProtection(name: string, isKnown: boolean): void {
  const nearest = isKnown ? name : nearestKey(name, [...REFUSED.keys(), ...PROTECTIVE]);
  if (nearest === undefined || (isKnown && !REFUSED.has(name))) return;
  throw refuse(`Aedes has no option ${name}: ${REFUSED.get(nearest) ?? `did you mean ${nearest}?`}`);
}

interface ReplacedOptions {
  readonly directory?: string | undefined;
  readonly storage?: ShardStorage | undefined;
  readonly persistence?: unknown;
  readonly mq?: unknown;
  readonly cluster?: unknown;
}

/** `persistence` and `mq` have no effect, so they are accepted only beside the options that replace them. */
export function checkReplacedOptions({ persistence, mq, directory, storage, cluster }: ReplacedOptions): void {
  const isDurable = storage ? storage.capabilities?.durability !== 'memory' : Boolean(directory);
  if (persistence && !isDurable)
    throw refuse(
      'persistence has no effect, so a restart would lose all messages: set directory, or remove persistence to run in memory',
    );
  if (mq && !cluster)
    throw refuse('mq has no effect, so other processes would get no messages: set cluster, or remove mq to run alone');
}

const LOGINS = ['users', 'passwordFile', 'certificate', 'psk', 'jwt', 'http'];

const hasLogin = (auth: unknown): boolean => LOGINS.some((name) => (Object(auth)[name] ?? 'none') !== 'none');

type AccessOptions = Pick<BrokerOptions, 'auth' | 'listeners'>;

/** Admits anonymous clients from everywhere, as aedes does. Where there is a login, createBroker()'s default applies. */
export function withAnonymousDefault({ auth, listeners }: AccessOptions): AccessOptions {
  if (auth?.anonymous !== undefined || hasLogin(auth)) return {};
  const opened = { auth: { ...auth, anonymous: 'everywhere' } } as const;
  if (!Array.isArray(listeners)) return opened;
  return {
    ...opened,
    listeners: listeners.map((one) =>
      hasLogin(one?.auth) ? { ...one, auth: { ...one.auth, anonymous: one.auth.anonymous ?? 'nowhere' } } : one,
    ),
  };
}
