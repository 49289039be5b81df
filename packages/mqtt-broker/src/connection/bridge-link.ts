// The connection of a bridge to its own broker. A bridge is a client like any other, with a durable session, and is a
// part of this process: it need not prove who it is, and limits and rules for clients from elsewhere do not hold for
// it.

import { bridgeAuthorizer } from '../access/authorizer.js';
import { Permission } from '../access/permission.js';
import type { DeliveryContext } from '../delivery/client-port.js';
import type { DeliveredAs, DeliveredMessage } from '../delivery/local-message.js';
import { SESSION_NEVER_EXPIRES } from '../protocol/packets.js';
import { ClientHooks, type ClientHooksDeps, type Recipient } from './client-hooks.js';
import { ClientTopics } from './client-topics.js';
import type { ConnectionDeps } from './connection-deps.js';

/** Milliseconds since 1970. */
const PUBLISHED_AT = 'published-at';
/** The place in the log, in front of the time: equal messages of one millisecond have different places. */
const STORED_AT = 'stored-at';

/** More may be under way to a bridge, and from it, than to other clients: lines with long round trips need it. */
const RECEIVE_MAXIMUM = 65_535;

/** Room for what a bridge adds to a message of the largest size: its path, or the topic and reason of a dead letter. */
const ADDED = { bytes: 128 * 1024, properties: 16 } as const;

export interface LinkOptions {
  /**
   * Whether the last user property of each message, `published-at`, says when it was published: a backlog arrives hours
   * late. In front of it `stored-at` tells equal messages apart. Default: true. Without them a message costs less.
   */
  readonly publishedAt?: boolean;
}

/** The parts of a connection, as the link of a bridge has them. */
export function bridgeLinkDeps(
  deps: ConnectionDeps,
  hooks: ClientHooksDeps,
  { publishedAt = true }: LinkOptions,
): ConnectionDeps {
  const { clock, logger, limits } = deps;
  return {
    ...deps,
    serves: 'a bridge',
    permission: new Permission({ authorizer: bridgeAuthorizer, clock, logger, timeoutMs: hooks.timeoutMs }),
    hooks: publishedAt ? new DatingHooks(hooks) : new BridgeHooks(hooks),
    topics: new ClientTopics({ rewrite: undefined, autoSubscribe: undefined, delayMaxSeconds: 0 }),
    bans: undefined,
    limits: {
      ...limits,
      rates: { ...limits.rates, messagesPerSecond: 0, bytesPerSecond: 0 },
      sessionExpirySecondsMax: SESSION_NEVER_EXPIRES,
      keepAliveSecondsMax: undefined,
      receiveMaximum: RECEIVE_MAXIMUM,
      decoder: {
        ...limits.decoder,
        packetBytesMax: limits.decoder.packetBytesMax + ADDED.bytes,
        propertyCountMax: limits.decoder.propertyCountMax + ADDED.properties,
      },
    },
  };
}

/** Hooks of an embedding program see what a bridge brings in and takes, and do not send it elsewhere. */
class BridgeHooks extends ClientHooks {
  override readonly mayRedirect = false;
}

/** Adds to each message when it was published, and where the log has it. */
class DatingHooks extends BridgeHooks {
  readonly #now: () => number;
  override readonly seesDeliver = true;

  constructor(deps: ClientHooksDeps) {
    super(deps);
    this.#now = () => deps.clock.wallTime();
  }

  override maySend(client: Recipient, message: DeliveredMessage, context: DeliveryContext): boolean | DeliveredAs {
    const answer = super.maySend(client, message, context);
    if (answer === false) return answer;
    const publishedAt = String(message.publishedAtMs || this.#now());
    const { userProperties: given = [] } = message.properties ?? {};
    const { at } = context;
    const place = at === undefined ? [] : [[STORED_AT, `${at.shard}-${at.offset}`] as const];
    const userProperties = [...given, ...place, [PUBLISHED_AT, publishedAt] as const];
    return { ...(answer === true ? {} : answer), properties: { ...message.properties, userProperties } };
  }
}
