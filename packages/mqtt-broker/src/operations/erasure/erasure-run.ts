// The sequence of a run, which goes on by one part for each request:
//
//   1. If Sparkplug births may match, two passes find those that must be kept.
//   2. A round fixes the range of each shard, and all brokers settle their appends.
//   3. Each shard is read in parts. The matches of a part are recorded as discarded, and then erased.
//   4. All brokers forget their copies in memory.
//   5. Until then, a copy may have been stored again, as a dead letter for example. So further rounds read what was added
//      to such shards, until one finds no match.
//
// A dry run ends after the first step 3, and only counts.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { ERASE_BOUNDS_MAX } from '@robustmq/storage-adapter/internal';
import { CERTIFICATES } from '../../protocol/sparkplug-topics.js';
import type { KeyedRecord } from '../../storage/log/compacted-shard-cache.js';
import { offsetOfPublished } from '../../storage/log/delayed-publish-marker.js';
import { FENCE_RECORD } from '../../storage/log/fence-record.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import { type ErasureParticipantDeps, type RoundRequest, recordErased } from './erasure-participant.js';
import type { ErasurePart, ErasurePlan, ErasureStep } from './erasure-types.js';
import { DEAD_LETTERS, MessageSelector } from './message-selector.js';
import {
  birthsNeededAfter,
  birthsNeededBy,
  birthTopicOf,
  NeededBirths,
  type Occurrence,
  SPARKPLUG_FILTERS,
} from './needed-births.js';
import { findPlaces, type Place, type PlacesDeps } from './places.js';
import { checkBackups, checkStorage, inTime, Obstacle } from './preconditions.js';
import { encodeCursor, type RunState, type ShardProgress } from './run-state.js';
import { PAGE, type ScannedMessage, scanPart } from './shard-scan.js';

export interface ErasureRunDeps extends PlacesDeps, Pick<ErasureParticipantDeps, 'clock' | 'discards'> {
  readonly meta: Pick<MetaClient, 'get'>;
}

interface RunRequest {
  readonly plan: ErasurePlan;
  readonly dryRun: boolean;
  /** Resolves when the same brokers have taken all these steps. Errors: Obstacle. */
  readonly takeSteps: (steps: readonly ErasureStep[]) => Promise<unknown>;
}

/** Each further round needs a copy that was stored within the one before. */
const ROUNDS_MAX = 8;
const KEPT_TOPICS_MAX = 100;
const standIn = FENCE_RECORD.payload;

/** One part of a run. All methods reject with Obstacle, StorageError or MetaError. */
export class ErasureRun {
  readonly #request: RunRequest;
  readonly #deps: ErasureRunDeps;
  readonly #state: RunState;
  readonly #selector: MessageSelector;
  readonly #births: NeededBirths;
  /** By shard, in the order of their erasure. */
  #places = new Map<string, Place>();
  /** Those of them that may hold a match. The others are read only for Sparkplug data. */
  #selected: readonly Place[] = [];

  private constructor(request: RunRequest, state: RunState, deps: ErasureRunDeps) {
    this.#request = request;
    this.#state = state;
    this.#deps = deps;
    this.#selector = new MessageSelector(request.plan);
    this.#births = new NeededBirths(state.births);
  }

  /** The first part, which changes nothing. */
  static async begin(request: RunRequest, deps: ErasureRunDeps): Promise<ErasurePart> {
    const lastBackup = await checkBackups(deps.meta);
    const keptBirths = { count: 0, topics: [] };
    const run = new ErasureRun(
      request,
      { stage: 'dependents', round: 0, shards: [], births: [], keptBirths, dueMessages: 0, lastBackup },
      deps,
    );
    await run.#findPlaces();
    const unknown = request.plan.ends.find(({ shard }) => !run.#places.has(shard));
    if (unknown !== undefined)
      throw new Obstacle(`this broker does not have the shard ${unknown.shard}: the streams have changed`);
    await run.#addShards(run.#selected);
    if (run.#selector.mayMatchBirths) await run.#beginSurvey();
    else await run.#beginRound();
    return run.#outcome('more');
  }

  static async resume(request: RunRequest, state: RunState, deps: ErasureRunDeps): Promise<ErasurePart> {
    await checkBackups(deps.meta, state.lastBackup);
    const run = new ErasureRun(request, state, deps);
    await run.#findPlaces();
    const outcome = await run.#advance();
    if (outcome === 'done') await checkBackups(deps.meta, state.lastBackup);
    return run.#outcome(outcome);
  }

  async #findPlaces(): Promise<void> {
    const { filters, mayMatchBirths } = this.#selector;
    this.#selected = await findPlaces(filters, this.#deps);
    const all = mayMatchBirths ? await findPlaces([...filters, ...SPARKPLUG_FILTERS], this.#deps) : this.#selected;
    this.#places = new Map(all.map((place) => [place.shard, place]));
  }

  #placeOf({ shard }: ShardProgress): Place {
    const place = this.#places.get(shard);
    if (place === undefined)
      throw new Obstacle(`this broker does not have the shard ${shard}: the streams have changed`);
    return place;
  }

  #isSelected(shard: string): boolean {
    return this.#selected.some((place) => place.shard === shard);
  }

