// Dispatches the shards that the group coordinator has delegated to this broker (shard-delegation.ts), and reports
// their progress. A delegation ends with its coordinator, whose successor resumes from the committed cursors.

import type { Clock } from '@robustmq/stdx/clock';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import { FrameType } from '../../cluster/inter-broker-wire-format.js';
import type { PeerConnection } from '../../cluster/peer-connection.js';
import { takesOver } from '../../sessions/delivery/share-group-member.js';
import type { SessionIndex } from '../../sessions/state/subscription-index-types.js';
import { type DelegationFrame, encodeDelegation, type ReturnedJob } from '../dispatch/delegation-frames.js';
import type { ShareBacklog } from '../dispatch/share-backlog.js';
import type { ShareDispatcher } from '../dispatch/share-dispatcher.js';

export interface DelegatedShardsDeps {
  readonly clock: Clock;
  readonly cluster: Pick<ClusterFacade, 'firstListed'>;
  readonly index: Pick<SessionIndex, 'groupOf'>;
  readonly shareDispatcher: ShareDispatcher;
  readonly shards: { readonly current: readonly number[] };
  /** Returns the offset up to which this broker has dispatched, by message shard. */
  readonly ends: () => readonly number[];
}

interface Delegation {
  readonly id: number;
  readonly coordinator: PeerConnection;
  readonly backlog: ShareBacklog;
  readonly shard: number;
  /** For a declared queue, the jobs that the next report returns. They stay assigned until then. */
  readonly returned: ReturnedJob[] | undefined;
  reported: { readonly atMs: number; readonly changes: number; readonly end: number };
}

/** How long a broker waits for acknowledgements before a shard moves. */
export const DRAIN_MS = 1_000;
/** The minimum interval between reports. An idle group reports too, because its cursor holds back trimming. */
const REPORT_MS = { active: 200, idle: 5_000 };

export class DelegatedShards {
  readonly #deps: DelegatedShardsDeps;
  readonly #held = new Map<number, Delegation>();
  /** The number of delegations of each shard. */
  readonly #counts: number[] = [];
  #isClosed = false;

  constructor(deps: DelegatedShardsDeps) {
    this.#deps = deps;
  }

