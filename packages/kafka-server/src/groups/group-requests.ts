// The requests that a coordinator handles, and who may send them. Their inputs and results are forwarded between nodes
// as JSON, so a field may be added, but never changes its meaning.

import type { ErrorName, RequestOf } from '@robustmq/kafka-wire';
import type { OffsetCommit, OffsetDelete } from '@robustmq/kafka-wire/apis';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Topic } from '../topics/topic-directory.js';
import {
  currentOffsets,
  hasFetched,
  offsetsIn,
  positionsOf,
  resumableCommits,
  type TopicOffsets,
  withClient,
  withPositions,
} from './committed-offsets.js';
import type { Group, GroupDeps } from './group.js';
import { type GroupReader, readsLess, readsMore, withReader } from './group-readers.js';
import type * as members from './membership.js';
import { topicsOf } from './membership.js';

const METADATA_BYTES_MAX = 4 * KiB;
const DENIED = { error: 'GROUP_AUTHORIZATION_FAILED' } as const;

type Result<Fields = object> = { readonly error?: ErrorName | undefined } & Partial<Readonly<Fields>>;
/** One error for each member or commit of the request. */
type Errors = Result<{ errors: readonly ErrorName[] }>;
type CommitFields = 'partitionIndex' | 'committedOffset' | 'committedMetadata';
type Commit = Pick<RequestOf<typeof OffsetCommit>['topics'][number]['partitions'][number], CommitFields>;
type Commits = readonly { readonly name: string; readonly partitions: readonly Commit[] }[];
type RequestedPartitions = readonly { readonly name: string; readonly partitionIndexes: readonly number[] }[];

export type RequestKind = keyof GroupRequests;
export type GroupInput<Kind extends RequestKind> = Parameters<GroupRequests[Kind]>[0];
export type GroupResult<Kind extends RequestKind = RequestKind> = Awaited<ReturnType<GroupRequests[Kind]>>;

export interface GroupAccess {
  /**
   * The streams that the client may read as this group. The node that authenticated the client decides this, because
   * tokens, certificates and plug-ins can grant permissions that only its connection knows.
   */
  readonly allowed: readonly string[];
  /** The client as a reader of each of those streams. Absent for an operator. */
  readonly readers?: readonly GroupReader[] | undefined;
  /** A hash of the client's id and address. Absent in the same cases. */
  readonly client?: number | undefined;
}

export interface GroupRequest<Kind extends RequestKind = RequestKind> extends GroupAccess {
  readonly group: string;
  readonly kind: Kind;
  readonly input: GroupInput<Kind>;
}

/** Returns the topics that the client may not read, or of which it may read less than the group's `readers`. */
export function deniedTopics(
  access: GroupAccess,
  readers: readonly GroupReader[],
  { topics, rules }: GroupDeps,
): Topic[] {
  return topics.list().filter((topic) => {
    const client = access.readers?.find(({ stream }) => stream === topic.name);
    return !access.allowed.includes(topic.name) || (client !== undefined && readsLess(client, readers, topic, rules));
  });
}

/** A topic that does not exist is not denied: consumers may start before their stream. */
const mayRead = (denied: readonly Topic[], topics: readonly string[]): boolean =>
  !denied.some(({ name }) => topics.includes(name));

export function maySee(denied: readonly Topic[], all: readonly members.Member[], offsets: readonly TopicOffsets[]) {
  if (all.length > 0) return mayRead(denied, topicsOf(all));
  return offsets.length === 0 || offsets.some(({ id }) => !denied.some((topic) => topic.id === id));
}

/** What one client may do with one group. Each method changes the membership synchronously. */
export class GroupRequests {
  readonly #group: Group;
  readonly #access: GroupAccess;
  readonly #membership: members.Membership;
  readonly #denied: readonly Topic[];
  readonly #deps: GroupDeps;

  constructor(group: Group, access: GroupAccess, deps: GroupDeps) {
    this.#group = group;
    this.#membership = group.membership;
    this.#denied = deniedTopics(access, group.readers, deps);
    this.#access = access;
    this.#deps = deps;
  }

