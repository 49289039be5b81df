// Reports failed nodes, broken links and lost redundancy. Every node derives the same report, whatever its roles.

import type { CheckResult } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { type BrokenLink, describeLinks, LINK_ADVICE } from '../node-state/broken-links.js';
import type { Observation } from '../node-state/peer-monitor.js';
import type { ClusterPoll } from '../node-table/node-table.js';
import { describeQuorum, describeUnderReplicated, listOf, type MetadataStatus } from '../status/status-descriptions.js';

/**
 * How long redundancy must be reduced before it is a problem, unless a node has failed. Nodes that start together or
 * restart quickly are back within this time, which spans two polls.
 */
const GRACE_MS = 9_000;

export interface Redundancy {
  /** Absent with etcd, and until the members are known. */
  readonly metadata?: MetadataStatus | undefined;
  readonly underReplicatedSegments: number;
  readonly unavailableMessages?: string | undefined;
}

interface ClusterHealthDeps {
  readonly clock: Clock;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly members: () => Omit<MetadataStatus, 'offline'> | undefined;
  /** Describes the stored messages that cannot be read, if there are any. */
  readonly unavailableMessages?: () => string | undefined;
  /** The links that have been broken for longer than their own grace period. */
  readonly brokenLinks?: () => readonly BrokenLink[];
  /** The last known state of each node. */
  readonly states?: () => Observation['states'];
}

export class ClusterHealth {
  readonly #deps: ClusterHealthDeps;
  #poll: ClusterPoll | undefined;
  #reducedSinceMs: number | undefined;
  #lost: Redundancy | undefined;
  #logged = '';

  constructor(deps: ClusterHealthDeps) {
    this.#deps = deps;
  }

  /** The members of the metadata, and which of them were offline at the last poll. */
  get metadata(): MetadataStatus | undefined {
    const members = this.#deps.members();
    if (members === undefined) return undefined;
    const offline = [...members.voters, ...members.learners].filter((node) => this.#poll?.online.has(node) === false);
    const stalled = this.#stalled('meta');
    return { ...members, offline, ...(stalled.length > 0 && { stalled }) };
  }

  /** As of the last poll. */
  get underReplicatedSegments(): number {
    return this.#poll?.underReplicatedSegments ?? 0;
  }

  /** Undefined while the cluster has its full redundancy. */
  get lostRedundancy(): Redundancy | undefined {
    return this.#lost;
  }

  update(poll: ClusterPoll): void {
    const { clock, log } = this.#deps;
    this.#poll = poll;
    const { metadata } = this;
    const { unreachable, underReplicatedSegments } = poll;
    const unavailableMessages = this.#deps.unavailableMessages?.();
    const isReduced =
      offlineVoters(metadata).length > 0 || underReplicatedSegments > 0 || unavailableMessages !== undefined;
    this.#reducedSinceMs = isReduced ? (this.#reducedSinceMs ?? clock.now()) : undefined;
    const isLasting = clock.now() - (this.#reducedSinceMs ?? clock.now()) >= GRACE_MS;
    const isLost = isReduced && (isLasting || unreachable.length > 0);
    this.#lost = isLost ? { metadata, underReplicatedSegments, unavailableMessages } : undefined;
    const problem = this.#describe();
    const state = problem?.replace(/\d+ segments? (is|are)/, '') ?? ''; // the count changes during a repair
    if (state === this.#logged) return;
    this.#logged = state;
    if (problem === undefined) log.info('no node is unreachable, and the cluster has its full redundancy');
    else log.warn(problem);
  }

  /** The node stays ready, because its clients would gain nothing by moving. */
  check(): CheckResult {
    const detail = this.#describe();
    return detail === undefined ? { ok: true } : { ok: true, degraded: true, detail };
  }

  /** Describes what is wrong now, without a grace period. */
  describeNow({ unresponsive, brokenLinks }: Observation): string | undefined {
    const { metadata: polled, underReplicatedSegments } = this;
    const metadata = polled && { ...polled, offline: [...polled.offline, ...unresponsive] };
    const unavailableMessages = this.#deps.unavailableMessages?.();
    return this.#describe({ metadata, underReplicatedSegments, unavailableMessages }, brokenLinks, unresponsive);
  }

  #stalled(role?: 'meta'): number[] {
    return [...(this.#deps.states?.() ?? [])]
      .filter(([, { disks }]) => disks.some((disk) => disk.isStalled && disk.role === (role ?? disk.role)))
      .map(([node]) => node)
      .sort((one, other) => one - other);
  }

  #describe(
    redundancy = this.#lost,
    links = this.#deps.brokenLinks?.() ?? [],
    unresponsive: readonly number[] = [],
  ): string | undefined {
    const { metadata, underReplicatedSegments = 0, unavailableMessages } = redundancy ?? {};
    const failed = [...new Set([...(this.#poll?.unreachable.map(({ node }) => node) ?? []), ...unresponsive])];
    const voters = offlineVoters(metadata);
    const stopped = voters.filter((node) => !failed.includes(node));
    const are = (nodes: readonly number[], state: string) =>
      nodes.length > 0 && `${listOf(nodes)} ${nodes.length === 1 ? 'is' : 'are'} ${state}`;
    const stalled = (this.#deps.states?.().size ?? 0) > 1 ? this.#stalled() : []; // a single node has its own checks
    const findings = [
      stalled.length > 0 && `a disk is stalled on ${listOf(stalled)}`,
      describeLinks(links),
      are(failed, 'unreachable'),
      are(stopped, 'offline'),
      unavailableMessages,
      metadata && voters.length > 0 && describeQuorum(metadata.voters.length - voters.length, metadata.voters.length),
      underReplicatedSegments > 0 && describeUnderReplicated(underReplicatedSegments),
    ].filter(Boolean);
    if (findings.length === 0) return undefined;
    const missing = failed.length + stopped.length;
    const otherwise = stalled.length > 0 ? 'Run `status` there, and check the disk' : REPLICATION_ADVICE;
    const advice = missing === 0 ? otherwise : `Start or replace the missing node${missing === 1 ? '' : 's'}`;
    return `${findings.join('; ')}. ${links.length > 0 ? LINK_ADVICE : advice}`;
  }
}

export const REPLICATION_ADVICE =
  'If this persists, start the nodes that `journal nodes` lists as offline, and check the disks of the others';

export function offlineVoters(metadata: MetadataStatus | undefined): number[] {
  return metadata?.voters.filter((node) => metadata.offline.includes(node)) ?? [];
}
