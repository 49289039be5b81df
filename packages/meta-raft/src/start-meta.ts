// Starts a node's metadata service.
//
//   lock the directory  →  recover log and state  →  accept peers  →  start Raft  →  wait for a leader  →  catch up
//   →  serve clients
//
// Shutdown reverses these steps.

import { randomBytes } from 'node:crypto';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { type Disk, nodeDisk } from '@robustmq/wal';
import type { Introductions } from './driver/bootstrap-handshake.js';
import type { PeerTransport } from './driver/peer-transport.js';
import type { MetaError } from './errors.js';
import { MetaNode } from './meta-node.js';
import type { MetaService } from './meta-service-interface.js';
import { type MetaOptions, resolveMetaOptions } from './options.js';
import type { RpcMount } from './rpc-service-list.js';
import type { LevelDatabase } from './storage/level-database.js';

export interface MetaDeps {
  readonly disk?: Disk;
  readonly clock?: Clock;
  readonly prng?: Prng;
  readonly logger?: Logger;
  readonly metrics?: MetricsRegistry;
  /** The gRPC server for peers and clients. Without it, the node is standalone and reachable only through `client`. */
  readonly rpc?: RpcMount;
  /** Aborts the wait for a leader. */
  readonly signal?: AbortSignal;
  /** Receives progress messages during a long startup, and undefined when there is nothing to report. */
  readonly onProgress?: (text: string | undefined) => void;
  /**
   * Called at most once, on a fatal error such as a failed fsync or a violated invariant. The process should then exit.
   */
  readonly failed?: (error: MetaError) => void;
  /** Simulations use these to replace gRPC and LevelDB. */
  readonly transport?: PeerTransport;
  readonly introductions?: Introductions;
  readonly openDatabase?: (directory: string) => Promise<LevelDatabase>;
}

/**
 * Starts a node, and resolves when it is serving. Rejects with the signal's reason or a MetaError: INVALID (options),
 * DIRECTORY_MISMATCH, DAMAGED, FAILED, or UNAVAILABLE (no leader or no progress for startTimeoutMs). After a rejection
 * nothing is left running.
 */
export async function startMeta(given: MetaOptions, deps: MetaDeps = {}): Promise<MetaService> {
  const options = resolveMetaOptions(given);
  const node = await MetaNode.open(options, {
    disk: nodeDisk(),
    clock: systemClock,
    prng: createPrng(randomBytes(16).toString('hex')),
    logger: nullLogger,
    metrics: nullMetrics,
    ...deps,
  });
  try {
    await node.start(deps.signal);
  } catch (error) {
    await node.close();
    throw error;
  }
  return node;
}
