// Reads the sessions of a stopped broker in batches. Reading a single session costs three metadata reads, and a whole
// fleet reconnects at once.
//
// Only requested sessions are read, and one batch at a time. Clients return to any broker, so reading ahead would make
// every broker read every session.
//
// A peer may adopt a session after it was read. This is safe, because a broker's write succeeds only if the record
// still has the revision that the broker read. The second broker's write therefore fails.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { CursorCommitter } from '../../../sessions/state/cursor-committer.js';
import type { SessionStore, StoredSession } from '../../../sessions/state/session-store.js';

interface OrphanSession {
  readonly stored: StoredSession;
  /** The session's cursor in each message shard. */
  readonly cursors: readonly number[];
}

export interface OrphanSessionReaderDeps {
  readonly clock: Clock;
  readonly store: Pick<SessionStore, 'readMany'>;
  readonly cursors: Pick<CursorCommitter, 'peekAll'>;
  readonly consumerOf: (clientId: string) => string;
}

const BATCH_SIZE = 512;

interface Batch {
  readonly clientIds: string[];
  /** Undefined if the read has failed. */
  readonly found: Promise<ReadonlyMap<string, OrphanSession> | undefined>;
}

export class OrphanSessionReader {
  readonly #deps: OrphanSessionReaderDeps;
  readonly #isOrphaned: (stored: StoredSession) => boolean;
  readonly #reads = new SerialQueue();
  /** The last batch, until its read starts. */
  #next: Batch | undefined;

  /** `isOrphaned` returns whether a session has not been adopted yet. */
  constructor(deps: OrphanSessionReaderDeps, isOrphaned: (stored: StoredSession) => boolean) {
    this.#deps = deps;
    this.#isOrphaned = isOrphaned;
  }

  /** Returns undefined if the session must be read individually, which also reports any error. */
  async read(clientId: string): Promise<OrphanSession | undefined> {
    if (this.#next === undefined || this.#next.clientIds.length === BATCH_SIZE) this.#next = this.#queueBatch();
    this.#next.clientIds.push(clientId);
    return (await this.#next.found)?.get(clientId);
  }

  #queueBatch(): Batch {
    const clientIds: string[] = [];
    const found = this.#reads.run(async () => {
      await nextTurn(this.#deps.clock); // the other requests of this event-loop iteration join the batch
      if (this.#next?.clientIds === clientIds) this.#next = undefined;
      return await this.#readBatch(clientIds).catch(() => undefined);
    });
    return { clientIds, found };
  }

  async #readBatch(clientIds: readonly string[]): Promise<Map<string, OrphanSession>> {
    const { store, consumerOf } = this.#deps;
    const sessions = (await store.readMany(clientIds)).filter(this.#isOrphaned);
    const durable = sessions.filter(({ record }) => record.beginnings.length > 0);
    const consumers = durable.map(({ clientId, record: { beginnings, holder } }) => {
      return { consumer: consumerOf(clientId), beginnings, generation: holder?.since };
    });
    const committed = await this.#deps.cursors.peekAll(consumers);
    assert(committed.length === durable.length, 'each persistent session must have cursors');
    const found = new Map<string, OrphanSession>();
    for (const stored of sessions)
      if (stored.record.beginnings.length === 0) found.set(stored.clientId, { stored, cursors: [] });
    for (const [i, stored] of durable.entries()) {
      const cursors = committed[i];
      if (cursors !== undefined) found.set(stored.clientId, { stored, cursors });
    }
    return found;
  }
}