  /** Adds those that the run does not know yet. A shard of another backend is no obstacle while it is empty. */
  async #addShards(places: readonly Place[]): Promise<void> {
    const { shards } = this.#state;
    const unknown = places.filter((place) => !shards.some(({ shard }) => shard === place.shard));
    const ends = await Promise.all(unknown.map(({ shard }) => this.#endOf(shard)));
    const added = unknown
      .filter(({ shard }, i) => ends[i] !== 0 || this.#selector.endOf(shard) > 0)
      .map(({ shard }) => shard);
    const erasable = await checkStorage(
      this.#deps.storage,
      added.filter((shard) => this.#isSelected(shard)),
    );
    for (const shard of added) {
      const rewrittenBytes = erasable.find((one) => one.shard === shard)?.bytes ?? 0;
      shards.push({ shard, from: 0, to: 0, isOpen: false, hasMatch: false, messages: 0, rewrittenBytes });
    }
  }

  async #endOf(shard: string): Promise<number> {
    const { end } = await this.#deps.storage.describeShard(shard);
    if (end >= this.#selector.endOf(shard)) return end;
    throw new Obstacle(`the shard ${shard} is shorter than it was at the preview, as it is after a restore`);
  }

  async #advance(): Promise<'more' | 'done'> {
    const state = this.#state;
    if (state.stage === 'forget') return await this.#endRound();
    const open = state.shards.find(({ isOpen }) => isOpen);
    if (open !== undefined) await (state.stage === 'erase' ? this.#erasePart(open) : this.#surveyPart(open));
    if (state.shards.some(({ isOpen }) => isOpen)) return 'more';
    if (state.stage === 'dependents' && this.#births.topics.size > 0) {
      state.stage = 'births';
      for (const one of state.shards) Object.assign(one, { from: 0, isOpen: one.to > 0 });
    } else if (state.stage !== 'erase') await this.#beginRound();
    else if (this.#request.dryRun || (state.round > 1 && !state.shards.some(({ hasMatch }) => hasMatch))) return 'done';
    else state.stage = 'forget';
    return 'more';
  }

  // Step 1.

  /** Data that has arrived since the plan was made depends on births too, so the passes read to the present ends. */
  async #beginSurvey(): Promise<void> {
    await this.#addShards([...this.#places.values()]);
    for (const one of this.#state.shards) {
      const isRead = this.#placeOf(one).owner === undefined || this.#placeOf(one).kind === 'retained';
      one.to = isRead ? await this.#endOf(one.shard) : 0;
      one.isOpen = one.to > 0;
    }
  }

  async #surveyPart(progress: ShardProgress): Promise<void> {
    const shard = this.#state.shards.indexOf(progress);
    const selector = this.#selector;
    const { afterMs = 0, plannedAtMs } = this.#request.plan;
    const nextData = { timeMs: plannedAtMs, shard: this.#state.shards.length, offset: 0 };
    const addDependent = (topics: readonly string[], occurrence: Occurrence): void => {
      for (const topic of topics)
        if (selector.matchesTopic(CERTIFICATES + topic)) this.#births.addDependent(topic, occurrence);
    };
    const onPage = (messages: readonly ScannedMessage[]): undefined => {
      for (const { message, record } of messages) {
        const occurrence = { timeMs: message.publishedAtMs, shard, offset: record.offset };
        if (this.#state.stage === 'births') this.#births.addBirth(message.topicName, occurrence);
        // Earlier data depends on earlier births, which are not selected either.
        else if (message.publishedAtMs < afterMs) addDependent(birthsNeededAfter(message.topicName), nextData);
        else if (!selector.selects(message, selector.positionOf(progress.shard, record.offset)))
          addDependent(birthsNeededBy(message.topicName), occurrence);
      }
    };
    const filters = [...SPARKPLUG_FILTERS, DEAD_LETTERS];
    progress.from = await scanPart({ ...progress, place: this.#placeOf(progress), filters, onPage }, this.#deps);
    progress.isOpen = progress.from < progress.to;
  }

  // Step 2.

  async #beginRound(): Promise<void> {
    const state = this.#state;
    if (++state.round > ROUNDS_MAX) throw new Obstacle('copies of the messages keep arriving as dead letters');
    const isFirst = state.round === 1;
    state.stage = 'erase';
    await this.#addShards(this.#selected.filter(({ getsCopies }) => getsCopies));
    const begin = async (one: ShardProgress): Promise<void> => {
      const isSelected = this.#isSelected(one.shard);
      const { getsCopies } = this.#placeOf(one);
      if (isFirst) Object.assign(one, { from: 0, to: this.#selector.endOf(one.shard) });
      if (isSelected && getsCopies) one.to = await this.#endOf(one.shard);
      one.isOpen = isSelected && one.from < one.to;
      one.hasMatch = false;
    };
    await Promise.all(state.shards.map(begin));
    if (!this.#request.dryRun && state.shards.some(({ isOpen }) => isOpen)) await this.#takeSteps('settle');
  }

  async #takeSteps(...kinds: ErasureStep['kind'][]): Promise<void> {
    const logs = this.#state.shards.filter((one) => one.to > 0 && this.#placeOf(one).owner === undefined);
    const ends = logs.map(({ shard, to }) => ({ shard, end: to }));
    const request = JSON.stringify({
      plan: this.#request.plan,
      ends,
      births: [...this.#births.topics],
    } satisfies RoundRequest);
    await this.#request.takeSteps(kinds.map((kind) => ({ kind, request })));
  }

  // Step 3.

  async #erasePart(progress: ShardProgress): Promise<void> {
    const place = this.#placeOf(progress);
    await (place.owner === undefined ? this.#eraseFromLog(progress, place) : this.#removeByKey(progress, place));
    progress.isOpen = progress.from < progress.to;
  }

  async #eraseFromLog(progress: ShardProgress, place: Place): Promise<void> {
    const { storage } = this.#deps;
    const { plan, dryRun } = this.#request;
    const { shard, from } = progress;
    const fileEnds = dryRun ? undefined : (await checkStorage(storage, [shard]))[0]?.fileEnds;
    const bounds: number[] = [];
    let count = 0;
    const onPage = async (messages: readonly ScannedMessage[]) => {
      for (const { record } of this.#withoutNeededBirths(this.#matchesIn(place, messages))) {
        if (bounds.at(-1) === record.offset) bounds[bounds.length - 1] = record.offset + 1;
        else bounds.push(record.offset, record.offset + 1);
        count++;
      }
      return bounds.length + 2 * PAGE.maxRecords > ERASE_BOUNDS_MAX ? ('full' as const) : undefined;
    };
    const to = await scanPart({ ...progress, place, filters: this.#selector.filters, fileEnds, onPage }, this.#deps);
    if (!dryRun && count > 0) await recordErased([[place.queue, count]], plan, this.#deps);
    // Without a match too: the files may hold messages that were delivered and trimmed, which no read finds.
    if (!dryRun && (count > 0 || this.#state.round === 1))
      await storage.eraseRecords(shard, { bounds, from, to, standIn });
    progress.from = to;
    progress.messages += count;
    progress.hasMatch ||= count > 0;
  }

  /** The owner appends tombstones. The merge then drops every record that a later one replaces, whether or not it matches. */
  async #removeByKey(progress: ShardProgress, place: Place): Promise<void> {
    const { storage, clock } = this.#deps;
    const { plan, dryRun } = this.#request;
    const { shard, owner } = place;
    assert(owner !== undefined, 'a compacted shard must have an owner');
    const currentOf = (records: readonly KeyedRecord[]) =>
      inTime(clock, `reading the shard ${shard}`, owner.currentOf(records));
    const onPage = async (messages: readonly ScannedMessage[]): Promise<undefined> => {
      const matches = this.#matchesIn(place, messages);
      if (matches.length === 0) return;
      progress.hasMatch = true;
      const current = new Set((await currentOf(matches.map(keyedRecordOf))).map(({ offset }) => offset));
      const erased = this.#withoutNeededBirths(matches.filter(({ record }) => current.has(record.offset)));
      progress.messages += erased.length;
      if (!dryRun && erased.length > 0) {
        await recordErased([[place.queue, erased.length]], plan, this.#deps);
        await inTime(clock, `writing to the shard ${shard}`, owner.removeRecords(erased.map(keyedRecordOf)));
      }
      if (place.kind === 'delayed') this.#countDue(matches);
    };
    progress.from = await scanPart({ ...progress, place, filters: this.#selector.filters, onPage }, this.#deps);
    if (dryRun || progress.from < progress.to || !(progress.hasMatch || this.#state.round === 1)) return;
    await currentOf([]); // a match that has been replaced only in memory would survive the merge
    await checkStorage(storage, [shard]);
    await storage.eraseRecords(shard, { bounds: [], from: 0, to: await this.#endOf(shard), standIn });
  }

  /** Follows their removal, because a message that was due before that may have been published nevertheless. */
  #countDue(delayed: readonly ScannedMessage[]): void {
    const nowMs = this.#deps.clock.wallTime();
    for (const { record } of delayed) {
      const message = new StoredMessage(record.payload);
      const isDue = message.publishedAtMs >= this.#request.plan.beforeMs && message.publishedAtMs <= nowMs;
      if (isDue && offsetOfPublished(message) === undefined) this.#state.dueMessages++;
    }
  }

  /** A group stores its backlog from memory at any time, so a later record there may be an earlier message. */
  #matchesIn({ shard, kind }: Place, messages: readonly ScannedMessage[]): ScannedMessage[] {
    const selector = this.#selector;
    return messages.filter(({ message, record }) => {
      const position = selector.positionOf(shard, record.offset);
      return selector.selects(message, position === 'above' && kind === 'groupBacklogs' ? 'unknown' : position);
    });
  }

  /** Counts and names the births that it leaves out. */
  #withoutNeededBirths(matches: readonly ScannedMessage[]): ScannedMessage[] {
    const { keptBirths } = this.#state;
    return matches.filter(({ message }) => {
      if (!this.#births.has(message)) return true;
      const topic = birthTopicOf(message.topicName);
      keptBirths.count++;
      if (keptBirths.topics.length < KEPT_TOPICS_MAX && !keptBirths.topics.includes(topic))
        keptBirths.topics.push(topic);
      return false;
    });
  }

  // Steps 4 and 5.

  async #endRound(): Promise<'more' | 'done'> {
    if (this.#request.dryRun) return 'done';
    await this.#takeSteps('forget', 'forget');
    await this.#beginRound();
    return this.#state.shards.some(({ isOpen }) => isOpen) ? 'more' : 'done';
  }

  #outcome(outcome: 'more' | 'done'): ErasurePart {
    const state = this.#state;
    state.births = [...this.#births.topics];
    const cursor = outcome === 'done' ? undefined : encodeCursor(state);
    if (outcome === 'more' && cursor === undefined)
      throw new Obstacle(
        `the filter matches the births of over ${state.births.length - 1} Sparkplug edge nodes and devices that have other data. Erase one group at a time`,
      );
    const places = this.#selected.flatMap(({ shard, kind, name }) => {
      const { messages = 0, rewrittenBytes = 0 } = state.shards.find((one) => one.shard === shard) ?? {};
      const isListed = kind !== 'groupBacklogs' || messages + rewrittenBytes > 0;
      return isListed ? { kind, name, messages, rewrittenBytes } : [];
    });
    return {
      cursor,
      report: { places, keptBirths: state.keptBirths, dueMessages: state.dueMessages },
      progress: cursor === undefined ? 1 : progressOf(state),
    };
  }
}

const keyedRecordOf = ({ record }: ScannedMessage): KeyedRecord => ({ ...record, key: record.key ?? '' });

/** Weighs the shards by their size. Nearly all the work is in the first round. */
function progressOf({ stage, round, shards }: RunState): number {
  if (round === 0) return 0;
  let total = 1;
  let done = 0;
  for (const { from, to, isOpen, rewrittenBytes } of shards) {
    total += 1 + rewrittenBytes;
    done += (1 + rewrittenBytes) * (isOpen && stage === 'erase' && round === 1 ? from / to : 1);
  }
  return done / total;
}
