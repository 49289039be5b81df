// Loads the groups that this node coordinates, runs their requests, and expires them.

import { retentionAgeOf } from '@robustmq/stdx/clock';
import { STARTUP_GRACE } from '@robustmq/stdx/clock-steps';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { offsetsIn, positionsOf, withPositions } from './committed-offsets.js';
import { Group, type GroupDeps } from './group.js';
import { type GroupRequest, GroupRequests, type GroupResult } from './group-requests.js';
import { claimGroup, countGroups, type StoredGroup } from './group-store.js';
import type { TopicLag } from './lag-scanner.js';
import { RetentionMonitor } from './retention-monitor.js';

const GROUPS_MAX = 1_000;
/** A request for a group that does not exist also loads it, until it is released. */
const LOADED_MAX = 2 * GROUPS_MAX;
const EXPIRY_MS = 7 * 86_400_000;
const EXPIRY_WITHOUT_OFFSETS_MS = 600_000;
/** An empty group stays in memory this long, which covers the two JoinGroup requests of a new member. */
const IDLE_MS = 30_000;

export class Coordinator {
  isClosed = false;
  readonly retention: RetentionMonitor;
  readonly #deps: GroupDeps;
  /** Until this time, the clock may be wrong and consumers may not have returned, so no offsets expire. */
  readonly #graceEndsAtMs: number;
  readonly #warnings: RateLimitedLog;
  readonly #loaded = new Map<string, Group>();
  readonly #loading = new Map<string, Promise<void>>();

