import { describe, expect, it } from '@jest/globals';
import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import { RuntimeError } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { MemoryShardStorage, parseOffset, type ShardId } from '@robustmq/storage-adapter';
import { MemoryBackupStore } from '../testing/memory-backup-store.js';
import { omissionsOf } from './backup-output.js';
import { expiringBackups, listBackups, openBackup, prune } from './catalog.js';
import { checkBackup } from './check-backup.js';
import { type BackupDeps, type BackupOptions, createBackup } from './create-backup.js';
import { encodeManifest, filesOf, type Manifest } from './manifest.js';
import { readShard } from './record-file.js';

const MESSAGES = 'mqtt/default/messages/0' as ShardId;
const RETAINED = 'mqtt/default/retained' as ShardId;
const DELAYED = 'mqtt/default/delayed' as ShardId;
const STREAM = 'mqtt/default/streams/sensors' as ShardId;
const SESSION_LOG = 'mqtt/default/session-log/4' as ShardId;

/** The snapshots of these tests are JSON objects. */
async function* keys(snapshot: AsyncIterable<Buffer>) {
  let text = '';
  for await (const chunk of snapshot) text += chunk.toString();
  yield Object.entries(JSON.parse(text)).map(([key, value]) => ({ key, value: Buffer.from(JSON.stringify(value)) }));
}

class Cluster {
  readonly clock = new ManualClock();
  readonly storage = new MemoryShardStorage({ clock: this.clock });
  readonly store = new MemoryBackupStore();
  readonly metadata: Record<string, unknown> = {
    [JOURNAL_KEYS.shard(MESSAGES)]: { name: MESSAGES, uid: 1, epoch: 9, logStart: 0, config: { cleanup: 'delete' } },
  };
  /** Runs before each read of the backup, which gets two records at most. */
  beforeRead: (shard: ShardId, from: number) => unknown = () => {};

  static async with(...messages: string[]): Promise<Cluster> {
    const cluster = new Cluster();
    for (const shard of [MESSAGES, SESSION_LOG]) await cluster.storage.createShard(shard, { cleanup: 'delete' });
    for (const shard of [RETAINED, DELAYED]) await cluster.storage.createShard(shard, { cleanup: 'compact' });
    for (const message of messages) await cluster.append(MESSAGES, message);
    return cluster;
  }

  append(shard: ShardId, text: string, key?: string) {
    return this.storage.append(shard, [{ payload: Buffer.from(text), ...(key === undefined ? {} : { key }) }]);
  }

  closeSegment(epoch: number, base: number, end: number, digest = 7, generation = 0): void {
    const segment = { epoch, state: 'closed', base, end, generation, bytes: 100, digest, replicas: [] };
    this.metadata[JOURNAL_KEYS.segment(1, epoch)] = segment;
  }

  backup(options: Partial<BackupOptions> = {}, deps: Partial<BackupDeps> = {}) {
    const { clock, store, storage, metadata } = this;
    async function* snapshot() {
      yield Buffer.from(JSON.stringify(metadata));
    }
    const paged: BackupDeps['storage'] = {
      listShards: () => storage.listShards(),
      describeShard: (shard) => storage.describeShard(shard),
      read: async (shard, read) => {
        await this.beforeRead(shard as ShardId, read?.from ?? 0);
        return await storage.read(shard, { ...read, maxRecords: 2 });
      },
    };
    return createBackup(
      {
        clusterName: 'robustmq',
        clusterId: '0000000a',
        version: '0.2.0',
        settings: 'node_id = 1',
        pace: 1,
        ...options,
      },
      { clock, store, storage: paged, metadata: { snapshot, keys }, ...deps },
    );
  }

  async check(name?: string) {
    return await checkBackup(await openBackup(this.store, name), { store: this.store, keys, clock: this.clock });
  }

  /** Returns the records of a shard in the newest backup. */
  async records(name: ShardId) {
    const shard = (await openBackup(this.store)).shards.find((one) => one.name === name);
    const found = [];
    if (shard) for await (const records of readShard(this.store, shard)) found.push(...records);
    return found;
  }

