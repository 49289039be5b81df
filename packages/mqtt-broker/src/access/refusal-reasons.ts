// The words by which a reason names the origin of a refusal. Events carry only the reason, and peers match these words,
// so they must not change.

const PLUGIN = 'plug-in ';
export const LOGIN_PERMISSIONS_IN = 'the permissions in ';
export const LOGIN_RULE_IN = 'an access rule in ';

/** Prefixes a message with the plug-in that caused it, if any. */
export const naming = (plugin: string | undefined, message: string): string =>
  plugin === undefined ? message : `${PLUGIN}${plugin}: ${message}`;

const AUTHORIZERS = ['authorizePublish', 'authorizeSubscribe', 'authorizeForward'] as const;

export type RefusalOrigin =
  | {
      readonly kind: 'plugin';
      readonly handler: 'authorizePublish' | 'authorizeSubscribe' | 'authorizeForward' | undefined;
    }
  | { readonly kind: 'invalidLoginPermissions' | 'loginRule' | 'other' };

export function originOfRefusal(reason = ''): RefusalOrigin {
  if (reason.startsWith(PLUGIN) || reason.includes(`: ${PLUGIN}`))
    return { kind: 'plugin', handler: AUTHORIZERS.find((name) => reason.includes(`: ${name} `)) };
  if (reason.includes(LOGIN_PERMISSIONS_IN)) return { kind: 'invalidLoginPermissions' };
  return { kind: reason.startsWith(LOGIN_RULE_IN) ? 'loginRule' : 'other' };
}
