// The clients of the simulated journal. They append with and without a producer, read (sim-reader.ts), watch
// (sim-watcher.ts) and occasionally trim.
//
// Each response is checked against the shard's history immediately. At the end, all responses are checked
// together (history-anomaly-checker.ts). In compacted shards, the clients repeatedly overwrite and delete a few keys
// while reading the whole shard (compacted-shard-checker.ts).

import type { SimWorld } from '@robustmq/meta-raft/testing';
import { assert } from '@robustmq/stdx/assert';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import type { Prng } from '@robustmq/stdx/prng';
import {
  type AppendRecord,
  type Offset,
  type Producer,
  type ShardId,
  StorageError,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import { AppendCombiner } from '../../service/append-combiner.js';
import { findAnomalies, type HistoryRecorder, type SendEvent } from '../history-anomaly-checker.js';
import { CompactedShardChecker } from './compacted-shard-checker.js';
import { type SeenRecord, ShardHistoryChecker, type WholeShard } from './shard-history-checker.js';
import type { JournalInstance, SimJournalNode } from './sim-journal-node.js';
import { SimReader, textOf } from './sim-reader.js';
import { callNode, writerOf } from './sim-rpc-call.js';
import { SimWatcher } from './sim-watcher.js';

export interface SimShard {
  readonly name: ShardId;
  readonly cleanup: 'keep' | 'compact';
}

export interface SimClientsDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimJournalNode[];
  readonly shards: readonly SimShard[];
  readonly clients: number;
  readonly pauseMs: number;
  /** Whether each client also watches its shard, unless the shard is compacted, and lets most appends wait for others. */
  readonly watches: boolean;
  readonly recordBytesMax: number;
  readonly acknowledged: (shard: string, lastOffset: number) => void;
  /** The recorded operations of all clients. */
  readonly seen: HistoryRecorder;
  readonly violated: (error: unknown) => void;
}

const KEYS = 6;
/** Long enough that the appends of a few clients count as frequent. */
const APPEND_DELAY_MS = 40;
/** Errors that occur even without faults, because writers are rebalanced. */
const MOVING: ReadonlySet<string> = new Set(['NOT_LEADER', 'UNAVAILABLE']);
const READ_ATTEMPTS = 10;
const READ_PAUSE_MS = 500;

interface Append {
  readonly client: string;
  readonly records: readonly AppendRecord[];
  readonly producer?: Producer;
  readonly node: SimJournalNode | undefined;
}

export class SimClients {
  readonly #histories: ReadonlyMap<ShardId, ShardHistoryChecker>;
  readonly #deps: SimClientsDeps;
  readonly #seen: HistoryRecorder;
  readonly calls = { acknowledged: 0, refused: 0, unknown: 0, reads: 0, scans: 0, trims: 0, pages: 0 };
  readonly #watchers = new Map<string, SimWatcher>();
  readonly #combiners = new WeakMap<JournalInstance, AppendCombiner>();
  readonly #living: Promise<void>[] = [];
  #stopped = false;
  #values = 0;

