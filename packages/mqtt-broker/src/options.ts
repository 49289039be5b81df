// The options of a broker, resolved once by resolveBrokerOptions(). Those that are numbers or a word are described in
// limits/option-tables.ts, with the settings of a server they are made from.

import { KiB } from '@robustmq/stdx/byte-size';
import { ADVICE_FOR_PROGRAMS, type AuthOptions } from './access/auth-options.js';
import type { AnonymousRule } from './access/authenticator.js';
import { AutoSubscribe, type AutoSubscription } from './connection/auto-subscribe.js';
import { ClientTopics } from './connection/client-topics.js';
import type { ConnectionLimits } from './connection/connection-deps.js';
import { TopicRewrite } from './connection/topic-rewrite.js';
import { type EngineOptions, type ResolvedEngineOptions, resolveEngineOptions } from './engine-api/engine-options.js';
import type { ConnectLimits } from './limits/connect-limiter.js';
import { type FlappingOptions, type ResolvedFlappingOptions, resolveFlapping } from './limits/flap-detector.js';
import { CHECK_OPTIONS, CONNECTION_OPTIONS, type OptionsOf, resolveOptions } from './limits/option-tables.js';
import type { CheckOptions } from './limits/protocol-checks.js';
import { MqttError } from './protocol/errors.js';
import { resolveFrameDecoderOptions } from './protocol/frame-decoder.js';
import { type ListenerOptions, type ResolvedListener, resolveListener } from './transport/listener-options.js';

export type { ListenerOptions } from './transport/listener-options.js';

export interface LimitOptions extends OptionsOf<typeof CONNECTION_OPTIONS> {}

export interface BrokerOptions {
  /** Default: none; a broker without listeners serves its own process. */
  readonly listeners?: readonly ListenerOptions[];
  readonly auth?: AuthOptions;
  readonly limits?: LimitOptions;
  /**
   * Rules that devices break without harm: `warn` serves them, counted and named in the log. Default: all are enforced.
   */
  readonly checks?: CheckOptions;
  /** Bounds beyond which a client that comes and goes is banned for a while. */
  readonly flapping?: FlappingOptions;
  readonly engine?: EngineOptions;
  /**
   * Rules such as `publish old/+/# -> new/${1}/${2}`, at most 256; connection/topic-rewrite.ts has the form. Default:
   * none.
   */
  readonly rewrite?: readonly string[];
  /**
   * Subscriptions that every client gets when it connects, at most 64; also in words: `qos=1 inbox/${clientid}`.
   * Default: none.
   */
  readonly autoSubscribe?: readonly (AutoSubscription | string)[];
  /** How often `$SYS` topics are published, in milliseconds; 0 never. Default 10,000, as Mosquitto does. */
  readonly sysIntervalMs?: number;
}

export interface ResolvedBrokerOptions {
  readonly listeners: readonly ResolvedListener[];
  readonly auth: AuthOptions & AnonymousRule;
  readonly limits: ConnectionLimits;
  readonly connects: ConnectLimits;
  readonly checks: CheckOptions;
  readonly flapping: ResolvedFlappingOptions;
  readonly permissionTimeoutMs: number;
  readonly engine: ResolvedEngineOptions;
  readonly topics: ClientTopics;
  readonly sysIntervalMs: number;
  /** A sentence for each stream, storage rule, rewrite and automatic subscription that is probably a mistake. */
  readonly warnings: readonly string[];
}

type ResolvedLimits = Readonly<Required<LimitOptions>>;

/** Errors: INVALID_OPTION. */
export function resolveLimits(given: LimitOptions = {}): ResolvedLimits {
  const limits = resolveOptions(CONNECTION_OPTIONS, given, 'limits.');
  const { bytesPerSecond } = limits;
  if (bytesPerSecond > 0 && bytesPerSecond < KiB)
    throw new MqttError(
      'INVALID_OPTION',
      `limits.bytesPerSecond is ${bytesPerSecond}; 0, or a whole number from ${KiB} is needed`,
    );
  return limits;
}

/** Fills in the defaults and refuses what is out of range. Errors: INVALID_OPTION. */
export function resolveBrokerOptions(given: BrokerOptions): ResolvedBrokerOptions {
  const warnings: string[] = [];
  const warn = (warning: string): void => void warnings.push(warning);
  const engine = resolveEngineOptions(given.engine ?? {}, warn);
  const limits = resolveLimits(given.limits);
  const sysIntervalMs = given.sysIntervalMs ?? 10_000;
  if (typeof sysIntervalMs !== 'number' || !(sysIntervalMs >= 0))
    throw new MqttError('INVALID_OPTION', `sysIntervalMs is ${sysIntervalMs}: 0 or more is legal`);
  return {
    listeners: (given.listeners ?? []).map((listener, i) => resolveListener(listener, `listeners[${i}]`)),
    auth: {
      ...given.auth,
      anonymous: given.auth?.anonymous ?? 'loopback',
      advice: given.auth?.advice ?? ADVICE_FOR_PROGRAMS,
    },
    limits: connectionLimits(limits, engine),
    connects: limits,
    checks: resolveOptions(CHECK_OPTIONS, given.checks ?? {}, 'checks.'),
    flapping: resolveFlapping(given.flapping ?? {}),
    permissionTimeoutMs: limits.permissionTimeoutMs,
    engine,
    topics: new ClientTopics({
      rewrite: TopicRewrite.of(given.rewrite ?? [], warn),
      autoSubscribe: AutoSubscribe.of(given.autoSubscribe ?? [], warn),
      delayMaxSeconds: engine.delayMaxSeconds,
    }),
    sysIntervalMs,
    warnings,
  };
}

export function connectionLimits(limits: ResolvedLimits, engine: ResolvedEngineOptions): ConnectionLimits {
  return {
    sessionExpirySecondsMax: engine.sessionExpirySecondsMax,
    keepAliveSecondsMax: limits.keepAliveSecondsMax || undefined, // 0 leaves it to the clients
    receiveMaximum: engine.receiveMaximum,
    packetBytesMax: limits.packetBytesMax,
    largePacketsBytesMax: limits.packetNodeBytesMax,
    topicAliasMaximum: limits.topicAliasMaximum,
    outboundTopicAliasMaximum: limits.outboundTopicAliasMaximum,
    maximumQoS: engine.maximumQoS,
    topics: { bytesMax: engine.topicBytesMax, levelsMax: engine.topicLevelsMax },
    rates: {
      messagesPerSecond: limits.messagesPerSecond,
      bytesPerSecond: limits.bytesPerSecond,
      exceeded: limits.rateExceeded,
    },
    decoder: resolveFrameDecoderOptions({
      packetBytesMax: limits.packetBytesMax,
      packetBytesMaxBeforeConnect: Math.min(limits.connectPacketBytesMax, limits.packetBytesMax),
    }),
    outbox: {
      highWaterBytes: limits.outboxHighWaterBytes,
      bytesMax: limits.outboxBytesMax,
      burstBytes: Math.min(limits.burstBytesMax, limits.outboxBytesMax),
      burstMs: limits.burstMsMax,
    },
    connectTimeoutMs: limits.connectTimeoutMs,
    admissionTimeoutMs: limits.admissionTimeoutMs,
    lingerMs: limits.lingerMs,
    idleProbeSeconds: limits.idleProbeSeconds,
  };
}
