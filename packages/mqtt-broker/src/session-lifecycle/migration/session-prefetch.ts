// Reads many sessions of an ended broker at once. One by one, each costs three reads of the metadata, and a whole fleet
// comes back together.
//
// Another broker may take over a session after it was read here. A broker that takes a session writes its record and
// names the revision that it has read: the write of the slower one is refused.

import { assert } from '@robustmq/stdx/assert';
import type { CursorCommitter } from '../../session/cursor-committer.js';
import type { SessionStore, StoredSession } from '../../session/session-store.js';

export interface PreparedSession {
  readonly stored: StoredSession;
  /** By message shard, the offset where the session goes on reading. */
  readonly places: readonly number[];
}

export interface PreparedSessionsDeps {
  readonly store: Pick<SessionStore, 'readMany'>;
  readonly cursors: Pick<CursorCommitter, 'lookAt'>;
  readonly consumerOf: (clientId: string) => string;
}

const TOGETHER = 500;
/** Sessions that are read ahead, some 60 MB. Others are read when their clients come. */
const SESSIONS_MAX = 100_000;

/** Clients whose sessions are read together. */
interface Page {
  readonly clientIds: readonly string[];
  /** Resolves when it was read, or cannot be. */
  reading?: Promise<void>;
}

/** The sessions of one ended broker, read ahead. */
export class PreparedSessions {
  readonly #deps: PreparedSessionsDeps;
  readonly #isLeft: (stored: StoredSession) => boolean;
  readonly #pages = new Map<string, Page>();
  readonly #sessions = new Map<string, PreparedSession>();
  /** Sessions that are being read. */
  #underWay = 0;

  /** `isLeft`: whether the session was not taken over yet. */
  constructor(deps: PreparedSessionsDeps, isLeft: (stored: StoredSession) => boolean) {
    this.#deps = deps;
    this.#isLeft = isLeft;
  }

  /** Sessions that may be asked for. `clientIds`: in the order of the metadata. */
  expect(clientIds: readonly string[]): void {
    const missing = clientIds.filter((clientId) => !this.#pages.has(clientId) && !this.#sessions.has(clientId));
    for (let i = 0; i < missing.length; i += TOGETHER) {
      const page = { clientIds: missing.slice(i, i + TOGETHER) };
      for (const clientId of page.clientIds) this.#pages.set(clientId, page);
    }
  }

  /** Reads what is expected before it is asked for. */
  async readAhead(signal: AbortSignal): Promise<void> {
    for (const page of new Set(this.#pages.values())) {
      if (signal.aborted) return;
      await this.#read(page);
    }
  }

  /**
   * Returns a session once. A caller that could not take it over has to read the present record. Undefined for sessions
   * that are to be read alone.
   */
  async take(clientId: string): Promise<PreparedSession | undefined> {
    const page = this.#pages.get(clientId);
    if (page !== undefined) await this.#read(page);
    const session = this.#sessions.get(clientId);
    this.#sessions.delete(clientId);
    return session;
  }

  #read(page: Page): Promise<void> {
    if (page.reading !== undefined) return page.reading;
    if (this.#sessions.size + this.#underWay >= SESSIONS_MAX) return Promise.resolve();
    this.#underWay += page.clientIds.length;
    page.reading = this.#readPage(page.clientIds)
      .catch(() => {}) // whoever reads one alone hears of it
      .finally(() => {
        this.#underWay -= page.clientIds.length;
        for (const clientId of page.clientIds) this.#pages.delete(clientId);
      });
    return page.reading;
  }

  async #readPage(clientIds: readonly string[]): Promise<void> {
    const { store, cursors, consumerOf } = this.#deps;
    const sessions = (await store.readMany(clientIds)).filter(this.#isLeft);
    const durable = sessions.filter(({ record }) => record.beginnings.length > 0);
    const consumers = durable.map(({ clientId, record: { beginnings, holder } }) => {
      return { consumer: consumerOf(clientId), beginnings, generation: holder?.since };
    });
    const found = await cursors.lookAt(consumers);
    assert(found.length === durable.length, 'each session that reads the log has its places');
    for (const stored of sessions)
      if (stored.record.beginnings.length === 0) this.#sessions.set(stored.clientId, { stored, places: [] });
    for (const [i, stored] of durable.entries()) {
      const places = found[i];
      if (places !== undefined) this.#sessions.set(stored.clientId, { stored, places });
    }
  }
}
