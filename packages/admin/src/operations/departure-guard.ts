// Guards every safe stop and every removal, and turns an obstacle into an error or, if forced, a warning.

import {
  checkNodeRemoval,
  type DepartureCheck,
  type Obstacle,
  probeCluster,
  tryLockForStop,
  withDepartureLock,
} from '@robustmq/roles';
import { pause } from '@robustmq/stdx/pause';
import * as z from 'zod';
import { clusterAccess } from './cluster-access.js';
import type { Services } from './operation.js';
import { unsafe } from './operation-error.js';

/** How long a removal waits for its turn. This covers the shutdown of another node, and the expiry of its lock. */
const TURN_MS_MAX = 40_000;
const POLL_INTERVAL_MS = 500;

export const force = z.boolean().default(false).describe('Proceeds even if that causes an outage or loses messages.');

export interface RemovalRequest {
  readonly nodeId: number;
  readonly force: boolean;
}

/** Returns the warnings of a forced request. Errors: CONFLICT. */
export function assertSafe(obstacle: Obstacle | undefined, request: Pick<RemovalRequest, 'force'>): string[] {
  if (obstacle === undefined) return [];
  if (request.force) return [obstacle.reason];
  throw refusalFor(obstacle);
}

function refusalFor(obstacle: Obstacle): Error {
  const hint = `${obstacle.advice} To proceed anyway, use --force.`.trim();
  return unsafe(obstacle.reason, hint, obstacle.needs === 'reconfiguration' ? 'permanent' : 'temporary');
}

/** See tryLockForStop(). Errors: CONFLICT, and those of probeCluster(). */
export async function lockForStop(
  node: number,
  services: Services<'metadata'>,
): Promise<{ readonly warnings: string[]; readonly release: () => void }> {
  const attempt = await tryLockForStop(node, await clusterAccess(services));
  if (attempt.obstacle) throw refusalFor(attempt.obstacle);
  return attempt;
}

/** Fails where withRemovalLock() would, and returns its warnings. */
export async function previewRemoval(
  request: RemovalRequest,
  services: Services<'metadata'>,
  check: DepartureCheck = checkNodeRemoval,
): Promise<string[]> {
  const { topology } = await probeCluster(request.nodeId, await clusterAccess(services));
  const obstacle = check(topology, request.nodeId);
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
  check: DepartureCheck = checkNodeRemoval,
): Promise<string[]> {
  const { clock } = services;
  const deadlineMs = clock.now() + TURN_MS_MAX;
  const access = await clusterAccess(services);
  const attempt = async (obstacle: Obstacle | undefined) => {
    if (obstacle?.needs === 'time' && !request.force && clock.now() < deadlineMs) return undefined;
    const warnings = assertSafe(obstacle, request);
    await remove();
    return warnings;
  };
  for (; ; await pause(clock, POLL_INTERVAL_MS)) {
    const warnings = await withDepartureLock(request.nodeId, check, access, attempt);
    if (warnings) return warnings;
  }
}
