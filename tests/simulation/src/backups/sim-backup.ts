// Runs the `backup` package on the simulated storage and metadata, and restores its files into new ones.
//
// The journal stores its shard definitions and consumer groups in the metadata, so the snapshot here contains them too.

import {
  type BackupStore,
  checkBackup,
  createBackup,
  openBackup,
  readShard,
  restoreRetentionState,
  separateCluster,
} from '@robustmq/backup/testing';
import { JOURNAL_KEYS, restoreJournal } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import { pauseSessions } from '@robustmq/mqtt-broker/cluster';
import { forgetAllHolders } from '@robustmq/roles';
import type { Prng } from '@robustmq/stdx/prng';
import {
  MemoryShardStorage,
  type Offset,
  type ShardConfig,
  type ShardId,
  type ShardStorage,
  StorageError,
} from '@robustmq/storage-adapter';
import type { SharedMeta } from '../brokers/far-meta.js';
import type { SharedStorage } from '../brokers/far-storage.js';
import type { SimJournal } from '../brokers/sim-journal.js';

export interface Stores {
  readonly storage: SharedStorage;
  readonly meta: SharedMeta;
}

export type BackupSource = Pick<ShardStorage, 'listShards' | 'describeShard' | 'read'>;

export interface SimBackupDeps {
  readonly world: SimWorld;
  readonly host: SimHost;
  readonly prng: Prng;
  readonly say: (text: string) => void;
  /** Default: one of STEP_MS. */
  readonly stepMs?: number;
  /** Default: the shared memory storage. */
  readonly storage?: BackupSource;
}

interface Snapshot {
  readonly revision: number;
  readonly keys: readonly { readonly key: string; readonly base64: string; readonly isLeased: boolean }[];
  readonly shards: readonly (readonly [ShardId, ShardConfig])[];
  readonly groups: readonly { name: string; generation: number; offsets: (readonly [ShardId, Offset])[] }[];
}

const OPTIONS = {
  clusterName: 'simulated',
  clusterId: '00000001',
  version: '0.0.0',
  settings: '',
  pace: 0.25,
} as const;
/** The mean duration of a step. Slow steps let trims, compactions and session moves overtake the backup. */
const STEP_MS = [2, 50, 200];
const PAGE_RECORDS = [2, 2, 50];
/** A restore restarts leases with their full TTL. */
const LEASE_MS = 10_000;
/** A restore continues each shard far above its old end, so that no offset is reused. */
const OFFSETS_SKIPPED = 2 ** 32;

export class SimBackup {
  readonly #source: Stores;
  readonly #deps: SimBackupDeps;
  readonly #stepMs: number;
  readonly #files = new Map<string, Buffer>();
  /** The files at the moment when a manifest first appeared. The backup process may be killed at any later time. */
  #published: Map<string, Buffer> | undefined;
  readonly counts = { failedBackups: 0, trimmedDuringCopy: 0 };

  constructor(source: Stores, deps: SimBackupDeps) {
    this.#source = source;
    this.#deps = deps;
    this.#stepMs = deps.stepMs ?? deps.prng.pick(STEP_MS);
  }

