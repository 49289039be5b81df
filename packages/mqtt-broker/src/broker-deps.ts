// The dependencies of a broker, and the objects that all its connections share.

import { randomBytes } from 'node:crypto';
import type { Clock } from '@robustmq/stdx/clock';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { Access, AuthMethods } from './access/auth-setup.js';
import { type AnonymousRule, authenticateInOrder } from './access/authenticator.js';
import { type Authorizer, both, reservedTopicsAuthorizer } from './access/authorizer.js';
import type { BanEnforcer } from './access/ban-enforcer.js';
import { DenialCause } from './access/denial-cause.js';
import { FailClosedAuthorizer } from './access/fail-closed-authorizer.js';
import type { PolicyPermissions } from './access/policy-permissions.js';
import type { BrokerAedes } from './aedes/broker-aedes.js';
import type { BrokerHooks } from './connection/broker-hooks.js';
import { ConnectDisconnectLog } from './connection/connect-disconnect-log.js';
import { type ConnectionDeps, newConnectionCounters } from './connection/connection-deps.js';
import { HookRunner, type HookRunnerDeps } from './connection/hook-runner.js';
import { sharedByConnections } from './connection/shared-resources.js';
import type { OutboundMemoryPool } from './delivery/outbound-memory-pool.js';
import type { ObservedEngine } from './engine/engine.js';
import type { InProcessPubSub } from './in-process-pubsub.js';
import { LimitViolationReporter } from './limits/limit-violation-reporter.js';
import { ProtocolChecks } from './limits/protocol-checks.js';
import { ReplacedBrokerCheck } from './metadata/replaced-broker-check.js';
import type { ResolvedBrokerOptions } from './options.js';
import type { OpenListener } from './transport/listener-interface.js';

export interface BrokerDeps<Opened = never> {
  readonly clock: Clock;
  readonly logger?: Logger;
  readonly metrics?: MetricsRegistry;
  readonly hooks?: BrokerHooks;
  /** The engine's message storage. */
  readonly storage?: Pick<ShardStorage, 'capabilities'>;
  /** The configured access rules and authenticators, which run before the hooks. open() takes ownership of them. */
  readonly access?: Access;
  /** Rechecks permissions that were granted earlier. Default: a granted permission is never revoked. */
  readonly permissions?: PolicyPermissions;
  /** Client bans. open() takes ownership of them. */
  readonly bans?: BanEnforcer;
  /** Detects whether another process may have replaced this broker. Default: the broker is never replaced. */
  readonly ownership?: ReplacedBrokerCheck;
  /** The memory budget for messages that clients have not read. Default: only the per-client limit applies. */
  readonly outboundMemory?: OutboundMemoryPool;
  /** Records which limits were reached; shared with the engine. Default: a new report. */
  readonly limitReporter?: LimitViolationReporter;
  /** Generates an id for a client that sends none. Default: 16 random bytes. */
  readonly newClientId?: () => string;
  /** Returns the id of this broker's cluster. Errors: MetaError. Default: a random id per broker. */
  readonly clusterId?: () => Promise<string>;
  /** The log level for refused connections and denied requests. Default `info`. */
  readonly refusalsAt?: 'info' | 'warn';
  /** The instance of `robustmq/aedes` that starts this broker. Default: one is created on first use. */
  readonly aedesInstance?: Pick<BrokerAedes, 'attach'> | undefined;
  /** Opens the listeners of the options. Default: in this process. */
  readonly openListener?: OpenListener | undefined;
  /** Awaited before the listeners open, so that bridges subscribe before any client can publish. */
  readonly beforeListening?: ((broker: Opened) => Promise<void>) | undefined;
  /** Releases resources that were opened for this broker. close() calls it last and awaits it. */
  readonly onClosed?: () => Promise<void>;
}

/** Chains the authorizers: reserved topics, then the access rules, then the application's hook. */
function authorizerOf({ access, hooks }: Pick<BrokerDeps, 'access' | 'hooks'>): Authorizer {
  const ruled = access ? both(reservedTopicsAuthorizer, access.authorizer) : reservedTopicsAuthorizer;
  return hooks?.authorizer ? both(ruled, hooks.authorizer) : ruled;
}

