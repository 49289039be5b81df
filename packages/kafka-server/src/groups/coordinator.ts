// Handles the requests of the groups that this node coordinates, enforces who may see and change them, and expires
// them.

import type { Compare } from '@robustmq/meta-raft/client';
import { KiB } from '@robustmq/stdx/byte-size';
import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import { currentOffsets, type GroupTopic, type TopicOffsets } from './committed-offsets.js';
import { Group, topicsOf } from './group.js';
import type { ErrorName, GroupCall, GroupRequest, GroupResult, TopicCommits } from './group-requests.js';
import type { GroupStore, StoredGroup } from './group-store.js';
import type { Member } from './membership.js';

const GROUPS_MAX = 1_000;
/** A request for a group that does not exist also loads it, until the next sweep. */
const LOADED_MAX = 2 * GROUPS_MAX;
const METADATA_BYTES_MAX = 4 * KiB;
const EXPIRY_MS = 7 * 86_400_000;
const EXPIRY_WITHOUT_OFFSETS_MS = 600_000;
/** An empty group stays in memory this long, which covers the two JoinGroup requests of a new member. */
const IDLE_MS = 30_000;

/** What the coordinator needs to know about the other nodes. */
export interface CoordinatorCluster {
  isCoordinator(group: string): boolean;
  /** Whether every node serves the current partition counts. Until then, a commit could cover skipped records. */
  readonly isSettled: boolean;
  /** Holds while the partition counts are the current ones. Another object after each change. */
  readonly partitionsUnchanged: Compare;
}

export interface CoordinatorDeps {
  readonly store: GroupStore;
  readonly cluster: CoordinatorCluster;
  readonly topics: () => readonly GroupTopic[];
  readonly logStart: (topic: GroupTopic) => Promise<number>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns an id that cannot be guessed. */
  readonly randomId: () => string;
  /** When the cluster was restored from a backup, or 0. The time before does not count toward expiry. */
  readonly restoredMs: number;
}

/** What a client may do with one group. */
export class GroupAccess {
  readonly denied: readonly GroupTopic[];

  constructor(topics: readonly GroupTopic[], allowed: readonly string[]) {
    const names = new Set(allowed);
    this.denied = topics.filter(({ name }) => !names.has(name));
  }

  /** A topic that does not exist is not denied: consumers may start before their stream. */
  mayRead(topics: readonly string[]): boolean {
    return !this.denied.some(({ name }) => topics.includes(name));
  }

  mayDelete(offsets: readonly TopicOffsets[]): boolean {
    return !this.denied.some(({ id }) => offsets.some((one) => one.id === id));
  }

  maySee(members: readonly Member[], offsets: readonly TopicOffsets[]): boolean {
    if (!this.mayRead(topicsOf(members))) return false;
    return members.length > 0 || offsets.length === 0 || offsets.some((one) => this.mayDelete([one]));
  }
}

interface Loaded {
  readonly group: Group;
  readonly partitionsUnchanged: Compare;
  requestedMs: number;
}

export class Coordinator {
  /** The number of completed rebalances. */
  rebalances = 0;
  readonly #deps: CoordinatorDeps;
  readonly #warnings: LimitedLog;
  readonly #loaded = new Map<string, Loaded>();
  readonly #loading = new Map<string, Promise<Loaded | undefined>>();
  #isClosed = false;

  constructor(deps: CoordinatorDeps) {
    this.#deps = deps;
    this.#warnings = new LimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 3 });
  }

