// Reports failed nodes, missing roles, broken links and lost redundancy. Every node derives the same report, whatever
// its roles.

import type { CheckResult } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { nodeList } from '@robustmq/stdx/internal/wording';
import type { Logger } from '@robustmq/stdx/logger';
import {
  type BrokenLink,
  CREDENTIAL_ADVICE,
  describeLinks,
  describeSlowLinks,
  LINK_ADVICE,
  SLOW_LINK_ADVICE,
} from '../node-state/broken-links.js';
import type { Observation } from '../node-state/peer-monitor.js';
import { describeMissingRole, type MissingRole, missingRoles } from '../node-table/missing-roles.js';
import { activeIds, type NodeRow, runningIds, unreachableNodes } from '../node-table/node-rows.js';
import { describeQuorum, describeUnderReplicated, type MetadataStatus } from '../status/status-descriptions.js';
import { BUSY_JOURNAL_ADVICE, hasOfflineJournalNode } from './journal-advice.js';

/**
 * How long redundancy must be reduced before it is a problem, unless a node has failed. Nodes that start together or
 * restart quickly are back within this time.
 */
const GRACE_MS = 9_000;

export interface Redundancy {
  /** Absent with etcd, and until the members are known. */
  readonly metadata?: MetadataStatus | undefined;
  readonly underReplicatedSegments: number;
  readonly unavailableMessages?: string | undefined;
}

/** A node that runs, but whose settings keep it from doing its part. */
interface Misconfiguration {
  readonly node: number;
  readonly kind: MissingRole['role'] | 'credentials';
  readonly finding: string;
  readonly advice: string;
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
  /** The unregistered nodes that responded to the last probe, but with another secret or certificate. */
  readonly mismatched?: () => readonly number[];
}

export class ClusterHealth {
  readonly #deps: ClusterHealthDeps;
  /** The node table; undefined until it is loaded. */
  #rows: readonly NodeRow[] | undefined;
  #reducedSinceMs: number | undefined;
  #lostRedundancy: Redundancy | undefined;
  #loggedProblem = '';

  constructor(deps: ClusterHealthDeps) {
    this.#deps = deps;
  }

  /** The members of the metadata, and which of them are offline. */
  get metadata(): MetadataStatus | undefined {
    const members = this.#deps.members();
    if (members === undefined) return undefined;
    const active = this.#rows && runningIds(this.#rows, 'meta');
    const offline = [...members.voters, ...members.learners].filter((node) => active?.includes(node) === false);
    const stalled = this.#nodesWithStalledDisk({ onlyMeta: true });
    return { ...members, offline, ...(stalled.length > 0 && { stalled }) };
  }

  /** The nodes that the cluster expects, and that are not registered. */
  get absent(): number[] {
    const rows = this.#rows ?? [];
    const expected = rows.filter(({ state, journalMode }) => state === 'unreachable' || journalMode === 'serves');
    const active = activeIds(rows);
    return [...new Set([...(this.metadata?.offline ?? []), ...expected.map(({ id }) => id)])].filter(
      (id) => !active.includes(id),
    );
  }

