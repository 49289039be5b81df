// Describes a group for an operator: its members, its lag, and why it may receive less than expected.

import { assignedPartitions } from '@robustmq/kafka-wire';
import { ageOf } from '@robustmq/stdx/clock';
import type { Topic } from '../topics/topic-directory.js';
import { offsetsIn } from './committed-offsets.js';
import type { GroupDeps } from './group.js';
import type { ScannedGroup, TopicLag } from './lag-scanner.js';
import { type GroupState, type Member, topicsOf } from './membership.js';

const WARNINGS_MAX = 10;

interface PartitionReport {
  readonly stream: string;
  readonly partition: number;
  readonly memberId?: string | undefined;
  readonly committedOffset?: number | undefined;
  readonly endOffset?: number | undefined;
  readonly offsetLag?: number | undefined;
  readonly lagSeconds?: number | undefined;
}

export interface GroupReport {
  readonly groupId: string;
  readonly state: GroupState;
  readonly lagSeconds: number | undefined;
  readonly members: { memberId: string; instanceId: string | undefined; clientId: string; host: string }[];
  readonly partitions: PartitionReport[];
  readonly warnings?: string[] | undefined;
}

export function reportOf(group: ScannedGroup, lags: readonly TopicLag[], { topics, clock }: GroupDeps): GroupReport {
  const partitions = lags.flatMap(({ topic, bounds, commits, scans }) => {
    const owners = ownersOf(group.members, topic);
    return commits.map((commit, partition): PartitionReport => {
      const position = {
        stream: topic.name,
        partition,
        memberId: owners.get(partition),
        committedOffset: commit?.offset,
        endOffset: bounds?.end,
      };
      const scan = scans[partition];
      if (!scan || !bounds) return position;
      if (scan.appendedAtMs === undefined)
        return commit && scan.offset >= bounds.end ? { ...position, offsetLag: 0, lagSeconds: 0 } : position;
      const lagSeconds = Math.max(0, ageOf(clock, scan.appendedAtMs)) / 1000;
      return { ...position, offsetLag: Math.max(1, bounds.end - scan.offset), lagSeconds };
    });
  });
  const members = group.members.map(({ memberId, instanceId, clientId, host }) => ({
    memberId,
    instanceId: instanceId ?? undefined,
    clientId,
    host,
  }));
  const state = members.length === 0 ? 'Empty' : 'Stable';
  const warnings = warningsOf(group, topics.list()).slice(0, WARNINGS_MAX);
  return {
    groupId: group.id,
    state,
    lagSeconds: longestLag(partitions),
    members,
    partitions,
    ...(warnings.length > 0 && { warnings }),
  };
}

/** It is 0 only if that is known of every committed partition. */
export function longestLag(partitions: readonly PartitionReport[]): number | undefined {
  const longest = Math.max(...partitions.flatMap(({ lagSeconds }) => lagSeconds ?? []));
  const isComplete = partitions.every((one) => one.committedOffset === undefined || one.lagSeconds !== undefined);
  return longest > 0 || (longest === 0 && isComplete) ? longest : undefined;
}

/** Returns the member id for each assigned partition of the topic. */
export function ownersOf(members: readonly Member[], { name }: Topic): ReadonlyMap<number, string> {
  const owners = new Map<number, string>();
  for (const { memberId, assignment } of members)
    for (const { topic, partitions } of assignedPartitions(Buffer.from(assignment, 'base64')))
      if (topic === name) for (const partition of partitions) owners.set(partition, memberId);
  return owners;
}

/** Returns the active stream that has taken over the filter of a former one. */
export const successorOf = ({ state, topicFilters }: Topic, all: readonly Topic[]): Topic | undefined =>
  all.find((one) => state === 'former' && one.state === 'active' && one.topicFilters[0] === topicFilters[0]);

function warningsOf({ members, offsets }: ScannedGroup, all: readonly Topic[]): string[] {
  const read =
    members.length > 0 ? topicsOf(members) : all.filter((one) => offsetsIn(offsets, one)).map(({ name }) => name);
  return read.flatMap((name) => {
    const topic = all.find((one) => one.name === name);
    if (!topic) return `The group subscribes to ${JSON.stringify(name.slice(0, 100))}, which is not a stream.`;
    const successor = successorOf(topic, all)?.name;
    if (topic.state === 'active' || (successor !== undefined && read.includes(successor))) return [];
    return successor === undefined
      ? `The stream ${name} was removed, and receives no more messages.`
      : `The stream ${name} was renamed, and receives no more messages: subscribe to ${successor}, with auto.offset.reset=earliest.`;
  });
}
