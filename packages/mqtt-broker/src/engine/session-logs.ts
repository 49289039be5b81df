// The session logs of a tenant: one of the time when there was one broker at a time, and one for each life of a broker
// that serves beside others.

import { assert } from '@robustmq/stdx/assert';
import type { Logger } from '@robustmq/stdx/logger';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { OpenShards } from '../log/open-shards.js';
import type { LossReport } from '../losses/loss-report.js';
import { type RecoveredLog, type RecoveryDeps, recoverSessionLog } from '../session/session-log-recovery.js';
import { BEFORE } from '../session/session-record.js';
import type { StoredSession } from '../session/session-store.js';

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

interface OpenedLog extends RecoveredLog {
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
   * Opens the session log of a broker that serves alone, with the state of all sessions. If several brokers have served
   * before, their logs have the sessions that each had, and their state is written to this log first. Errors:
   * StorageError.
   */
  async recoverAll(stored: readonly StoredSession[]): Promise<OpenedLog> {
    const { storage, shards } = this.#deps;
    const id = await storage.createShard(this.#nameOf(BEFORE), { cleanup: 'keep' });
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
    return { ...own, sessions, places, id, end: (await storage.describeShard(id)).end };
  }

  /**
   * A log for this life of a broker. It begins with a snapshot: what lies before is in the logs of others. Errors:
   * StorageError.
   */
  async create(epoch: number): Promise<OpenedLog> {
    assert(epoch !== BEFORE, 'a life of a broker among others has a log of its own');
    const { storage } = this.#deps;
    const id = await storage.createShard(this.#nameOf(epoch), { cleanup: 'keep' });
    return { ...NOTHING, places: 'lowered', id, end: (await storage.describeShard(id)).end };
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
