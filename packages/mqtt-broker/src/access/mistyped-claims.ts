// Recognizes a claim that is probably mistyped. A rule with it would delete queued messages, and a quota would put all
// clients into one account.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { claimOfPer, type QuotaOptions } from '../limits/quota-options.js';
import { AccessStore } from './access-store.js';
import { claimsIn, parseConfiguredRule } from './acl-rule.js';
import { type AuthOptions, claimNames } from './auth-options.js';
import { mistypedClaimError } from './user-claims.js';

const USERS_PER_PAGE = 1000;

/** Returns the claims in the configured rules and in these quotas. Errors: INVALID_OPTION. */
export function claimsUsedBy({ acl = {} }: AuthOptions, quotas: Readonly<Record<string, QuotaOptions>> = {}): string[] {
  const withClaims = [...(acl.rules ?? []), ...(acl.shareRules ?? [])].filter((line) => line.includes('${claim.'));
  const ofQuotas = Object.values(quotas).flatMap(({ per = '' }) => claimOfPer(per) ?? []);
  return [...new Set([...withClaims.map(parseConfiguredRule).flatMap(claimsIn), ...ofQuotas])];
}

/**
 * Decides as Access.mistypedClaim() does for claims that are newly in use, but needs no running broker. Errors:
 * INVALID_OPTION; MetaError.
 */
export async function assertNoMistypedClaim(
  added: readonly string[],
  options: AuthOptions,
  meta: MetaClient,
): Promise<void> {
  const listed = claimNames(options);
  const unsupplied = new Set(added.filter((name) => !listed.includes(name)));
  if (unsupplied.size === 0) return;
  const store = new AccessStore(meta);
  let hasOthers = listed.length > 0 || ((await store.hasHad('listed-claims')) && !(await store.hasHad('claims')));
  for (let after: string | undefined, isLast = false; !isLast && unsupplied.size > 0; ) {
    const users = await store.storedUsers({ after, limit: USERS_PER_PAGE });
    for (const name of users.flatMap(({ claims }) => Object.keys(claims))) {
      hasOthers = true;
      unsupplied.delete(name);
    }
    after = users.at(-1)?.name;
    isLast = users.length < USERS_PER_PAGE;
  }
  const [name] = unsupplied;
  if (hasOthers && name !== undefined) throw mistypedClaimError(name);
}