export interface BrokerComponents {
  readonly engine: ObservedEngine;
  readonly options: ResolvedBrokerOptions;
  readonly deps: BrokerDeps;
  readonly messages: InProcessPubSub;
}

/** Returns the application's hooks with the dependencies that clients and bridges need to call them. */
export function hooksOf({ options, deps }: Pick<BrokerComponents, 'options' | 'deps'>): HookRunnerDeps {
  const { clock, logger = nullLogger, hooks = {} } = deps;
  return { hooks, clock, logger, timeoutMs: options.permissionTimeoutMs };
}

/** Authenticates each client with the methods of its listener, followed by the application's own. */
function authenticationOf({
  options,
  deps: { access, hooks = {} },
}: Pick<BrokerComponents, 'options' | 'deps'>): Pick<ConnectionDeps, 'authenticate' | 'enhanced'> {
  const chainOf = (methods: AuthMethods | undefined, rule: AnonymousRule) => {
    const authenticators = [...(methods?.authenticators ?? []), ...(hooks.authenticators ?? [])];
    const enhanced = [...(methods?.enhanced ?? []), ...(hooks.enhancedAuthenticators ?? [])];
    return { authenticators, rule, enhanced: new Map(enhanced.map((one) => [one.method, one])) };
  };
  const standard = chainOf(access, options.auth);
  const chains = new Map<string | undefined, typeof standard>();
  for (const { name, auth } of options.listeners) {
    if (name === undefined || auth === undefined) continue;
    const { anonymous, advice } = options.auth;
    const allowAnonymous = auth.anonymous
      ? `set auth.anonymous of listener ${name} to everywhere`
      : advice.allowAnonymous;
    const addUser = auth.passwordFile ? `mosquitto_passwd ${auth.passwordFile} NAME` : advice.addUser;
    const rule = { anonymous: auth.anonymous ?? anonymous, advice: { addUser, allowAnonymous } };
    chains.set(name, chainOf(access?.byListener?.get(name) ?? access, rule));
  }
  return {
    authenticate: (credentials, last) => {
      const { authenticators, rule } = chains.get(credentials.peer.listener) ?? standard;
      return authenticateInOrder(last ? [...authenticators, last] : authenticators, rule)(credentials);
    },
    enhanced: ({ listener }) => (chains.get(listener) ?? standard).enhanced,
  };
}

/** Builds the dependencies that all connections of a broker share. */
export function connectionDepsOf({ engine, options, deps }: BrokerComponents): ConnectionDeps {
  const { clock, logger = nullLogger } = deps;
  const limitReporter = deps.limitReporter ?? new LimitViolationReporter(clock, logger);
  const authorizer = authorizerOf(deps);
  const { authenticate, enhanced } = authenticationOf({ options, deps });
  const memory = { outboundMemory: deps.outboundMemory, packetBytesMax: options.limits.largePacketsBytesMax };
  const shared = sharedByConnections(clock, memory);
  shared.flushScheduler.traces = limitReporter.events.traces;
  const generatedId = randomBytes(4).toString('hex');
  return {
    serves: 'clients',
    engine,
    authenticate,
    clientIds: new Map(Object.entries(options.auth.clientIds ?? {})),
    extension: { current: undefined },
    enhanced,
    permissions: deps.permissions,
    authorizer: new FailClosedAuthorizer({ authorizer, clock, logger, timeoutMs: options.permissionTimeoutMs }),
    hooks: new HookRunner(hooksOf({ options, deps })),
    topics: options.topics,
    ...shared,
    clock,
    logger,
    connectionLog: new ConnectDisconnectLog(clock, logger, limitReporter.events),
    refusals: new LimitedLog(clock, logger, { level: deps.refusalsAt ?? 'info' }),
    denials: new LimitedLog(clock, logger, { level: deps.refusalsAt ?? 'info' }),
    denialCause: new DenialCause(deps.access?.acl),
    bans: deps.bans,
    removedUsers: deps.access?.removedUsers,
    ownership: deps.ownership ?? new ReplacedBrokerCheck(clock),
    limitReporter,
    checks: new ProtocolChecks(options.checks, { clock, logger }),
    limits: options.limits,
    counters: newConnectionCounters(),
    clusterId: deps.clusterId ?? (async () => generatedId),
    newClientId: deps.newClientId ?? (() => `auto-${randomBytes(16).toString('base64url')}`),
  };
}
