// A storage driver that keeps its state in one JSON file. Every change rewrites the file, so it suits only small data.
// ShardStorage validates all arguments before it calls these methods.

import fs from 'node:fs';
import { join } from 'node:path';
import { assertEnd, configChange, EndListeners, ShardStorage, StorageError } from 'robustmq/storage-adapter';

export class FileStorage extends ShardStorage {
  capabilities = {
    durability: 'single-fsync',
    compaction: false,
    readByKey: false,
    readByTag: false,
    idempotentAppend: false,
    conditionalAppend: true,
    offsetDeletion: true,
    denseOffsets: true,
  };
  #directory;
  #shards;
  #groups;
  #listeners = new EndListeners();

  constructor(directory) {
    super();
    this.#directory = directory;
    fs.mkdirSync(directory, { recursive: true });
    this.#load();
  }

  async _createShard(name, config) {
    const shard = this.#shards.get(name) ?? { config, logStart: 0, end: 0, timestampMs: 0, records: [] };
    configChange(name, shard.config, config); // throws if the cleanup policy differs
    this.#shards.set(name, { ...shard, config });
    this.#save();
  }

  async _deleteShard(name) {
    this.#shard(name);
    this.#shards.delete(name);
    for (const [group, offsets] of this.#groups)
      this.#groups.set(
        group,
        offsets.filter(({ shard }) => shard !== name),
      );
    this.#save();
    this.#listeners.reset(name);
  }

  async _listShards(prefix) {
    return [...this.#shards.keys()].filter((name) => name.startsWith(prefix)).sort();
  }

  async _describeShard(name) {
    const { config, logStart, end } = this.#shard(name);
    return { shard: name, config, logStart, end };
  }

  async _append(name, records, { ifEnd }) {
    const shard = this.#shard(name);
    assertEnd(name, shard.end, ifEnd);
    const firstOffset = shard.end;
    const timestampMs = Math.max(shard.timestampMs, Date.now());
    shard.timestampMs = timestampMs;
    for (const { key, tags = [], payload } of records)
      shard.records.push({ offset: shard.end++, timestampMs, key, tags, payload: payload.toString('base64') });
    this.#save();
    this.#listeners.advance(name, shard.end);
    return { firstOffset, lastOffset: firstOffset + records.length - 1 };
  }

  async _read(name, { from, maxRecords, maxBytes }) {
    const { logStart, end, records: stored } = this.#shard(name);
    if (from < logStart || from > end) throw outOfRange(name, from);
    const records = [];
    let bytes = 0;
    for (const record of stored.slice(from - logStart, from - logStart + maxRecords)) {
      const payload = Buffer.from(record.payload, 'base64');
      records.push({ ...record, payload });
      bytes += payload.length;
      if (bytes >= maxBytes) break;
    }
    return { records, next: from + records.length, end };
  }

  async _offsetAtTime(name, timestampMs) {
    const { records, end } = this.#shard(name);
    return records.find((record) => record.timestampMs >= timestampMs)?.offset ?? end;
  }

  _onEnd(name, listener) {
    return this.#listeners.listen(name, listener);
  }

  async _trim(name, before) {
    const shard = this.#shard(name);
    if (before > shard.end) throw outOfRange(name, before);
    if (before <= shard.logStart) return;
    shard.records.splice(0, before - shard.logStart);
    shard.logStart = before;
    this.#save();
  }

  async _commitOffsets(group, offsets) {
    const byShard = new Map([...(this.#groups.get(group) ?? []), ...offsets].map((entry) => [entry.shard, entry]));
    this.#groups.set(group, [...byShard.values()]);
    this.#save();
  }

  async _committedOffsets(group) {
    return structuredClone(this.#groups.get(group) ?? []);
  }

  async _deleteGroup(group) {
    this.#groups.delete(group);
    this.#save();
  }

  async _close() {} // every change is already on disk

  #shard(name) {
    const shard = this.#shards.get(name);
    if (!shard) throw new StorageError('SHARD_NOT_FOUND', `no shard ${name}`);
    return shard;
  }

  #load() {
    const file = join(this.#directory, 'state.json');
    const { shards, groups } = fs.existsSync(file) ? JSON.parse(fs.readFileSync(file, 'utf8')) : {};
    this.#shards = new Map(shards);
    this.#groups = new Map(groups);
  }

  /** Replaces the file atomically. It is synchronous, so no reader sees a change before it is durable. */
  #save() {
    const file = join(this.#directory, 'state.json');
    try {
      const state = { shards: [...this.#shards], groups: [...this.#groups] };
      fs.writeFileSync(`${file}.tmp`, JSON.stringify(state), { flush: true });
      fs.renameSync(`${file}.tmp`, file);
      const directory = fs.openSync(this.#directory);
      fs.fsyncSync(directory);
      fs.closeSync(directory);
    } catch (cause) {
      this.#load();
      throw new StorageError('UNKNOWN_OUTCOME', `cannot write ${file}: ${cause.message}`, { cause });
    }
  }
}

const outOfRange = (name, offset) => new StorageError('OFFSET_OUT_OF_RANGE', `shard ${name} has no offset ${offset}`);