  async payloads(name: ShardId): Promise<string[]> {
    return (await this.records(name)).map(({ payload }) => payload.toString());
  }

  /** Runs `act` before the backup first reads a shard at an offset. */
  once(name: ShardId, offset: number, act: () => unknown): void {
    this.beforeRead = (shard, from) => {
      if (shard !== name || from !== offset) return undefined;
      this.beforeRead = () => {};
      return act();
    };
  }
}

const messageFiles = ({ shards }: Manifest) => shards.find(({ name }) => name === MESSAGES)?.files ?? [];

describe('a backup of a serving cluster', () => {
  it('preserves offsets, times, keys, tags and payloads', async () => {
    const cluster = await Cluster.with('a');
    cluster.clock.advance('5s');
    await cluster.storage.append(MESSAGES, [
      { key: '', tags: ['ü', 'b'], payload: Buffer.alloc(0) },
      { key: 'größe', payload: Buffer.alloc(3000, 1) },
    ]);
    await cluster.backup();
    const { records } = await cluster.storage.read(MESSAGES, { from: parseOffset(0), maxRecords: 9, maxBytes: 1e6 });
    expect(await cluster.records(MESSAGES)).toEqual(records);
  });

  it('counts its content, leaves out caches, and writes the manifest last', async () => {
    const cluster = await Cluster.with('a', 'b');
    await cluster.append(await cluster.storage.createShard('mqtt/default/cache/index', { cleanup: 'keep' }), 'cached');
    await cluster.append(RETAINED, 'on', 'lamp');
    await cluster.append(RETAINED, '', 'deleted');
    cluster.metadata['mqtt/default/sessions/a/users/b'] = {};
    cluster.metadata['mqtt/default/acl/all'] = { rules: ['one', 'two'] };
    const { manifest } = await cluster.backup();
    expect(manifest.counts).toEqual({ keys: 3, sessions: 1, users: 0, rules: 2, messages: 2, retained: 1 });
    expect(manifest.shards.map(({ name }) => name).sort()).toEqual([DELAYED, MESSAGES, RETAINED, SESSION_LOG]);
    expect([...cluster.store.files.keys()].at(-1)).toBe('2026-01-01T00-00-00Z-0000000a.json');
  });

  it('contains a retained topic whose record is compacted away during the copy', async () => {
    const cluster = await Cluster.with();
    for (const topic of ['a', 'b', 'c']) await cluster.append(RETAINED, `old ${topic}`, topic);
    cluster.once(RETAINED, 2, () => cluster.append(RETAINED, 'new c', 'c'));
    await cluster.backup();
    expect(await cluster.payloads(RETAINED)).toEqual(['old a', 'old b', 'new c']);
  });

  it.each([DELAYED, MESSAGES])('contains a delayed message that becomes due while %s is read', async (shard) => {
    const cluster = await Cluster.with('a');
    await cluster.append(DELAYED, 'due', 'key');
    cluster.once(shard, 0, () => cluster.append(MESSAGES, 'due').then(() => cluster.append(DELAYED, '', 'key')));
    await cluster.backup();
    expect([...(await cluster.payloads(MESSAGES)), ...(await cluster.payloads(DELAYED))]).toContain('due');
  });

  it.each(['first', 'second'])('contains a job that becomes the %s dead letter during the copy', async (which) => {
    const cluster = await Cluster.with('job');
    const letters = 'mqtt/default/dead-letters' as ShardId;
    const create = () => {
      cluster.metadata[letters] = {};
      return cluster.storage.createShard(letters, { cleanup: 'compact' });
    };
    if (which === 'second') await create();
    cluster.once(MESSAGES, 0, async () => {
      await cluster.append(await create(), 'job', 'letter/q/1');
      await cluster.storage.trim(MESSAGES, parseOffset(1));
    });
    const { manifest } = await cluster.backup();
    expect([await cluster.payloads(letters), manifest.counts.keys]).toEqual([['job'], 2]);
    await cluster.check();
  });

  it('reports a compaction during the copy, but not an earlier one', async () => {
    const cluster = await Cluster.with('a', 'b', 'c', 'd', 'e');
    cluster.once(MESSAGES, 2, async () => {
      await cluster.storage.reclaimRecords(MESSAGES, { bounds: [2, 4], examinedTo: 5, urgency: 'urgent' });
      cluster.closeSegment(1, 0, 5, 7, 1);
    });
    await cluster.backup();
    expect(omissionsOf(await openBackup(cluster.store))).toEqual([
      expect.stringContaining(`NOT INCLUDED: delivered messages among offsets 0 to 4 of ${MESSAGES}`),
    ]);
    expect(omissionsOf((await cluster.backup()).manifest)).toEqual([]);
  });

  it('has the latest session log, or the earlier one if its broker stops during the copy', async () => {
    const cluster = await Cluster.with('a');
    cluster.once(MESSAGES, 0, () => cluster.append(SESSION_LOG, 'released'));
    await cluster.backup();
    expect(await cluster.payloads(SESSION_LOG)).toEqual(['released']);
    cluster.once(MESSAGES, 0, () => cluster.storage.deleteShard(SESSION_LOG));
    await cluster.backup();
    expect(await cluster.payloads(SESSION_LOG)).toEqual(['released']);
  });

  it('takes a new snapshot if a session log is deleted before its first copy', async () => {
    const cluster = await Cluster.with('a');
    cluster.once(SESSION_LOG, 0, () => {
      cluster.metadata['mqtt/default/sessions/adopted'] = {};
      return cluster.storage.deleteShard(SESSION_LOG);
    });
    expect((await cluster.backup()).manifest.counts.sessions).toBe(1);
  });

  it.each([
    [3, ['d', 'e']],
    [6, []],
  ])('restarts at offset %d when a trim overtakes the copy', async (before, expected) => {
    const cluster = await Cluster.with('a', 'b', 'c', 'd', 'e');
    cluster.once(MESSAGES, 2, async () => {
      await cluster.append(MESSAGES, 'after the start');
      await cluster.storage.trim(MESSAGES, parseOffset(before));
    });
    await cluster.backup();
    expect(await cluster.payloads(MESSAGES)).toEqual(expected);
  });

  it('copies a stream before it turns over during the copy of the messages', async () => {
    const cluster = await Cluster.with('a');
    await cluster.append(await cluster.storage.createShard(STREAM, { cleanup: 'delete' }), 'reading');
    cluster.once(MESSAGES, 0, () => cluster.storage.trim(STREAM, parseOffset(1)));
    expect(omissionsOf((await cluster.backup()).manifest)).toEqual([]);
    expect(await cluster.payloads(STREAM)).toEqual(['reading']);
  });

  it('reports the records of a stream that were trimmed before their copy', async () => {
    const cluster = await Cluster.with();
    await cluster.storage.createShard(STREAM, { cleanup: 'delete' });
    for (const text of ['a', 'b', 'c']) await cluster.append(STREAM, text);
    cluster.once(STREAM, 2, () => cluster.append(STREAM, 'd').then(() => cluster.storage.trim(STREAM, parseOffset(4))));
    await cluster.backup();
    expect(omissionsOf(await openBackup(cluster.store))).toEqual([
      expect.stringContaining(`NOT INCLUDED: offsets 0 to 2 of ${STREAM}`),
    ]);
  });

  it('pauses three times as long as each read at a pace of 0.25', async () => {
    const cluster = await Cluster.with('a', 'b', 'c', 'd', 'e');
    const readsAtMs: number[] = [];
    cluster.beforeRead = (shard) => {
      if (shard !== MESSAGES) return;
      readsAtMs.push(cluster.clock.now());
      cluster.clock.advance('10ms');
    };
    const backup = cluster.backup({ pace: 0.25 });
    await until(() => readsAtMs.length >= 3, { step: () => cluster.clock.advanceAndSettle('1ms') });
    await backup;
    expect(readsAtMs.map((ms) => ms - (readsAtMs[0] ?? 0))).toEqual([0, 40, 80]);
  });

  it('fails if a compacted shard grows faster than it is read', async () => {
    const cluster = await Cluster.with();
    let topics = 0;
    cluster.beforeRead = async (shard) => {
      if (shard !== RETAINED) return;
      cluster.clock.advance('1m');
      for (let i = 0; i < 3; i++) await cluster.append(RETAINED, 'on', `topic ${topics++}`);
    };
    await expect(cluster.backup()).rejects.toThrow('grows faster than it can be copied');
  });

  it('leaves nothing when it is aborted', async () => {
    const cluster = await Cluster.with('a', 'b', 'c');
    const abort = new AbortController();
    cluster.once(MESSAGES, 2, () => abort.abort(new Error('interrupted')));
    await expect(cluster.backup({}, { signal: abort.signal })).rejects.toThrow('interrupted');
    expect(await cluster.store.list()).toEqual([]);
  });

  it('leaves nothing without its lock, and deletes the files of a killed run', async () => {
    const cluster = await Cluster.with('a');
    await expect(cluster.backup({}, { confirm: () => Promise.reject(new Error('lost')) })).rejects.toThrow('lost');
    expect(await cluster.store.list()).toEqual([]);
    cluster.store.files.set('files/2026-01-01T00-00-00Z-0000000a-000008.records', Buffer.alloc(1));
    for (const name of [
      'files/2026-01-01T00-00-00Z-0000000a-metadata.snapshot',
      '2026-01-01T00-00-00Z-0000000a.json.tmp',
    ])
      cluster.store.files.set(name, Buffer.alloc(0));
    await expect(cluster.check()).rejects.toThrow('did not finish');
    cluster.store.files.set('files/2026-01-01T00-00-00Z-0000000a-000009.records.tmp', Buffer.alloc(1));
    cluster.store.files.set('files/notes.txt', Buffer.alloc(1));
    cluster.clock.advance('1h');
    const { manifest } = await cluster.backup();
    const expected = [...filesOf(manifest).map(({ name }) => name), `${manifest.name}.json`, 'files/notes.txt'];
    expect([...cluster.store.files.keys()].sort()).toEqual(expected.sort());
  });
});

