// Selects the sessions and subscriptions of an import source that fit the broker's limits.

import { DEFAULT_REQUEST_LIMITS } from '@robustmq/meta-raft/internal';
import { bridgeClientId, isBridge } from '../../access/bridge-client-id.js';
import type { ResolvedEngineOptions } from '../../engine/contract/engine-options.js';
import { parseTopicFilter, topicMatches } from '../../protocol/topic-filter.js';
import { sessionsPrefix } from '../../storage/metadata/session-keys.js';
import type { Findings } from './findings.js';
import type { ImportSource, SourceDelivery, SourceSession, SourceSubscription } from './import-source.js';
import { queueOf, type SessionQueue } from './session-queue.js';
import type { SourceMessages } from './source-messages.js';

export interface SelectedSession extends SessionQueue {
  readonly clientId: string;
  /** The remaining lifetime, counted from the import. */
  readonly expirySeconds: number;
  readonly isShortened: boolean;
  readonly subscriptions: readonly SourceSubscription[];
}

export interface SelectionDeps {
  readonly source: ImportSource;
  readonly messages: SourceMessages;
  readonly engine: ResolvedEngineOptions;
  /** By client id of a source bridge, the bridge that takes over its queue. */
  readonly bridges: ReadonlyMap<string, string>;
  readonly nowMs: number;
}

const NEVER = 0xffff_ffff;

/** Yields the same sessions on every call. */
export function* selectSessions(deps: SelectionDeps, skipped?: Findings): Generator<SelectedSession> {
  const { source, messages, engine, bridges, nowMs } = deps;
  let sessionsLeft = engine.sessionsMax;
  let subscriptionsLeft = engine.subscriptionsNodeMax || Number.POSITIVE_INFINITY;
  for (const session of source.sessions()) {
    const { clientId, deliveries } = session;
    const problem = sessionsLeft > 0 ? findProblem(session, deps) : 'over the limit (mqtt.limits.max_sessions)';
    if (problem !== undefined) {
      skipped?.add('session', problem, clientId);
      for (const _ of deliveries) skipped?.add('queued message', 'the session is skipped', clientId);
      continue;
    }
    sessionsLeft--;
    const onSkipped = (why: string) => skipped?.add('queued message', why, clientId);
    const bridge = bridges.get(clientId);
    if (bridge !== undefined) {
      // No subscriptions are imported, because the bridge creates its own.
      const queue = queueOf([...deliveries.flatMap(forBridge), ...unreleasedFor(session, deps)], {
        messages,
        onSkipped,
      });
      yield { clientId: bridgeClientId(bridge), expirySeconds: NEVER, isShortened: false, subscriptions: [], ...queue };
      continue;
    }
    const subscriptions = selectSubscriptions(session, { engine, subscriptionsLeft }, skipped);
    subscriptionsLeft -= subscriptions.length;
    const wanted = Math.min(Math.ceil((session.expiresAtMs - nowMs) / 1000), NEVER);
    const expirySeconds = Math.min(wanted, engine.sessionExpirySecondsMax);
    const queue = queueOf(deliveries, { messages, onSkipped });
    yield { clientId, expirySeconds, isShortened: expirySeconds < wanted, subscriptions, ...queue };
  }
}

function findProblem({ clientId, expiresAtMs }: SourceSession, deps: SelectionDeps): string | undefined {
  const { engine, bridges, nowMs } = deps;
  if (bridges.has(clientId)) return undefined;
  if (expiresAtMs <= nowMs) return 'expired';
  if (engine.sessionExpirySecondsMax === 0) return 'mqtt.limits.session_expiry_max is 0';
  if (clientId === '' || clientId.includes('\0') || !clientId.isWellFormed()) return 'the client id is not valid UTF-8';
  if (isBridge(clientId)) return 'the client id is reserved for bridges';
  const bytesMax = DEFAULT_REQUEST_LIMITS.keyBytesMax - sessionsPrefix(engine.tenant).length;
  return Buffer.byteLength(clientId) > bytesMax ? `the client id is longer than ${bytesMax} bytes` : undefined;
}

/**
 * Converts a delivery for a bridge, which forwards at QoS 1 and allocates its own packet ids. A `released` message is
 * omitted, because the remote broker has already received it.
 */
function forBridge(delivery: SourceDelivery): SourceDelivery[] {
  if (delivery.stage === 'inbound') return [delivery];
  return delivery.stage === 'released' ? [] : [{ ...delivery, stage: 'queued', qos: 1, identifier: undefined }];
}

/**
 * Returns the unreleased QoS 2 messages of other clients that a bridge would forward. They must be added to the
 * bridge's queue, because the import publishes them before the bridge has subscribed.
 */
function unreleasedFor(bridge: SourceSession, deps: SelectionDeps): SourceDelivery[] {
  const found: (SourceDelivery & { readonly message: number })[] = [];
  for (const session of deps.source.sessions()) {
    if (session.clientId === bridge.clientId || findProblem(session, deps) !== undefined) continue;
    for (const { stage, message } of session.deliveries) {
      if (stage !== 'inbound' || message === undefined || deps.messages.problem(message) !== undefined) continue;
      const { topicName, retain } = deps.source.message(message);
      if (bridge.subscriptions.some(({ topicFilter }) => topicMatches(topicFilter, topicName)))
        found.push({ message, stage: 'queued', packetId: 0, qos: 1, retain, identifier: undefined });
    }
  }
  return found.sort((one, other) => one.message - other.message);
}

function selectSubscriptions(
  { subscriptions }: SourceSession,
  { engine, subscriptionsLeft }: { readonly engine: ResolvedEngineOptions; readonly subscriptionsLeft: number },
  skipped: Findings | undefined,
): SourceSubscription[] {
  const selected = new Map<string, SourceSubscription>();
  const findProblem = (topicFilter: string) => {
    if (!topicFilter.isWellFormed()) return 'the filter is not valid UTF-8';
    const target = parseTopicFilter(topicFilter, { bytesMax: engine.topicBytesMax, levelsMax: engine.topicLevelsMax });
    if (target.kind === 'invalid') return target.why;
    if (target.kind !== 'plain') return 'the prefix has a special meaning here; the client must subscribe again';
    if (selected.size >= engine.subscriptionsMax) return 'over the limit (mqtt.limits.max_subscriptions)';
    return selected.size >= subscriptionsLeft ? 'over the limit (mqtt.limits.max_node_subscriptions)' : undefined;
  };
  for (const subscription of subscriptions) {
    const problem = findProblem(subscription.topicFilter);
    if (problem === undefined) selected.set(subscription.topicFilter, subscription);
    else skipped?.add('subscription', problem, subscription.topicFilter);
  }
  return [...selected.values()];
}