  /** Resolves with `failed` if storage was unavailable. Rejects for any other error. */
  async create(): Promise<'created' | 'failed'> {
    const { world, host, say } = this.#deps;
    const store = storeOf(this.#files, async () => {
      if ([...this.#files.keys()].some((name) => name.endsWith('.json'))) this.#published ??= new Map(this.#files);
      await this.#step();
    });
    const metadata = { snapshot: () => this.#snapshot(), keys: keysOf };
    try {
      await createBackup(OPTIONS, { store, storage: this.#slowStorage(), clock: world.clock(host), metadata });
      say('is complete');
      return 'created';
    } catch (error) {
      if (!(error instanceof StorageError) || error.code !== 'UNAVAILABLE') throw error;
      say(`has failed: ${error.message}`);
      this.counts.failedBackups++;
      return 'failed';
    }
  }

  /** Checks the backup, and restores it onto an empty disk as the `restore` command does. */
  async restoreJournal(meta: MetaClient, { disk, options }: SimJournal): Promise<void> {
    const { clock, store, manifest, revision } = await this.#restoreKeys(meta);
    // Shard ids and epochs derive from revisions, which a real snapshot preserves.
    while ((await meta.put('revision', Buffer.alloc(0))).revision < revision);
    const pause = { fromMs: manifest.createdMs, toMs: clock.wallTime() };
    const config = { node_id: options.nodeId } as Parameters<typeof separateCluster>[0]; // a takeover reads no other setting
    await separateCluster(config, meta, { takeOver: true, isMetadataOnly: false, nowMs: pause.toMs });
    const shard = (name: string) => {
      const copied = manifest.shards.find((one) => one.name === name);
      return copied && { end: copied.end, pages: readShard(store, copied) };
    };
    const { directory, clusterName, nodeId, segmentBytes } = options;
    const backup = { pause, segmentBytes, shard };
    const { extents } = await restoreJournal(
      meta,
      { directory, clusterName, nodeId, replicationFactor: 1, from: [], backup },
      { disk, clock },
    );
    await restoreRetentionState(meta, extents);
    await pauseSessions({ meta, sessions: meta }, pause);
  }

  async #restoreKeys(meta: MetaClient) {
    const clock = this.#deps.world.clock(this.#deps.host);
    const store = storeOf(this.#published ?? new Map());
    const manifest = await openBackup(store);
    await checkBackup(manifest, { store, keys: keysOf, clock });
    const { keys, ...snapshot } = await decode(store.get(manifest.metadata.name));
    const { id: lease } = await meta.grantLease(LEASE_MS);
    for (const { key, base64, isLeased } of keys)
      await meta.put(key, Buffer.from(base64, 'base64'), isLeased ? { lease } : {});
    return { clock, store, manifest, ...snapshot };
  }

  /** Checks the backup, and fills empty memory stores from it. */
  async restore({ storage, meta }: Stores): Promise<void> {
    const { clock, store, manifest, shards, groups } = await this.#restoreKeys(meta.memory);
    await forgetAllHolders(meta.memory);
    for (const { name, generation, offsets } of groups)
      storage.shards.groups.set(name, { generation, offsets: new Map(offsets) });

    const target = new MemoryShardStorage({ clock, shards: storage.shards });
    for (const [id, config] of shards) {
      await target.createShard(id, config);
      const [copied, shard] = [manifest.shards.find(({ name }) => name === id), storage.shards.shards.get(id)];
      if (copied === undefined || shard === undefined) continue;
      shard.logStart = copied.logStart;
      for await (const records of readShard(store, copied))
        for (const { offset, key, tags, payload } of records) {
          shard.end = offset; // compaction leaves gaps
          await target.append(id, [{ payload, tags, ...(key === undefined ? {} : { key }) }]);
        }
      shard.end = copied.end + OFFSETS_SKIPPED;
    }
  }

  async *#snapshot(): AsyncGenerator<Buffer> {
    const { storage, meta } = this.#source;
    await this.#step();
    const { kvs, revision } = await meta.memory.range({ prefix: '' });
    const snapshot: Snapshot = {
      revision,
      keys: kvs.map(({ key, value, lease }) => ({
        key,
        base64: value.toString('base64'),
        isLeased: lease !== undefined,
      })),
      shards: Array.from(storage.shards.shards, ([id, { config }]) => [id, config]),
      groups: Array.from(storage.shards.groups, ([name, group]) => ({ name, ...group, offsets: [...group.offsets] })),
    };
    this.#deps.say('has the metadata');
    yield Buffer.from(JSON.stringify(snapshot));
  }

  #slowStorage(): BackupSource {
    const { host, prng, say } = this.#deps;
    const storage = this.#deps.storage ?? this.#source.storage.connect(host);
    return {
      listShards: (prefix) => this.#step().then(() => storage.listShards(prefix)),
      describeShard: (shard) => this.#step().then(() => storage.describeShard(shard)),
      read: async (shard, options) => {
        await this.#step();
        const page = await storage.read(shard, { ...options, maxRecords: prng.pick(PAGE_RECORDS) }).catch((error) => {
          if (error instanceof StorageError && error.code === 'OFFSET_OUT_OF_RANGE') this.counts.trimmedDuringCopy++;
          throw error;
        });
        say(`has read ${shard} from ${options?.from} to ${page.next}; it ends at ${page.end}`);
        return page;
      },
    };
  }

  #step(): Promise<void> {
    const { world, prng } = this.#deps;
    return world.passed(-Math.log(1 - prng.next()) * this.#stepMs, { source: 'script' });
  }
}

function storeOf(files: Map<string, Buffer>, onPut = async () => {}): BackupStore {
  return {
    location: 'the simulated store',
    put: async (name, chunks) => {
      files.set(name, await concat(chunks));
      if (!name.endsWith('.tmp')) await onPut();
    },
    get: async function* (name) {
      yield files.get(name) ?? Buffer.alloc(0);
    },
    list: async () => Array.from(files, ([name, { length: bytes }]) => ({ name, bytes })),
    delete: async (name) => void files.delete(name),
  };
}

async function concat(chunks: AsyncIterable<Buffer> | Iterable<Buffer>): Promise<Buffer> {
  const all: Buffer[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

const decode = async (chunks: AsyncIterable<Buffer>): Promise<Snapshot> => JSON.parse(String(await concat(chunks)));

/** Yields the keys of a snapshot, with the consumer groups in the form in which the journal stores them. */
async function* keysOf(chunks: AsyncIterable<Buffer>): AsyncGenerator<{ key: string; value: Buffer }[]> {
  const { keys, groups } = await decode(chunks);
  yield keys.map(({ key, base64 }) => ({ key, value: Buffer.from(base64, 'base64') }));
  for (const { name, offsets } of groups)
    yield offsets.map(([shard, offset]) => ({
      key: `${JOURNAL_KEYS.offsets}${encodeURIComponent(name)}/${shard}`,
      value: Buffer.from(String(offset)),
    }));
}
