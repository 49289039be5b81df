// Guards every safe stop and every removal. A lock in the metadata lets one running node leave at a time, so that two
// requests cannot both take the last spare node.

import { hostname } from 'node:os';
import { LeaseRenewer, unchanged } from '@robustmq/meta-raft/client';
import { type ClusterTopology, checkNodeRemoval, checkStop, expectRestart, type Obstacle } from '@robustmq/roles';
import { pause } from '@robustmq/stdx/pause';
import * as z from 'zod';
import { type ProbedCluster, probeCluster } from './cluster-probe.js';
import type { Services } from './operation.js';
import { unsafe } from './operation-error.js';

const LOCK = 'stopping-node';
/**
 * The lock outlives a stop by `ttlMs`. That must be well above three seconds, because a stopped journal node may count
 * as live for that long.
 */
const LOCK_LEASE = { ttlMs: 10_000, renewEveryMs: 2_000 } as const;
/** How long a removal waits for its turn. This covers the shutdown of another node, and the expiry of its lock. */
const TURN_MS_MAX = 40_000;
const POLL_INTERVAL_MS = 500;

const BUSY: Obstacle = { needs: 'time', reason: 'Another node is stopping, or has just stopped.', advice: '' };

export const force = z.boolean().default(false).describe('Proceeds even if that causes an outage or loses messages.');

export interface RemovalRequest {
  readonly nodeId: number;
  readonly force: boolean;
}

type Check = (topology: ClusterTopology, node: number) => Obstacle | undefined;

/** Returns the warnings of a forced request. Errors: CONFLICT. */
export function assertSafe(obstacle: Obstacle | undefined, request: Pick<RemovalRequest, 'force'>): string[] {
  if (obstacle === undefined) return [];
  if (request.force) return [obstacle.reason];
  const hint = `${obstacle.advice} To proceed anyway, use --force.`.trim();
  throw unsafe(obstacle.reason, hint, obstacle.needs === 'reconfiguration' ? 'permanent' : 'temporary');
}

/**
 * Takes the lock if the node may stop now. The lock expires some time after `release`, or after this process has ended.
 * Errors: CONFLICT, and those of probeCluster().
 */
export async function lockForStop(
  node: number,
  services: Services<'metadata'>,
): Promise<{ readonly release: () => void }> {
  const meta = await services.meta();
  const lease = new LeaseRenewer(LOCK_LEASE, { meta, clock: services.clock });
  try {
    const { obstacle, registered } = await checkAndLock(node, { check: checkStop, lease }, services);
    assertSafe(obstacle, { force: false });
    const own = registered.find(({ nodeId }) => nodeId === node);
    if (own && lease.id !== undefined) await expectRestart(meta, own);
    return { release: () => lease.stop() };
  } catch (error) {
    await unlock(lease);
    throw error;
  }
}

/** Fails where withRemovalLock() would, and returns its warnings. */
export async function previewRemoval(request: RemovalRequest, services: Services<'metadata'>): Promise<string[]> {
  const obstacle = checkNodeRemoval((await probeCluster(request.nodeId, services)).topology, request.nodeId);
  return assertSafe(obstacle?.needs === 'time' ? undefined : obstacle, request);
}

/**
 * Waits briefly for its turn, and calls `remove` under the lock. Returns the warnings of a forced request. Errors:
 * CONFLICT, and those of probeCluster().
 */
export async function withRemovalLock(
  request: RemovalRequest,
  services: Services<'metadata'>,
  remove: () => Promise<unknown>,
  check: Check = checkNodeRemoval,
): Promise<string[]> {
  const { clock } = services;
  const deadlineMs = clock.now() + TURN_MS_MAX;
  for (;;) {
    const lease = new LeaseRenewer(LOCK_LEASE, { meta: await services.meta(), clock });
    try {
      const { obstacle } = await checkAndLock(request.nodeId, { check, lease }, services);
      if (obstacle?.needs !== 'time' || request.force || clock.now() >= deadlineMs) {
        const warnings = assertSafe(obstacle, request);
        await remove();
        return warnings;
      }
    } finally {
      await unlock(lease);
    }
    await pause(clock, POLL_INTERVAL_MS);
  }
}

/** If this fails, the lease expires. */
const unlock = (lease: LeaseRenewer): Promise<void> => lease.revoke().catch(() => {});

async function checkAndLock(
  node: number,
  { check, lease }: { readonly check: Check; readonly lease: LeaseRenewer },
  services: Services<'metadata'>,
): Promise<ProbedCluster & { readonly obstacle: Obstacle | undefined }> {
  const evaluate = async () => {
    const cluster = await probeCluster(node, services);
    const obstacle = check(cluster.topology, node);
    const isBusy = cluster.registered.some(({ nodeId, isStopping }) => nodeId !== node && isStopping);
    return { ...cluster, obstacle: isBusy && obstacle?.needs !== 'reconfiguration' ? BUSY : obstacle };
  };
  const before = await evaluate();
  const { nodes, metadata } = before.topology;
  const isRunning = nodes.some(({ id, isOnline }) => id === node && isOnline) || metadata?.healthy.includes(node);
  if (before.obstacle || !isRunning || nodes.length === 1) return before;
  const meta = await services.meta();
  const id = await lease.acquire();
  const put = { key: LOCK, value: Buffer.from(JSON.stringify({ host: hostname(), node })), lease: id };
  await meta.transact({ when: [unchanged(LOCK, undefined)], then: [{ put }] });
  const isHeld = async () => (await meta.get(LOCK))?.lease === id;
  if (!(await isHeld())) return { ...before, obstacle: BUSY };
  const after = await evaluate(); // the previous holder may have stopped its node since the first check
  return (await isHeld()) ? after : { ...after, obstacle: BUSY };
}