describe('several backups in one store', () => {
  async function withClosedSegment() {
    const cluster = await Cluster.with('a', 'b', 'c', 'd');
    cluster.closeSegment(1, 0, 3);
    const [shared] = messageFiles((await cluster.backup()).manifest);
    return { cluster, shared: shared?.name ?? '' };
  }

  it('share a closed segment, even after it is partly trimmed and its first backup is deleted', async () => {
    const { cluster, shared } = await withClosedSegment();
    await cluster.storage.trim(MESSAGES, parseOffset(1));
    const { manifest, deleted } = await cluster.backup({ keep: 1 });
    expect(deleted).toEqual(['2026-01-01T00-00-00Z-0000000a']);
    expect(messageFiles(manifest)[0]?.name).toBe(shared);
    expect(manifest.counts.messages).toBe(3);
    expect(await cluster.payloads(MESSAGES)).toEqual(['b', 'c', 'd']);
    expect(cluster.store.files.size).toBe(filesOf(manifest).length + 1);
  });

  it('are announced before they are deleted, even if the new backup then fails', async () => {
    const cluster = await Cluster.with('a');
    const names: string[] = [];
    for (let i = 0; i < 3; i++) names.unshift((await cluster.backup()).manifest.name);
    expect(await expiringBackups(cluster.store, '0000000a', 2)).toEqual(names.slice(1));
    const announced: string[] = [];
    const onDelete = async (deleted: readonly string[]) => void announced.push(...deleted);
    cluster.beforeRead = () => Promise.reject(new Error('node lost'));
    await expect(cluster.backup({ keep: 2 }, { onDelete })).rejects.toThrow('node lost');
    expect(announced).toEqual(names.slice(2));
  });

  it.each([
    ['renamed', 'before upgrade.json.bak', true],
    ['compressed or moved away', undefined, true],
    ['copied', 'before-upgrade.json', false],
    ['copied to a name without .json', 'before-upgrade', false],
  ])('keep their files if their manifest is %s', async (_, newName, isRemoved) => {
    const { cluster } = await withClosedSegment();
    const { files } = cluster.store;
    const { name } = (await cluster.backup({ keep: 1 })).manifest; // lists a file of the first backup
    const manifest = files.get(`${name}.json`) ?? Buffer.alloc(0);
    if (newName !== undefined) files.set(newName, manifest);
    if (isRemoved) files.delete(`${name}.json`);
    await cluster.storage.trim(MESSAGES, parseOffset(4));
    await cluster.backup({ keep: 1 });
    const { deleted, retained } = await cluster.backup({ keep: 1 });
    expect([...files.keys()].filter((file) => file.includes(deleted[0] ?? ''))).toEqual([]);
    expect(retained).toEqual(newName === undefined ? [expect.stringContaining(`manifest of ${name} is missing`)] : []);
    files.set(`${name}.json`, manifest);
    expect(await cluster.check(name)).toMatchObject({ messages: 4 });
  });

  it.each(['readable', 'unreadable'])('keep their files for a %s copy among many other files', async (kind) => {
    const cluster = await Cluster.with('a');
    const { store } = cluster;
    const { name } = (await cluster.backup()).manifest;
    const manifest = store.files.get(`${name}.json`) ?? Buffer.alloc(0);
    for (let i = 0; i < 500; i++) store.files.set(`dump-${i}`, Buffer.alloc(5000));
    store.files.set('pinned', manifest);
    const get = store.get.bind(store);
    const dumpsRead: string[] = [];
    store.get = async function* (file) {
      if (file === 'dump-0' || (file === 'pinned' && kind === 'unreadable'))
        throw new RuntimeError('BACKUP_FAILED', 'permission denied');
      for await (const chunk of get(file)) {
        if (file.startsWith('dump-')) dumpsRead.push(file);
        yield chunk;
      }
    };
    await cluster.backup({ keep: 1 });
    dumpsRead.length = 0;
    const { retained } = await prune(store, { run: name, confirm: () => Promise.resolve() });
    expect(retained.join()).not.toContain('dump-0');
    expect(dumpsRead).toHaveLength(99);
    await cluster.backup({ keep: 1 });
    store.files.set(`${name}.json`, manifest);
    expect(await cluster.check(name)).toMatchObject({ messages: 1 });
  });

  it('lose their files when both the manifest and the metadata snapshot are deleted', async () => {
    const cluster = await Cluster.with('a');
    const { name, metadata } = (await cluster.backup()).manifest;
    for (const file of [`${name}.json`, metadata.name]) cluster.store.files.delete(file);
    const { manifest } = await cluster.backup();
    expect(cluster.store.files.size).toBe(filesOf(manifest).length + 1);
  });

  it('are not passed over for an older one if their manifest is renamed', async () => {
    const cluster = await Cluster.with('a');
    const { files } = cluster.store;
    const older = (await cluster.backup()).manifest.name;
    const { name } = (await cluster.backup()).manifest;
    files.set('monday.json', files.get(`${name}.json`) ?? Buffer.alloc(0)).delete(`${name}.json`);
    await expect(cluster.check()).rejects.toThrow(`copy the manifest to ${name}.json`);
    expect(await cluster.check(older)).toMatchObject({ messages: 1 });
    files.delete(`${older}.json`);
    await expect(cluster.check()).rejects.toThrow('memory/monday.json is the renamed manifest');
  });

  it('mark a run as unfinished until its manifest is written', async () => {
    const cluster = await Cluster.with('a');
    const markers = () => [...cluster.store.files.keys()].filter((name) => name.endsWith('.json.tmp'));
    let during: string[] = [];
    cluster.beforeRead = () => (during = markers());
    const { name } = (await cluster.backup()).manifest;
    expect([during, markers()]).toEqual([[`${name}.json.tmp`], []]);
  });

  it('do not share a damaged file', async () => {
    const { cluster, shared } = await withClosedSegment();
    cluster.store.files.get(shared)?.fill(1, 10, 11);
    await cluster.backup();
    expect(await cluster.check()).toMatchObject({ messages: 4 });
  });

  it('share a file in a remote store without reading it, unless it is truncated', async () => {
    const { cluster, shared } = await withClosedSegment();
    const { store } = cluster;
    const read: string[] = [];
    const get = store.get.bind(store);
    Object.assign(store, { isRemote: true, get: (name: string) => read.push(name) && get(name) });
    expect(messageFiles((await cluster.backup()).manifest)[0]?.name).toBe(shared);
    expect(read).not.toContain(shared);
    store.files.set(shared, Buffer.from('x'));
    await cluster.backup();
    expect(await cluster.check()).toMatchObject({ messages: 4 });
  });

  it('do not share a segment with the same offsets but other content', async () => {
    const { cluster, shared } = await withClosedSegment();
    cluster.closeSegment(1, 0, 3, 8);
    expect(messageFiles((await cluster.backup()).manifest)[0]?.name).not.toBe(shared);
  });

  it('stay in order when the clock moves back', async () => {
    const cluster = await Cluster.with('a');
    await cluster.backup();
    cluster.clock.setWallTime(Date.UTC(2025, 0, 1));
    const { manifest } = await cluster.backup();
    expect(await openBackup(cluster.store)).toEqual(manifest);
  });

  it('are not displaced by a damaged backup, whose files are retained', async () => {
    const cluster = await Cluster.with('a');
    await cluster.backup();
    const { manifest } = await cluster.backup();
    cluster.store.files.set(`${manifest.name}.json`, Buffer.from('{'));
    await expect(cluster.check()).rejects.toThrow(`${manifest.name}.json in memory is damaged`);
    await cluster.backup({ keep: 2 });
    const problems = [];
    for await (const { problem } of listBackups(cluster.store)) problems.push(problem?.code);
    expect(problems).toEqual([undefined, 'BACKUP_DAMAGED', undefined]);
    expect(cluster.store.files.has(manifest.metadata.name)).toBe(true);
  });

  it('are not deleted by another cluster with the same name, or by another tool', async () => {
    const cluster = await Cluster.with('a');
    const { files } = cluster.store;
    await cluster.backup();
    for (const name of ['000008.records', '000009.records.tmp'])
      files.set(`files/2026-01-01T00-00-01Z-0000000a-${name}`, Buffer.alloc(1));
    files.set('2025-01-05T03-00-00Z.json', Buffer.from('{}'));
    const before = [...files.keys()];
    cluster.clock.advance('1h');
    const first = await cluster.backup({ clusterId: '0000000b', keep: 1 });
    expect((await cluster.backup({ clusterId: '0000000b', keep: 1 })).deleted).toEqual([first.manifest.name]);
    expect([...files.keys()].filter((name) => !name.includes('0000000b'))).toEqual(before);
  });

  it('must be chosen by name if they are of several clusters', async () => {
    const cluster = await Cluster.with('a');
    await cluster.backup();
    const { name } = (await cluster.backup()).manifest;
    const other = (await cluster.backup({ clusterId: '0000000b' })).manifest.name;
    const message = await openBackup(cluster.store).catch((error: Error) => error.message);
    expect(String(message).match(/(?<=memory\/)\S+(?=\.json)/g)).toEqual([name, other]);
    expect(await cluster.check(name)).toMatchObject({ messages: 1 });
  });

  it.each([1, 2, 3, 4, 5, 6, 7])('survive a run that loses its lock at step %d of pruning', async (step) => {
    const cluster = await Cluster.with('a');
    const { store } = cluster;
    await cluster.backup();
    let [steps, isLost] = [0, false];
    let newer = '';
    const stall = async () => {
      if (!store.files.has('2026-01-01T00-00-01Z-0000000a.json') || ++steps !== step) return;
      isLost = true;
      newer = (await cluster.backup()).manifest.name;
    };
    const stalling: BackupDeps['store'] = {
      location: store.location,
      put: (name, chunks) => store.put(name, chunks),
      list: () => stall().then(() => store.list()),
      delete: (name) => stall().then(() => store.delete(name)),
      get: async function* (name) {
        await stall();
        yield* store.get(name);
      },
    };
    const confirm = () => (isLost ? Promise.reject(new Error('lost')) : Promise.resolve());
    const outcome = await cluster.backup({ keep: 1 }, { store: stalling, confirm }).then(() => 'pruned', String);
    expect(outcome).toBe(step <= 3 ? 'Error: lost' : 'pruned');
    expect(await cluster.check(newer)).toMatchObject({ messages: 1 });
  });

  it('are pruned before the copy, so that a lower `keep` frees a full disk', async () => {
    const cluster = await Cluster.with('a');
    const { store } = cluster;
    for (let i = 0; i < 3; i++) await cluster.backup();
    const [capacity, put] = [store.files.size + 2, store.put.bind(store)];
    store.put = (name, chunks) => (store.files.size < capacity ? put(name, chunks) : Promise.reject(new Error('full')));
    await expect(cluster.backup({ keep: 3 })).rejects.toThrow('full');
    expect((await cluster.backup({ keep: 2 })).deleted).toHaveLength(2);
  });

  it('are not deleted while their manifest cannot be read', async () => {
    const cluster = await Cluster.with('a');
    const { store } = cluster;
    const { name } = (await cluster.backup()).manifest;
    const get = store.get.bind(store);
    store.get = (file) => {
      if (file === `${name}.json`) throw new RuntimeError('BACKUP_FAILED', 'permission denied');
      return get(file);
    };
    expect((await cluster.backup({ keep: 1 })).deleted).toEqual([]);
    store.get = get;
    expect(await cluster.check(name)).toMatchObject({ messages: 1 });
  });

  it('must not have a newer format', async () => {
    const cluster = await Cluster.with('a');
    cluster.store.files.set('2027-01-01T00-00-00Z-0000000a.json', Buffer.from('{"type":"robustmq-backup","format":2}'));
    await expect(cluster.backup()).rejects.toThrow('has backup format 2');
    await expect(cluster.check()).rejects.toThrow('has backup format 2');
  });
});

