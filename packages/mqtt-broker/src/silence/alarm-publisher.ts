// Makes storage match the topic table: the stored history, and the retained messages below `$silent/`.
//
// A change is stored before its message is published. After a crash, the next broker therefore knows every retained
// alarm, and does not publish it again.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn } from '@robustmq/stdx/pause';
import type { Producer } from '@robustmq/storage-adapter';
import { StoredMessage } from '../log/stored-message-codec.js';
import type { Message } from '../protocol/message.js';
import type { RetainedStore } from '../retained/retained-store.js';
import type { HistoryStore } from './history-store.js';
import { ALARM_PREFIX, type TopicTable } from './topic-table.js';

export interface AlarmPublisherDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly history: Pick<HistoryStore, 'load' | 'save'>;
  readonly retained: Pick<RetainedStore, 'match' | 'settledSoon'>;
  readonly node: number;
  /** Subscribers receive a message once, however often it is passed with the same producer. */
  readonly publish: (message: Message, producer: Producer) => Promise<void>;
}

const BATCH = 256;
const PAYLOAD_START = '{"silent":';

export class AlarmPublisher {
  readonly #deps: AlarmPublisherDeps;
  readonly #table: TopicTable;
  readonly #now: () => number;
  readonly #failures: LimitedLog;
  /** The heads whose alarm was published and not yet cleared. */
  readonly #published = new Set<string>();
  /** Messages whose outcome is unknown, by head. They are retried unchanged. */
  readonly #attempts = new Map<string, readonly [Message, Producer]>();
  #messages = 0;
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
    this.#failures = new LimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  /** Fills the table. Errors: StorageError. */
  async load(): Promise<void> {
    const { retained, clock } = this.#deps;
    const rows = await this.#deps.history.load();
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
      await this.#deps.history.save(table, this.#now, topics === 'all' ? undefined : changed);
    } catch (error) {
      for (const name of changed) table.changed.add(name);
      throw error;
    } finally {
      // An alarm that may be repeated after a crash is better than none.
      const heads = [...new Set([...this.#attempts.keys(), ...ended, ...raised])];
      for (let at = 0; at < heads.length && !this.isClosed; at += BATCH) {
        const batch = heads.slice(at, at + BATCH).map((head) => this.#publish(head));
        await Promise.allSettled(batch);
        await Promise.all(batch); // rejects with the first error
      }
    }
  }

  async #publish(head: string): Promise<void> {
    const retry = this.#attempts.get(head);
    if (retry === undefined && this.#table.heads.has(head) === this.#published.has(head)) return;
    const [message, producer] = retry ?? this.#attemptFor(head);
    this.#attempts.set(head, [message, producer]);
    await this.#deps.publish(message, producer);
    this.#attempts.delete(head);
    if (message.payload.length > 0) this.#published.add(head);
    else this.#published.delete(head);
    if (retry !== undefined) await this.#publish(head); // the topic may have changed since
  }

  #attemptFor(head: string): readonly [Message, Producer] {
    const { clock, node } = this.#deps;
    const [payload, publishedAtMs] = [this.#payloadOf(head), clock.wallTime()];
    const properties = payload.length > 0 ? { contentType: 'application/json' } : undefined;
    const origin = { publisherId: '', publishedAtMs, expiresAtMs: undefined };
    return [
      { topicName: ALARM_PREFIX + head, payload, qos: 1, retain: true, properties, ...origin },
      { id: `silent/${node}/${publishedAtMs}/${++this.#messages}`, epoch: 0, sequence: 0 },
    ];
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