  constructor(deps: SimClientsDeps) {
    this.#seen = deps.seen;
    this.#deps = deps;
    this.#histories = new Map(
      deps.shards.map(({ name, cleanup }) => [
        name,
        cleanup === 'compact' ? new CompactedShardChecker(name) : new ShardHistoryChecker(name),
      ]),
    );
  }

  start(): void {
    for (let i = 0; i < this.#deps.clients; i++)
      this.#living.push(this.#live(`c${i}`).catch((error: unknown) => this.#deps.violated(error)));
  }

  /** Resolves when all in-flight calls have completed or timed out. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#living);
    for (const watcher of this.#watchers.values()) {
      watcher.close();
      this.calls.pages += watcher.pages;
    }
  }

  /** Attempts one append on the shard's writer. Returns whether it was acknowledged. */
  async probe(shard: ShardId): Promise<boolean> {
    const records = this.#newRecords(shard, 'probe');
    const node = writerOf(shard, this.#deps.nodes);
    return (await this.#append(shard, { client: 'probe', records, node })) === 'acknowledged';
  }

  /** Reads the whole shard from its writer, retrying while the shard moves. Returns undefined if it has no writer. */
  async readAll(shard: ShardId): Promise<WholeShard | undefined> {
    for (let attempt = 1; ; attempt++) {
      const isLast = attempt === READ_ATTEMPTS;
      try {
        const all = await this.#readFromWriter(shard);
        if (all || isLast) return all;
      } catch (error) {
        if (isLast || !(error instanceof StorageError) || !MOVING.has(error.code)) throw error;
      }
      await this.#deps.world.passed(READ_PAUSE_MS, { source: 'script' });
    }
  }

  async #readFromWriter(shard: ShardId): Promise<WholeShard | undefined> {
    const { storage } = writerOf(shard, this.#deps.nodes)?.running ?? {};
    if (!storage) return undefined;
    const found = new Map<number, SeenRecord>();
    const { logStart: start, end } = await storage.describeShard(shard);
    for (let from = start; from < end; ) {
      const page = await storage.read(shard, { from, maxRecords: 50, maxBytes: 4000 });
      for (const record of page.records) found.set(record.offset, seenOf(record));
      from = page.next;
    }
    return { found, start, end };
  }

  /** Checks all responses against the final content of every shard. */
  verify(whole: ReadonlyMap<ShardId, WholeShard>): void {
    for (const [shard, all] of whole) this.#history(shard).checkComplete(all);
    const kept = new Set<string>(this.#deps.shards.filter(({ cleanup }) => cleanup === 'keep').map(({ name }) => name));
    const last = [...whole]
      .filter(([shard]) => kept.has(shard))
      .map(([shard, { found, start, end }]) => {
        const records = [...found].map(([offset, { value }]) => ({ offset, value }));
        return { shard, records, start, end };
      });
    const [first] = findAnomalies({ events: this.#seen.events.filter(({ shard }) => kept.has(shard)), last });
    assert(!first, `${first?.kind} in ${first?.shard}: ${first?.what}`);
  }

  async #live(client: string): Promise<void> {
    const { world, prng: all, shards, pauseMs, nodes } = this.#deps;
    const prng = all.fork(client);
    const { name: shard } = prng.pick(shards);
    const history = this.#history(shard);
    const reader = new SimReader(client, shard, { ...this.#deps, seen: this.#seen, history });
    if (this.#deps.watches && !(history instanceof CompactedShardChecker)) {
      const deps = { world, nodes, history, prng: prng.fork('watch'), violated: this.#deps.violated };
      this.#watchers.set(client, new SimWatcher(shard, client, deps));
    }
    let sequence = 0;
    while (!this.#stopped) {
      await world.passed(-Math.log(1 - prng.next()) * pauseMs, { source: 'script' });
      const dice = prng.next();
      const anyNode = prng.pick(nodes);
      const node = prng.chance(0.8) ? (writerOf(shard, nodes) ?? anyNode) : anyNode;
      if (dice < 0.5) sequence = await this.#appendOnce(shard, client, { sequence, prng });
      else if (dice < 0.75)
        await this.#append(shard, { client, records: this.#newRecords(shard, 'any', prng), node: anyNode });
      else if (dice < 0.85 && history instanceof CompactedShardChecker) await this.#scan(shard, history);
      else if (dice < 0.94) this.calls.reads += (await reader.poll(node, prng)) ? 1 : 0;
      else if (dice < 0.97) await reader.commit(anyNode);
      else if (dice < 0.99) await reader.fetch(anyNode);
      else await this.#trim(shard, prng);
    }
  }

  async #append(shard: ShardId, append: Append): Promise<SendEvent['outcome']['kind']> {
    const began = this.#seen.begin();
    const outcome = await this.#attempt(shard, append);
    this.#recordSent(shard, append, { began, outcome });
    return outcome.kind;
  }

  /** Retries an append with the same sequence, on any node, until it is acknowledged. Returns the next sequence. */
  async #appendOnce(shard: ShardId, client: string, given: { sequence: number; prng: Prng }): Promise<number> {
    const { sequence, prng } = given;
    const { nodes, world } = this.#deps;
    const records = this.#newRecords(shard, 'once', prng);
    const history = this.#history(shard);
    if (history instanceof CompactedShardChecker) history.send(records.map(seenOf));
    const append = { client, records, producer: { id: client, epoch: 1, sequence } };
    const began = this.#seen.begin();
    let node = writerOf(shard, nodes) ?? prng.pick(nodes);
    while (!this.#stopped) {
      const outcome = await this.#attempt(shard, { ...append, node });
      if (outcome.kind === 'acknowledged') {
        this.#recordSent(shard, append, { began, outcome });
        return sequence + records.length;
      }
      await world.passed(20 + prng.next() * 100, { source: 'script' });
      node = prng.chance(0.7) ? (writerOf(shard, nodes) ?? node) : prng.pick(nodes);
    }
    this.#recordSent(shard, append, { began, outcome: { kind: 'unknown' } });
    return sequence;
  }

  /** Holds an append as the node's Append streams do. */
  #combine({ host }: SimJournalNode, instance: JournalInstance): Promise<void> {
    const { world, prng } = this.#deps;
    const combiner = this.#combiners.get(instance) ?? new AppendCombiner(world.clock(host));
    this.#combiners.set(instance, combiner);
    return new Promise((resolve) => combiner.add(prng.chance(0.9) ? APPEND_DELAY_MS : 0, resolve));
  }

  async #attempt(shard: ShardId, { records, producer, node }: Append): Promise<SendEvent['outcome']> {
    if (!node) return { kind: 'refused' };
    const options = producer ? { producer } : {};
    const watcher = producer && this.#watchers.get(producer.id);
    const append = ({ storage }: JournalInstance) => {
      const appended = storage.append(shard, records, options);
      if (watcher)
        appended.then(
          ({ firstOffset }) => watcher.onStored(node, firstOffset, records),
          () => {},
        );
      return appended;
    };
    const combined = (instance: JournalInstance) => this.#combine(node, instance).then(() => append(instance));
    const answer = await callNode(node, this.#deps.watches ? combined : append, this.#deps);
    if (answer.kind === 'answer') {
      const { firstOffset, lastOffset } = answer.value;
      assert(lastOffset - firstOffset + 1 === records.length, 'offsets of an append follow each other');
      this.#deps.acknowledged(shard, lastOffset);
      this.#history(shard).acknowledge(firstOffset, records.map(seenOf));
      this.#deps.world.note(firstOffset, records.length);
      this.calls.acknowledged++;
      return { kind: 'acknowledged', offset: firstOffset };
    }
    const code = answer.kind === 'error' ? answer.error.code : undefined;
    const isFault = code === 'SEQUENCE_GAP' || code === 'PRODUCER_FENCED';
    assert(!isFault, `a retrying producer got ${code}`);
    const kind = answer.kind === 'error' && answer.error.next !== 'unknown' ? 'refused' : 'unknown';
    this.calls[kind]++;
    return { kind };
  }

  #recordSent(
    shard: ShardId,
    { client, records }: Pick<Append, 'client' | 'records'>,
    { began, outcome }: Pick<SendEvent, 'began' | 'outcome'>,
  ): void {
    for (const [at, { payload }] of records.entries()) {
      const own = outcome.kind === 'acknowledged' ? { ...outcome, offset: outcome.offset + at } : outcome;
      this.#seen.end({ kind: 'send', client, shard, value: textOf(payload), outcome: own, began });
    }
  }

  /** Reads a whole compacted shard during concurrent writes and compaction. */
  async #scan(shard: ShardId, history: CompactedShardChecker): Promise<void> {
    const check = history.expectNow();
    const found = new Map<number, SeenRecord>();
    const { trimmedTo: start, acknowledgedEnd } = history;
    let end = start + 1;
    for (let from = start; from < end; ) {
      const node = writerOf(shard, this.#deps.nodes);
      const options = { from: from as Offset, maxRecords: 20, maxBytes: 3000 }; // the end of the previous page
      const page = node && (await callNode(node, ({ storage }) => storage.read(shard, options), this.#deps));
      if (page?.kind !== 'answer') return;
      for (const record of page.value.records) found.set(record.offset, seenOf(record));
      from = page.value.next;
      end = page.value.end;
    }
    if (end < acknowledgedEnd) return; // a deposed writer that has not noticed yet
    this.calls.scans++;
    check({ found, start, end });
  }

  async #trim(shard: ShardId, prng: Prng): Promise<void> {
    const node = writerOf(shard, this.#deps.nodes);
    const history = this.#history(shard);
    const before = prng.between(history.trimmedTo, Math.floor((history.trimmedTo + history.acknowledgedEnd) / 2));
    if (!node || before <= history.trimmedTo) return;
    history.trimmedTo = before; // the trim may take effect even if the call fails
    await callNode(node, ({ storage }) => storage.trim(shard, before as Offset), this.#deps); // below the log end
    this.calls.trims++;
  }

  #newRecords(shard: ShardId, kind: 'once' | 'any' | 'probe', prng = this.#deps.prng): AppendRecord[] {
    const hasKeys = this.#history(shard) instanceof CompactedShardChecker;
    return Array.from({ length: prng.between(1, 3) }, () => {
      const label = `${kind}-${this.#values++}`;
      const payload = Buffer.from(
        labelledPayload(label, label.length + 1 + prng.between(0, this.#deps.recordBytesMax)),
      );
      if (!hasKeys) return { payload };
      const isTombstone = kind === 'once' && prng.chance(0.2);
      return { key: `key-${prng.between(1, KEYS)}`, payload: isTombstone ? Buffer.alloc(0) : payload };
    });
  }

  #history(shard: ShardId): ShardHistoryChecker {
    const history = this.#histories.get(shard);
    assert(history, 'clients use only existing shards');
    return history;
  }
}

const seenOf = ({ payload, key }: AppendRecord | StoredRecord): SeenRecord => ({ value: textOf(payload), key });
