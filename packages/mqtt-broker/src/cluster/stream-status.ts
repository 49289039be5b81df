// Describes the active streams, and explains why a change is pending.

import type { StreamSet } from '../log/open-message-shards.js';
import type { ListedBroker } from './broker-list.js';
import { type ActiveStream, digestOf, type StreamPlan, settingsOf } from './stream-plan.js';

export interface StreamsStatus {
  readonly active: readonly ActiveStream[];
  /** Absent if all nodes are configured with the active streams. */
  readonly pending?: {
    /** What differs from the active streams, such as `add sensors`. Empty if only other nodes differ. */
    readonly changes: readonly string[];
    readonly reason: string;
    /** The nodes whose streams differ from those of this node. */
    readonly otherConfiguration: readonly number[];
  };
  /** The nodes whose version cannot change streams at runtime. They route by their own configuration. */
  readonly previousVersion: readonly number[];
}

interface StatusInputs {
  readonly wanted: StreamSet;
  readonly peers: readonly ListedBroker[];
  /** Why this broker has not completed the current step. */
  readonly obstacle: string | undefined;
}

export function statusOf(plan: StreamPlan, { wanted, peers, obstacle }: StatusInputs): StreamsStatus {
  const { active, change, step } = plan;
  const nodesWhere = (is: (peer: ListedBroker) => boolean) =>
    peers.flatMap((peer) => (is(peer) ? peer.node : [])).sort((a, b) => a - b);
  const digest = digestOf(wanted);
  const previousVersion = nodesWhere(({ streams }) => streams === undefined);
  const otherConfiguration = nodesWhere(({ streams }) => streams !== undefined && streams.wanted !== digest);
  const changes = changesBetween(active, change?.to ?? wanted);
  if (changes.length + otherConfiguration.length === 0) return { active: active.streams, previousVersion };
  const behind = nodesWhere(({ streams }) => change !== undefined && streams !== undefined && streams.step !== step);
  const reasons = [
    ...about(previousVersion, 'runs', 'run', 'a previous version, which cannot change streams: upgrade first'),
    ...about(otherConfiguration, 'has', 'have', 'other streams configured than this node'),
    ...about(behind, 'has', 'have', 'not completed the current step'),
    ...(obstacle === undefined ? [] : [obstacle]),
  ];
  const reason = reasons.join('; ') || 'the change is in progress';
  return { active: active.streams, pending: { changes, reason, otherConfiguration }, previousVersion };
}

function about(nodes: readonly number[], singular: string, plural: string, rest: string): string[] {
  if (nodes.length === 0) return [];
  return [nodes.length === 1 ? `node ${nodes[0]} ${singular} ${rest}` : `nodes ${nodes.join(', ')} ${plural} ${rest}`];
}

export function changesBetween(from: StreamSet, to: StreamSet): string[] {
  const [before, after] = [settingsByName(from), settingsByName(to)];
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((name) => before.get(name) !== after.get(name))
    .map((name) => `${before.has(name) ? (after.has(name) ? 'change' : 'remove') : 'add'} ${name}`);
}

function settingsByName({ streams, storages }: StreamSet): ReadonlyMap<string, string> {
  return new Map([
    ...streams.map((stream) => [stream.name, settingsOf(stream)] as const),
    ...storages.map((storage) => [`the storage rules for ${storage}`, storage] as const),
  ]);
}
