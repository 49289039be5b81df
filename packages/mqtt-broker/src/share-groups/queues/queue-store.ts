// Reads, watches and writes the records of the declared queues (queue-record.ts).

import { setMaxListeners } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import type { KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { unchanged } from '@robustmq/meta-raft/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { failedHalfway } from '@robustmq/stdx/internal/unknown-outcome';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { MqttError } from '../../protocol/errors.js';
import type { QueueDeclaration } from '../../sessions/routing/share-group-policy.js';
import { type Changes, PrefixWatcher } from '../../storage/metadata/prefix-watcher.js';
import { readPrefix } from '../../storage/metadata/read-prefix.js';
import { SETTINGS_MARKER } from '../../storage/metadata/settings-marker.js';
import { decodeQueueRecord, type QueueRecord } from './queue-record.js';

interface QueueStoreDeps {
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Receives the previous records of the queues that have changed, by group. */
  readonly onChange: (previous: ReadonlyMap<string, QueueRecord | undefined>) => void;
}

/** Long enough for another broker to become the group coordinator. */
export const CHANGE_MS_MAX = 20_000;

const prefixOf = (tenant: string): string => `mqtt/${tenant}/queues/`;

/** Errors: MetaError. */
export async function readQueues(meta: MetaClient, tenant: string): Promise<QueueDeclaration[]> {
  const { entries } = await readPrefix(meta, prefixOf(tenant));
  return [...entries].flatMap(([group, value]) => (group === SETTINGS_MARKER ? [] : decodeQueueRecord(value).queue));
}

export class QueueStore {
  readonly #deps: QueueStoreDeps;
  readonly #records = new Map<string, QueueRecord>();
  /** The callbacks that wait for a change of a queue, with its group. */
  readonly #waiters = new Map<() => void, string>();
  readonly #closed = new AbortController();
  #watcher: PrefixWatcher | undefined;
  #loads = 0;

  constructor(deps: QueueStoreDeps) {
    this.#deps = deps;
    setMaxListeners(0, this.closed); // one for each change that is retried
  }

  /** By group. It may lag the metadata. */
  get records(): ReadonlyMap<string, QueueRecord> {
    return this.#records;
  }

  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** Reads the current records, and follows their changes. Errors: MetaError. */
  async load(): Promise<void> {
    const { meta, tenant, clock, logger } = this.#deps;
    const load = ++this.#loads;
    this.#watcher?.close();
    const onChange = (changes: Changes, from: 'read' | 'watch'): void => {
      const absent = from === 'read' ? Array.from(this.#records.keys(), (group) => [group, undefined] as const) : [];
      if (load === this.#loads && !this.closed.aborted) this.#apply(new Map([...absent, ...changes]));
    };
    this.#watcher = await PrefixWatcher.open(prefixOf(tenant), { meta, clock, logger, onChange });
    if (this.closed.aborted) this.#watcher.close();
  }

  close(): void {
    this.#closed.abort();
    this.#watcher?.close();
    for (const wake of this.#waiters.keys()) wake();
  }

  /**
   * Changes a record after any earlier change is complete, and waits for the coordinator. Returns the previous record.
   * Errors: QUEUE_UNAVAILABLE, ENGINE_CLOSED, MetaError, and those of `change`.
   */
  async request(
    group: string,
    change: (stored: QueueRecord | undefined) => QueueRecord | undefined,
  ): Promise<QueueRecord | undefined> {
    const deadlineMs = this.#deps.clock.now() + CHANGE_MS_MAX;
    for (;;) {
      const found = await this.#readComplete(group, deadlineMs);
      const stored = found && decodeQueueRecord(found.value);
      const next = change(stored);
      if (next === stored) return stored;
      if (!(await this.#write(group, found, next))) continue;
      await this.#readComplete(group, deadlineMs).catch(failedHalfway);
      return stored;
    }
  }

  /** Replaces a requested change with its next step or its result. Errors: MetaError, and those of `carryOut`. */
  async complete(group: string, carryOut: (record: QueueRecord) => Promise<QueueRecord | undefined>): Promise<void> {
    const found = await this.#read(group);
    const record = found && decodeQueueRecord(found.value);
    if (record === undefined || record.state === 'active' || !this.#isKnown(group, record)) return;
    const result = await carryOut(record);
    if (!this.closed.aborted) await this.#write(group, found, result);
  }

  /** Waits until the queue has no incomplete change, and this broker has applied its record. */
  async #readComplete(group: string, deadlineMs: number): Promise<KeyValue | undefined> {
    const { clock } = this.#deps;
    while (!this.closed.aborted && clock.now() < deadlineMs) {
      let wake = (): void => {};
      const changed = new Promise<void>((resolve) => {
        wake = resolve;
      });
      this.#waiters.set(wake, group);
      try {
        const found = await this.#read(group);
        const record = found && decodeQueueRecord(found.value);
        if ((record?.state ?? 'active') === 'active' && this.#isKnown(group, record)) return found;
        await waitAtMost(clock, Math.max(0, deadlineMs - clock.now()), changed);
      } finally {
        this.#waiters.delete(wake);
      }
    }
    if (this.closed.aborted) throw new MqttError('ENGINE_CLOSED', 'the broker is closing');
    throw new MqttError(
      'QUEUE_UNAVAILABLE',
      `a change of the queue ${group} is still waiting for storage or another node: repeat the request`,
    );
  }

  #isKnown(group: string, record: QueueRecord | undefined): boolean {
    return isDeepStrictEqual(record, this.#records.get(group));
  }

  #read(group: string): Promise<KeyValue | undefined> {
    return this.#deps.meta.get(prefixOf(this.#deps.tenant) + group);
  }

  async #write(group: string, found: KeyValue | undefined, record: QueueRecord | undefined): Promise<boolean> {
    const key = prefixOf(this.#deps.tenant) + group;
    const operation = record ? { put: { key, value: Buffer.from(JSON.stringify(record)) } } : { delete: { key } };
    return (await this.#deps.meta.transact({ when: [unchanged(key, found)], then: [operation] })).succeeded;
  }

  #apply(changes: Changes): void {
    const previous = new Map<string, QueueRecord | undefined>();
    for (const [group, value] of changes) {
      if (group === SETTINGS_MARKER) continue;
      previous.set(group, this.#records.get(group));
      if (value === undefined) this.#records.delete(group);
      else this.#records.set(group, decodeQueueRecord(value));
    }
    if (previous.size > 0) this.#deps.onChange(previous);
    for (const [wake, group] of this.#waiters) if (changes.has(group)) wake();
  }
}