  async join(input: { member: members.JoiningMember; isIdRequired: boolean }): Promise<members.JoinResult> {
    const { member, isIdRequired } = input;
    if (!this.#mayConsume(member.topics) || !this.#mayActAs([member])) return DENIED;
    this.#recordReader(member.topics);
    const newMemberId = `${(member.instanceId ?? member.clientId).slice(0, 100).toWellFormed()}-${this.#deps.randomId()}`;
    return await this.#membership.join(member, { newMemberId, isIdRequired }, this.#deps.clock.now());
  }

  async sync(input: {
    member: members.MemberInGeneration;
    assignments: (readonly [string, string])[];
  }): Promise<members.SyncResult> {
    if (!this.#mayActAs([input.member])) return DENIED;
    return await this.#membership.sync(input.member, new Map(input.assignments), this.#deps.clock.now());
  }

  heartbeat(member: members.MemberInGeneration): Result {
    if (!this.#mayActAs([member])) return DENIED;
    // The member may have joined before its stream existed, or under an earlier release.
    const own = this.#membership.current.members.filter(({ memberId }) => memberId === member.memberId);
    if (this.#recordReader(topicsOf(own))) void this.#group.save();
    return { error: this.#membership.heartbeat(member, this.#deps.clock.now()) };
  }

  leave(leaving: readonly members.MemberName[]): Errors {
    if (!this.#mayActAs(leaving)) return DENIED;
    return { errors: leaving.map((member) => this.#membership.leave(member, this.#deps.clock.now()) ?? 'NONE') };
  }

  commit({ member, topics }: { member: members.MemberInGeneration; topics: Commits }): Errors {
    if (!this.#mayActAs([member])) return DENIED;
    const error = this.#membership.checkCommit(member, this.#deps.clock.now());
    if (error) return { error };
    const isMember = member.generation >= 0;
    // One error for all partitions, because aiokafka retries forever if the first one is about a removed partition.
    if (topics.some((one) => this.#isStale(one, member))) return { error: 'ILLEGAL_GENERATION' };
    return { errors: this.#commit(topics, isMember ? 'group' : 'client') };
  }

  /** Commits for an administrator. The group must have no members. */
  async reset(topics: Commits): Promise<Result> {
    await this.offsets([]);
    if (this.#membership.state !== 'Empty') return { error: 'NON_EMPTY_GROUP' };
    return { error: this.#commit(topics, 'group').find((error) => error !== 'NONE') };
  }

  async deleteOffsets(requested: RequestOf<typeof OffsetDelete>['topics']): Promise<Errors> {
    if (!this.#mayActAs([])) return DENIED;
    if (!this.#group.exists) return { error: 'GROUP_ID_NOT_FOUND' };
    await this.offsets([]);
    const topics = this.#deps.topics.by('name');
    const subscribed = topicsOf(this.#membership.current.members);
    const remove = (name: string, index: number): ErrorName => {
      const topic = topics.get(name);
      if (!mayRead(this.#denied, [name])) return 'TOPIC_AUTHORIZATION_FAILED';
      if (!topic || index < 0 || index >= topic.partitions) return 'UNKNOWN_TOPIC_OR_PARTITION';
      if (subscribed.includes(name)) return 'GROUP_SUBSCRIBED_TO_TOPIC';
      const stored = offsetsIn(this.#group.offsets, topic);
      if (stored?.commits[index]) this.#group.setOffsets([{ ...stored, commits: stored.commits.with(index, null) }]);
      return 'NONE';
    };
    return {
      errors: requested.flatMap(({ name, partitions }) => partitions.map((one) => remove(name, one.partitionIndex))),
    };
  }

  /**
   * Converts the offsets to the current partition counts, and returns them by topic, or null for a denied topic.
   * `requested` lists the partitions that the client will receive, or is null for all.
   */
  async offsets(
    requested: RequestedPartitions | null,
  ): Promise<Result<{ topics: [string, TopicOffsets['commits'] | null][] }>> {
    const { topics, streams } = this.#deps;
    const found = new Map<string, TopicOffsets['commits'] | null>(this.#denied.map(({ name }) => [name, null]));
    for (const topic of topics.list()) {
      const stored = offsetsIn(this.#group.offsets, topic);
      if (stored === undefined || found.has(topic.name)) continue;
      const needsStart =
        stored.epoch !== topic.epoch || stored.commits.some((one) => one?.unread && one.unread.offset > one.offset);
      const logStart = needsStart ? (await streams.bounds(topic)).start : 0;
      const offsets = currentOffsets(offsetsIn(this.#group.offsets, topic), topic, logStart);
      this.#recordFetch(offsets, topic, requested);
      found.set(topic.name, resumableCommits(offsets, logStart));
    }
    return { topics: [...found] };
  }

  describe(_: null): Result<members.Generation & { state: members.GroupState } & Pick<Group, 'offsets' | 'readers'>> {
    const { exists, offsets, readers } = this.#group;
    const { state, current } = this.#membership;
    if (!maySee(this.#denied, current.members, offsets)) return DENIED;
    return exists ? { ...current, state, offsets, readers } : { error: 'GROUP_ID_NOT_FOUND' };
  }

  async delete(_: null): Promise<Result> {
    if (!this.#mayActAs([]) || this.#denied.some((topic) => offsetsIn(this.#group.offsets, topic))) return DENIED;
    if (!this.#group.exists) return { error: 'GROUP_ID_NOT_FOUND' };
    if (this.#membership.state !== 'Empty') return { error: 'NON_EMPTY_GROUP' };
    return (await this.#group.delete()) ? {} : { error: 'COORDINATOR_NOT_AVAILABLE' };
  }

  /**
   * A member needs access to its own topics. Any other client needs access to the topics of all members, because it
   * could take their partitions. Offsets are checked for each topic.
   */
  #mayActAs(named: readonly members.MemberName[]): boolean {
    const all = this.#membership.current.members;
    const own = all.filter(({ memberId }) => named.some((one) => one.memberId === memberId));
    return mayRead(this.#denied, topicsOf(own.length > 0 && own.length === named.length ? own : all));
  }

  /** A client that may read more than the group can inspect and delete it, but would inherit its skips as a consumer. */
  #mayConsume(streams: readonly string[]): boolean {
    const { topics, rules } = this.#deps;
    const inheritsSkips = (client: GroupReader): boolean => {
      const topic = streams.includes(client.stream) && topics.by('name').get(client.stream);
      return !!topic && readsMore(client, this.#group.readers, topic, rules);
    };
    return mayRead(this.#denied, streams) && !this.#access.readers?.some(inheritsSkips);
  }

  /** Returns whether the group's readers have changed. */
  #recordReader(streams: readonly string[]): boolean {
    const { topics, rules } = this.#deps;
    const before = this.#group.readers;
    let readers = before;
    for (const client of this.#access.readers ?? []) {
      const topic = streams.includes(client.stream) && topics.by('name').get(client.stream);
      if (topic) readers = withReader(client, readers, topic, rules);
    }
    this.#group.readers = readers;
    return readers !== before;
  }

  #recordFetch(offsets: TopicOffsets, topic: Topic, requested: RequestedPartitions | null): void {
    const { fetchedBy, commits } = offsets;
    if (fetchedBy === undefined) return;
    const named =
      requested && new Set(requested.flatMap((one) => (one.name === topic.name ? one.partitionIndexes : [])));
    const added = [...commits.keys()].filter(
      (index) => (named?.has(index) ?? true) && !hasFetched(fetchedBy, this.#client, index),
    );
    if (added.length > 0 || offsets !== offsetsIn(this.#group.offsets, topic))
      this.#group.setOffsets([{ ...offsets, fetchedBy: withClient(fetchedBy, this.#client, added) }], 'server');
  }

  get #client(): number {
    return this.#access.client ?? 0;
  }

  /** Whether these positions may be from before a change of the partition count, and would skip records. */
  #isStale({ name, partitions }: Commits[number], { generation }: members.MemberInGeneration): boolean {
    const topic = this.#deps.topics.by('name').get(name);
    const stored = topic && offsetsIn(this.#group.offsets, topic);
    if (!topic || !stored || !mayRead(this.#denied, [name])) return false;
    if (stored.epoch !== topic.epoch) return true;
    const { fetchedBy } = stored;
    if (generation >= 0 || fetchedBy === undefined) return false;
    return partitions.some(
      ({ partitionIndex, committedOffset }) =>
        !hasFetched(fetchedBy, this.#client, partitionIndex) &&
        committedOffset > (stored.commits[partitionIndex]?.offset ?? -1),
    );
  }

  /**
   * Members and operators commit for the whole `group`. A negative offset clears the commit: KafkaJS sends −2 after
   * OFFSET_OUT_OF_RANGE, and expects that.
   */
  #commit(requested: Commits, scope: 'group' | 'client'): ErrorName[] {
    const topics = this.#deps.topics.by('name');
    const changed = new Map<string, TopicOffsets>();
    const refused = new Set(
      [...new Set(requested.map(({ name }) => name))].filter((name) => !this.#mayConsume([name])),
    );
    const commit = (name: string, { partitionIndex: index, committedOffset, committedMetadata }: Commit): ErrorName => {
      const topic = topics.get(name);
      if (refused.has(name)) return 'TOPIC_AUTHORIZATION_FAILED';
      if (!topic || index < 0 || index >= topic.partitions) return 'UNKNOWN_TOPIC_OR_PARTITION';
      const value = { offset: committedOffset, metadata: committedMetadata ?? '' };
      if (Buffer.byteLength(value.metadata) > METADATA_BYTES_MAX) return 'OFFSET_METADATA_TOO_LARGE';
      const stored = changed.get(name) ?? offsetsIn(this.#group.offsets, topic);
      const offsets = currentOffsets(stored, topic, 0);
      const before = offsets.commits[index];
      const unread = before?.offset === value.offset ? before.unread : undefined;
      const commits = offsets.commits.with(index, value.offset < 0 ? null : { ...value, unread });
      const known = scope === 'client' ? offsets.fetchedBy : undefined;
      const fetchedBy = known && withClient(known, this.#client);
      changed.set(name, { ...offsets, commits, fetchedBy });
      return 'NONE';
    };
    const errors = requested.flatMap(({ name, partitions }) => partitions.map((one) => commit(name, one)));
    this.#recordReader([...changed.keys()]);
    const { generation } = this.#membership.completed;
    const updated = [...changed.values()].map((one) => withPositions(one, positionsOf(one, generation)));
    if (changed.size === 0 || this.#group.setOffsets(updated)) return errors;
    return errors.map((error) => (error === 'NONE' ? 'INVALID_COMMIT_OFFSET_SIZE' : error));
  }
}