  /** Never rejects. After NOT_COORDINATOR and COORDINATOR_NOT_AVAILABLE, the request may be repeated. */
  async handle({ group: id, allowed, call }: GroupRequest): Promise<GroupResult> {
    const { cluster, topics } = this.#deps;
    if (this.#isClosed || !cluster.isCoordinator(id)) return { error: 'NOT_COORDINATOR' };
    try {
      const group = await this.#open(id);
      const mayCreate = call.kind === 'join' || call.kind === 'commit' || call.kind === 'reset';
      if (group && mayCreate && !group.exists && (await this.#isFull(id))) return { error: 'POLICY_VIOLATION' };
      if (!group?.isOpen || !cluster.isSettled) return { error: 'COORDINATOR_NOT_AVAILABLE' };
      group.update();
      const pending = this.#run(group, call, new GroupAccess(topics(), allowed));
      group.update();
      const result = await pending;
      if (call.kind === 'heartbeat' || call.kind === 'delete') return result;
      return (await group.save()) ? result : { error: 'COORDINATOR_NOT_AVAILABLE' };
    } catch (error) {
      this.#warnings.say({ group: id }, `a consumer group is unavailable: ${errorMessage(error)}`);
      return { error: 'COORDINATOR_NOT_AVAILABLE' };
    }
  }

  /**
   * Releases the groups that have moved or are idle, times the sessions of groups that no member has asked for since a
   * failover, and deletes expired groups. `stored` are the groups of this coordinator. Errors: MetaError.
   */
  async sweep(stored: readonly StoredGroup[]): Promise<void> {
    const { cluster, clock, logger } = this.#deps;
    for (const { group, requestedMs } of this.#loaded.values()) {
      const isIdle = group.membership.state === 'Empty' && clock.now() - requestedMs > IDLE_MS;
      if (isIdle || !cluster.isCoordinator(group.id)) group.close();
    }
    for (const { id, members, offsets } of stored) {
      if (members.members.length === 0 && !this.#isExpired(members.usedMs, offsets)) continue;
      const group = await this.#open(id);
      group?.update();
      if (!group?.isStored || group.membership.state !== 'Empty') continue;
      if (this.#isExpired(group.usedMs, group.offsets) && (await group.delete()))
        logger.info({ group: id }, 'an unused consumer group has expired');
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { group } of this.#loaded.values()) group.close();
  }

  #isExpired(usedMs: number, offsets: readonly TopicOffsets[]): boolean {
    const { clock, topics, restoredMs } = this.#deps;
    const read = topics().filter(({ id }) => offsets.some((one) => one.id === id));
    const expiryMs = Math.max(EXPIRY_MS, ...read.map(({ retentionMs }) => retentionMs || Number.POSITIVE_INFINITY));
    return ageOf(clock, Math.max(usedMs, restoredMs)) > (offsets.length === 0 ? EXPIRY_WITHOUT_OFFSETS_MS : expiryMs);
  }

  async #isFull(id: string): Promise<boolean> {
    const stored = await this.#deps.store.count();
    const forming = [...this.#loaded.values()].filter(({ group }) => group.exists && !group.isStored);
    if (stored + forming.length < GROUPS_MAX) return false;
    const advice = 'delete unused groups with `kafka groups delete`';
    this.#warnings.say({ group: id }, `a consumer group was refused, because ${GROUPS_MAX} exist: ${advice}`);
    return true;
  }

  /** Returns undefined if the group cannot be loaded now. */
  async #open(id: string): Promise<Group | undefined> {
    const { cluster, clock } = this.#deps;
    const before = this.#loaded.get(id);
    if (before?.partitionsUnchanged !== cluster.partitionsUnchanged) before?.group.close();
    if (!this.#loaded.has(id) && !this.#loading.has(id))
      this.#loading.set(
        id,
        this.#load(id).finally(() => this.#loading.delete(id)),
      );
    const loaded = this.#loaded.get(id) ?? (await this.#loading.get(id));
    if (loaded) loaded.requestedMs = clock.now();
    return loaded?.group;
  }

  async #load(id: string): Promise<Loaded | undefined> {
    const { store, cluster, clock, topics } = this.#deps;
    const { partitionsUnchanged } = cluster;
    if (this.#loaded.size >= LOADED_MAX)
      for (const { group } of this.#loaded.values()) if (!group.exists) group.close();
    const claimed = await store.claim(id);
    if (claimed === 'conflict' || this.#isClosed) return undefined;
    const group = new Group(id, claimed, {
      store,
      clock,
      topics,
      partitionsUnchanged,
      onRebalanced: () => this.rebalances++,
      onClosed: (cause) => {
        this.#loaded.delete(id);
        if (cause) this.#warnings.say({ group: id }, `a consumer group could not be stored: ${errorMessage(cause)}`);
      },
    });
    const loaded = { group, partitionsUnchanged, requestedMs: clock.now() };
    this.#loaded.set(id, loaded);
    return loaded;
  }

  /** Changes the membership synchronously. */
  async #run(group: Group, call: GroupCall, access: GroupAccess): Promise<GroupResult> {
    const { membership } = group;
    const nowMs = this.#deps.clock.now();
    if (!isAuthorized(group, call, access)) return { error: 'GROUP_AUTHORIZATION_FAILED' };
    switch (call.kind) {
      case 'join': {
        const { member, isIdRequired } = call;
        const newMemberId = `${(member.instanceId ?? member.clientId).slice(0, 100).toWellFormed()}-${this.#deps.randomId()}`;
        return await membership.join(member, { newMemberId, isIdRequired }, nowMs);
      }
      case 'sync':
        return await membership.sync(call.member, new Map(call.assignments), nowMs);
      case 'heartbeat':
        return { error: membership.heartbeat(call.member, nowMs) ?? 'NONE' };
      case 'leave':
        return { errors: call.members.map((member) => membership.leave(member, nowMs) ?? 'NONE') };
      case 'commit': {
        const error = membership.checkCommit(call.member, nowMs);
        return error ? { error } : { errors: this.#commit(group, call.topics, access) };
      }
      case 'reset':
        return { error: await this.#reset(group, call.topics, access) };
      case 'offsets':
        return { topics: await this.#offsets(group, access), denied: access.denied.map(({ name }) => name) };
      case 'describe':
        if (!group.exists) return { error: 'GROUP_ID_NOT_FOUND' };
        return { state: membership.state, current: membership.current, offsets: group.offsets };
      case 'delete':
        if (!group.exists) return { error: 'GROUP_ID_NOT_FOUND' };
        if (membership.state !== 'Empty') return { error: 'NON_EMPTY_GROUP' };
        return { error: (await group.delete()) ? 'NONE' : 'COORDINATOR_NOT_AVAILABLE' };
    }
  }

  #commit(group: Group, requested: readonly TopicCommits[], access: GroupAccess): ErrorName[] {
    const topics = new Map(this.#deps.topics().map((topic) => [topic.name, topic]));
    const changed = new Map<string, TopicOffsets>();
    const commit = (name: string, { partition, offset, metadata }: TopicCommits['commits'][number]): ErrorName => {
      const topic = topics.get(name);
      if (topic && !access.mayRead([name])) return 'TOPIC_AUTHORIZATION_FAILED';
      if (!topic || partition < 0 || partition >= topic.partitions) return 'UNKNOWN_TOPIC_OR_PARTITION';
      if (Buffer.byteLength(metadata) > METADATA_BYTES_MAX) return 'OFFSET_METADATA_TOO_LARGE';
      const stored = changed.get(name) ?? group.offsetsIn(topic);
      // No client has read the offsets since the partition count changed, so this position is from the old partitions.
      if (stored && stored.epoch !== topic.epoch) return 'ILLEGAL_GENERATION';
      const { id, epoch, commits } = currentOffsets(stored, topic, 0);
      changed.set(name, { id, epoch, commits: commits.with(partition, offset < 0 ? null : { offset, metadata }) });
      return 'NONE';
    };
    const errors = requested.flatMap(({ name, commits }) => commits.map((one) => commit(name, one)));
    if (changed.size === 0 || group.setOffsets([...changed.values()])) return errors;
    return errors.map((error) => (error === 'NONE' ? 'INVALID_COMMIT_OFFSET_SIZE' : error));
  }

  async #reset(group: Group, topics: readonly TopicCommits[], access: GroupAccess): Promise<ErrorName> {
    await this.#offsets(group, access);
    if (group.membership.state !== 'Empty') return 'NON_EMPTY_GROUP';
    return this.#commit(group, topics, access).find((error) => error !== 'NONE') ?? 'NONE';
  }

  /** Returns the offsets that the client may see, after converting them to the current partition counts. */
  async #offsets(group: Group, access: GroupAccess): Promise<NonNullable<GroupResult<'offsets'>['topics']>> {
    const topics = this.#deps.topics().filter((topic) => group.offsetsIn(topic) && access.mayRead([topic.name]));
    const found = [];
    for (const topic of topics) {
      const isOutdated = group.offsetsIn(topic)?.epoch !== topic.epoch;
      const logStart = isOutdated ? await this.#deps.logStart(topic) : 0;
      const offsets = currentOffsets(group.offsetsIn(topic), topic, logStart);
      if (isOutdated) group.setOffsets([offsets]);
      found.push({ name: topic.name, commits: offsets.commits });
    }
    return found;
  }
}

/**
 * A member needs access to its own topics. Any other client needs access to the topics of all members, because it could
 * take their partitions. Offsets are checked for each topic.
 */
function isAuthorized({ membership, offsets }: Group, call: GroupCall, access: GroupAccess): boolean {
  const { members } = membership.current;
  if (call.kind === 'offsets') return true;
  if (call.kind === 'describe') return access.maySee(members, offsets);
  if (call.kind === 'delete' && !access.mayDelete(offsets)) return false;
  if (call.kind === 'join' && !access.mayRead(call.member.topics)) return false;
  const named = 'member' in call ? [call.member] : call.kind === 'leave' ? call.members : [];
  const own = members.filter(({ memberId }) => named.some((one) => one.memberId === memberId));
  return access.mayRead(topicsOf(own.length > 0 && own.length === named.length ? own : members));
}
