// Converts the settings of a node to the options of its broker.

import type { BrokerOptions } from '@robustmq/mqtt-broker';
import { optionsFromSettings } from '@robustmq/mqtt-broker/internal';
import { type Config, checkFileDescriptors, enabledListeners, type LoadedConfig } from '@robustmq/node-runtime';
import type { Logger } from '@robustmq/stdx/logger';
import { suggestedCommand } from '../../terminal/format-shell-command.js';
import { processCount, thisMachine } from './choose-process-count.js';
import { configuredQuotas } from './configured-quotas.js';
import { listenerOptions } from './listener-options.js';
import { configuredQueues, effectiveStreams } from './queues-and-streams.js';

export interface BrokerSettings {
  readonly app: { readonly name: string; readonly version: string };
  readonly loaded: LoadedConfig;
  readonly config: Config;
}

export function brokerOptions(node: BrokerSettings, hasQueues = false): BrokerOptions {
  const { mqtt } = node.config;
  const { topics } = mqtt;
  const { limits, engine, ...others } = optionsFromSettings(node.config, node.loaded.given);
  return {
    listeners: enabledListeners(mqtt.listeners).map(listenerOptions),
    auth: { ...accessOptions(node.config), advice: adviceOf(node) },
    rewrite: topics.rewrite,
    autoSubscribe: topics.auto_subscribe,
    singleIdentifierClients: topics.single_identifier_clients,
    ...others,
    quotas: configuredQuotas(node.config),
    limits,
    engine: {
      ...engine,
      commitDelayMs: mqtt.commit_delay_ms,
      streams: effectiveStreams(node.config, hasQueues),
      storageRules: rulesOf(node.config),
      watch: topics.watch,
      queues: configuredQueues(node.config),
      presence: mqtt.presence.enabled,
      presenceExpirySeconds: mqtt.presence.offline_expiry_seconds,
    },
  };
}

/**
 * Returns the storage rules that have a topic filter (`STORAGE FILTER`). The storage of storage.type is renamed to
 * `default`, which is the broker's name for it.
 */
function rulesOf({ storage: { type, rules } }: Config): string[] {
  return rules.filter((rule) => rule.includes(' ')).map((rule) => rule.replace(new RegExp(`^${type} `), 'default '));
}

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

/** The advice that is logged when a client is refused. */
const adviceOf = (node: BrokerSettings) => ({
  addUser: suggestedCommand(node, 'users add NAME'),
  allowAnonymous: 'restart the server with --set mqtt.auth.anonymous=everywhere added',
  allowLocal: 'set mqtt.auth.anonymous = "loopback", and reload the configuration',
});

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

/**
 * Returns the connection limit. If the default exceeds the file descriptor limit, it is lowered and a message is
 * logged.
 */
export function connectionLimit({ config, given }: LoadedConfig, log: Logger): number {
  const { processes, here } = processCount(config.mqtt.processes, thisMachine());
  const verdict = checkFileDescriptors({
    listenerProcesses: here === 'serves only' ? processes - 1 : 0,
    maxConnections: config.mqtt.limits.max_connections,
    isExplicit: given.has('mqtt.limits.max_connections'),
  });
  if (verdict.kind === 'lowered') log.info(verdict.warning);
  return verdict.maxConnections;
}
