// The session logs of a tenant: one of the time when there was one broker at a time, and one for each life of a broker
// that serves beside others.

import { assert } from '@robustmq/stdx/assert';
import type { Logger } from '@robustmq/stdx/logger';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { OpenShards } from '../log/open-shards.js';
import type { LossReport } from '../losses/loss-report.js';
import { loadSessions } from '../session/load-sessions.js';
import { type RecoveredLog, type RecoveryDeps, recoverSessionLog } from '../session/session-log-recovery.js';
import { BEFORE } from '../session/session-record.js';
import type { SessionStore, StoredSession } from '../session/session-store.js';

export interface SessionLogsDeps {
  readonly storage: ShardStorage;
  readonly logger: Logger;
  readonly tenant: string;
  readonly shards: OpenShards;
  readonly delayedShard: ShardId;
  readonly losses: LossReport;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

export interface OpenedLog extends RecoveredLog {
  /** The sessions of a life that this start continues. Absent for a new life, which adopts sessions one by one. */
  readonly inherited?: readonly StoredSession[];
  readonly id: ShardId;
  readonly end: Offset;
}

const NOTHING: RecoveredLog = { sessions: new Map(), snapshotAt: 0, messageEnds: 0, places: 'true' };

export class SessionLogs {
  readonly #deps: SessionLogsDeps;

  constructor(deps: SessionLogsDeps) {
    this.#deps = deps;
  }

  /**
   * Opens the log of this life of a broker. That of a new life begins with a snapshot: what lies before is in the logs
   * of others. Errors: StorageError, MetaError.
   */
  async open(epoch: number, store: SessionStore): Promise<OpenedLog> {
    const { storage, shards, onProgress } = this.#deps;
    const id = await storage.createShard(this.#nameOf(epoch), { cleanup: 'keep' });
    const { end } = await storage.describeShard(id);
    if (epoch !== BEFORE) return { ...NOTHING, places: 'lowered', id, end };
    const inherited = await loadSessions(store, shards.ends, onProgress);
    return { ...(await this.#recoverAll(id, inherited)), inherited, id, end };
  }

  /** Reads the state of all sessions, also from the logs of brokers that served together before. */
  async #recoverAll(id: ShardId, stored: readonly StoredSession[]): Promise<RecoveredLog> {
    const { shards } = this.#deps;
    const byHolder = new Map<number, Map<string, number>>();
    for (const { clientId, record } of stored) {
      const { holder } = record;
      if (holder === undefined || holder.broker === BEFORE) continue;
      byHolder.set(holder.broker, (byHolder.get(holder.broker) ?? new Map()).set(clientId, holder.since));
    }
    // made when the first client is asked about: the log names few clients of a fleet
    let sinceOf: ReadonlyMap<string, number> | undefined;
    const own = await this.#recover(id, shards.ends, (clientId) => {
      sinceOf ??= sinceOfHere(stored);
      return sinceOf.get(clientId);
    });
    const sessions = new Map(own.sessions);
    for (const [epoch, since] of byHolder)
      for (const [clientId, session] of (await this.recover(epoch, (one) => since.get(one))).sessions)
        sessions.set(clientId, session);
    const places = byHolder.size === 0 ? own.places : 'lowered';
    return { ...own, sessions, places };
  }

  /** Reads the session log of a broker that has ended. Errors: StorageError. */
  readonly recover = async (epoch: number, sinceOf: RecoveryDeps['bornOf']): Promise<RecoveredLog> => {
    const { storage } = this.#deps;
    const name = this.#nameOf(epoch);
    const id = (await storage.listShards(name)).find((one) => one === name);
    if (id === undefined) return NOTHING; // it had not come so far
    return await this.#recover(id, await this.endsNow(), sinceOf);
  };

  /** The ends of the message shards, whichever brokers have appended. Errors: StorageError. */
  readonly endsNow = async (): Promise<readonly number[]> => {
    const { storage, shards } = this.#deps;
    return await Promise.all(shards.ids.map(async (shard) => (await storage.describeShard(shard)).end));
  };

  /** Errors: StorageError. */
  async remove(epoch: number): Promise<void> {
    assert(epoch !== BEFORE, 'the log of one broker at a time stays');
    const { storage } = this.#deps;
    const name = this.#nameOf(epoch);
    for (const id of await storage.listShards(name))
      if (id === name)
        await storage.deleteShard(id).catch((error: unknown) => {
          // another broker was faster
          if (!(error instanceof StorageError) || error.code !== 'SHARD_NOT_FOUND') throw error;
        });
  }

  #recover(id: ShardId, ends: readonly number[], bornOf: RecoveryDeps['bornOf']): Promise<RecoveredLog> {
    return recoverSessionLog(id, { ...this.#deps, messageShards: this.#deps.shards.ids, ends, bornOf });
  }

  #nameOf(epoch: number): string {
    const name = `mqtt/${this.#deps.tenant}/session-log`;
    return epoch === BEFORE ? name : `${name}/${epoch}`;
  }
}

/** By client id, the epoch with which the session began, or came back from several brokers. */
function sinceOfHere(stored: readonly StoredSession[]): ReadonlyMap<string, number> {
  const since = new Map<string, number>();
  for (const { clientId, record } of stored) {
    const { holder = { broker: BEFORE, since: record.born } } = record;
    if (holder.broker === BEFORE) since.set(clientId, holder.since);
  }
  return since;
}
