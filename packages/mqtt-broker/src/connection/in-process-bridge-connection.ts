// The in-process connection between a bridge and its own broker. A bridge is an ordinary client with a persistent
// session, except that it skips authentication and is exempt from the limits and rules for external clients.

import type { Clock } from '@robustmq/stdx/clock';
import { type Authorizer, bridgeAuthorizer, protectPresence } from '../access/authorizer.js';
import { FailClosedAuthorizer } from '../access/fail-closed-authorizer.js';
import { isRefusedMessage } from '../access/reserved-topics.js';
import type { StreamControl } from '../engine/contract/engine-contract.js';
import type { UserProperty } from '../protocol/bridge-loop-detection.js';
import { MqttError } from '../protocol/errors.js';
import { expiryNow } from '../protocol/outgoing-message.js';
import { SESSION_NEVER_EXPIRES } from '../protocol/packets.js';
import { withServerProperties } from '../protocol/server-properties.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { DeliveredMessage, DeliveryChange } from '../sessions/delivery/in-process-message-types.js';
import type { DeliveryContext } from '../sessions/delivery/session-connection-interface.js';
import type { ConnectionDeps } from './connection-deps.js';
import { EffectiveTopicResolver } from './effective-topic-resolver.js';
import { HookRunner, type HookRunnerDeps, type Recipient } from './hook-runner.js';

/** User property with the publish time, in Unix milliseconds. */
const PUBLISHED_AT = 'published-at';
/**
 * User property with the log position. It distinguishes identical messages published in the same millisecond. It is
 * empty for a message that is not stored, so that a publisher's last property cannot pass for it.
 */
const STORED_AT = 'stored-at';
/** User property with the deadline of a message that expires. Unlike its interval, that stays true in a buffer. */
const EXPIRES_AT = 'expires-at';

/** Bridges may have more messages in flight than other clients, which high-latency connections need. */
const RECEIVE_MAXIMUM = 65_535;

/**
 * Headroom for the data that a bridge adds to a maximum-size message. That data is the bridge path or, for a dead
 * letter, the topic and the reason.
 */
const ADDED = { bytes: 128 * 1024, properties: 16 } as const;

export interface LinkOptions {
  /**
   * Whether to append the user properties `stored-at` and `published-at` to each message. `stored-at` distinguishes
   * identical messages. `published-at` gives the publish time, which matters because a backlog can arrive hours late.
   * `expires-at` follows if the message expires. Default: true. Turning this off reduces the cost per message.
   */
  readonly publishedAt?: boolean;
  /** Whether QoS 1 and 2 messages stay queued, for a connection that only changes subscriptions. Default: false. */
  readonly isPaused?: boolean;
  /**
   * Limits the in-flight window by more than its count. While it returns true, QoS 1 and 2 messages stay queued and
   * QoS 0 passes. It may return false again only with an acknowledgement. Default: none.
   */
  readonly isWindowFull?: (() => boolean) | undefined;
}

/** Returns the connection dependencies, adjusted for a bridge. */
export function bridgeLinkDeps(
  deps: ConnectionDeps,
  hooks: HookRunnerDeps,
  { publishedAt = true, isPaused = false, isWindowFull }: LinkOptions,
  engine: { readonly presence: boolean; readonly streams: StreamControl },
): ConnectionDeps {
  const { clock, logger, limits } = deps;
  const authorizer = protectPresence(deferringDeadLetters(engine.streams), engine);
  return {
    ...deps,
    servesBridge: true,
    isWindowFull,
    authorizer: new FailClosedAuthorizer({ authorizer, clock, logger, timeoutMs: hooks.timeoutMs }),
    hooks: publishedAt ? new TimestampHooks(hooks) : new BridgeHooks(hooks),
    topics: new EffectiveTopicResolver({ rewrite: undefined, autoSubscribe: undefined, delayMaxSeconds: 0 }),
    singleIdentifierClients: undefined,
    bans: undefined,
    quotas: undefined,
    limits: {
      ...limits,
      rates: { ...limits.rates, messagesPerSecond: 0, bytesPerSecond: 0 },
      sessionExpirySecondsMax: SESSION_NEVER_EXPIRES,
      keepAliveSecondsMax: undefined,
      receiveMaximum: RECEIVE_MAXIMUM,
      isPaused,
      decoder: {
        ...limits.decoder,
        packetBytesMax: limits.decoder.packetBytesMax + ADDED.bytes,
        propertyCountMax: limits.decoder.propertyCountMax + ADDED.properties,
      },
    },
  };
}

/**
 * Leaves a dead letter undecided while its stream is being added, because nothing would store it. The bridge then
 * keeps the message, and tries again.
 */
function deferringDeadLetters(streams: StreamControl): Authorizer {
  return {
    ...bridgeAuthorizer,
    mayPublish: (client, topicName, packet) => {
      const status = isRefusedMessage(topicName) ? streams.status : undefined;
      if (status?.pending && !status.active.some(({ topicFilter }) => topicMatches(topicFilter, topicName)))
        throw new MqttError('STREAM_NOT_KEPT', `a dead letter waits for its stream: ${status.pending.reason}`);
      return bridgeAuthorizer.mayPublish(client, topicName, packet);
    },
  };
}

/** The application's hooks see a bridge's traffic, but cannot redirect the bridge. */
class BridgeHooks extends HookRunner {
  override readonly mayRedirect = false;
}

/** Adds the log position, the publish time and the deadline to each delivered message. */
class TimestampHooks extends BridgeHooks {
  readonly #clock: Clock;
  override readonly seesDeliver = true;

  constructor(deps: HookRunnerDeps) {
    super(deps);
    this.#clock = deps.clock;
  }

  override maySend(
    client: Recipient,
    message: DeliveredMessage & { readonly expiresAtMs?: number | undefined },
    context: DeliveryContext,
  ): boolean | DeliveryChange {
    const answer = super.maySend(client, message, context);
    if (answer === false) return answer;
    const { publishedAtMs = 0, expiresAtMs } = message;
    const publishedAt = String(publishedAtMs || this.#clock.wallTime());
    const { at } = context;
    const added: UserProperty[] = [
      [STORED_AT, at === undefined ? '' : `${at.shard}-${at.offset}`],
      [PUBLISHED_AT, publishedAt],
    ];
    if (expiresAtMs !== undefined) {
      const nowMs = this.#clock.wallTime();
      const leftMs = expiresAtMs - expiryNow(this.#clock, { publishedAtMs: publishedAtMs || nowMs, expiresAtMs });
      added.push([EXPIRES_AT, String(Math.ceil(nowMs + Math.max(0, leftMs)))]);
    }
    if (answer === true) return { properties: withServerProperties(message.properties, added) };
    const properties = 'properties' in answer ? answer.properties : message.properties;
    return { ...answer, properties: withServerProperties(properties, added) };
  }
}
