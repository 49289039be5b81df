// The parts that a broker is made of, and those that all its connections share.

import { randomBytes } from 'node:crypto';
import type { Clock } from '@robustmq/stdx/clock';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { Access } from './access/access.js';
import { authenticateInOrder } from './access/authenticator.js';
import { type Authorizer, both, reservedTopicsAuthorizer } from './access/authorizer.js';
import type { Bans } from './access/bans.js';
import type { PolicyRights } from './access/current-rights.js';
import { DenialCause } from './access/denial-cause.js';
import { Permission } from './access/permission.js';
import type { BrokerAedes } from './aedes/broker-aedes.js';
import type { BrokerHooks } from './connection/broker-hooks.js';
import { ClientHooks, type ClientHooksDeps } from './connection/client-hooks.js';
import { ClientLog } from './connection/client-log.js';
import { type ConnectionDeps, newConnectionCounters } from './connection/connection-deps.js';
import { sharedByConnections } from './connection/shared-by-connections.js';
import type { WaitingMemory } from './delivery/waiting-memory.js';
import type { ObservedEngine } from './engine/engine.js';
import { LimitReport } from './limits/limit-report.js';
import { ProtocolChecks } from './limits/protocol-checks.js';
import { OwnershipCheck } from './metadata/ownership-check.js';
import type { ResolvedBrokerOptions } from './options.js';
import type { ProgramMessages } from './program-messages.js';
import type { OpenListener } from './transport/listener.js';

export interface BrokerDeps<Opened = never> {
  readonly clock: Clock;
  readonly logger?: Logger;
  readonly metrics?: MetricsRegistry;
  readonly hooks?: BrokerHooks;
  /** The storage of the engine's messages. */
  readonly storage?: Pick<ShardStorage, 'capabilities'>;
  /**
   * Access rules and authenticators of the options; asked before the hooks. They belong to the broker from open() on.
   */
  readonly access?: Access;
  /** Checks again what a client was allowed before. Default: what was allowed stays allowed. */
  readonly rights?: PolicyRights;
  /** The bans of clients. They belong to the broker from open() on. */
  readonly bans?: Bans;
  /** The engine's check whether another process has taken over. Default: none ever does. */
  readonly ownership?: OwnershipCheck;
  /** Memory of messages that clients have not read. Default: only that of each client has a bound. */
  readonly waiting?: WaitingMemory;
  /** Which limits are reached, also in the engine. Default: a new one. */
  readonly reached?: LimitReport;
  /** Draws an id for clients that send none. Default: 16 random bytes. */
  readonly newClientId?: () => string;
  /** The id of the cluster that this broker belongs to. Errors: MetaError. Default: drawn anew for each broker. */
  readonly clusterId?: () => Promise<string>;
  /** The level of lines that say why a client, or what it asked for, was refused. Default `info`. */
  readonly refusalsAt?: 'info' | 'warn';
  /** The instance of `robustmq/aedes` that starts this broker. Default: one is created on first use. */
  readonly aedesInstance?: Pick<BrokerAedes, 'attach'> | undefined;
  /** Opens the listeners of the options. Default: in this process. */
  readonly openListener?: OpenListener | undefined;
  /** Awaited before the listeners open, so that bridges subscribe before a client can publish. */
  readonly beforeListening?: ((broker: Opened) => Promise<void>) | undefined;
  /** Called when the broker has closed, which waits for it: for what was opened for it alone. */
  readonly onClosed?: () => Promise<void>;
}

/** The rule for reserved topics, then the access rules, then what the embedding program says. */
function authorizerOf({ access, hooks }: Pick<BrokerDeps, 'access' | 'hooks'>): Authorizer {
  const ruled = access ? both(reservedTopicsAuthorizer, access.authorizer) : reservedTopicsAuthorizer;
  return hooks?.authorizer ? both(ruled, hooks.authorizer) : ruled;
}

export interface BrokerParts {
  readonly engine: ObservedEngine;
  readonly options: ResolvedBrokerOptions;
  readonly deps: BrokerDeps;
  readonly messages: ProgramMessages;
}

/** The hooks of the program, as its clients and bridges ask them. */
export function hooksOf({ options, deps }: Pick<BrokerParts, 'options' | 'deps'>): ClientHooksDeps {
  const { clock, logger = nullLogger, hooks = {} } = deps;
  return { hooks, clock, logger, timeoutMs: options.permissionTimeoutMs };
}

/** Collects the parts that all connections of a broker share. */
export function connectionDepsOf({ engine, options, deps }: BrokerParts): ConnectionDeps {
  const { clock, logger = nullLogger } = deps;
  const reached = deps.reached ?? new LimitReport(clock, logger);
  const authorizer = authorizerOf(deps);
  const authenticators = [...(deps.access?.authenticators ?? []), ...(deps.hooks?.authenticators ?? [])];
  const authenticate = authenticateInOrder(authenticators, options.auth);
  const memory = { waiting: deps.waiting, packetBytesMax: options.limits.largePacketsBytesMax };
  const shared = sharedByConnections(clock, memory);
  shared.turn.traces = reached.events.traces;
  const drawnId = randomBytes(4).toString('hex');
  return {
    serves: 'clients',
    engine,
    authenticate: (credentials, last) =>
      (last ? authenticateInOrder([...authenticators, last], options.auth) : authenticate)(credentials),
    extension: { current: undefined },
    enhanced: new Map(
      [...(deps.access?.enhanced ?? []), ...(deps.hooks?.enhancedAuthenticators ?? [])].map((one) => [one.method, one]),
    ),
    rights: deps.rights,
    permission: new Permission({ authorizer, clock, logger, timeoutMs: options.permissionTimeoutMs }),
    hooks: new ClientHooks(hooksOf({ options, deps })),
    topics: options.topics,
    ...shared,
    clock,
    logger,
    clients: new ClientLog(clock, logger, reached.events),
    refusals: new LimitedLog(clock, logger, { level: deps.refusalsAt ?? 'info' }),
    denials: new LimitedLog(clock, logger, { level: deps.refusalsAt ?? 'info' }),
    denialCause: new DenialCause(deps.access?.acl),
    bans: deps.bans,
    removedUsers: deps.access?.removedUsers,
    ownership: deps.ownership ?? new OwnershipCheck(clock),
    reached,
    checks: new ProtocolChecks(options.checks, { clock, logger }),
    limits: options.limits,
    counters: newConnectionCounters(),
    clusterId: deps.clusterId ?? (async () => drawnId),
    newClientId: deps.newClientId ?? (() => `auto-${randomBytes(16).toString('base64url')}`),
  };
}
