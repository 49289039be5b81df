// One broker's part in the steps that all brokers take.
//
//   check    Dates the messages in memory that have no time yet, so that later ones can be told from them. Reports the clock.
//   settle   Learns the outcomes of its appends, which it would otherwise search for by their content, and dispatches the
//            log up to the ends, so that no page with a match is still waiting.
//   forget   Drops the cached pages, and erases the copies in memory. A peer's frame may bring another copy, so a run
//            takes this step twice.

import { at } from '@robustmq/stdx/at';
import { nextTurn } from '@robustmq/stdx/pause';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { LiveTopicCounters } from '../../diagnostics/live-topic-counters.js';
import type { PacketTraces } from '../../diagnostics/packet-traces.js';
import type { LogEndCatchUp } from '../../engine/session-lifecycle/migration/log-end-catch-up.js';
import { check } from '../../protocol/errors.js';
import { isErased } from '../../protocol/message.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { DelayedStore } from '../../publishing/delayed/delayed-store.js';
import type { PublishPath } from '../../publishing/publish/publish-path.js';
import type { RetainedStore } from '../../publishing/retained/store/retained-store.js';
import { list, object, text, wholeNumber } from '../../sessions/state/json-field-validators.js';
import type { GroupCoordinator } from '../../share-groups/coordinator/group-coordinator.js';
import type { DeadLetterStore } from '../../share-groups/dead-letters/dead-letter-store.js';
import type { QueueDeadLetters } from '../../share-groups/dead-letters/queue-dead-letters.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import type { DiscardRecorder } from '../../storage/losses/discard-recorder.js';
import { recallFromBridges } from './bridge-copies.js';
import type { ErasurePlan, ErasureStep } from './erasure-types.js';
import { type MemoryCopiesDeps, visitCopies } from './memory-copies.js';
import { MessageSelector, type SelectedMessage } from './message-selector.js';
import { NeededBirths } from './needed-births.js';
import { inTime, Obstacle } from './preconditions.js';
import { checkPlan, decodeBirths, decodeJson, type RunState } from './run-state.js';

export interface ErasureParticipantDeps extends MemoryCopiesDeps {
  readonly cluster: Pick<ClusterFacade, 'epoch'>;
  readonly shards: Pick<MessageShards, 'ids'>;
  readonly reader: CachedPageReader;
  readonly publishPath: Pick<PublishPath, 'log'>;
  readonly catchUp: LogEndCatchUp;
  readonly retained: RetainedStore;
  readonly delayedStore: DelayedStore;
  readonly deadLetters: DeadLetterStore;
  readonly queueLetters: QueueDeadLetters;
  readonly groupCoordinator: GroupCoordinator;
  readonly liveTopics: LiveTopicCounters;
  readonly traces: PacketTraces;
  readonly discards: DiscardRecorder;
}

/** The request of `settle` and `forget`. */
export interface RoundRequest {
  readonly plan: ErasurePlan;
  /** How far the round erases each message shard. */
  readonly ends: ErasurePlan['ends'];
  readonly births: RunState['births'];
}

export interface StepResponse {
  readonly epoch: number;
  readonly nowMs: number;
}

/** Errors: INVALID_ARGUMENT. */
export const decodeResponse = (response: string): StepResponse =>
  decodeJson('response', response, (fields) => ({
    epoch: wholeNumber(fields['epoch'], 'epoch'),
    nowMs: wholeNumber(fields['nowMs'], 'nowMs'),
  }));

const decodeRequest = (request: string): RoundRequest =>
  decodeJson('request', request, (fields) => ({
    plan: checkPlan(fields['plan'] as ErasurePlan), // checked by the call
    ends: list(fields['ends'], 'ends').map((one) => {
      const { shard, end } = object(one, 'an end');
      return { shard: text(shard, 'shard'), end: wholeNumber(end, 'end') };
    }),
    births: decodeBirths(fields['births']),
  }));

/**
 * Resolves when discards of erased messages are stored. The counts are upper bounds, because a match may have been
 * delivered, and a repeated run counts it again. Errors: Obstacle.
 */
export async function recordErased(
  counts: Iterable<readonly [queue: string, messages: number]>,
  { topicFilter }: ErasurePlan,
  { discards, clock }: Pick<ErasureParticipantDeps, 'discards' | 'clock'>,
): Promise<void> {
  const details = `an operator erased messages that match ${shortText(topicFilter)}`;
  for (const [queue, messages] of counts)
    discards.record({ queue, messages, cause: 'operator', details, isExact: false, isOngoing: true });
  await inTime(clock, 'recording the discards', discards.flush());
  if (discards.isClosed) throw new Obstacle('the broker is closing');
}

export class ErasureParticipant {
  readonly #deps: ErasureParticipantDeps;

