// One queue's view of the job records. An ordinary share group has none, and keeps its attempts in memory.

import type { Clock } from '@robustmq/stdx/clock';
import type { GroupMessage } from './group-message.js';
import type { JobIds } from './job-id.js';
import { decodeJobRecord, type JobRecord, type JobStatus } from './job-record.js';
import type { JobStore } from './job-store.js';

export interface JobHistoryDeps {
  readonly clock: Clock;
  readonly jobIds: JobIds;
  readonly jobStore: JobStore;
}

export class JobHistory {
  /** Whether the group is a declared queue, and this broker is its coordinator. */
  isStored = false;
  readonly #queue: string;
  readonly #deps: JobHistoryDeps;

  constructor(queue: string, deps: JobHistoryDeps) {
    this.#queue = queue;
    this.#deps = deps;
  }

  /** By job id. Undefined if there are none. */
  get records(): ReadonlyMap<string, JobRecord> | undefined {
    return this.isStored ? this.#deps.jobStore.queues.get(this.#queue) : undefined;
  }

  idOf(item: GroupMessage): string {
    item.id ??= this.#deps.jobIds.of(item.message, item.at);
    return item.id;
  }

  find(item: GroupMessage): JobRecord | undefined {
    const record = this.records?.get(this.idOf(item));
    return (record?.isUnlogged === true) === (item.at === undefined) ? record : undefined;
  }

  save(item: GroupMessage, status: JobStatus): void {
    if (this.isStored) this.#deps.jobStore.set(this.#queue, this.idOf(item), this.recordOf(item, status));
  }

  recordOf(item: GroupMessage, status: JobStatus): JobRecord {
    const { topicName, publisherId } = item.message;
    return {
      status,
      history: item.history,
      writtenAtMs: this.#deps.clock.wallTime(),
      origin: { topicName, publisherId },
      isUnlogged: item.at === undefined || undefined,
      letterOffset: item.letter?.offset,
    };
  }

  /** Stores the record that a delegate has sent, with the time of this broker. */
  receive(id: string, encoded: string | undefined): JobRecord | undefined {
    const sent = decodeJobRecord(Buffer.from(encoded ?? ''));
    const record = sent && { ...sent, writtenAtMs: this.#deps.clock.wallTime() };
    if (record !== undefined && this.isStored) this.#deps.jobStore.set(this.#queue, id, record);
    return record;
  }

  /** Deletes the record of an earlier retry, which remains if the broker stopped just after that retry had failed. */
  onResent(item: GroupMessage): void {
    const record = this.find(item);
    if (record !== undefined && record.letterOffset !== item.letter?.offset)
      this.#deps.jobStore.delete(this.#queue, this.idOf(item));
  }

  /**
   * The id changes if the log has lost its end and reused the offset, or if two brokers have published one will or
   * delayed message, each with its own time. A record under the old id would reset the attempts at every restart.
   */
  onReloaded(item: GroupMessage): void {
    const { jobIds, jobStore } = this.#deps;
    const previous = item.id;
    if (previous === undefined || item.at === undefined) return;
    const record = this.find(item);
    item.id = jobIds.of(item.message, item.at);
    if (record === undefined || item.id === previous) return;
    jobStore.set(this.#queue, item.id, record);
    jobStore.delete(this.#queue, previous);
  }

  isStarted(item: GroupMessage): boolean {
    return this.find(item)?.status.state === 'started';
  }

  /** Withdraws a recorded start, so that it is not taken for a crash. */
  onStopped(item: GroupMessage): void {
    if (this.isStarted(item)) this.save(item, { state: 'waiting', delayMs: 0 });
  }

  /** Writes nothing for a job without a record. */
  onSettled(item: GroupMessage): void {
    const record = item.id === undefined ? undefined : this.find(item);
    if (record === undefined) return;
    if (record.isUnlogged || !item.isLoaded) this.#deps.jobStore.delete(this.#queue, this.idOf(item));
    // A backup may have this record without the dead letter, which must then be stored again.
    else if (record.status.state === 'waiting') this.save(item, { state: 'done' });
  }
}
