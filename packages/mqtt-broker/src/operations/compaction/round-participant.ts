// One broker's part in a compaction round: it reports the records that its sessions and share groups need.
//
// Invariants:
//   - `begin` fixes the horizon. A reader that is created later starts at or above it.
//   - Groups are examined in `begin`, and sessions in `collect`, which follows the `begin` of all brokers. A QoS 2
//     message that passes from a group to a session is therefore seen at least once.
//   - A session that leaves after `begin` is reported as it left, because its new broker may already have responded.
//   - A broker takes part only if the leader asks every broker that it knows, and no session awaits adoption.

import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { SessionRegistry } from '../../engine/session-lifecycle/session-registry.js';
import type { ShareBacklog } from '../../share-groups/dispatch/share-backlog.js';
import { addPins, LiveSet, type LiveSets, type Pin } from './live-set.js';
import { groupPins, sessionPins } from './reader-pins.js';
import type { RoundRequest, RoundResponse } from './round-frames.js';

interface RoundParticipantDeps {
  readonly clock: Clock;
  readonly cluster: Pick<ClusterFacade, 'listed' | 'isSettled' | 'firstListed'>;
  readonly registry: SessionRegistry;
  readonly backlogs: () => Iterable<ShareBacklog>;
  /** By shard, the offset below which all records are dispatched, and this broker's appends have a known outcome. */
  readonly horizons: () => readonly number[];
  /** By shard, the end of the last index checkpoint, which is validated by the record before it. */
  readonly checkpointEnds: () => readonly number[];
  /** Resolves when the messages of the queues that have ended are counted, which reads them. */
  readonly discardsCounted: () => Promise<void>;
  readonly isEnabled: () => boolean;
}

interface Round {
  readonly leader: number;
  readonly number: number;
  readonly sets: LiveSets;
  readonly expiresAtMs: number;
  unsent?: Iterator<Pin>;
}

const RESPONSE_BYTES = 256 * 1024;
/** The approximate size of an encoded pin, without its filter. */
const PIN_BYTES = 32;
/** A round whose leader has not collected it by then is dropped. */
const ROUND_MS_MAX = 300_000;

export class RoundParticipant {
  readonly #deps: RoundParticipantDeps;
  #round: Round | undefined;
  #isClosed = false;

  constructor(deps: RoundParticipantDeps) {
    this.#deps = deps;
    deps.registry.onRemoving = (session) => {
      if (this.#round && !this.#round.unsent) addPins(this.#round.sets, sessionPins(session, this.#round.sets));
    };
  }

  /** `begin` takes effect synchronously. */
  async handle(request: RoundRequest, leader: number): Promise<RoundResponse> {
    const refused = { step: 'refused', round: request.round, pins: [] } as const;
    if (request.step === 'begin') {
      if (leader !== this.#deps.cluster.firstListed || !this.isReady(request.brokers)) return refused;
      const expiresAtMs = this.#deps.clock.now() + ROUND_MS_MAX;
      this.#round = { leader, number: request.round, sets: this.#begin(request.shards), expiresAtMs };
      return { ...refused, step: 'done' };
    }
    const round = this.#round;
    if (round?.leader !== leader || round.number !== request.round) return refused;
    round.unsent ??= await this.#collect(round.sets);
    if (this.#round !== round || !this.#deps.isEnabled()) return refused;
    const pins: Pin[] = [];
    for (let bytes = 0; bytes < RESPONSE_BYTES; ) {
      const next = round.unsent.next();
      if (next.done) {
        this.#round = undefined;
        return { step: 'done', round: round.number, pins };
      }
      pins.push(next.value);
      bytes += PIN_BYTES + (next.value[3]?.length ?? 0);
    }
    return { step: 'more', round: round.number, pins };
  }

  /** Returns whether the brokers with these epochs hold all sessions, as far as this one knows. */
  isReady(brokers: readonly number[]): boolean {
    const { cluster, isEnabled } = this.#deps;
    const areAsked = cluster.listed.every(({ epoch, state }) => state !== 'joining' && brokers.includes(epoch));
    return !this.#isClosed && isEnabled() && cluster.isSettled && areAsked && cluster.listed.length === brokers.length;
  }

  dropExpired(): void {
    if (this.#round && this.#deps.clock.now() > this.#round.expiresAtMs) this.#round = undefined;
  }

  close(): void {
    this.#isClosed = true;
    this.#round = undefined;
  }

  #begin(shards: readonly number[]): LiveSets {
    const horizons = this.#deps.horizons();
    const sets = new Map(shards.map((shard) => [shard, new LiveSet(horizons[shard] ?? 0)]));
    const open = new Map([...sets].filter(([shard]) => shard < horizons.length));
    for (const backlog of this.#deps.backlogs()) addPins(sets, groupPins(backlog, open));
    return sets;
  }

  async #collect(sets: LiveSets): Promise<Iterator<Pin>> {
    const { clock, registry, checkpointEnds, discardsCounted } = this.#deps;
    await forEachTimeSliced(clock, [...registry.values()], (session) => {
      if (session.phase !== 'ended') addPins(sets, sessionPins(session, sets));
    });
    for (const [shard, end] of checkpointEnds().entries()) if (end > 0) addPins(sets, [[shard, 'at', end - 1]]);
    await discardsCounted();
    return allPins(sets);
  }
}

function* allPins(sets: LiveSets): Generator<Pin> {
  for (const [shard, set] of sets) yield* set.pins(shard);
}
