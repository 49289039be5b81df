// The names of a client as parts of a topic.

export interface ClientNames {
  readonly clientId: string;
  /** Undefined for an anonymous client. */
  readonly username: string | undefined;
}

/**
 * The name of a client as one level of a topic; undefined when it is missing or is no plain text of one level. It is
 * taken literally: a client id with a wildcard stands for nobody else's topics, and so for none.
 */
export function levelOf(placeholder: 'clientid' | 'username', names: ClientNames): string | undefined {
  const value = placeholder === 'clientid' ? names.clientId : names.username;
  return value !== undefined && isPlainLevel(value) ? value : undefined;
}

/**
 * Whether the value may be a level of a topic. A value that begins with `$` may not: as a first level it would name a
 * topic of the server's.
 */
export function isPlainLevel(value: string): boolean {
  return /^[^$/+#][^/+#]*$/s.test(value);
}

/** Says why a name is no plain level, and what follows for an access rule with its placeholder. */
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
