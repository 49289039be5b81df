// Decides from what the clients know which messages an erasure may and must erase, and compares that with the shards, the
// files and the backlogs. queue-clients.ts checks the deliveries, and ledger.ts the records of discards.
//
// Invariants:
//   - A stored message keeps its offset, time and bytes, unless a real run may have selected it. Then it is whole, or a
//     fence with the same offset and time. This holds after a dry run, a refusal and a failure too.
//   - After a success, no read returns a match, and twenty minutes later no file holds one.
//   - Every backlog gets past the erased messages, and no loss of data is recorded.

import { decodeRecord, type ErasureSelection } from '@robustmq/mqtt-broker/internal';
import { assert } from '@robustmq/stdx/assert';
import type { Offset, ShardId, ShardStorage, StoredRecord } from '@robustmq/storage-adapter';
import type { Entry } from './account.js';
import type { Process } from './deployment.js';
import type { QueueDeps } from './queue-clients.js';
import { MEMORY_STREAM } from './settings.js';

/** A selection in simulation time. */
export interface Selected extends Pick<ErasureSelection, 'topicFilter'> {
  readonly fromMs: number;
  /** Infinite until the selection has an end. */
  toMs: number;
}

interface ShardCopy {
  readonly reader: Process;
  readonly isCompacted: boolean;
  readonly logStart: number;
  readonly records: ReadonlyMap<number, StoredRecord>;
}

/** Covers the differences between the machines' clocks. */
export const MARGIN_MS = 110;
const LABELS = /q\d+:\d+(?=\|)/g;
/** The delay of a delayed message. */
const DELAY_MS = 1_000;
/** The output of an interrupted rewrite is found only by the journal's rare sweep. */
export const FILES_DELETED_MS = 20 * 60_000;
const FILES_POLL_MS = 10_000;

const labelsIn = (bytes: Uint8Array): string[] => Buffer.from(bytes).toString('latin1').match(LABELS) ?? [];

const matches = (topicFilter: string, topic: string): boolean =>
  new RegExp(`^${topicFilter.replaceAll('+', '[^/]*').replace('#', '.*')}$`).test(topic);

export class ErasureOracle {
  readonly #deps: QueueDeps;
  /** What the real runs have selected that were not refused. */
  readonly runs = new Set<Selected>();
  #shards = new Map<string, ShardCopy>();
  /** The messages that were seen to become fences. */
  readonly #fenced = new Set<Entry>();
  /** By shard, the offset after the last of those. */
  readonly #fencedEnds = new Map<string, number>();

  constructor(deps: QueueDeps) {
    this.#deps = deps;
    deps.ledger.mayBeErased = (entry) => this.#mayBeErased(entry);
  }

