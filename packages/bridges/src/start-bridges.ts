// Validates the bridge settings of a node, prepares the queues and starts the bridges.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Duration, milliseconds } from '@robustmq/stdx/duration';
import { hash32 } from '@robustmq/stdx/hash32';
import { TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { Prng } from '@robustmq/stdx/prng';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { Bridge } from './bridge-connection-loop.js';
import type { OnDiscarded } from './contract/bridge-stats.js';
import { PRESETS, type Preset, presetViolation } from './contract/cloud-broker-limits.js';
import { OriginTrust } from './contract/message-origin.js';
import type { Sink } from './contract/sink-interface.js';
import { TopicRoutes, unshared } from './contract/topic-routes.js';
import { checkSink, createSink, type SinkSettings } from './create-sink.js';
import { BridgeError } from './errors.js';
import { MqttSession } from './mqtt/bridge-session.js';
import { checkConnection } from './mqtt/check-connection.js';
import { defaultStateTopic, publishLocalState } from './mqtt/connection-state-topic.js';
import type { SentValues } from './mqtt/crossed-values.js';
import { type Dial, dial, isBrokerUrl } from './mqtt/dial-socket.js';
import { DisconnectDiagnosis } from './mqtt/disconnect-diagnosis.js';
import type { RelayHistory } from './mqtt/message-relay.js';
import { PoisonDetector } from './mqtt/poison-messages.js';
import { QoS0Budget } from './mqtt/qos0-budget.js';
import { RetainedAttempts } from './mqtt/retained-attempts.js';
import { type RetainedHistory, rewindRetainedSync } from './mqtt/retained-sync.js';
import { PayloadRules, type PayloadSettings } from './payloads/payload-rules.js';
import { PayloadStep } from './payloads/payload-step.js';
import { DeadLetterSpace } from './queue/dead-letter-space.js';
import { DeadLetterTally } from './queue/dead-letter-tally.js';
import { clientIdOf } from './queue/local-session.js';
import {
  closeQueue,
  filtersWithoutRoute,
  hasStreamChanged,
  isOutdated,
  isPrepared,
  nextQueue,
  prepareQueue,
  type Queue,
  type QueueDeps,
  type QueueOptions,
  routesOf,
} from './queue/queue-preparation.js';
import { minimumWindow } from './queue/rejection-hold.js';
import { wasRoutedBy } from './queue/replaced-routes.js';
import { DeadLetterResender } from './queue/resend-dead-letters.js';
import { SinkSession } from './sinks/sink-session.js';

/** The `bridges.NAME` settings, as loaded by node-runtime. */
export interface BridgeSettings extends SinkSettings, PayloadSettings {
  readonly out: readonly string[];
  readonly in: readonly string[];
  readonly alpn?: string | undefined;
  readonly server_name?: string | undefined;
  readonly clean_session?: boolean | undefined;
  readonly client_id?: string | undefined;
  readonly keep_alive_seconds: number;
  readonly notify: boolean;
  readonly notify_topic?: string | undefined;
  readonly notify_local_only?: boolean | undefined;
  readonly protocol_version?: '3.1.1' | '5' | undefined;
  readonly max_qos?: number | undefined;
  readonly retain?: boolean | undefined;
  readonly preset: keyof typeof PRESETS;
  readonly max_age?: string | undefined;
  readonly path: boolean;
  readonly published_at: boolean;
}

export interface StartBridgesDeps extends QueueDeps {
  readonly prng: Prng;
  readonly logger: Logger;
  /** The id with which targets distinguish the bridges of different clusters. */
  readonly clusterId: string;
  /** Whether this node currently owns the bridge. */
  readonly isOwner: (name: string) => boolean;
  /** Default: a network connection. */
  readonly dial?: Dial;
  /** Default: selected by the URL scheme. */
  readonly createSink?: typeof createSink;
}

/**
 * `streams` has the filters of the configured streams, if the caller knows them. Errors: INVALID_ROUTE, INVALID_URL,
 * INVALID_COLUMN, INVALID_PAYLOAD_RULE.
 */
export function checkBridge(settings: BridgeSettings, streams?: readonly string[]): void {
  const shared = TopicRoutes.of(settings.out).filters.find((filter) => unshared(filter) !== filter);
  if (shared !== undefined)
    throw new BridgeError('INVALID_ROUTE', `${shared}: $share/ is allowed only in "in" routes; remove it from "out"`);
  new OriginTrust(settings.trust_origin);
  const all = TopicRoutes.of(settings.in).filters;
  // Filters that exceed the Event Grid limits must not prevent startup. The bridge reports them when it connects.
  const filters = settings.preset === 'azure-event-grid' ? [] : all;
  const violation = presetViolation(PRESETS[settings.preset], { username: settings.username, filters });
  if (violation !== undefined) throw new BridgeError('REFUSED', `preset ${settings.preset}: ${violation}`);
  const isBroker = settings.url.map(isBrokerUrl).every(Boolean); // map() validates every URL
  const hasTls = settings.url.some((url) => ['mqtts:', 'wss:'].includes(new URL(url).protocol));
  if (settings.server_name !== undefined && settings.url.length > 0 && !hasTls)
    throw new BridgeError('INVALID_URL', 'server_name requires an mqtts or wss URL');
  PayloadRules.of(settings)?.checkUse(settings, { isMqtt: isBroker && settings.url.length > 0, streams });
  if (isBroker) return;
  const mqttSettings = {
    clean_session: settings.clean_session === true,
    max_qos: settings.max_qos === 0,
    retain: settings.retain === false,
    notify_topic: settings.notify_topic !== undefined,
    notify_local_only: settings.notify_local_only === true,
    protocol_version: settings.protocol_version !== undefined,
  };
  for (const [setting, isUsed] of Object.entries(mqttSettings))
    if (isUsed) throw new BridgeError('INVALID_URL', `${setting} requires an MQTT broker as the target`);
  if (settings.in.length > 0)
    throw new BridgeError('INVALID_ROUTE', '"in" routes require an MQTT broker as the target');
  checkSink(settings);
}

type QueueSettings = Pick<BridgeSettings, 'url' | 'out' | 'table' | 'columns'>;

/**
 * Nodes that start together compete for the bridge's session. The loser is disconnected and retries, with a delay that
 * doubles each time.
 */
const PREPARE = { attempts: 5, pauseMs: 200 } as const;

/**
 * Starts queuing messages for all configured bridges, including those that other nodes own. Stops queuing for `removed`
 * bridges. Returns the names of those that failed, which is logged; a bridge retries when it connects.
 */
export async function prepareQueues(
  {
    configured,
    removed,
  }: {
    readonly configured: Readonly<Record<string, QueueSettings>>;
    readonly removed: readonly string[];
  },
  deps: QueueDeps & Pick<StartBridgesDeps, 'logger' | 'prng'>,
): Promise<string[]> {
  const { clock, logger, prng } = deps;
  const failed: string[] = [];
  const attempt = async (bridge: string, work: () => Promise<unknown>) => {
    for (let failures = 0; ; failures++) {
      try {
        return void (await work());
      } catch (error) {
        if (error instanceof BridgeError && failures + 1 < PREPARE.attempts)
          await pause(clock, PREPARE.pauseMs * 2 ** failures * (1 + prng.next()));
        else {
          failed.push(bridge);
          return logger.warn(
            { bridge },
            `the queue of a bridge could not be updated, and may miss messages until the bridge connects: ${errorMessage(error)}`,
          );
        }
      }
    }
  };
  const all = Object.entries(configured).map(([name, settings]) => queueOptionsOf(name, settings));
  const prepare = async (given: QueueOptions) => {
    const { target } = (await deps.records.get(given.name)) ?? {};
    const options = { ...given, target: given.target ?? target };
    await rewindRetainedSync(given.name, deps);
    if (await isPrepared(options, deps)) return; // do not disconnect the owner
    const successor =
      target === undefined || target === options.target ? undefined : all.find((other) => other.target === target);
    if (successor !== undefined)
      logger.warn(
        { bridge: options.name },
        `the former target of this bridge now belongs to ${successor.name}: queues are identified by bridge name, so the queued messages go to the new target of ${options.name}`,
      );
    const queue = await prepareQueue(options, deps);
    const unknown = filtersWithoutRoute(options.out, queue).join(', ');
    if (unknown !== '')
      logger.warn(
        { bridge: options.name },
        `an earlier version queued messages for ${unknown} without recording their routes: those that out does not match are sent under their local topic names. To map or exclude them, add a route to out`,
      );
    const filters = queue.retired.map(({ filter }) => filter).join(', ');
    if (filters !== '')
      logger.info({ bridge: options.name }, `a bridge first sends the messages queued for ${filters}`);
  };
  await Promise.all([
    ...all.map((options) => attempt(options.name, () => prepare(options))),
    ...removed.map((name) => attempt(name, () => closeQueue(name, deps))),
  ]);
  return failed;
}

function queueOptionsOf(name: string, { url, out, table, columns }: QueueSettings): QueueOptions {
  if (url.length === 0) return { name, out, isIdentified: true }; // the URL is a secret that this node lacks
  return { name, out, target: hash32(JSON.stringify([url, table, columns])), isIdentified: !url.every(isBrokerUrl) };
}

/** Starts the bridges, which connect in the background. Errors: those of checkBridge(). */
export function startBridges(all: Readonly<Record<string, BridgeSettings>>, deps: StartBridgesDeps): Bridge[] {
  for (const settings of Object.values(all)) checkBridge(settings);
  return Object.entries(all).map(([name, settings]) => startBridge(name, settings, deps));
}

/** Connects to the target without sending, and returns the findings. Errors: UNREACHED, REFUSED, INVALID_URL, … */
export async function connectOnce(
  name: string,
  settings: BridgeSettings,
  { clock, clusterId }: Pick<StartBridgesDeps, 'clock' | 'clusterId'>,
): Promise<string[]> {
  checkBridge(settings);
  if (!settings.url.every(isBrokerUrl)) return await checkTarget(createSink(settings, { reader: name, clock }));
  return await checkConnection(optionsOf(name, settings, clusterId), { clock, dial });
}

async function checkTarget(sink: Sink): Promise<string[]> {
  try {
    return (await sink.check?.()) ?? ['its settings are valid; this target has no connection check'];
  } finally {
    await sink.close();
  }
}

function optionsOf(name: string, settings: BridgeSettings, clusterId: string) {
  const { url: urls, username, password, ca, cert, key, max_age: maxAge } = settings;
  const preset: Preset = PRESETS[settings.preset];
  const alpn =
    settings.alpn ?? preset.alpn?.[cert === undefined && username !== undefined ? 'password' : 'certificate'];
  const clientId = settings.client_id ?? `${clusterId}-${name}`;
  const maximumQoS: 0 | 1 = settings.max_qos === 0 ? 0 : 1;
  const localStateTopic = settings.notify ? (settings.notify_topic ?? defaultStateTopic(clientId)) : undefined;
  return {
    name,
    urls,
    clientId,
    keepAliveSeconds: settings.keep_alive_seconds,
    protocolVersion: settings.protocol_version,
    localStateTopic,
    stateTopic: settings.notify_local_only ? undefined : localStateTopic,
    unforwardedTopic: settings.notify ? settings.notify_topic : undefined,
    maximumQoS,
    sendsRetained: settings.retain ?? true,
    username,
    password,
    tls: { ca, cert, key, alpn, serverName: settings.server_name },
    isCleanSession: settings.clean_session ?? false,
    out: TopicRoutes.of(settings.out),
    in: TopicRoutes.of(settings.in),
    clusterId,
    preset,
    pathId: settings.path ? clusterId : undefined,
    sendsPublishedAt: settings.published_at,
    maxAgeMs: maxAge === undefined ? undefined : milliseconds(maxAge as Duration), // validated by the schema
  };
}

/** How often the same warning is logged. */
const WARNING_INTERVAL_MS = 3_600_000;

function startBridge(name: string, settings: BridgeSettings, deps: StartBridgesDeps): Bridge {
  const { clock, prng, logger, broker, clusterId, isOwner } = deps;
  const { url: urls } = settings;
  const options = optionsOf(name, settings, clusterId);
  const { localStateTopic } = options;
  const diagnosis = new DisconnectDiagnosis(clock, { isStateRetained: options.sendsRetained });
  const retained: RetainedHistory = { record: undefined, attempts: new RetainedAttempts() };
  const sentValues: SentValues = new Map();
  const qos0 = new QoS0Budget();
  const allowance = new TransferAllowance();
  let history = { ...newHistory(), retained };
  const refused = new RateLimitedLog(clock, logger, { level: 'warn' });
  const onRejected = (topic: string, why: string) =>
    refused.log({ bridge: name, topic }, `a message was rejected: ${why}`);
  const stalled = new RateLimitedLog(clock, logger, { level: 'warn', linesMax: 3, windowMs: 600_000 });
  const onStalled = (why: string) => stalled.log({ bridge: name }, `a bridge cannot deliver some messages: ${why}`);
  const warnedMs = new Map<string, number>();
  const onWarning = (warning: string) => {
    for (const [earlier, atMs] of warnedMs) if (clock.now() - atMs >= WARNING_INTERVAL_MS) warnedMs.delete(earlier);
    if (warnedMs.has(warning)) return;
    warnedMs.set(warning, clock.now());
    logger.warn({ bridge: name }, `a bridge is connected, but ${warning}`);
  };
  const trust: OriginTrust = new OriginTrust(settings.trust_origin, options.out.filters, () =>
    logger.warn({ bridge: name }, `a bridge ${trust.hint}`),
  );
  const onDiscarded: OnDiscarded = (why, messages) =>
    broker.admin.bridges.onDiscarded?.(clientIdOf(name), why, messages);
  const deadLetterSpace = new DeadLetterSpace({ clock, streams: (filter) => broker.admin.streams.list(filter) });
  const startedAtMs = clock.wallTime();
  const rules = PayloadRules.of(settings);
  const newSink = deps.createSink ?? createSink;
  const resend = new DeadLetterResender(name, options.out, deps);
  let current: Queue | undefined;
  let window = 0;
  return new Bridge(name, {
    clock,
    logger,
    prng: prng.fork(name),
    isOwner: () => isOwner(name),
    resend,
    deadLetters: new DeadLetterTally(name, deps),
    excludes: (topicName) => options.out.lists(topicName) && options.out.find(topicName) === undefined,
    hold: () => history.hold,
    originHint: () => trust.hint,
    shortfall: () => ({
      waitingQos0Messages: urls.every(isBrokerUrl) ? qos0.waiting : undefined,
      droppedQos0Messages: qos0.dropped + (broker.admin.bridges.droppedFor?.(clientIdOf(name))?.messages ?? 0),
      skippedRetainedTopics: retained.attempts.skipped,
    }),
    onConnectionState:
      localStateTopic !== undefined && urls.every(isBrokerUrl)
        ? (state) => publishLocalState(localStateTopic, state, deps)
        : undefined,
    hasStreamChanged: () => hasStreamChanged(name, deps),
    isOutdated: async () =>
      resend.isRequested ||
      window !== minimumWindow(history, clock) ||
      (current !== undefined && (await isOutdated(name, current, deps))),
    open: async (bridge, signal) => {
      if (resend.isRequested) await resend.enqueue();
      const queue = await nextQueue(queueOptionsOf(name, settings), deps);
      // The history is indexed by packet id, which is valid only within one session.
      if (queue.name !== current?.name) history = { ...newHistory(), retained };
      current = queue;
      window = minimumWindow(history, clock);
      const reading = {
        ...options,
        trust,
        queue,
        out: routesOf(options.out, queue),
        wasRouted: wasRoutedBy(queue.replaced),
      };
      const isDraining = () => bridge.isDraining;
      const session = {
        clock,
        history,
        allowance,
        deadLetterSpace,
        onRejected,
        onDiscarded,
        resendsExpired: resend.includesExpired && queue.name === name,
        onStalled,
        broker,
        records: deps.records,
        stats: bridge.stats,
        isDraining,
        qos0,
        // What it remembers belongs to one connection. Otherwise a change that is sent again would equal itself.
        step: rules && new PayloadStep(rules, () => bridge.stats.changeResets++, reading.out.filters),
      };
      if (urls.every(isBrokerUrl))
        return await MqttSession.open(
          reading,
          { ...session, onWarning, diagnosis, sentValues, prng, dial: deps.dial ?? dial },
          signal,
        );
      const sink = newSink(settings, { reader: `${clusterId}-${queue.name}`, clock, startedAtMs });
      const onAnswer = (topic: string, unredacted: string) =>
        logger.debug({ bridge: name, topic }, `the target of a bridge answered: ${unredacted}`);
      return await SinkSession.open(reading, { ...session, sink, onAnswer }, signal);
    },
  });
}

const newHistory = (): RelayHistory => ({
  errors: new Map<number, number>(),
  poison: new PoisonDetector(),
  consecutiveRejections: 0,
});
