// Warnings for a user or ban change that is accepted but may not have the intended effect.

import { type AccessStore, readPasswordFile } from '@robustmq/mqtt-broker/access';
import { type Config, enabledListeners } from '@robustmq/node-runtime';
import { oddCharacterIn } from '@robustmq/stdx/lookalike-characters';

const MISTAKES: readonly (readonly [pattern: RegExp, what: string])[] = [
  [/^ | $/, 'a leading or trailing space'],
  [/^["'`]|["'`]$/, 'a leading or trailing quote'],
  [/\*/, '*, which is not a wildcard'],
  [/,/, 'a comma, which does not separate names'],
];

/** Returns undefined if there is no warning. */
export function presentWarnings(found: readonly (string | undefined)[]): string[] | undefined {
  const warnings = found.filter((warning) => warning !== undefined);
  return warnings.length === 0 ? undefined : warnings;
}

/** Any string is a valid name, so an unlikely name gets a warning instead of an error. */
export function nameWarning(name: string): string | undefined {
  const isSubject = /^[A-Z]+=/.test(name); // a certificate subject: CN=pump,O=plant
  const what = oddCharacterIn(name) ?? (isSubject ? undefined : MISTAKES.find(([pattern]) => pattern.test(name))?.[1]);
  return what && `the name ${JSON.stringify(name)} contains ${what}; only a client with exactly this name matches it`;
}

/**
 * Returns a warning if one of the users is also defined in the configuration or the password file. Those definitions take
 * precedence over the metadata.
 */
export async function configuredUserWarning(
  { users, password_file: file }: Pick<Config['mqtt']['auth'], 'users' | 'password_file'>,
  ...names: readonly string[]
): Promise<string | undefined> {
  const inFile = file === undefined ? undefined : await readPasswordFile(file).catch(() => undefined);
  const name = names.find((one) => Object.hasOwn(users, one) || inFile?.has(one));
  if (name === undefined) return undefined;
  const source = Object.hasOwn(users, name) ? 'mqtt.auth.users' : file;
  return `${name} is defined in ${source}, so this change does not affect its MQTT clients: edit it there`;
}

/**
 * Returns a warning if a user that is about to be added is the first one, and `anonymous` is set. Until then, a client
 * that may be anonymous can send any user name, as many devices do by default.
 */
export async function firstUserWarning(
  { auth, listeners }: Config['mqtt'],
  store: Pick<AccessStore, 'count'>,
): Promise<string | undefined> {
  const affected = enabledListeners(listeners).filter(({ auth: own }) => {
    const { anonymous = auth.anonymous ?? 'nowhere', order = auth.order, password_file: ownUsers } = own;
    return anonymous !== 'nowhere' && order.includes('password') && ownUsers === undefined;
  });
  const { users, password_file: file } = auth;
  if (affected.length === 0 || Object.keys(users).length > 0) return undefined;
  const inFile = file === undefined ? undefined : await readPasswordFile(file).catch(() => undefined);
  if (inFile?.size || (await store.count('users')) > 0) return undefined;
  const settings = affected.map(({ name }) => `mqtt.listeners.${name}.auth.order`).join(' or ');
  return `this is the first user, so MQTT clients that send an unknown user name are refused once it exists, even where anonymous clients are allowed. To keep ignoring user names on a listener, set ${settings} to []`;
}
