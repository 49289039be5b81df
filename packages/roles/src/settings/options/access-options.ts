// Converts `mqtt.auth` and `mqtt.acl` to the broker's `auth` option. Previews use it, so it must not load the broker.

import type { BrokerOptions } from '@robustmq/mqtt-broker';
import type { Config } from '@robustmq/node-runtime';

/** An error in a node's own settings and in a file that is to be stored, but only a warning once it is stored. */
export const missingAudience = ({ jwt }: Pick<Config['mqtt']['auth'], 'jwt'>): string | undefined =>
  jwt.jwks_url !== undefined && jwt.audience === undefined
    ? 'mqtt.auth.jwt.jwks_url needs mqtt.auth.jwt.audience, because the issuer also signs tokens for other services. No token is accepted until you set it to the aud claim of the tokens for this broker. If they have none, name another claim in audience_claim'
    : undefined;

export const accessOptions = ({ mqtt }: Config) => ({ ...authOf(mqtt.auth), acl: aclOf(mqtt.acl) });

function authOf({ anonymous, users, order, ...auth }: Config['mqtt']['auth']): NonNullable<BrokerOptions['auth']> {
  const { jwt, http, certificate_username: certificate } = auth;
  const hasKeys = jwt.jwks_url !== undefined || jwt.key_file !== undefined;
  return {
    anonymous,
    users,
    order,
    passwordFile: auth.password_file,
    clientIds: auth.client_ids,
    sessionTakeover: auth.session_takeover,
    certificate: certificate === 'none' ? undefined : certificate,
    psk: auth.psk_username === 'none' ? undefined : auth.psk_username,
    jwt: hasKeys
      ? {
          jwksUrl: jwt.jwks_url,
          keyFile: jwt.key_file,
          algorithms: jwt.algorithms,
          issuer: jwt.issuer,
          // A stored configuration of 0.14.0 may lack it. It must open, so it gets a list that no token matches.
          audience: missingAudience({ jwt }) === undefined ? jwt.audience : [],
          audienceClaim: jwt.audience_claim,
          usernameClaim: jwt.username_claim,
          aclClaim: jwt.acl_claim,
          claims: jwt.claims,
          listClaims: jwt.list_claims,
        }
      : undefined,
    http:
      http.url === undefined
        ? undefined
        : {
            url: http.url,
            timeoutMs: http.timeout_ms,
            cacheMs: http.cache_ms,
            denyStatuses: http.deny_statuses,
            aclField: http.acl_field,
            claims: http.claims,
          },
  };
}

function aclOf({
  http,
  share_rules: shareRules,
  ...acl
}: Config['mqtt']['acl']): NonNullable<NonNullable<BrokerOptions['auth']>['acl']> {
  const { url, timeout_ms: timeoutMs, cache_ms: cacheMs, max_at_once: concurrencyMax } = http;
  return {
    ...acl,
    shareRules,
    http: url === undefined ? undefined : { url, timeoutMs, cacheMs, denyStatuses: http.deny_statuses, concurrencyMax },
  };
}
