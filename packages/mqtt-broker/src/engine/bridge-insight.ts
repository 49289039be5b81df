// What the bridges of this broker need to know about their sessions, and MQTT does not tell a client.

import { at } from '@robustmq/stdx/at';
import type { SharedPortions } from '@robustmq/stdx/portioned-loop';
import { StorageError } from '@robustmq/storage-adapter';
import { isBridge } from '../access/bridge-names.js';
import type { StreamShards } from '../log/stream-shards.js';
import type { BridgeSessions, BridgeSubscription } from '../protocol/bridge-sessions.js';
import type { HeldSubscription, Session } from '../session/session.js';
import type { ReplaySubscriptions } from '../streams/replay-subscriptions.js';

export interface BridgeInsightDeps {
  readonly sessions: { get(clientId: string): Session | undefined; values(): Iterable<Session> };
  readonly replays: ReplaySubscriptions;
  readonly streams: StreamShards;
  readonly knownEndOf: (shard: number) => number;
}

export class BridgeInsight implements BridgeSessions {
  readonly #deps: BridgeInsightDeps;
  readonly #portions: SharedPortions;

  constructor(deps: BridgeInsightDeps, portions: SharedPortions) {
    this.#deps = deps;
    this.#portions = portions;
  }

  /** The client ids of all sessions of bridges on this broker, configured or not. */
  async clientIds(): Promise<string[]> {
    const found: string[] = [];
    await this.#portions.visit(this.#deps.sessions.values(), ({ clientId }) => {
      if (isBridge(clientId)) found.push(clientId);
    });
    return found;
  }

  shardOf(filter: string): number | undefined {
    return this.#deps.streams.covering(filter)?.shard;
  }

  async subscriptionsOf(clientId: string): Promise<BridgeSubscription[] | undefined> {
    const session = this.#deps.sessions.get(clientId);
    return session && (await Promise.all(Array.from(session.subscriptions.values(), (one) => this.#of(session, one))));
  }

  /** An upper bound of the messages that are queued for the session or in flight. Errors: StorageError. */
  async queuedFor(clientId: string): Promise<number> {
    const { waiting, inflight = 0 } = this.#deps.sessions.get(clientId)?.delivery ?? {};
    const all = (await this.subscriptionsOf(clientId)) ?? [];
    const replayed = all.reduce((sum, { replay }) => sum + (replay ? Math.max(0, replay.end - replay.cursor) : 0), 0);
    const hasPlain = all.some(({ replay, state }) => replay === undefined && state !== 'drained');
    return replayed + (hasPlain ? (waiting?.messages ?? 0) + inflight : 0);
  }

  async #of(session: Session, { record, target: { filter } }: HeldSubscription): Promise<BridgeSubscription> {
    const { topicFilter, qos } = record;
    const replay = this.#deps.replays.of(session, topicFilter);
    if (replay === undefined) {
      const retired = session.isEarlierQueued(record) ? 'draining' : 'drained';
      return { topicFilter, filter, state: qos > 0 ? 'active' : retired, replay: undefined };
    }
    await replay.positioned?.catch(() => replay.findPosition?.());
    if (replay.position === undefined) throw new StorageError('UNAVAILABLE', 'the cursor of a replay is not known');
    const { shard, until } = replay;
    const [cursor, end] = [at(replay.cursors(), shard), until ?? this.#deps.knownEndOf(shard)];
    const retired = cursor < end ? 'draining' : 'drained';
    const state = until === undefined ? 'active' : retired;
    return { topicFilter, filter, state, replay: { shard, cursor, end, isPinned: record.shard !== undefined } };
  }
}
