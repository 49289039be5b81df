// A "protection" is a group of settings that a broker can neither inherit from another broker's file nor safely lack:
// without it, the broker would admit different clients, or end a stream. A record lists the protections of its file as
// `supplies`. Pure.

import { isAmong, type LoadedConfig, settingKey } from '@robustmq/node-runtime';

interface Protection {
  /** This name is stored in the metadata, so it must not change. */
  readonly name: string;
  /** The configuration table or setting that contains the group. */
  readonly table: string;
  /** A broker that sets one of these has made its own choice, however it differs from the others. */
  readonly chosenBy: readonly string[];
  /** The setting that an operator writes to serve without this protection on purpose. */
  readonly waiver: string;
}

const LOGIN_METHODS = [
  'users',
  'password_file',
  'certificate_username',
  'psk_username',
  'jwt.jwks_url',
  'jwt.key_file',
  'http.url',
];

const PROTECTIONS: readonly Protection[] = [
  { name: 'access rules', table: 'mqtt.acl', chosenBy: ['mqtt.acl.rules'], waiver: 'mqtt.acl.rules = []' },
  {
    name: 'logins',
    table: 'mqtt.auth',
    chosenBy: LOGIN_METHODS.map((key) => `mqtt.auth.${key}`),
    waiver: 'mqtt.auth.users = {}',
  },
  { name: 'plug-ins', table: 'mqtt.plugins', chosenBy: ['mqtt.plugins'], waiver: 'mqtt.plugins = []' },
  {
    name: 'streams',
    table: 'streams',
    chosenBy: ['streams', 'mqtt.topics.streams'],
    waiver: 'mqtt.topics.streams = []',
  },
];

export const NOT_INHERITED: readonly string[] = [...PROTECTIONS.map(({ table }) => table), 'bridges'];

/** Names the protections of a file. `keys` are its settings that differ from their defaults. */
export const suppliedBy = (keys: readonly string[]): string[] =>
  PROTECTIONS.flatMap(({ name, table }) => (keys.some((key) => isAmong(key, [table])) ? name : []));

/** Returns those of another file's protections that `own` lacks. `keys` are the settings of that file, if known. */
export function lackedBy(own: LoadedConfig, supplies: readonly string[], keys?: readonly string[]): string[] {
  const given = [...own.given.keys()].flatMap((key) => [key, settingKey(key, 'current')]);
  const isGiven = (setting: string): boolean => given.some((key) => isAmong(key, [setting]));
  const isLacked = ({ name, table, chosenBy }: Protection): boolean => {
    if (!supplies.includes(name) || chosenBy.some(isGiven)) return false;
    return !isGiven(table) || (keys ?? []).some((key) => isAmong(key, [table]) && !isGiven(key));
  };
  return PROTECTIONS.filter(isLacked).map(({ name }) => name);
}

export const waiversOf = (names: readonly string[]): string =>
  PROTECTIONS.flatMap(({ name, waiver }) => (names.includes(name) ? waiver : [])).join(' and ');
