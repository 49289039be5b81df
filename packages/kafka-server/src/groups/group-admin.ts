// Lists, describes, resets and deletes consumer groups for an operator. No access rules apply.

import type { StreamInfo, StreamReader } from '@robustmq/mqtt-broker';
import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { currentOffsets, type GroupTopic, type TopicOffsets } from './committed-offsets.js';
import { assignedPartitions } from './consumer-protocol.js';
import { topicsOf } from './group.js';
import type { ErrorName, GroupCall, GroupResult, RequestKind } from './group-requests.js';
import type { GroupRouter } from './group-router.js';
import type { GroupStore, StoredGroup } from './group-store.js';
import { LagScanner } from './lag-scanner.js';
import type { GroupState, Member } from './membership.js';

export interface PartitionReport {
  readonly stream: string;
  readonly partition: number;
  readonly memberId?: string | undefined;
  readonly committedOffset?: number | undefined;
  readonly endOffset?: number | undefined;
  /** The offsets from the oldest unread message to the log end, including those of other partitions. */
  readonly offsetLag?: number | undefined;
  /** The age of the oldest unread message; 0 if there is none. Both lags are absent while they are unknown. */
  readonly lagSeconds?: number | undefined;
}

export interface GroupReport {
  readonly id: string;
  readonly state: GroupState;
  readonly members: readonly Pick<Member, 'memberId' | 'instanceId' | 'clientId' | 'host'>[];
  readonly partitions: readonly PartitionReport[];
}

export interface ResetRequest {
  readonly group: string;
  /** Default: the streams in which the group has offsets. */
  readonly stream?: string | undefined;
  readonly partition?: number | undefined;
  readonly to: 'earliest' | 'latest' | { readonly offset: number } | { readonly timeMs: number };
}

export interface OffsetChange {
  readonly stream: string;
  readonly partition: number;
  readonly from?: number | undefined;
  readonly to: number;
}

export interface Refusal {
  readonly refused: 'not-found' | 'has-members' | 'invalid' | 'unavailable';
  readonly message: string;
}

export interface GroupAdminDeps {
  readonly route: GroupRouter;
  readonly store: Pick<GroupStore, 'list'>;
  readonly reader: Pick<StreamReader, 'streams' | 'bounds' | 'offsetAtTime' | 'read'>;
  readonly topics: () => readonly (GroupTopic & { readonly stream: StreamInfo })[];
  readonly clock: Clock;
}

type Topic = ReturnType<GroupAdminDeps['topics']>[number];

/** All methods can reject with a MetaError or a StorageError. */
export class GroupAdmin {
  readonly #deps: GroupAdminDeps;
  readonly #scanner: LagScanner;

  constructor(deps: GroupAdminDeps) {
    this.#deps = deps;
    this.#scanner = new LagScanner(deps.reader, deps.clock);
  }

  /** Returns the groups after `after`, ordered by id, as of their last completed rebalance. */
  async list({
    after,
    limit,
  }: {
    readonly after?: string | undefined;
    readonly limit: number;
  }): Promise<GroupReport[]> {
    const stored = (await this.#deps.store.list()).filter(({ id }) => after === undefined || id > after);
    return await this.reportAll(stored.sort((one, other) => (one.id < other.id ? -1 : 1)).slice(0, limit));
  }

  async reportAll(stored: readonly StoredGroup[]): Promise<GroupReport[]> {
    const reports = [];
    for (const { id, members, offsets } of stored)
      reports.push(await this.#report(id, members.members.length === 0 ? 'Empty' : 'Stable', members.members, offsets));
    return reports;
  }

  async describe(group: string): Promise<GroupReport | Refusal> {
    const { error, state = 'Empty', current, offsets = [] } = await this.#send(group, { kind: 'describe' });
    return error ? refusalOf(group, error) : await this.#report(group, state, current?.members ?? [], offsets);
  }

  /** Returns what reset() would change. Naming a stream may create the group. */
  async planReset({ group, stream, partition, to }: ResetRequest): Promise<OffsetChange[] | Refusal> {
    const { error, state = 'Empty', offsets = [] } = await this.#send(group, { kind: 'describe' });
    if (error && (error !== 'GROUP_ID_NOT_FOUND' || stream === undefined)) return refusalOf(group, error);
    if (state !== 'Empty') return refusalOf(group, 'NON_EMPTY_GROUP');
    const storedIn = ({ id }: Topic) => offsets.find((one) => one.id === id);
    const topics = this.#deps.topics().filter((one) => (stream === undefined ? storedIn(one) : one.name === stream));
    if (topics.length === 0 && stream !== undefined)
      return { refused: 'not-found', message: `the stream ${stream} does not exist` };
    if (topics.length === 0) return invalid(`the consumer group ${group} has no committed offsets: name a stream`);
    if (topics.length > 1 && (partition !== undefined || (typeof to === 'object' && 'offset' in to)))
      return invalid(`the consumer group ${group} reads ${topics.map(({ name }) => name).join(', ')}: name one stream`);
    const changes: OffsetChange[] = [];
    for (const topic of topics) {
      const { name, partitions } = topic;
      if (partition !== undefined && partition >= partitions)
        return invalid(`the stream ${name} has no partition ${partition}: its last one is ${partitions - 1}`);
      const { start, end } = await this.#deps.reader.bounds(topic.stream);
      const offset = to === 'earliest' ? start : to === 'latest' ? end : await this.#offsetOf(topic, to);
      if (typeof to === 'object' && 'offset' in to && (offset < start || offset > end))
        return invalid(`offset ${offset} is outside the stream ${name}: use an offset from ${start} to ${end}`);
      for (const [index, commit] of currentOffsets(storedIn(topic), topic, start).commits.entries())
        if (index === (partition ?? index))
          changes.push({ stream: name, partition: index, from: commit?.offset, to: offset });
    }
    return changes;
  }

  async reset(request: ResetRequest): Promise<OffsetChange[] | Refusal> {
    const changes = await this.planReset(request);
    if ('refused' in changes) return changes;
    const topics = changes.map(({ stream, partition, to }) => ({
      name: stream,
      commits: [{ partition, offset: to, metadata: '' }],
    }));
    const { error = 'NONE' } = await this.#send(request.group, { kind: 'reset', topics });
    return error === 'NONE' ? changes : refusalOf(request.group, error);
  }

  /** Returns the group that delete() would remove. */
  async planDelete(group: string): Promise<GroupReport | Refusal> {
    const report = await this.describe(group);
    return 'refused' in report || report.state === 'Empty' ? report : refusalOf(group, 'NON_EMPTY_GROUP');
  }

  async delete(group: string): Promise<{ readonly deleted: string } | Refusal> {
    const { error = 'NONE' } = await this.#send(group, { kind: 'delete' });
    return error === 'NONE' ? { deleted: group } : refusalOf(group, error);
  }

  async #offsetOf({ stream }: Topic, to: Exclude<ResetRequest['to'], string>): Promise<number> {
    return 'offset' in to ? to.offset : await this.#deps.reader.offsetAtTime(stream, to.timeMs);
  }

  #send<Kind extends RequestKind>(group: string, call: GroupCall<Kind> & { kind: Kind }): Promise<GroupResult<Kind>> {
    return this.#deps.route<Kind>({ group, allowed: this.#deps.topics().map(({ name }) => name), call });
  }

