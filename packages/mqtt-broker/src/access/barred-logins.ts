// Logins that are refused although their credentials are valid. The check runs after every method of authentication,
// and before a session is claimed. It runs again for connected clients when its answer may have changed.

import type { Acl } from './acl.js';
import { quoteName } from './acl-rule.js';
import { admitsAnonymous } from './authenticator.js';
import type { ClientIdentity } from './authorizer.js';
import { hashOn, type Logins, loginsOn } from './logins.js';
import type { UserSource } from './password-authenticator.js';
import { isReadOnly } from './user-record.js';

interface CurrentAccess {
  readonly acl: Acl;
  /** Those of all listeners, because they share the rules. */
  readonly sources: readonly UserSource[];
  readonly logins: Logins;
  readonly hasLogins: boolean;
}

/** `keyId` is set for a login with a token. */
export function whyBarred(
  client: ClientIdentity,
  keyId: string | undefined,
  { acl, sources, logins, hasLogins }: CurrentAccess,
): string | undefined {
  const { username, claimedName, peer, loginMethod } = client;
  if (username === undefined) {
    if (loginMethod !== 'anonymous') return undefined;
    if (!admitsAnonymous(loginsOn(logins, peer.listener).anonymous, peer, { hasLogins }))
      return 'it is anonymous, and anonymous access has ended with the first login';
    return claimedName && hashOn(logins, peer.listener, claimedName)
      ? 'its user was added after its anonymous login: the client must connect again'
      : undefined;
  }
  for (const source of sources) {
    // Rules, queues and sessions know a user only by its name, and an issuer may let its users choose theirs.
    if (keyId !== undefined && source.hashOf(username) !== undefined)
      return 'its token has the name of a password user, whose permissions it would get: delete or rename that user, or take the name from another claim (mqtt.auth.jwt.username_claim)';
    const role = source.roleOf?.(username);
    if (isReadOnly(role) && !acl.grantsAnythingTo(client))
      return `its user has the role ${role}, and no access rule allows it a topic: give the client a user without that role, or add a rule such as: allow subscribe user=${quoteName(username)} TOPIC. The first rule also denies other clients what no rule allows`;
  }
  return undefined;
}
