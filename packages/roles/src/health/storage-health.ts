// The health check of a message storage: whether it responds, and whether it accepts writes.
//
// If a database or bucket responds but rejects writes, the node is degraded but stays ready. All nodes share the
// storage, so other nodes are no better. Also, subscribers must be able to connect in order to drain the storage.

import { RemoteShardStorage } from '@robustmq/journal-engine/client';
import type { CheckResult, Config } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { ExternalShardStorage } from '@robustmq/storage-adapter/external';
import { SLOW_LINK_ADVICE } from '../node-state/broken-links.js';
import type { NodeRow } from '../node-table/node-rows.js';
import { BUSY_JOURNAL_ADVICE, journalAdvice } from './journal-advice.js';
import { describeFailure, type WriteFailure, WriteMonitor, withAdvice } from './write-monitor.js';

type StorageType = Config['storage']['type'];

const PROBE_MS_MAX = 800;
/**
 * Only a recent rejection counts. An unready node may get no further writes, so an old rejection might never be
 * cleared.
 */
const RECENT_REFUSAL_MS = 30_000;

const ADVICE: Readonly<Record<StorageType, { readonly failing: string; readonly full: string }>> = {
  journal: { failing: BUSY_JOURNAL_ADVICE, full: 'Free disk space on the journal nodes' },
  level: { failing: 'Check the disk of data_path (dmesg)', full: 'Free space on the disk of data_path' },
  memory: { failing: 'Restart this node', full: 'Give this node more memory' },
  postgres: {
    failing: 'Check PostgreSQL (its log, disk, locks and standbys) and the network to storage.postgres.url',
    full: 'Free space on the disk of PostgreSQL',
  },
  redis: {
    failing: 'Check Redis (its log and replicas) and the network to storage.redis.url',
    full: 'Raise maxmemory of Redis, or free space on its disk',
  },
  s3: {
    failing: 'Check the object store, the permissions on storage.s3.bucket, and the network',
    full: 'Raise the quota of the bucket',
  },
};

/** An append that succeeded within this time makes a probe of the journal unnecessary. */
const RECENT_SUCCESS_MS = 1_000;

export class StorageHealth {
  readonly #type: StorageType;
  readonly #storage: ShardStorage;
  readonly #monitor: WriteMonitor;
  readonly #nodes: () => readonly NodeRow[];

  constructor(type: StorageType, storage: ShardStorage, clock: Clock, nodes: () => readonly NodeRow[] = () => []) {
    this.#nodes = nodes;
    this.#type = type;
    this.#storage = storage;
    this.#monitor = new WriteMonitor(clock);
    storage.observeAppends(this.#monitor.track);
  }

  get isFull(): boolean {
    const { failure } = this.#monitor;
    return failure?.kind === 'refused' && failure.error.code === 'DISK_FULL';
  }

  get #advice(): (typeof ADVICE)[StorageType] {
    const advice = ADVICE[this.#type];
    return this.#type === 'journal' ? { ...advice, failing: journalAdvice(this.#nodes()) } : advice;
  }

  /** Probes the storage, then checks its writes. Never rejects. */
  async check(): Promise<CheckResult> {
    const storage = this.#storage;
    if (storage.state !== 'open') return { ok: false, reason: `the storage ${this.#type} is ${storage.state}` };
    const isExternal = storage instanceof ExternalShardStorage;
    // Probe the journal only if no append has succeeded recently. A probe calls every journal node, and proves no more
    // than an append.
    const isIdleJournal = storage instanceof RemoteShardStorage && !this.#monitor.hasSucceededWithin(RECENT_SUCCESS_MS);
    const probed = isExternal || isIdleJournal ? storage.probe(PROBE_MS_MAX) : undefined;
    const [probeError, diagnosis] = await Promise.all([
      probed?.then(() => undefined, errorMessage),
      isExternal ? storage.diagnose(PROBE_MS_MAX) : undefined,
    ]);
    // Check the diagnosis before the probe result. Stalled writes can occupy all connections, which makes the probe
    // time out.
    if (diagnosis !== undefined) return { ok: true, degraded: true, detail: diagnosis };
    if (probeError === undefined) return this.checkWrites();
    const reason = withAdvice(`the storage ${this.#type} is unavailable: ${probeError}`, this.#advice.failing);
    return { ok: false, reason };
  }

  /** Checks the outcomes of this node's writes, without a request to the storage. */
  checkWrites(): CheckResult {
    const advice = this.#advice;
    // This node's appends to the remote journal are stalled. Report it as not ready, so that clients move to a node
    // that may still reach the journal.
    const stall = this.#storage instanceof RemoteShardStorage ? this.#storage.stallReason : undefined;
    if (stall !== undefined)
      return { ok: false, reason: withAdvice(`publishers are blocked: ${stall}`, advice.failing) };
    const { failure } = this.#monitor;
    if (failure === undefined) return { ok: true };
    if (failure.kind === 'stalled' && this.#storage instanceof RemoteShardStorage) {
      // Without a stall reason, the appends are making progress.
      const detail = `writes to the journal wait for a transfer on a slow link. ${SLOW_LINK_ADVICE}`;
      return { ok: true, degraded: true, detail };
    }
    const text = describeFailure(`the storage ${this.#type}`, failure, this.isFull ? advice.full : advice.failing);
    // LevelDB is on this node's own disk, so a failure makes the node unready, like a failed journal disk.
    if (this.#type === 'level' && isOngoing(failure)) return { ok: false, reason: text, serves: 'reads' };
    return { ok: true, degraded: true, detail: text };
  }
}

const isOngoing = (failure: WriteFailure): boolean =>
  failure.kind === 'stalled' || failure.error.code === 'FAILED' || failure.agoMs < RECENT_REFUSAL_MS;
