// Reads EMQX's import format, `user_id,password_hash,salt,is_superuser`. The file does not say how the hashes were
// made, so the flags repeat the settings of EMQX's authenticator, under its names. Pure.

import { type HashAlgorithm, importHash } from '@robustmq/mqtt-broker/access';
import { RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { UserList } from './user-list.js';

export interface HashFlags {
  readonly hash?: string | undefined;
  readonly saltPosition?: 'prefix' | 'suffix' | 'disable' | undefined;
  readonly macFun?: 'sha' | 'sha224' | 'sha256' | 'sha384' | 'sha512' | undefined;
  readonly iterations?: number | undefined;
  readonly userIdType?: 'username' | 'clientid' | undefined;
  readonly testUser?: string | undefined;
}

export interface EmqxUser {
  readonly hash: string;
  readonly salt: string;
  readonly isSuperuser: boolean;
}

/** As EMQX, PostgreSQL and MySQL write it. */
const TRUE = /^(true|t|1)$/i;

const refused = (why: string): RuntimeError => new RuntimeError('USAGE', `${why}; ${NOTHING_CHANGED}`);

/** Returns undefined without `--hash`. No setting has a default, because a wrong one locks all devices out. Errors: USAGE. */
export function algorithmOf(flags: HashFlags): HashAlgorithm | undefined {
  const { hash: name, saltPosition, macFun, iterations, userIdType, testUser } = flags;
  if (userIdType === 'clientid')
    throw refused(
      'logins by client id (user_id_type = clientid) are not supported: a device must send a user name. If each sends its client id as its user name, use --user-id-type username',
    );
  if (name === undefined) {
    if ((saltPosition ?? macFun ?? iterations ?? userIdType ?? testUser) === undefined) return undefined;
    throw refused("name the algorithm of EMQX's hashes with --hash");
  }
  if (name === 'pbkdf2') {
    if (macFun === undefined || iterations === undefined || saltPosition !== undefined)
      throw refused('--hash pbkdf2 needs --mac-fun and --iterations, and has no --salt-position');
    return { name, macFun: macFun === 'sha' ? 'sha1' : macFun, iterations };
  }
  if (name === 'plain') throw refused('plain passwords need no --hash: use --column user_id and --password-column');
  if (name !== 'sha256' && name !== 'sha512')
    throw refused(`${name} hashes are not supported, only sha256, sha512 and pbkdf2: give these users new passwords`);
  if (saltPosition === undefined || (macFun ?? iterations) !== undefined)
    throw refused(`--hash ${name} needs --salt-position, and has no --mac-fun or --iterations`);
  return { name, saltPosition };
}

/** Errors: USAGE, with the first line that cannot be imported. */
export function emqxUsersOf(list: UserList, file: string, algorithm: HashAlgorithm): Map<string, EmqxUser> {
  const hashes = list.column('password_hash');
  const usesSalt = algorithm.name === 'pbkdf2' || algorithm.saltPosition !== 'disable';
  const salts = usesSalt && list.hasColumn('salt') ? list.column('salt', 'salt') : undefined;
  const [superusers, namespaces] = ['is_superuser', 'namespace'].map((name) =>
    list.hasColumn(name) ? list.column(name) : undefined,
  );
  const users = new Map<string, EmqxUser>();
  for (const [name, line] of list.lines) {
    const isSuperuser = TRUE.test(superusers?.get(name) ?? '');
    const user = { hash: hashes.get(name) ?? '', salt: salts?.get(name) ?? '', isSuperuser };
    try {
      if (namespaces?.get(name))
        throw new TypeError(
          'namespaces are not supported: rename that column, and make it a claim with --claim-column',
        );
      importHash(algorithm, user);
    } catch (error) {
      throw refused(`${file}:${line}: ${errorMessage(error)}`);
    }
    users.set(name, user);
  }
  return users;
}