describe('the check of a backup', () => {
  it('names the file for every changed byte and every truncation', async () => {
    const cluster = await Cluster.with('a', 'b', 'c');
    await cluster.backup();
    const { files } = cluster.store;
    for (const [name, file] of [...files]) {
      const stride = name.endsWith('.json') ? 13 : 1;
      for (let at = 0; at < file.length - 1; at += stride)
        for (const changed of [file.map((byte, i) => (i === at ? byte ^ 0x40 : byte)), file.subarray(0, at)]) {
          files.set(name, Buffer.from(changed));
          expect(await cluster.check().catch(({ message }: Error) => message)).toContain(name);
        }
      files.set(name, file);
    }
    expect(await cluster.check()).toMatchObject({ messages: 3 });
  });

  it('names a missing file', async () => {
    const cluster = await Cluster.with('a');
    const { manifest } = await cluster.backup();
    cluster.store.files.delete(manifest.metadata.name);
    await expect(cluster.check()).rejects.toThrow(`${manifest.metadata.name} is missing`);
  });

  it.each(['../secret', '/etc/passwd', 'files/../../2026-01-01T00-00-00Z-0000000a-1.records'])(
    'rejects the file name %s in a manifest with a valid checksum',
    async (name) => {
      const cluster = await Cluster.with('a');
      const { manifest } = await cluster.backup();
      const forged = encodeManifest({ ...manifest, settings: { ...manifest.settings, name } });
      cluster.store.files.set(`${manifest.name}.json`, forged);
      await expect(cluster.check()).rejects.toThrow('the field settings.name is invalid');
    },
  );

  it('rejects a gap between the files of a shard', async () => {
    const cluster = await Cluster.with('a', 'b', 'c');
    cluster.closeSegment(1, 0, 2);
    const { manifest } = await cluster.backup();
    messageFiles(manifest).shift();
    cluster.store.files.set(`${manifest.name}.json`, encodeManifest(manifest));
    await expect(cluster.check()).rejects.toThrow('do not cover its offsets');
  });

  it('rejects a cursor beyond the copied messages', async () => {
    const cluster = await Cluster.with('a');
    cluster.metadata[JOURNAL_KEYS.offset('meter', MESSAGES)] = 2;
    await cluster.backup();
    await expect(cluster.check()).rejects.toThrow('the consumer group meter is at offset 2');
  });
});