  /** A delayed message is accepted again when it becomes due. */
  #mayBeErased({ topic, sentMs, ackedMs = Number.POSITIVE_INFINITY, isDelayed }: Entry): boolean {
    return [...this.runs].some(
      ({ topicFilter, fromMs, toMs }) =>
        matches(topicFilter, topic) && sentMs <= toMs + MARGIN_MS && (isDelayed || ackedMs >= fromMs - MARGIN_MS),
    );
  }

  /** Notes the success of a run that has selected at least this. */
  onErased({ topicFilter, fromMs, toMs }: Selected): void {
    const { ledger, world, count } = this.#deps;
    for (const entry of ledger.accounts.flatMap(({ entries }) => [...entries.values()])) {
      const { topic, sentMs, ackedMs = Number.POSITIVE_INFINITY, isDelayed, erasedMs } = entry;
      const mayBeDue = isDelayed && world.nowMs > sentMs + DELAY_MS - MARGIN_MS;
      if (erasedMs !== undefined || mayBeDue || !matches(topicFilter, topic)) continue;
      if (sentMs < fromMs + MARGIN_MS || ackedMs >= toMs) continue;
      entry.erasedMs = world.nowMs;
      count('erased messages');
    }
  }

  /** Reads all shards, and compares them with the previous call. */
  async checkShards(when: string): Promise<void> {
    const { deployment, ledger, violate } = this.#deps;
    const shards = new Map<string, ShardCopy>();
    await deployment.command(async (_, reader) => {
      shards.clear();
      const { storage } = reader;
      assert(storage !== undefined, 'a serving broker has its storage');
      for (const id of await storage.listShards('mqtt/')) shards.set(id, { reader, ...(await copyOf(storage, id)) });
    });
    for (const [id, now] of shards) {
      const report = (what: string) => violate(`${what}: ${id}, ${when}`);
      for (const { offset, payload } of now.records.values())
        for (const { id: label } of this.#erasedIn(payload)) report(`a read returns the erased ${label} at ${offset}`);
      const before = this.#shards.get(id);
      if (before === undefined || (id.endsWith(MEMORY_STREAM) && before.reader !== now.reader)) continue;
      if (id.endsWith('/retained')) this.#compareRetained(before, now, report);
      else if (!now.isCompacted) this.#compareLogs(id, before, now, report);
    }
    this.#shards = shards;
    ledger.fenced = this.#fenced.size;
  }

  /** Only the log that sessions and queues share is compacted. */
  #compareLogs(id: string, before: ShardCopy, now: ShardCopy, report: (what: string) => void): void {
    for (const [offset, old] of before.records) {
      const [record, entry] = [now.records.get(offset), this.#entriesIn(old.payload)[0]];
      if (offset < now.logStart || entry === undefined) continue;
      if (record === undefined) {
        if (id.includes('/streams/')) report(`the record of ${entry.id} at ${offset} has become a gap`);
        continue;
      }
      if (record.timestampMs !== old.timestampMs) report(`the time of ${entry.id} at ${offset} has changed`);
      if (Buffer.from(record.payload).equals(old.payload)) continue;
      if (!this.#mayBeErased(entry) || decodeRecord(record).message?.topicName !== '$fence')
        report(`the record of ${entry.id} at ${offset} has changed, although no run has selected it`);
      this.#fenced.add(entry);
      this.#fencedEnds.set(id, Math.max(offset + 1, this.#fencedEnds.get(id) ?? 0));
    }
  }

  #compareRetained(before: ShardCopy, now: ShardCopy, report: (what: string) => void): void {
    const newestOf = ({ records }: ShardCopy) => new Map(Array.from(records.values(), (one) => [one.key, one.payload]));
    const values = newestOf(now);
    for (const [key, payload] of newestOf(before)) {
      const [entry] = this.#entriesIn(payload);
      if (entry === undefined || labelsIn(values.get(key) ?? Buffer.alloc(0)).length > 0) continue;
      const account = this.#deps.ledger.accounts.find(({ entries }) => entries.has(entry.id));
      const ofTopic = [...(account?.entries.values() ?? [])].filter(({ topic }) => topic === entry.topic);
      if (!account?.causes.has('expired') && !ofTopic.some((one) => this.#mayBeErased(one)))
        report(`the retained ${entry.id} is gone, although no run has selected it`);
    }
  }

  /** Runs after the consumers have fetched everything. */
  async checkEnd(): Promise<void> {
    const { deployment, world, pause, count, violate } = this.#deps;
    await this.checkShards('in the end');
    this.#checkBacklogs();
    await deployment.command(async (_, { meta }) => {
      const { kvs } = await meta.range({ prefix: 'mqtt/default/losses/' });
      for (const { value } of kvs) violate(`a loss of data is recorded: ${value.toString()}`);
    });
    const untilMs = world.nowMs + FILES_DELETED_MS;
    while (this.#erasedInFiles().length > 0 && world.nowMs < untilMs) await pause(FILES_POLL_MS);
    for (const what of this.#erasedInFiles()) violate(`a file holds the erased ${what}`);
    for (const [, bytes] of deployment.files()) count('payloads in files', labelsIn(bytes).length);
  }

  #erasedInFiles(): string[] {
    return [...this.#deps.deployment.files()].flatMap(([name, bytes]) =>
      this.#erasedIn(bytes).map(({ id }) => `${id}: ${name}`),
    );
  }

  /** A message that keeps its packet id or its key is still a portion of its backlog. */
  #checkBacklogs(): void {
    const { deployment, violate } = this.#deps;
    for (const { shardIds, backlogs } of deployment.serving.flatMap(({ broker }) => broker?.admin.backlogs() ?? []))
      for (const backlog of backlogs.filter(({ kind }) => kind !== 'deadLetters'))
        for (const { shard, ranges } of backlog.owed({ kind: 'all' }).portions) {
          const [id = '', from = Number.POSITIVE_INFINITY] = [shardIds[shard], ranges[0]?.from];
          if (from < (this.#fencedEnds.get(id) ?? 0)) violate(`${backlog.name} has not got past ${from} of ${id}`);
        }
  }

  #entriesIn(bytes: Uint8Array): Entry[] {
    const { accounts } = this.#deps.ledger;
    return labelsIn(bytes).flatMap((label) => accounts.flatMap(({ entries }) => entries.get(label) ?? []));
  }

  #erasedIn(bytes: Uint8Array): Entry[] {
    return this.#entriesIn(bytes).filter(({ erasedMs }) => erasedMs !== undefined);
  }
}

async function copyOf(storage: ShardStorage, id: ShardId): Promise<Omit<ShardCopy, 'reader'>> {
  const { logStart: first, end, config } = await storage.describeShard(id);
  const records = new Map<number, StoredRecord>();
  for (let from: Offset = first; from < end; ) {
    const page = await storage.read(id, { from, maxRecords: 1_000, maxBytes: 1_000_000 });
    for (const record of page.records) records.set(record.offset, { ...record, payload: Buffer.from(record.payload) });
    from = page.next;
  }
  const { logStart } = await storage.describeShard(id);
  return { isCompacted: config.cleanup === 'compact', logStart, records };
}
