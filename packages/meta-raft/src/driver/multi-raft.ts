// Drives all Raft groups of a node with one ticker, one log and one connection per peer.
//
// Inputs are queued, and then processed in a *turn*: one pass over all groups.
//
// The disk counts as stalled if a write has been pending for longer than an election timeout. Ticks then stop, and no
// heartbeats or appends are sent. A leader with a stalled disk therefore goes silent and is replaced. The same
// happens if committed entries are no longer applied. A lasting stall also sends clients elsewhere (member-bypass.ts).
//
// A full disk does not count as stalled. If peers have space, the leader transfers leadership. If they have none, no
// other node could be elected, so the leader stays and keeps serving reads.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { StallDetector } from '@robustmq/wal';
import type { StorageWrite } from '../core/ready.js';
import type { InstallSnapshot, LogPosition, Membership, Message, NodeId } from '../core/types.js';
import { MetaError } from '../errors.js';
import { CoalescingScheduler } from './coalescing-scheduler.js';
import type { GroupId } from './group-id.js';
import type { LogStore, LogWrite } from './log-store-interface.js';
import { MemberDiskSpace, type Space } from './member-disk-space.js';
import type { GroupMessage, PeerReceiver, PeerTransport } from './peer-transport.js';
import { type GroupHost, RaftGroup, type RaftGroupOptions } from './raft-group.js';
import type { TurnOutput } from './ready-executor.js';
import type { StateSnapshot } from './state-machine-interface.js';
import { Ticker } from './ticker.js';

/**
 * The maximum number of bytes that may wait for space while the log's disk is full. This is more than a follower's
 * in-flight window (4 MiB). Further entries are dropped like lost messages, and the leader resends them.
 */
const FULL_LOG_BYTES_MAX = 8 * MiB;

/** A member without progress for this long is stalled. Cloud volumes often need one or two seconds for a sync. */
const NO_PROGRESS_MS = 3_000;

export interface MultiRaftOptions {
  readonly node: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly logStore: LogStore;
  readonly transport: PeerTransport;
  readonly tickMs: number;
  /** The write latency above which the disk counts as stalled: one election timeout. */
  readonly diskStallMs: number;
  /** Called once when a group fails. The node should then shut down. */
  readonly failed: (group: GroupId, error: MetaError) => void;
  /** Returns whether the disk has space beyond its reserve. Defaults to `enough`. */
  readonly space?: () => Space;
  /** Called when a group's applied membership changes, so that the transport's owner can update its peers. */
  readonly membershipChanged?: (group: GroupId, membership: Membership) => void;
}

/** The part of a group that does not depend on its result type. */
type AnyGroup = Omit<RaftGroup<unknown>, 'propose' | 'changeMembership'>;

/** Why a write of the log is late. The node is paused in both cases, but only one of them calls for a new disk. */
type LogDelay = 'none' | 'disk' | 'event loop';

interface PendingWrite {
  readonly group: AnyGroup;
  readonly write: StorageWrite;
}

export class MultiRaft implements GroupHost {
  readonly #options: MultiRaftOptions;
  readonly #groups = new Map<GroupId, AnyGroup>();
  readonly #turns: CoalescingScheduler;
  readonly space: MemberDiskSpace;
  /** When each write in flight started, and the value of `#loopStalledMs` then. */
  readonly #writes: { readonly sinceMs: number; readonly loopStalledMs: number }[] = [];
  /** The total duration of the event-loop stalls. */
  #loopStalledMs = 0;
  #completedWrites = 0;
  readonly #writing: StallDetector;
  readonly #applying = new Map<AnyGroup, StallDetector>();
  #isStalled = false;
  #ticker: Ticker | undefined;
  #delay: LogDelay = 'none';
  #stalls = 0;
  /** Groups that peers run but this node does not; at most 255. */
  readonly #unknownGroups = new Set<GroupId>();

  constructor(options: MultiRaftOptions) {
    this.#options = options;
    this.#turns = new CoalescingScheduler(options.clock, () => this.#turn());
    this.#writing = this.#createDetector();
    const { node, logStore, space } = options;
    this.space = new MemberDiskSpace(node, () => (logStore.isFull || space?.() === 'short' ? 'short' : 'enough'));
  }

  /** The number of event-loop stalls longer than a tick. */
  get stalls(): number {
    return this.#stalls;
  }

  /** Whether this member has been unable to persist or apply entries for seconds, although it has space. */
  get isStalled(): boolean {
    return this.#isStalled;
  }

  get writesInFlight(): number {
    return this.#writes.length;
  }