  get misconfigurations(): Misconfiguration[] {
    const { voters = [], learners = [] } = this.#deps.members() ?? {};
    const mismatched = this.#deps.mismatched?.().filter((node) => this.absent.includes(node)) ?? [];
    return [
      ...missingRoles(this.#rows ?? [], [...voters, ...learners]).map((missing) => ({
        node: missing.node,
        kind: missing.role,
        ...describeMissingRole(missing),
      })),
      ...mismatched.map((node) => ({
        node,
        kind: 'credentials' as const,
        finding: `the server at the address of node ${node} has another secret or certificate`,
        advice: CREDENTIAL_ADVICE,
      })),
    ];
  }

  /** One journal node counts these segments, and publishes the count in its row of the node table. */
  get underReplicatedSegments(): number {
    const active = this.#rows?.filter(({ state }) => state === 'active') ?? [];
    return Math.max(0, ...active.map(({ expectation }) => expectation?.underReplicated ?? 0));
  }

  /** Undefined while the cluster has its full redundancy. */
  get lostRedundancy(): Redundancy | undefined {
    return this.#lostRedundancy;
  }

  update(rows: readonly NodeRow[]): void {
    const { clock, log } = this.#deps;
    this.#rows = rows;
    const { metadata, underReplicatedSegments } = this;
    const unavailableMessages = this.#deps.unavailableMessages?.();
    const isReduced =
      offlineVoters(metadata).length > 0 || underReplicatedSegments > 0 || unavailableMessages !== undefined;
    this.#reducedSinceMs = isReduced ? (this.#reducedSinceMs ?? clock.now()) : undefined;
    const isLasting = clock.now() - (this.#reducedSinceMs ?? clock.now()) >= GRACE_MS;
    const isLost = isReduced && (isLasting || unreachableNodes(rows).length > 0);
    this.#lostRedundancy = isLost ? { metadata, underReplicatedSegments, unavailableMessages } : undefined;
    const problem = this.#describe();
    // Ignore the exact count, so that the progress of a repair is not logged as a new problem.
    const withoutExactCount = this.#lostRedundancy && {
      ...this.#lostRedundancy,
      underReplicatedSegments: Math.min(1, underReplicatedSegments),
    };
    const state = this.#describe(withoutExactCount) ?? '';
    if (state === this.#loggedProblem) return;
    this.#loggedProblem = state;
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
    const { metadata: stored, underReplicatedSegments } = this;
    const metadata = stored && { ...stored, offline: [...stored.offline, ...unresponsive] };
    const unavailableMessages = this.#deps.unavailableMessages?.();
    return this.#describe({ metadata, underReplicatedSegments, unavailableMessages }, brokenLinks, unresponsive);
  }

  #nodesWithStalledDisk({ onlyMeta }: { readonly onlyMeta: boolean }): number[] {
    return [...(this.#deps.states?.() ?? [])]
      .filter(([, { disks }]) => disks.some((disk) => disk.isStalled && (!onlyMeta || disk.role === 'meta')))
      .map(([node]) => node)
      .sort((one, other) => one - other);
  }

  #describe(
    redundancy = this.#lostRedundancy,
    links = this.#deps.brokenLinks?.() ?? [],
    unresponsive: readonly number[] = [],
  ): string | undefined {
    const { metadata, underReplicatedSegments = 0, unavailableMessages } = redundancy ?? {};
    const { misconfigurations } = this;
    const isUnexplained = (id: number) => misconfigurations.every(({ node }) => node !== id);
    const failed = [...new Set([...unreachableNodes(this.#rows ?? []).map(({ node }) => node), ...unresponsive])];
    const voters = offlineVoters(metadata);
    const stopped = voters.filter((node) => !failed.includes(node) && isUnexplained(node));
    const stalled = (this.#deps.states?.().size ?? 0) > 1 ? this.#nodesWithStalledDisk({ onlyMeta: false }) : []; // a single node has its own checks
    const slowLinks = describeSlowLinks(this.#deps.states?.() ?? new Map());
    const findings = [
      stalled.length > 0 && `a disk is stalled on ${nodeList(stalled)}`,
      describeLinks(links),
      slowLinks,
      describeNodesAs(failed, 'unreachable'),
      describeNodesAs(stopped, 'offline'),
      ...misconfigurations.map(({ finding }) => finding),
      unavailableMessages,
      metadata && voters.length > 0 && describeQuorum(metadata.voters.length - voters.length, metadata.voters.length),
      underReplicatedSegments > 0 && describeUnderReplicated(underReplicatedSegments),
    ].filter(Boolean);
    if (findings.length === 0) return undefined;
    const missing = failed.filter(isUnexplained).length + stopped.length;
    const replicationAdvice = hasOfflineJournalNode(this.#rows ?? [])
      ? REPLICATION_ADVICE
      : `${BUSY_JOURNAL_ADVICE}, if this persists`;
    const otherwise = stalled.length > 0 ? 'Run `status` there, and check the disk' : replicationAdvice;
    const advice = missing === 0 ? otherwise : missingAdvice(missing);
    const remedies = new Set(misconfigurations.map((one) => one.advice));
    if (slowLinks !== '') remedies.add(SLOW_LINK_ADVICE);
    if (links.length > 0) remedies.add(LINK_ADVICE);
    else if (remedies.size === 0 || missing > 0 || stalled.length > 0) remedies.add(advice);
    return [findings.join('; '), ...remedies].join('. ');
  }
}

const describeNodesAs = (nodes: readonly number[], state: string): string =>
  nodes.length === 0 ? '' : `${nodeList(nodes)} ${nodes.length === 1 ? 'is' : 'are'} ${state}`;
const missingAdvice = (count: number): string => `Start or replace the missing node${count === 1 ? '' : 's'}`;

/** Removes what the check's `detail` says about these unreachable nodes, for a view that has already listed them. */
export function withoutUnreachable(detail: string, nodes: readonly number[]): string {
  const alreadyShown = [describeNodesAs(nodes, 'unreachable'), missingAdvice(nodes.length)];
  const shorten = (sentence: string) =>
    sentence
      .split('; ')
      .filter((part) => !alreadyShown.includes(part))
      .join('; ');
  return detail.split('. ').map(shorten).filter(Boolean).join('. ');
}

export const REPLICATION_ADVICE =
  'If this persists, start the nodes that `journal nodes` lists as offline, and check the disks of the others';

export function offlineVoters(metadata: MetadataStatus | undefined): number[] {
  return metadata?.voters.filter((node) => metadata.offline.includes(node)) ?? [];
}
