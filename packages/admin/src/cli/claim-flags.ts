// Claims on the command line, as NAME=VALUE. Pure.

import type { Claims } from '@robustmq/mqtt-broker/access';
import { RuntimeError } from '@robustmq/node-runtime';

/** Errors: USAGE. */
export function parseClaims(pairs: readonly string[]): Claims {
  const claims = new Map<string, string>();
  for (const pair of pairs) {
    const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(pair) ?? [];
    if (name === undefined)
      throw new RuntimeError('USAGE', `"${pair}" is not a claim: use NAME=VALUE, as in tenant=acme`);
    if (claims.has(name)) throw new RuntimeError('USAGE', `the claim ${name} is given twice: it can have one value`);
    claims.set(name, value);
  }
  return Object.fromEntries(claims);
}

export const formatClaims = (claims: Claims = {}): string =>
  Object.entries(claims)
    .map((pair) => pair.join('='))
    .join(' ');

/** Returns whether each claim of a user is among the given ones. If not, the user may be that of another customer. */
export const repeatsClaims = (given: Claims, existing: Claims = {}): boolean =>
  Object.entries(existing).every(([name, value]) => given[name] === value);
