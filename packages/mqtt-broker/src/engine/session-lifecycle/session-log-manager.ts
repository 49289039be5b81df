// Manages the session logs of a tenant: one log for single-broker operation, and one for each broker instance of a
// cluster.

import { assert } from '@robustmq/stdx/assert';
import type { Logger } from '@robustmq/stdx/logger';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { loadSessions } from '../../sessions/state/load-sessions.js';
import type { GroupTransfers } from '../../sessions/state/session-log-entry.js';
import {
  type RecoveredLog,
  type RecoveryDeps,
  readTransfers,
  recoverSessionLog,
} from '../../sessions/state/session-log-recovery.js';
import { STANDALONE_EPOCH } from '../../sessions/state/session-record.js';
import type { SessionStore, StoredSession } from '../../sessions/state/session-store.js';
import type { OpenShards } from '../../storage/log/opened-shard-types.js';
import type { DataLossReporter } from '../../storage/losses/data-loss-reporter.js';

export interface SessionLogManagerDeps {
  readonly storage: ShardStorage;
  readonly logger: Logger;
  readonly tenant: string;
  readonly shards: OpenShards;
  readonly delayedShard: ShardId;
  readonly losses: DataLossReporter;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

export interface OpenedLog extends RecoveredLog {
  /**
   * If this start continues an earlier broker instance, the sessions of that instance. Absent for a new instance, which
   * adopts sessions individually.
   */
  readonly inherited?: readonly StoredSession[];
  readonly id: ShardId;
  readonly end: Offset;
}

const NOTHING: RecoveredLog = {
  sessions: new Map(),
  transfers: [],
  snapshotAt: 0,
  messageEnds: 0,
  scannedBytes: 0,
  highestEpoch: 0,
  needsSnapshot: false,
};

export class SessionLogManager {
  readonly #deps: SessionLogManagerDeps;

  constructor(deps: SessionLogManagerDeps) {
    this.#deps = deps;
  }

  /**
   * Opens the session log of this broker instance. The log of a new instance starts with a snapshot, because earlier
   * state is in the logs of other instances. Errors: StorageError, MetaError.
   */
  async open(epoch: number, store: SessionStore): Promise<OpenedLog> {
    const { storage, shards, onProgress } = this.#deps;
    const id = await storage.createShard(this.#nameOf(epoch), { cleanup: 'keep' });
    const { end } = await storage.describeShard(id);
    if (epoch !== STANDALONE_EPOCH) return { ...NOTHING, needsSnapshot: true, id, end };
    const inherited = await loadSessions(store, shards.ends, onProgress);
    return { ...(await this.#recoverAll(id, inherited)), inherited, id, end };
  }

  /** Recovers the state of all sessions, including state in the logs of earlier cluster brokers. */
  async #recoverAll(id: ShardId, stored: readonly StoredSession[]): Promise<RecoveredLog> {
    const { shards } = this.#deps;
    const byHolder = new Map<number, Map<string, number>>();
    for (const { clientId, record } of stored) {
      const { holder } = record;
      if (holder === undefined || holder.broker === STANDALONE_EPOCH) continue;
      byHolder.set(holder.broker, (byHolder.get(holder.broker) ?? new Map()).set(clientId, holder.since));
    }
    // Built lazily, because the log usually mentions few of the clients.
    let sinceOf: ReadonlyMap<string, number> | undefined;
    const own = await this.#recover(id, shards.ends, (clientId) => {
      sinceOf ??= sinceOfHere(stored);
      return sinceOf.get(clientId);
    });
    const sessions = new Map(own.sessions);
    const transfers = [...own.transfers];
    for (const [epoch, since] of byHolder) {
      const theirs = await this.recover(epoch, (one) => since.get(one));
      for (const [clientId, session] of theirs.sessions) sessions.set(clientId, session);
      transfers.push(...theirs.transfers);
    }
    const needsSnapshot = byHolder.size > 0 || own.needsSnapshot;
    return { ...own, sessions, transfers, needsSnapshot };
  }

  /** Reads the session log of a stopped broker. Errors: StorageError. */
  readonly recover = async (epoch: number, sinceOf: RecoveryDeps['firstEpochOf']): Promise<RecoveredLog> => {
    const id = await this.#find(epoch);
    if (id === undefined) return NOTHING; // it stopped before creating its log
    return await this.#recover(id, await this.endsNow(), sinceOf);
  };

  /** Reads the transfers of share groups in a peer's session log, unless that is deleted. Errors: StorageError. */
  readonly transfersOf = async (epoch: number): Promise<readonly GroupTransfers[]> => {
    const id = await this.#find(epoch);
    if (id === undefined) return [];
    try {
      return await readTransfers(
        id,
        this.#recoveryDeps(await this.endsNow(), () => undefined),
      );
    } catch (error) {
      if ((await this.#find(epoch)) === undefined) return [];
      throw error;
    }
  };

  async #find(epoch: number): Promise<ShardId | undefined> {
    const name = this.#nameOf(epoch);
    return (await this.#deps.storage.listShards(name)).find((one) => one === name);
  }

  /** Returns the log end offsets of the message shards, including appends by peers. Errors: StorageError. */
  readonly endsNow = async (): Promise<readonly number[]> => {
    const { storage, shards } = this.#deps;
    return await Promise.all(shards.ids.map(async (shard) => (await storage.describeShard(shard)).end));
  };

  /** Deletes the session log of a stopped broker. Errors: StorageError. */
  async remove(epoch: number): Promise<void> {
    assert(epoch !== STANDALONE_EPOCH, 'the standalone session log must not be removed');
    const { storage } = this.#deps;
    const name = this.#nameOf(epoch);
    for (const id of await storage.listShards(name))
      if (id === name)
        await storage.deleteShard(id, { keepOffsets: true }).catch((error: unknown) => {
          // A peer may have deleted it first.
          if (!(error instanceof StorageError) || error.code !== 'SHARD_NOT_FOUND') throw error;
        });
  }

  #recover(id: ShardId, ends: readonly number[], firstEpochOf: RecoveryDeps['firstEpochOf']): Promise<RecoveredLog> {
    return recoverSessionLog(id, this.#recoveryDeps(ends, firstEpochOf));
  }

  #recoveryDeps(ends: readonly number[], firstEpochOf: RecoveryDeps['firstEpochOf']): RecoveryDeps {
    const { storage, logger, shards, delayedShard, losses, onProgress } = this.#deps;
    const messageShards = shards.ids.slice(0, ends.length); // a shard may have been added since
    return { storage, logger, messageShards, ends, delayedShard, firstEpochOf, losses, onProgress };
  }

  #nameOf(epoch: number): string {
    const name = `mqtt/${this.#deps.tenant}/session-log`;
    return epoch === STANDALONE_EPOCH ? name : `${name}/${epoch}`;
  }
}

/**
 * Returns, by client id, the epoch since which a standalone broker has owned the session. It is the epoch at which the
 * session was created, or at which it came back from a cluster.
 */
function sinceOfHere(stored: readonly StoredSession[]): ReadonlyMap<string, number> {
  const since = new Map<string, number>();
  for (const { clientId, record } of stored) {
    const { holder = { broker: STANDALONE_EPOCH, since: record.born } } = record;
    if (holder.broker === STANDALONE_EPOCH) since.set(clientId, holder.since);
  }
  return since;
}
