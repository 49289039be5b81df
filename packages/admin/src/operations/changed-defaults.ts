// Names the defaults of this release that change the behavior of an installation of 0.14.0. Pure.

import { enabledListeners, type LoadedConfig } from '@robustmq/node-runtime';
import {
  checksPasswords,
  hasAnonymousDefault,
  hasConfiguredLogin,
  KEEP_LOCAL_CLIENTS,
  nameClients,
} from './anonymous-clients.js';

/** What the running server of 0.14.0 has reported. */
export interface InstallationFacts {
  readonly hasStoredUsers: boolean;
  readonly hasStoredRules: boolean;
  /** The ids of the connected anonymous clients on the machine of their node. */
  readonly localAnonymous: readonly string[];
  /** The ids of the Kafka consumers on the machine of their node, with or without a login. */
  readonly localConsumers: readonly string[];
  /** The users with the role view or read to whom no allow rule applies, and the ids of their connected clients. */
  readonly barredUsers: ReadonlyMap<string, readonly string[]>;
  /** Whether a bridge of another broker has published its state, which no rule allows. */
  readonly hasUnallowedBridgeState: boolean;
}

export interface Installation {
  /** The settings in effect, including those of a stored configuration. */
  readonly loaded: Pick<LoadedConfig, 'config' | 'given'>;
  readonly isStored: boolean;
  /** Undefined if the server is stopped, so that only its settings are known. */
  readonly facts: InstallationFacts | undefined;
}

export interface ChangedDefault {
  /** What changes, and the step. */
  readonly text: string;
  /** Set if a restart would refuse connected clients. */
  readonly refuses?: string | false | undefined;
}

type Check = (installation: Installation) => ChangedDefault | ChangedDefault[] | false;

export const changedDefaults = (installation: Installation): ChangedDefault[] =>
  [...NODE_CHECKS, ...(installation.loaded.config.roles.includes('broker') ? BROKER_CHECKS : [])].flatMap(
    (check) => check(installation) || [],
  );

/** A stored configuration overrides the shared settings of a node's file. */
const add = (line: string, { isStored }: Installation): string =>
  `add ${isStored ? 'to the stored configuration (`config export`, then `config apply FILE`)' : 'the line'}: ${line}`;

const mayHaveUsers = ({ loaded, facts }: Installation): boolean =>
  checksPasswords(loaded.config) && facts?.hasStoredUsers !== false;

const mayHaveLogins = (installation: Installation): boolean =>
  hasConfiguredLogin(installation.loaded.config) ||
  installation.loaded.config.mqtt.plugins.length > 0 ||
  mayHaveUsers(installation);

const peerEncryption: Check = ({ loaded: { config, given } }) =>
  config.grpc.tls.from_secret === true &&
  !given.has('grpc.tls.from_secret') &&
  config.join === undefined && {
    text: 'the gRPC port uses TLS, so etcdctl and connectMeta() cannot reach it. To keep plaintext, add on every node the line: grpc.tls.from_secret = false',
  };

const generatedSecret: Check = ({ loaded: { config } }) =>
  (config.grpc.secret ?? config.grpc.tls.ca ?? config.join) === undefined && {
    text: 'the gRPC port needs a secret. A single server generates one for the commands of its own account and of root. For other accounts and etcdctl, set grpc.secret. For a cluster, stop all nodes, and give them the same grpc.secret',
  };

const openRoutes: Check = ({ loaded: { config, given } }) =>
  config.http.bind !== 'off' &&
  !given.has('http.open') && {
    text: '/status, /clients and /brokers need a login. Give scripts an API token, or add the line: http.open = ["health", "metrics", "status", "clients", "brokers"]',
  };

const anonymousAccess: Check = (installation) => {
  const { loaded, facts } = installation;
  if (!hasAnonymousDefault(loaded.config) || !mayHaveLogins(installation)) return false;
  const { localAnonymous: ids = [], localConsumers: consumers = [] } = facts ?? {};
  // The server does not report the listener of a client, so the check cannot fail for one that may stay admitted.
  const mayStay = enabledListeners(loaded.config.mqtt.listeners).some(
    ({ auth }) => auth.anonymous !== undefined && auth.anonymous !== 'nowhere',
  );
  const exception =
    mayStay && ids.length > 0 ? `. So do ${nameClients(ids)}, unless their listener sets auth.anonymous` : '';
  const refused = [
    ids.length > 0 && !mayStay && `the anonymous clients ${nameClients(ids)}`,
    consumers.length > 0 && `the Kafka consumers ${nameClients(consumers)}, unless they log in`,
  ];
  return {
    text: `once a login exists, local clients need one too${exception}. To keep admitting them, and the clients of a local proxy, ${add(KEEP_LOCAL_CLIENTS, installation)} (to refuse them, set "nowhere")`,
    refuses: refused.filter(Boolean).join(', and ') || false,
  };
};

const sessionOwner: Check = (installation) =>
  installation.loaded.config.mqtt.auth.session_takeover === undefined &&
  mayHaveLogins(installation) && {
    text: `a client id belongs to the user of its session. If devices change their user names, ${add('mqtt.auth.session_takeover = "any"', installation)}`,
  };

function deniesByDefault({ loaded, facts }: Installation): boolean {
  const { rules, default: byDefault } = loaded.config.mqtt.acl;
  return byDefault === 'deny' || (byDefault !== 'allow' && (rules.length > 0 || facts?.hasStoredRules === true));
}

const readOnlyUsers: Check = (installation) => {
  const step = deniesByDefault(installation)
    ? 'add such a rule, or give them another user'
    : 'give them a user without that role. A first access rule would deny all other clients what no rule allows, and delete their queued messages';
  return Array.from(installation.facts?.barredUsers ?? [], ([name, ids]) => ({
    text: `the user ${JSON.stringify(name)} has the role view or read, so its MQTT and Kafka clients need an allow rule. If it has such clients, ${step}`,
    refuses: ids.length > 0 && `the clients ${nameClients(ids)}`,
  }));
};

/** `config check` itself fails for a node's own file. */
const tokenAudience: Check = (installation) => {
  const { jwks_url: url, audience } = installation.loaded.config.mqtt.auth.jwt;
  if (!installation.isStored || url === undefined || audience !== undefined) return false;
  return {
    text: `jwks_url needs an audience. With the aud claim of your tokens, ${add('mqtt.auth.jwt.audience = "AUD"', installation)}`,
    refuses: 'every token',
  };
};

const tokenNames: Check = (installation) => {
  const { auth, listeners } = installation.loaded.config.mqtt;
  const hasPasswords =
    mayHaveUsers(installation) ||
    Object.keys(auth.users).length > 0 ||
    [auth, ...enabledListeners(listeners).map((one) => one.auth)].some((one) => one.password_file !== undefined);
  return (
    (auth.jwt.jwks_url ?? auth.jwt.key_file) !== undefined &&
    hasPasswords && { text: 'a token with the name of a password user is refused. Delete or rename such users' }
  );
};

const bridgeState: Check = (installation) => {
  if (!deniesByDefault(installation) || installation.facts?.hasUnallowedBridgeState === false) return false;
  return {
    text: `the state of another broker's bridge needs a rule. If you use it, add the access rule: allow publish $SYS/broker/connection/\${clientid}/state`,
  };
};

const NODE_CHECKS: readonly Check[] = [generatedSecret, peerEncryption, openRoutes];
const BROKER_CHECKS: readonly Check[] = [
  anonymousAccess,
  sessionOwner,
  readOnlyUsers,
  tokenAudience,
  tokenNames,
  bridgeState,
];
