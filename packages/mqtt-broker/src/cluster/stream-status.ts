// Describes the active streams, and explains why a change is pending.

import type { StreamSet } from '../storage/log/message-shards.js';
import type { ListedBroker } from './broker-list.js';
import { digestOf, type StreamPlan, settingsOf } from './stream-plan.js';

export interface StreamsStatus {
  readonly active: StreamSet['streams'];
  /** Absent if all nodes have the active streams. `changes`, such as `add logs`, is empty if only peers differ. */
  readonly pending?: { readonly changes: readonly string[]; readonly reason: string };
}

/** `obstacle` is why this broker has not completed the current step. */
export function statusOf(plan: StreamPlan, wanted: StreamSet, peers: ListedBroker[], obstacle?: string): StreamsStatus {
  const digest = digestOf(wanted);
  const status = { active: plan.active.streams };
  const changes = changesBetween(plan.active, plan.change?.to ?? wanted);
  if (changes.length === 0 && peers.every(({ streams }) => streams?.wanted === digest)) return status;
  const reasons = peers.flatMap(({ node, streams }) => {
    if (streams?.wanted !== digest) return `node ${node} has a different stream configuration`;
    return plan.change && streams.step < plan.step ? `node ${node} has not completed the current step` : [];
  });
  const reason = reasons.concat(obstacle ?? []).join('; ') || 'the change is in progress';
  return { ...status, pending: { changes, reason } };
}

export function changesBetween(from: StreamSet, to: StreamSet): string[] {
  const before = settingsByName(from);
  const after = settingsByName(to);
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((name) => before.get(name) !== after.get(name))
    .map((name) => `${before.has(name) ? (after.has(name) ? 'change' : 'remove') : 'add'} ${name}`);
}

function settingsByName({ streams, storages }: StreamSet): ReadonlyMap<string, string> {
  const rules = storages.map((storage) => [`the storage rules for ${storage}`, storage] as const);
  return new Map([...streams.map((stream) => [labelOf(stream), settingsOf(stream)] as const), ...rules]);
}

/** The bare name of the dead-letter stream would read like a failure: "add refused". */
const labelOf = ({ name }: StreamSet['streams'][number]): string =>
  name === 'refused' ? 'the dead-letter stream "refused"' : name;
