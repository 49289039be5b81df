// Substitutes a client's id and user name for placeholders in topics.

export interface ClientNames {
  readonly clientId: string;
  /** Undefined for an anonymous client. */
  readonly username: string | undefined;
}

/**
 * Returns the client id or user name as a topic level, or undefined if it is missing or not a plain level. This
 * prevents a client id that contains a wildcard from matching other clients' topics.
 */
export function levelOf(placeholder: 'clientid' | 'username', names: ClientNames): string | undefined {
  const value = placeholder === 'clientid' ? names.clientId : names.username;
  return value !== undefined && isPlainLevel(value) ? value : undefined;
}

/**
 * Returns whether the value can be used as a topic level. A leading `$` is not allowed, because in the first level it
 * would name a server topic.
 */
export function isPlainLevel(value: string): boolean {
  return /^[^$/+#][^/+#]*$/s.test(value);
}

/** Explains why a name is not a plain level, and how that affects an access rule with its placeholder. */
export function whyNoLevel(placeholder: 'clientid' | 'username', name: string, permission: 'allow' | 'deny'): string {
  const sign = /^\$|[/+#]/.exec(name)?.[0];
  const cause = sign === undefined ? 'is empty' : `contains ${sign === '/' ? 'a slash' : sign}`;
  const effect =
    permission === 'allow'
      ? `no allow rule with \${${placeholder}} applies to it`
      : `\${${placeholder}} in a deny rule matches any level`;
  const [what, key] = placeholder === 'username' ? ['user name', 'user'] : ['client id', 'client'];
  return `the ${what} ${cause}, so ${effect}. Rename it, or add a rule with ${key}= for it`;
}

/** Unlike a name in CONNECT, a claim can have any type, and characters that no topic has. */
export const isPlainClaim = (value: unknown): boolean =>
  typeof value === 'string' && isPlainLevel(value) && !/[\p{Cc}\p{Cs}]/u.test(value);

/** Explains why a claim cannot fill its placeholder, and how that affects an access rule. */
export function whyNoClaim(
  name: string,
  value: string | null | undefined,
  permission: 'allow' | 'deny',
  source: string,
): string {
  let cause = 'is not a plain topic level';
  if (value === null) cause = 'is not a string, an integer or a boolean (a list needs mqtt.auth.jwt.list_claims)';
  const effect = permission === 'allow' ? 'no allow rule with it applies' : 'it matches any value in a deny rule';
  if (value === undefined) return `${source} has no claim ${name}, so ${effect}`;
  return `the claim ${name} ${cause}, so ${effect}`;
}