  async #report(
    id: string,
    state: GroupState,
    members: readonly Member[],
    offsets: readonly TopicOffsets[],
  ): Promise<GroupReport> {
    const subscribed = topicsOf(members);
    const owners = new Map<string, string>();
    for (const { memberId, assignment } of members)
      for (const { topic, partitions } of assignedPartitions(Buffer.from(assignment, 'base64')))
        for (const partition of partitions) owners.set(`${topic} ${partition}`, memberId);
    const partitions: PartitionReport[] = [];
    for (const topic of this.#deps.topics()) {
      const stored = offsets.find((one) => one.id === topic.id);
      if (stored === undefined && !subscribed.includes(topic.name)) continue;
      for (const position of await this.#positions(topic, stored))
        partitions.push({ ...position, memberId: owners.get(`${topic.name} ${position.partition}`) });
    }
    const described = members.map(({ memberId, instanceId, clientId, host }) => ({
      memberId,
      instanceId,
      clientId,
      host,
    }));
    return { id, state, members: described, partitions };
  }

  /** If the stream cannot be read, the offsets are still reported. */
  async #positions(topic: Topic, stored: TopicOffsets | undefined): Promise<Omit<PartitionReport, 'memberId'>[]> {
    const { reader, clock } = this.#deps;
    const bounds = await reader.bounds(topic.stream).catch(() => undefined);
    const committed = currentOffsets(stored, topic, bounds?.start ?? 0).commits.map((commit) => commit?.offset);
    const unread = bounds && (await this.#scanner.scan(topic.stream, bounds, committed).catch(() => undefined));
    return committed.map((committedOffset, partition) => {
      const position = { stream: topic.name, partition, committedOffset, endOffset: bounds?.end };
      const oldest = unread?.[partition] ?? 'unknown';
      if (oldest === 'unknown' || !bounds) return position;
      if (oldest === 'none') return { ...position, offsetLag: 0, lagSeconds: 0 };
      const lagSeconds = Math.max(0, ageOf(clock, oldest.appendedAtMs)) / 1000;
      return { ...position, offsetLag: Math.max(1, bounds.end - oldest.offset), lagSeconds };
    });
  }
}

const invalid = (message: string): Refusal => ({ refused: 'invalid', message });

function refusalOf(group: string, error: ErrorName): Refusal {
  switch (error) {
    case 'GROUP_ID_NOT_FOUND':
      return { refused: 'not-found', message: `the consumer group ${group} does not exist` };
    case 'NON_EMPTY_GROUP':
      return {
        refused: 'has-members',
        message: `the consumer group ${group} has active members: stop its consumers first. One that was killed counts until its session times out`,
      };
    case 'INVALID_GROUP_ID':
      return invalid('a group id has 1 to 1,000 bytes, and no control characters');
    case 'POLICY_VIOLATION':
      return invalid('the maximum number of consumer groups exists: delete an unused one first');
    default:
      return { refused: 'unavailable', message: `the coordinator of the group ${group} answered ${error}: try again` };
  }
}