  constructor(deps: GroupDeps) {
    this.#deps = deps;
    this.#graceEndsAtMs = deps.clock.now() + STARTUP_GRACE.durationMs;
    this.retention = new RetentionMonitor((id) => this.#open(id), deps);
    this.#warnings = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 3 });
  }

  /** Never rejects. After NOT_COORDINATOR and COORDINATOR_NOT_AVAILABLE, the request may be repeated. */
  async handle({ group: id, allowed, readers, client, kind, input }: GroupRequest): Promise<GroupResult> {
    const { nodes } = this.#deps;
    if (this.isClosed || !nodes.isCoordinator(id)) return { error: 'NOT_COORDINATOR' };
    try {
      const group = await this.#open(id);
      const mayCreate = kind === 'join' || kind === 'commit' || kind === 'reset';
      if (group && mayCreate && !group.exists && (await this.#isFull(id))) return { error: 'POLICY_VIOLATION' };
      if (!group?.isOpen || !nodes.isSettled) return { error: 'COORDINATOR_NOT_AVAILABLE' };
      group.update();
      const { offsets } = group;
      const pending = new GroupRequests(group, { allowed, readers, client }, this.#deps)[kind](input as never); // the input of this kind
      group.update();
      const result = await pending;
      // A consumer that retention has overtaken resets its position, and may commit it before the next sweep.
      if (group.offsets !== offsets) void this.retention.check({ id, offsets });
      if (kind === 'heartbeat' || kind === 'delete' || (await group.save())) return result;
    } catch (error) {
      this.#warnings.log({ group: id }, `a consumer group is unavailable: ${errorMessage(error)}`);
    }
    return { error: 'COORDINATOR_NOT_AVAILABLE' };
  }

  /** Releases the groups that have moved or are idle. */
  release(): void {
    const { nodes, clock } = this.#deps;
    for (const [id, group] of this.#loaded) {
      const isIdle = group.membership.state === 'Empty' && clock.now() - group.requestedMs > IDLE_MS;
      if (isIdle || !nodes.isCoordinator(id)) group.close();
    }
  }

  /** Deletes an expired group, or times its sessions if no member has asked since a failover. Errors: MetaError. */
  async check(stored: StoredGroup): Promise<void> {
    if (stored.members.length === 0 && !this.#isExpired(stored)) return;
    const group = await this.#open(stored.id);
    group?.update();
    if (!group?.exists || group.membership.state !== 'Empty' || !this.#isExpired(group)) return;
    if (await group.delete()) this.#deps.logger.info({ group: stored.id }, 'an unused consumer group has expired');
  }

  /**
   * Moves commits past the offsets in which the lag scan found no record of their partition. Otherwise retention would
   * delete the committed offset of a quiet partition, and its consumer would reset its position. A commit stops at a
   * denied record, which the group may be allowed to read later, and stores the result of the scan instead.
   */
  async advanceCommits(
    { id, offsets, generation }: StoredGroup,
    { topic, bounds, positions, scans }: TopicLag,
  ): Promise<void> {
    if (!bounds || offsetsIn(offsets, topic)?.epoch !== topic.epoch) return;
    const advanced = positions.map((commit, partition) => {
      const scan = scans[partition];
      if (!commit || !scan) return commit;
      // Below the log start, the client must learn that records are deleted. Metadata may depend on its offset.
      const isFixed = commit.offset < bounds.start || commit.metadata !== '';
      const offset = isFixed ? commit.offset : Math.max(commit.offset, scan.deniedOffset ?? scan.offset);
      const isKnown = scan.offset > offset || scan.appendedAtMs !== undefined;
      return {
        offset,
        metadata: commit.metadata,
        unread: isKnown ? { offset: scan.offset, appendedAtMs: scan.appendedAtMs } : undefined,
      };
    });
    if (JSON.stringify(advanced) === JSON.stringify(positions)) return;
    const group = await this.#open(id);
    const current = group && offsetsIn(group.offsets, topic);
    if (!group || current?.epoch !== topic.epoch || !this.#deps.nodes.isSettled) return;
    const merged = positionsOf(current, generation).map((commit, partition) => {
      const scanned = positions[partition];
      return commit?.offset === scanned?.offset && commit?.metadata === scanned?.metadata
        ? (advanced[partition] ?? null)
        : commit;
    });
    group.setOffsets([withPositions(current, merged)], 'server');
    void group.save();
  }

  /** Makes the members of this generation join again. Errors: MetaError. */
  async rebalance({ id, generation }: StoredGroup): Promise<void> {
    const group = await this.#open(id);
    group?.membership.reassign(generation, this.#deps.clock.now());
    group?.update();
  }

  /** The members stay stored for the next coordinator. */
  close(): void {
    this.isClosed = true;
    for (const group of this.#loaded.values()) group.close();
  }

  #isExpired({ usedMs, offsets }: Pick<StoredGroup, 'usedMs' | 'offsets'>): boolean {
    const { clock, topics, restoredMs } = this.#deps;
    if (offsets.length > 0 && clock.now() < this.#graceEndsAtMs) return false;
    const read = topics.list().filter((topic) => offsetsIn(offsets, topic));
    const expiryMs = Math.max(EXPIRY_MS, ...read.map(({ retentionMs }) => retentionMs || Number.POSITIVE_INFINITY));
    return (
      retentionAgeOf(clock, Math.max(usedMs, restoredMs)) >
      (offsets.length === 0 ? EXPIRY_WITHOUT_OFFSETS_MS : expiryMs)
    );
  }

  async #isFull(id: string): Promise<boolean> {
    const count = await countGroups(this.#deps.meta);
    const forming = [...this.#loaded.values()].filter(({ exists, stored }) => exists && stored.revision === 0);
    if (count + forming.length < GROUPS_MAX) return false;
    const advice = 'delete unused groups with `kafka groups delete`';
    this.#warnings.log({ group: id }, `a consumer group was refused, because ${GROUPS_MAX} exist: ${advice}`);
    return true;
  }

  /** Returns undefined if the group cannot be loaded now. */
  async #open(id: string): Promise<Group | undefined> {
    const { nodes, clock } = this.#deps;
    const before = this.#loaded.get(id);
    if (before?.partitionsUnchanged !== nodes.partitionsUnchanged) before?.close();
    if (!this.#loaded.has(id)) {
      const loading = this.#loading.get(id) ?? this.#load(id).finally(() => this.#loading.delete(id));
      this.#loading.set(id, loading);
      await loading;
    }
    const group = this.#loaded.get(id);
    if (group) group.requestedMs = clock.now();
    return group;
  }

  async #load(id: string): Promise<void> {
    const { partitionsUnchanged } = this.#deps.nodes;
    if (this.#loaded.size >= LOADED_MAX) for (const group of this.#loaded.values()) if (!group.exists) group.close();
    const stored = await claimGroup(this.#deps.meta, id);
    const onClosed = (cause: unknown): void => {
      this.#loaded.delete(id);
      if (cause) this.#warnings.log({ group: id }, `a consumer group could not be stored: ${errorMessage(cause)}`);
    };
    if (stored && !this.isClosed) this.#loaded.set(id, new Group(stored, partitionsUnchanged, onClosed, this.#deps));
  }
}
