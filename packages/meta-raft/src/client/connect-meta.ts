import { randomBytes } from 'node:crypto';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { ConnectMetaOptions } from './connect-options.js';
import { resolveConnectOptions } from './connect-options.js';
import { EndpointConnections } from './endpoint-connections.js';
import { GrpcMetaClient } from './grpc-meta-client.js';
import { GROUP_KEY } from './grpc-metadata-keys.js';
import { type KnownMembers, MemberDiscovery, type MemberIds } from './member-discovery.js';
import type { MetaClient } from './meta-client-interface.js';

export interface ConnectMetaDeps {
  readonly clock?: Clock;
  readonly prng?: Prng;
  readonly logger?: Logger;
  /**
   * Called with the cluster's members, initially and on every change. Persist them, and pass them as `members` at the
   * next startup.
   */
  readonly onMembers?: (members: KnownMembers) => void;
  /** Called with the voters and learners, reachable or not, each time the client reads the member list. */
  readonly onMembership?: (members: MemberIds) => void;
}

/**
 * Returns a client for a metadata cluster. It connects on first use. Throws MetaError INVALID for an option out of
 * range.
 */
export function connectMeta(options: ConnectMetaOptions, deps: ConnectMetaDeps = {}): MetaClient {
  const { requestTimeoutMs, attemptTimeoutMs, writeRetries, limits } = resolveConnectOptions(options);
  const { group } = options;
  const { clock = systemClock, logger = nullLogger, onMembers = () => {}, onMembership } = deps;
  const endpoints = new EndpointConnections({
    addresses: options.endpoints,
    secret: options.secret,
    credentials: options.credentials,
    ...(group === undefined ? {} : { headers: { [GROUP_KEY]: group } }),
  });
  const members = new MemberDiscovery({ endpoints, known: options.members, onMembers, onMembership, clock, logger });
  return new GrpcMetaClient({
    group: group ?? 'metadata',
    endpoints,
    limits,
    requestTimeoutMs,
    attemptTimeoutMs,
    writeRetries,
    clock,
    prng: deps.prng ?? createPrng(randomBytes(8).toString('hex')),
    logger,
    onAnswer: () => members.start(),
    onClose: () => members.close(),
  });
}
