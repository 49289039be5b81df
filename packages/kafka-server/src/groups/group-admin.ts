// Lists, describes, resets and deletes consumer groups for an operator. No access rules apply. The arguments and
// results are those of the HTTP API, whose schemas describe their fields.

import type { ErrorName } from '@robustmq/kafka-wire';
import { currentOffsets, offsetsIn } from './committed-offsets.js';
import type { GroupDeps } from './group.js';
import { type GroupReport, reportOf } from './group-report.js';
import type { GroupInput, GroupResult, RequestKind } from './group-requests.js';
import type { GroupRouter } from './group-router.js';
import { listGroups } from './group-store.js';
import type { LagScanner, ScannedGroup } from './lag-scanner.js';

interface ChangeRequest {
  readonly groupId: string;
  /** Returns the same result, and changes nothing. */
  readonly isDryRun?: boolean;
}

interface ResetRequest extends ChangeRequest {
  readonly stream?: string | undefined;
  readonly partition?: number | undefined;
  /** `earliest`, `latest`, a time or an offset. */
  readonly to: string | number;
}

type OffsetChange = { stream: string; partition: number; from?: number | undefined; to: number };
type Refusal = { refused: 'NOT_FOUND' | 'CONFLICT' | 'INVALID_REQUEST' | 'UNAVAILABLE'; message: string };

/** All methods can reject with a MetaError or a StorageError. */
export class GroupAdmin {
  readonly #route: GroupRouter;
  readonly #deps: GroupDeps;
  readonly #scanner: LagScanner;

  constructor(route: GroupRouter, scanner: LagScanner, deps: GroupDeps) {
    this.#route = route;
    this.#deps = deps;
    this.#scanner = scanner;
  }

  /** Returns the groups after `after`, ordered by id, as of their last completed rebalance. */
  async list({ after, limit }: { after?: string | undefined; limit: number }): Promise<GroupReport[]> {
    const reports: GroupReport[] = [];
    for await (const stored of listGroups(this.#deps.meta, after))
      if (reports.push(await this.#report(stored)) === limit) break;
    return reports;
  }

  async describe({ groupId: id }: { groupId: string }): Promise<GroupReport | Refusal> {
    const {
      error,
      state = 'Empty',
      generation = 0,
      members = [],
      offsets = [],
      readers,
    } = await this.#send(id, 'describe', null);
    return error
      ? refusalOf(id, error)
      : { ...(await this.#report({ id, generation, members, offsets, readers })), state };
  }

  /** Naming a stream may create the group. */
  async reset({ groupId, stream, partition, to, isDryRun }: ResetRequest): Promise<OffsetChange[] | Refusal> {
    const { streams, topics } = this.#deps;
    const { error, state = 'Empty', offsets = [] } = await this.#send(groupId, 'describe', null);
    if (error && (error !== 'GROUP_ID_NOT_FOUND' || stream === undefined)) return refusalOf(groupId, error);
    if (state !== 'Empty') return refusalOf(groupId, 'NON_EMPTY_GROUP');
    const chosen = topics
      .list()
      .filter((one) => (stream === undefined ? offsetsIn(offsets, one) : one.name === stream));
    if (chosen.length === 0 && stream !== undefined)
      return { refused: 'NOT_FOUND', message: `the stream ${stream} does not exist` };
    if (chosen.length === 0) return invalid(`the consumer group ${groupId} has no committed offsets: name a stream`);
    if (chosen.length > 1 && (partition !== undefined || typeof to === 'number'))
      return invalid(
        `the consumer group ${groupId} reads ${chosen.map((one) => one.name).join(', ')}: name one stream`,
      );
    const changes: OffsetChange[] = [];
    for (const topic of chosen) {
      const { name, partitions } = topic;
      if (partition !== undefined && partition >= partitions)
        return invalid(`the stream ${name} has no partition ${partition}: its last one is ${partitions - 1}`);
      const { start, end } = await streams.bounds(topic);
      if (typeof to === 'number' && (to < start || to > end))
        return invalid(`offset ${to} is outside the stream ${name}: use an offset from ${start} to ${end}`);
      const target = to === 'earliest' ? start : to === 'latest' ? end : to;
      const offset = typeof target === 'number' ? target : await streams.offsetAtTime(topic, Date.parse(target));
      for (const [index, commit] of currentOffsets(offsetsIn(offsets, topic), topic, start).commits.entries())
        if (index === (partition ?? index))
          changes.push({ stream: name, partition: index, from: commit?.offset, to: offset });
    }
    const commits = changes.map((change) => ({
      name: change.stream,
      partitions: [{ partitionIndex: change.partition, committedOffset: change.to, committedMetadata: null }],
    }));
    const result = isDryRun ? {} : await this.#send(groupId, 'reset', commits);
    return result.error ? refusalOf(groupId, result.error) : changes;
  }

  /** Returns the group as it was. */
  async delete({ groupId, isDryRun }: ChangeRequest): Promise<GroupReport | Refusal> {
    const report = await this.describe({ groupId });
    if ('refused' in report) return report;
    if (report.state !== 'Empty') return refusalOf(groupId, 'NON_EMPTY_GROUP');
    const result = isDryRun ? {} : await this.#send(groupId, 'delete', null);
    return result.error ? refusalOf(groupId, result.error) : report;
  }

  async #report(group: ScannedGroup): Promise<GroupReport> {
    return reportOf(group, await this.#scanner.measure(group), this.#deps);
  }

  #send<Kind extends RequestKind>(group: string, kind: Kind, input: GroupInput<Kind>): Promise<GroupResult<Kind>> {
    return this.#route({ group, allowed: [...this.#deps.topics.by('name').keys()], kind, input });
  }
}

const invalid = (message: string): Refusal => ({ refused: 'INVALID_REQUEST', message });

function refusalOf(id: string, error: ErrorName): Refusal {
  const group = `the consumer group ${id}`;
  const advice = 'stop its consumers first. One that was killed counts until its session times out';
  if (error === 'GROUP_ID_NOT_FOUND') return { refused: 'NOT_FOUND', message: `${group} does not exist` };
  if (error === 'NON_EMPTY_GROUP') return { refused: 'CONFLICT', message: `${group} has active members: ${advice}` };
  if (error === 'INVALID_GROUP_ID') return invalid('a group id has 1 to 1,000 bytes, and no control characters');
  if (error === 'POLICY_VIOLATION') return invalid('the maximum number of consumer groups exists: delete one first');
  return { refused: 'UNAVAILABLE', message: `the coordinator of ${group} answered ${error}: try again` };
}
