// Makes storage match the topic table: the stored history, and the retained messages below `$silent/`.
//
// A change is stored before its message is published. After a crash, the next broker therefore knows every retained
// alarm, and does not publish it again.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import { nextTurn } from '@robustmq/stdx/pause';
import type { LocalMessage } from '../delivery/in-process-message-types.js';
import { StoredMessage } from '../log/stored-message-codec.js';
import type { RetainedStore } from '../retained/retained-store.js';
import { HistoryStore, type HistoryStoreDeps } from './history-store.js';
import { ALARM_PREFIX, type TopicTable } from './topic-table.js';

export interface AlarmPublisherDeps extends HistoryStoreDeps {
  readonly retained: Pick<RetainedStore, 'match' | 'settledSoon'>;
  readonly publish: (message: LocalMessage) => Promise<void>;
}

const BATCH = 256;
const PAYLOAD_START = '{"silent":';

export class AlarmPublisher {
  readonly #deps: AlarmPublisherDeps;
  readonly #table: TopicTable;
  readonly #now: () => number;
  readonly #store: HistoryStore;
  readonly #failures: LimitedLog;
  /** The heads whose alarm was published and not yet cleared. */
  readonly #published = new Set<string>();
  #last: Promise<unknown> = Promise.resolve();
  /** The number of running and queued calls of sync(). */
  pending = 0;
  /** Whether the last sync() failed. */
  hasFailed = false;
  /** Once set, no message is published. */
  isClosed = false;

  constructor(deps: AlarmPublisherDeps, table: TopicTable, now: () => number) {
    this.#deps = deps;
    this.#table = table;
    this.#now = now;
    this.#store = new HistoryStore(deps);
    this.#failures = new LimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  /** Fills the table. Errors: StorageError. */
  async load(): Promise<void> {
    const { retained, clock } = this.#deps;
    const rows = await this.#store.load();
    await retained.settledSoon();
    for (const match = retained.match(`${ALARM_PREFIX}#`); ; await nextTurn(clock)) {
      const { values, state } = match.next({ valuesMax: BATCH, visitsMax: 8 * BATCH });
      // Other messages come from a bridge, or predate the reservation of the prefix.
      for (const { topicName, publisherId, payload } of values.map((bytes) => new StoredMessage(bytes)))
        if (publisherId === '' && payload.toString('latin1', 0, PAYLOAD_START.length) === PAYLOAD_START)
          this.#published.add(topicName.slice(ALARM_PREFIX.length));
      if (state === 'done') break;
    }
    this.#table.restore(rows, this.#published, this.#now());
  }

  /** Stores the changed topics or all topics, then publishes and clears alarms. Resolves with the error, if any. */
  sync(topics: 'changed' | 'all'): Promise<unknown> {
    this.pending++;
    this.#last = this.#last.then(async () => {
      const error = await this.#sync(topics).catch((failure: unknown) => failure);
      this.pending--;
      this.hasFailed = error !== undefined;
      if (this.hasFailed)
        this.#failures.say({ error: errorMessage(error) }, 'silent topics could not be stored; retrying');
      return error;
    });
    return this.#last;
  }

  async #sync(topics: 'changed' | 'all'): Promise<void> {
    const table = this.#table;
    const changed = [...table.changed];
    table.changed.clear();
    const raised = [...table.heads.keys()].filter((head) => !this.#published.has(head));
    const ended = [...this.#published].filter((head) => !table.heads.has(head));
    try {
      await this.#store.save(table, this.#now, topics === 'all' ? undefined : changed);
    } catch (error) {
      for (const name of changed) table.changed.add(name);
      throw error;
    } finally {
      // An alarm that may be repeated after a crash is better than none.
      const heads = [...ended, ...raised];
      for (let at = 0; at < heads.length && !this.isClosed; at += BATCH)
        await Promise.all(heads.slice(at, at + BATCH).map((head) => this.#publish(head)));
    }
  }

  async #publish(head: string): Promise<void> {
    const payload = this.#payloadOf(head);
    if (payload.length > 0 === this.#published.has(head)) return; // changed back in the meantime
    const properties = payload.length > 0 ? { contentType: 'application/json' } : undefined;
    await this.#deps.publish({ topicName: ALARM_PREFIX + head, payload, qos: 1, retain: true, properties });
    if (payload.length > 0) this.#published.add(head);
    else this.#published.delete(head);
  }

  /** An empty payload clears the alarm. */
  #payloadOf(head: string): Buffer {
    const alarm = this.#table.heads.has(head) ? this.#table.alarmOf(head, this.#now()) : undefined;
    const [first] = alarm?.topics ?? [];
    if (alarm === undefined || first === undefined) return Buffer.alloc(0);
    const lastPublishedAt = new Date(first.lastPublishedAtMs).toISOString();
    const { clientId: client, topicCount: topics } = alarm;
    return Buffer.from(
      JSON.stringify({ silent: head, client, lastPublishedAt, limitSeconds: first.limitMs / 1000, topics }),
    );
  }
}