  addGroup<Result>(options: Omit<RaftGroupOptions<Result>, 'host' | 'clock'>): RaftGroup<Result> {
    assert(!this.#groups.has(options.group), 'a group is added once');
    const group = new RaftGroup<Result>({ ...options, host: this, clock: this.#options.clock });
    this.#groups.set(options.group, group);
    this.#applying.set(group, this.#createDetector());
    return group;
  }

  start(): void {
    const { clock, tickMs, transport, logger } = this.#options;
    transport.start(this.#receiver());
    this.#ticker = new Ticker({
      clock,
      tickMs,
      tick: () => this.#tick(),
      deferredTick: () => {
        this.#detectStall();
        for (const group of this.#groups.values()) group.tick(clock.now());
      },
      stalled: (gapMs) => {
        this.#stalls++;
        this.#loopStalledMs += gapMs;
        logger.debug({ gapMs: Math.round(gapMs) }, 'the event loop stalled; the gap counts as one tick');
      },
    });
    for (const group of this.#groups.values()) group.campaignIfAlone();
    this.requestTurn();
  }

  /**
   * Closes the groups after applying and persisting what they have accepted. The caller closes the log store and the
   * transport.
   */
  async close(): Promise<void> {
    // Give accepted proposals up to one election timeout to finish.
    await Promise.all([...this.#groups.values()].map((group) => group.drain(this.#options.diskStallMs)));
    this.#ticker?.stop();
    for (const group of this.#groups.values()) await group.close();
    this.#turns.stop();
  }

  requestTurn(): void {
    this.#ticker?.wake();
    this.#turns.request();
  }

  isFull(): boolean {
    return this.#options.logStore.isFull === true;
  }

  acceptsEntries(): boolean {
    const { isFull, waitingBytes = 0 } = this.#options.logStore;
    return !isFull || waitingBytes < FULL_LOG_BYTES_MAX;
  }

  failed(group: GroupId, error: MetaError): void {
    this.#options.logger.error(
      { group, error: error.message, cause: errorMessage(error.cause) },
      'a Raft group failed',
    );
    this.#options.failed(group, error);
  }

  membershipChanged(group: GroupId, membership: Membership): void {
    this.#options.membershipChanged?.(group, membership);
  }

  compact(group: GroupId, through: LogPosition): Promise<void> {
    return this.#options.logStore.compact(group, through);
  }

  sendSnapshot(group: GroupId, message: InstallSnapshot, snapshot: StateSnapshot): Promise<void> {
    return this.#options.transport.sendSnapshot(group, message, snapshot);
  }

  #createDetector(): StallDetector {
    return new StallDetector(Math.max(NO_PROGRESS_MS, 2 * this.#options.diskStallMs));
  }

  #detectStall(): void {
    const { tickMs } = this.#options;
    this.#writing.tick({ position: this.#completedWrites, hasWork: this.writesInFlight > 0 && !this.isFull() }, tickMs);
    this.#isStalled = this.#writing.isStalled;
    for (const [group, applying] of this.#applying) {
      applying.tick(
        { position: group.applyPosition, hasWork: group.hasUnapplied && this.space.own === 'enough' },
        tickMs,
      );
      this.#isStalled ||= applying.isStalled;
    }
  }

  #tick(): void {
    const { clock, diskStallMs } = this.#options;
    const nowMs = clock.now();
    this.#detectStall();
    for (const { bypass, leaderContactMs } of this.#groups.values())
      bypass.update({ isStalled: this.#isStalled, hasRemoteLeader: nowMs - leaderContactMs < diskStallMs });
    this.#setDelay(this.#delayAt(nowMs));
    if (this.#delay === 'none') for (const group of this.#groups.values()) group.tick(nowMs);
    else for (const group of this.#groups.values()) group.expire(nowMs);
    if (this.#isQuiescent()) this.#ticker?.rest();
    else if ([...this.#groups.values()].some((group) => !group.isQuiet)) this.requestTurn();
    else this.#deferTicks();
  }

  #delayAt(nowMs: number): LogDelay {
    if (this.#isStalled) return 'disk';
    const { diskStallMs } = this.#options;
    const [oldest] = this.#writes;
    if (oldest === undefined || this.isFull() || nowMs - oldest.sinceMs <= diskStallMs) return 'none';
    const ranMs = nowMs - oldest.sinceMs - (this.#loopStalledMs - oldest.loopStalledMs);
    return ranMs > diskStallMs || this.#delay === 'disk' ? 'disk' : 'event loop';
  }

  #setDelay(delay: LogDelay): void {
    const { logger } = this.#options;
    if (delay === this.#delay) return;
    if (delay === 'disk') logger.warn('the Raft log disk is stalled; this node is paused until the disk responds');
    else if (delay === 'event loop')
      logger.warn('a Raft log write is late, because the process was busy or suspended; check its CPU load and memory');
    else if (this.#delay === 'disk') logger.info('the Raft log disk is responding again');
    this.#delay = delay;
  }

  /** Saves the wake-ups for ticks that no group acts on. A follower then wakes only for the leader's heartbeats. */
  #deferTicks(): void {
    const isBusy = this.writesInFlight > 0 || this.#delay !== 'none' || this.#isStalled || this.#groups.size === 0;
    let ticks = isBusy ? 0 : Number.POSITIVE_INFINITY;
    for (const group of this.#groups.values()) ticks = Math.min(ticks, group.quietTicks);
    this.#ticker?.defer(ticks);
  }

  /** Returns whether ticks can be suspended, because this is an idle single node. */
  #isQuiescent(): boolean {
    if (this.#turns.isDue || this.writesInFlight > 0 || this.space.own === 'short') return false;
    for (const group of this.#groups.values()) if (!group.isQuiescent) return false;
    return true;
  }

  /**
   * Processes the queued input of all groups, sends one frame per peer and issues one log write. The groups thereby
   * share heartbeat frames and fsyncs.
   */
  #turn(): void {
    this.#ticker?.catchUp();
    const outgoing = new Map<NodeId, GroupMessage[]>();
    const parts: LogWrite[] = [];
    const pending: PendingWrite[] = [];
    for (const [id, group] of this.#groups) {
      const output: TurnOutput = { messages: [], writes: [] };
      group.turn(output);
      for (const message of output.messages) {
        if (this.#delay !== 'none' && isLeaderMessage(message)) continue;
        const annotated =
          message.type === 'heartbeat-response' ? this.space.annotate(message) : group.integrity.annotate(message);
        const frame = outgoing.get(message.to);
        if (frame) frame.push({ group: id, message: annotated });
        else outgoing.set(message.to, [{ group: id, message: annotated }]);
      }
      for (const write of output.writes) {
        parts.push(toLogWrite(id, write));
        pending.push({ group, write });
      }
    }
    for (const [peer, frame] of outgoing) this.#options.transport.send(peer, frame);
    if (parts.length > 0) this.#write(parts, pending);
    this.#deferTicks();
  }

  #write(parts: readonly LogWrite[], pending: readonly PendingWrite[]): void {
    this.#writes.push({ sinceMs: this.#options.clock.now(), loopStalledMs: this.#loopStalledMs });
    try {
      this.#options.logStore.write(parts, (error) => {
        this.#writes.shift();
        this.#completedWrites++;
        if (error) this.#failAll(error);
        else for (const { group, write } of pending) group.written(write);
      });
    } catch (error) {
      // The core does not reissue a write, so the groups cannot continue.
      this.#failAll(error);
    }
  }

  #failAll(error: unknown): void {
    for (const group of this.#groups.values()) group.fail(error);
  }

  /**
   * Logs a group that a peer runs but this node does not. Each group is logged once, because its messages arrive with
   * every heartbeat.
   */
  #unknownGroup(group: GroupId, from: NodeId): void {
    if (this.#unknownGroups.has(group)) return;
    this.#unknownGroups.add(group);
    const fields = { group, from };
    this.#options.logger.error(fields, 'a peer runs a group that this node does not: give all nodes the same groups');
  }

  #receiver(): PeerReceiver {
    const { node } = this.#options;
    return {
      receive: (messages) => {
        for (const { group, message } of messages) {
          // Drop messages for another node or an unknown group.
          if (message.to !== this.#options.node) continue;
          if (message.type === 'heartbeat-response') this.space.record(message);
          const known = this.#groups.get(group);
          if (known) known.step(message);
          else this.#unknownGroup(group, message.from);
        }
        this.requestTurn();
      },
      receiveSnapshot: async (group, message, chunks) => {
        await this.#groups.get(group)?.receiveSnapshot(message, chunks);
      },
      removed: (by) => {
        const message = `Node ${node} was removed from the cluster, according to node ${by}. Stop it, and keep its data until the other nodes have all of it. To rejoin, it needs a new id and a new directory: move this one aside.`;
        const exception =
          'If the cluster still needs messages from this node, delete nothing and start it without the meta role instead.';
        this.#failAll(new MetaError('REMOVED', `${message} ${exception}`));
      },
      disconnected: (peer) => {
        this.#ticker?.catchUp(); // earlier ticks must not count toward the shortened election timeout
        for (const group of this.#groups.values()) group.peerDisconnected(peer);
      },
      unreachable: (peer) => {
        for (const group of this.#groups.values()) group.peerUnreachable(peer);
      },
    };
  }
}

/** Returns whether the message tells a follower that its leader is alive. Such messages are safe to drop. */
function isLeaderMessage({ type }: Message): boolean {
  return type === 'heartbeat' || type === 'append-request';
}

function toLogWrite(group: GroupId, write: StorageWrite): LogWrite {
  const { snapshot, entries, hardState } = write;
  const reset = snapshot && { index: snapshot.index, term: snapshot.term };
  return { group, reset, entries, hardState };
}