  constructor(deps: ErasureParticipantDeps) {
    this.#deps = deps;
  }

  /** Errors: INVALID_ARGUMENT, Obstacle, MqttError, StorageError. */
  async take(step: ErasureStep): Promise<string> {
    const { clock, cluster } = this.#deps;
    const kind = check.oneOf('kind', check.object('step', step).kind, ['check', 'settle', 'forget'] as const);
    if (kind === 'check') await this.#dateCopies();
    else if (kind === 'settle') await inTime(clock, 'settling the appends', this.#settle(decodeRequest(step.request)));
    else await inTime(clock, 'erasing the copies in memory', this.#forget(decodeRequest(step.request)));
    return JSON.stringify({ epoch: cluster.epoch, nowMs: Math.floor(clock.wallTime()) } satisfies StepResponse);
  }

  /** A message that has never had to wait has no time, which saves a reading of the clock. */
  #dateCopies(): Promise<void> {
    const onHeld = ({ message }: { readonly message: OutgoingMessage }): void => {
      if (message.publishedAtMs === 0) message.stamp(this.#deps.clock.wallTime());
    };
    return visitCopies({ onHeld, dropsQueued: () => false }, this.#deps);
  }

  async #settle(request: RoundRequest): Promise<void> {
    const { publishPath, catchUp } = this.#deps;
    const ends = this.#endsOf(request);
    await Promise.all(ends.map((end, shard) => end > 0 && publishPath.log.settled(shard)));
    await catchUp.to(ends).catch(() => {
      throw new Obstacle('the broker is lagging behind the message log');
    });
  }

  #endsOf({ ends }: RoundRequest): number[] {
    const ids: readonly string[] = this.#deps.shards.ids;
    if (ends.some(({ shard }) => !ids.includes(shard)))
      throw new Obstacle('the streams are changing. Wait until that is complete');
    const byId = new Map(ends.map(({ shard, end }) => [shard, end]));
    return ids.map((id) => byId.get(id) ?? 0);
  }

  async #forget(request: RoundRequest): Promise<void> {
    const { clock, reader, retained, delayedStore, deadLetters, queueLetters, groupCoordinator } = this.#deps;
    // The responses of the peers also follow the messages that they have sent to this broker so far.
    if ((await retained.catchUp()) !== 'all') throw new Obstacle('the broker cannot reach all its peers');
    await delayedStore.catchUp();
    reader.forgetErased(this.#endsOf(request));
    await nextTurn(clock); // the pages that have just been read reach their readers
    const selector = new MessageSelector(request.plan);
    const counts = await this.#eraseCopies(selector, new NeededBirths(request.births));
    await recallFromBridges(this.#deps);
    this.#forgetDiagnostics(selector, request.plan);
    // What these writes store is erased in the next round. refresh() waits for an import of dead letters.
    await Promise.all([deadLetters.settled(), groupCoordinator.savesSettled(), queueLetters.refresh()]);
    await recordErased(counts, request.plan, this.#deps);
  }

  /** Returns, by queue, the number of erased messages that the discard record of no shard is known to cover. */
  async #eraseCopies(selector: MessageSelector, births: NeededBirths): Promise<Map<string, number>> {
    const { shards, shareDispatcher } = this.#deps;
    const counts = new Map<string, number>();
    const count = (queue: string): void => void counts.set(queue, 1 + (counts.get(queue) ?? 0));
    const isSelected = (message: SelectedMessage, place?: StoredAt): boolean => {
      if (place === undefined && message.publishedAtMs === 0) return false; // it has arrived since the plan was made
      const position = place ? selector.positionOf(at(shards.ids, place.shard), place.offset) : 'unknown';
      return selector.selects(message, position) && !births.has(message);
    };
    await visitCopies(
      {
        onHeld: ({ message, at: place }, queue) => {
          if (isErased(message) || !isSelected(message, place)) return;
          message.erase();
          if (place === undefined && message.qos > 0) count(queue);
        },
        dropsQueued: (message, queue) => {
          const isDropped = isErased(message) || isSelected(message);
          if (isDropped) count(queue);
          return isDropped;
        },
      },
      this.#deps,
    );
    for (const { queue } of shareDispatcher.allBacklogs()) queue.dropErased(isSelected);
    return counts;
  }

  /** A trace also records deliveries, which may be much later than the acceptance of their messages. */
  #forgetDiagnostics(selector: MessageSelector, { afterMs = 0 }: ErasurePlan): void {
    const { liveTopics, traces } = this.#deps;
    liveTopics.forget((topicName, publishedAtMs) => selector.selects({ topicName, publishedAtMs }, 'unknown'));
    traces.forgetPayloads(
      (topic, atMs) => atMs >= afterMs && selector.matchesTopic(topic.replace(/^\$delayed\/\d+\//, '')),
    );
  }
}