  has(shard: number): boolean {
    return (this.#counts[shard] ?? 0) > 0;
  }

  onFrame(frame: DelegationFrame, coordinator: PeerConnection): void {
    const { clock, cluster, index, shareDispatcher, shards } = this.#deps;
    const { id } = frame;
    if (frame.is !== 'delegate') {
      const held = this.#held.get(id);
      if (held?.coordinator !== coordinator) return;
      const untilMs = clock.now() + DRAIN_MS;
      held.backlog.suspend(held.shard, { kind: 'draining', untilMs, isForced: frame.is === 'revoke' });
      this.#checkOne(held);
      return;
    }
    const { shard, progress } = frame;
    const group = index.groupOf(frame);
    const isReady = !this.#isClosed && coordinator.epoch === cluster.firstListed && shards.current.includes(shard);
    if (group === undefined || !isReady || shareDispatcher.find(frame)?.isDelegatedHere(shard)) {
      coordinator.send(FrameType.delegation, encodeDelegation({ is: 'release', id, progress }));
      return;
    }
    const backlog = shareDispatcher.backlogOf(group);
    backlog.acceptDelegation(shard, progress);
    const reported = { atMs: clock.now(), changes: -1, end: progress.end };
    const held = { id, coordinator, backlog, shard, reported, returned: frame.isQueue && [] };
    this.#held.set(id, held);
    this.#counts[shard] = (this.#counts[shard] ?? 0) + 1;
    if (frame.isQueue) backlog.returnJob ??= (shard, job) => this.#returnJob(backlog, shard, job);
    if (mustGoBack(held)) this.#release(held);
    else shareDispatcher.resume(backlog, shard);
  }

  #returnJob(backlog: ShareBacklog, shard: number, job: ReturnedJob): boolean {
    const held = [...this.#held.values()].find((one) => one.backlog === backlog && one.shard === shard);
    if (held === undefined)
      backlog.settle({ shard, offset: job.offset }); // the last report has left it open
    else if (held.returned === undefined) return false;
    else if (held.returned.push(job) === 1)
      this.#deps.clock.setImmediate(() => {
        if (held.returned?.length) this.#report(held, 'progress');
      });
    return true;
  }

  /** Sends the reports that are due. Returns whether a shard is about to move. */
  check(): boolean {
    for (const held of this.#held.values()) this.#checkOne(held);
    return [...this.#held.values()].some(({ backlog, shard }) => backlog.stateOf(shard).kind === 'draining');
  }

  onBrokersChanged(): void {
    const { firstListed } = this.#deps.cluster;
    for (const held of this.#held.values()) if (held.coordinator.epoch !== firstListed) this.#release(held);
  }

  releaseAll(backlog: ShareBacklog): void {
    for (const held of this.#held.values()) if (held.backlog === backlog) this.#release(held);
  }

  /** Waits for the confirmations, because the coordinator ignores a broker that has left the list. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#held.values()].map((held) => new Promise<void>((done) => this.#release(held, done))));
  }

  #checkOne(held: Delegation): void {
    const { clock, shareDispatcher, shards, ends } = this.#deps;
    const { backlog, shard, reported } = held;
    const before = backlog.stateOf(shard);
    if (mustGoBack(held) && !(before.kind === 'draining' && before.isForced))
      backlog.suspend(shard, { kind: 'draining', untilMs: clock.now() + DRAIN_MS, isForced: false });
    const state = backlog.stateOf(shard);
    const isWaiting = state.kind === 'draining' && clock.now() < state.untilMs;
    if (state.kind === 'draining' && (!backlog.hasAssignedIn(shard) || (state.isForced && !isWaiting))) {
      this.#release(held);
      return;
    }
    if (isWaiting) return;
    shareDispatcher.resume(backlog, shard);
    // The next generation of shards waits for the report that covers the end of this one.
    const isAwaited = !shards.current.includes(shard) && reported.end < (ends()[shard] ?? 0);
    const isActive = isAwaited || reported.changes !== backlog.progressVersion;
    if (clock.now() - reported.atMs >= (isActive ? REPORT_MS.active : REPORT_MS.idle))
      this.#report(held, isActive ? 'progress' : 'idle');
  }

  #report(held: Delegation, is: 'progress' | 'idle' | 'release', onSent?: () => void): void {
    const { id, coordinator, backlog, shard } = held;
    const returned = held.returned?.length ? held.returned.splice(0) : undefined;
    if (is !== 'release' && !coordinator.isHeard && !returned) return; // the reports would accumulate
    for (const { offset } of returned ?? []) backlog.settle({ shard, offset });
    const progress = backlog.progressOf(shard);
    held.reported = { atMs: this.#deps.clock.now(), changes: backlog.progressVersion, end: progress.end };
    coordinator.send(FrameType.delegation, encodeDelegation({ is, id, progress, returned }), 'while-heard', onSent);
  }

  #release(held: Delegation, onSent?: () => void): void {
    const { id, backlog, shard } = held;
    // A member may still take over an open message until this broker has left the list, so the coordinator waits for that.
    const isInDoubt = this.#isClosed && backlog.hasAssignedIn(shard) && backlog.group.members.some(takesOver);
    this.#report(held, isInDoubt && held.coordinator.isHeard ? 'progress' : 'release', onSent);
    this.#held.delete(id);
    this.#counts[shard] = (this.#counts[shard] ?? 0) - 1;
    if (backlog.endDelegation(shard).wasLast) this.#deps.shareDispatcher.forget(backlog.name);
  }
}

/** Such a shard starts no more jobs, and is released when the running ones have ended. */
const mustGoBack = ({ returned, backlog, coordinator }: Delegation): boolean =>
  returned !== undefined && !(backlog.queue.isParallel && coordinator.isHeard);
