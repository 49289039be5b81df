// Tests the results and stored data of a remote journal when connections break, or nodes reject, stall or move.

import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { credentials } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { type Clock, ManualClock, systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import {
  type AppendOptions,
  type AppendRecord,
  type AppendResult,
  MemoryShardStorage,
  type Offset,
  parseShardId,
  type ShardId,
  type ShardStorage,
  StorageError,
} from '@robustmq/storage-adapter';
import { nodeDisk } from '@robustmq/wal';
import type { RemoteStorageOptions } from '../src/client/index.js';
import type { JournalNode } from '../src/client/node-connection.js';
import { JournalServiceClient } from '../src/gen/robustmq/journal/v1/journal.js';
import { encodeRecord, JOURNAL_KEYS } from '../src/model/meta-records.js';
import { startJournal } from '../src/start-journal.js';
import { framedBytes, writeAppend } from '../src/transport/append-frame.js';
import { callMetadata } from '../src/transport/call-metadata.js';
import { JOURNAL_SERVICE } from '../src/transport/grpc-service-definitions.js';
import { MESSAGE_HEADER_BYTES, sealMessage } from '../src/transport/zero-copy-protobuf-codec.js';
import { CLUSTER, JournalServer, type JournalServerOptions, newServer, remoteOf } from './rpc-server.js';

const opened: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close();
});

const clock = systemClock;
const at = (value: number) => value as Offset; // within the appended range
const record = (text: string): AppendRecord => ({ payload: Buffer.from(text) });

async function codeOf(promise: Promise<unknown>): Promise<string> {
  return await promise.then(
    () => 'resolved',
    (error: { code: string }) => error.code,
  );
}

/** Advances the client's clock until the call settles. With a real timeout, the calls that must succeed could fail. */
async function codeAsTimePasses(clientClock: ManualClock, call: Promise<unknown>): Promise<string | undefined> {
  let code: string | undefined;
  void codeOf(call).then((settled) => {
    code = settled;
  });
  await until(() => code, { step: () => clientClock.advanceAndSettle(50) });
  return code;
}

/** A storage that runs a test hook before each append. */
class TestedStorage extends MemoryShardStorage {
  /** Called with the first record. A thrown error rejects the append, and a returned promise delays it. */
  before: (text: string) => Promise<unknown> | undefined = () => undefined;

  protected override async _append(
    shard: ShardId,
    records: readonly AppendRecord[],
    options: AppendOptions,
  ): Promise<AppendResult> {
    await this.before(records[0]?.payload.toString() ?? '');
    return await super._append(shard, records, options);
  }
}

/** Registers shards in the same way as a journal. */
async function register(
  meta: MemoryMeta,
  storage: ShardStorage,
  { name, uid = 1, node = 1 }: { name: string; uid?: number; node?: number },
) {
  const shard = await storage.createShard(name, { cleanup: 'keep' });
  await place(meta, { name, uid, node });
  return shard;
}

async function place(
  meta: MemoryMeta,
  { name, uid, node }: { name: string; uid: number; node: number },
): Promise<void> {
  const client = meta.connect();
  const config = { cleanup: 'keep' } as const;
  await client.put(JOURNAL_KEYS.shard(name), encodeRecord({ name, uid, config, epoch: 1, logStart: 0 }));
  const replicas = [{ node, incarnation: `disk ${node}` }];
  const segment = { epoch: 1, state: 'open', base: 0, generation: 0, replicas } as const;
  await client.put(JOURNAL_KEYS.segment(uid, 1), encodeRecord(segment));
}

async function serve(storage: ShardStorage, options: Omit<JournalServerOptions, 'clock'> = {}) {
  const server = await JournalServer.start(storage, { clock, ...options });
  opened.push(() => server.close());
  return server;
}

async function tested(options: Partial<RemoteStorageOptions> = {}, clientClock: Clock = clock) {
  const meta = createMemoryMeta();
  const storage = new TestedStorage({ clock });
  const server = await serve(storage);
  const remote = await remoteOf(() => [server.node], { clock: clientClock, meta, options });
  opened.push(() => remote.close());
  const shard = await register(meta, storage, { name: 'shard' });
  return { meta, storage, server, remote, shard };
}

async function texts(storage: ShardStorage, shard: ShardId): Promise<string[]> {
  const { records } = await storage.read(shard, { from: at(0), maxRecords: 100_000, maxBytes: 1e9 });
  return records.map(({ payload }) => payload.toString());
}

describe('when the connection breaks', () => {
  it('every append is stored once and in order, and returns its offset', async () => {
    const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'remote-'));
    opened.push(() => fs.rm(directory, { recursive: true, force: true }));
    const meta = createMemoryMeta();
    const journal = await startJournal({ directory }, { disk: nodeDisk(), clock, meta: meta.connect() });
    opened.push(() => journal.close());
    let server = await serve(journal.storage);
    const remote = await remoteOf(() => [server.node], { clock, meta });
    opened.push(() => remote.close());
    const shards = await Promise.all([0, 1, 2].map((n) => remote.createShard(`s${n}`, { cleanup: 'keep' })));

    const offsets = shards.map((): number[] => []);
    const appends: Promise<void>[] = [];
    let made = 0;
    for (let round = 0; round < 60; round++) {
      for (let i = 0; i < 20; i++, made++) {
        const lane = made % shards.length;
        const appended = remote.append(shards[lane] as ShardId, [record(`${made}`)]); // of the list
        appends.push(appended.then(({ firstOffset }) => void offsets[lane]?.push(firstOffset)));
      }
      await new Promise((resolve) => setImmediate(resolve));
      if (round % 12 !== 11) continue;
      server.kill(); // with appends in flight: responses are lost, but the records may be stored
      server = await serve(journal.storage);
    }
    await Promise.all(appends);
    for (const [lane, shard] of shards.entries()) {
      const expected = Array.from({ length: made / shards.length }, (_, i) => String(i * shards.length + lane));
      expect(await texts(journal.storage, shard)).toEqual(expected);
      expect(offsets[lane]).toEqual(expected.map((_, i) => i));
    }
  }, 60_000);

  it('an append whose response was lost is retried, and returns its original offset', async () => {
    const { storage, server, meta } = await tested();
    let { node } = server;
    const remote = await remoteOf(() => [node], { clock, meta });
    opened.push(() => remote.close());
    const shard = parseShardId('shard');
    await remote.append(shard, [record('before')]);
    let seen = 0;
    storage.before = () => {
      if (++seen === 1) setImmediate(() => server.kill()); // it is stored, but the response is lost
      return undefined;
    };
    const again = remote.append(shard, [record('once')]);
    await until(() => seen > 0);
    node = (await serve(storage)).node;
    expect(await again).toEqual({ firstOffset: 1, lastOffset: 1 });
    expect(await texts(storage, shard)).toEqual(['before', 'once']);
  }, 30_000);

  it('a shard with nothing in flight also finds its node at a new address', async () => {
    const { storage, server, meta } = await tested();
    let { node } = server;
    const remote = await remoteOf(() => [node], { clock, meta, options: { appendTimeoutMs: 5_000 } });
    opened.push(() => remote.close());
    const shard = parseShardId('shard');
    await remote.append(shard, [record('before')]);
    server.kill();
    node = (await serve(storage)).node;
    await remote.describeShard(shard); // the first call that notices drops the old connection
    await remote.append(shard, [record('after')]);
    expect(await texts(storage, shard)).toEqual(['before', 'after']);
  }, 30_000);
});

describe('an invalid append', () => {
  it('is rejected, remotely and locally, and the shard continues', async () => {
    const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'remote-'));
    opened.push(() => fs.rm(directory, { recursive: true, force: true }));
    const meta = createMemoryMeta();
    const journal = await startJournal({ directory }, { disk: nodeDisk(), clock, meta: meta.connect() });
    opened.push(() => journal.close());
    const server = await serve(journal.storage);
    const remote = await remoteOf(() => [server.node], { clock, meta });
    opened.push(() => remote.close());
    for (const [name, storage] of Object.entries({ local: journal.storage, remote })) {
      const shard = await storage.createShard(name, { cleanup: 'keep' });
      for (const epoch of [-1, 0.5, 2 ** 53])
        expect(await codeOf(storage.append(shard, [record('a')], { producer: { id: 'p', epoch, sequence: 0 } }))).toBe(
          'INVALID_ARGUMENT',
        );
      const payload = Buffer.alloc(10);
      const before = storage.append(shard, [record('before')]);
      const changed = storage.append(shard, [{ payload }]);
      const behind = storage.append(shard, [record('behind')]);
      structuredClone(payload.buffer, { transfer: [payload.buffer] }); // this is invalid, but must not crash the process
      expect(await codeOf(changed)).toBe('INVALID_ARGUMENT');
      await Promise.allSettled([before, behind]);
      const { firstOffset } = await storage.append(shard, [record('next')]);
      expect((await texts(storage, shard))[firstOffset]).toBe('next');
    }
    expect(await texts(journal.storage, parseShardId('local'))).toEqual(['before', 'behind', 'next']);
  }, 30_000);
});

describe('when a node rejects a request', () => {
  it('the error code is preserved, later appends in flight are rejected too, and the next append succeeds', async () => {
    const { storage, remote, shard } = await tested();
    await remote.append(shard, [record('a')]);
    const started: string[] = [];
    let release = () => {};
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    storage.before = async (text) => {
      started.push(text);
      if (text !== 'full') return;
      await held;
      throw new StorageError('DISK_FULL', 'no room');
    };
    const refused = codeOf(remote.append(shard, [record('full')]));
    await new Promise((resolve) => setImmediate(resolve));
    const behind = codeOf(remote.append(shard, [record('behind')]));
    await until(() => started.length >= 2);
    release();
    expect([await refused, await behind]).toEqual(['DISK_FULL', 'DISK_FULL']);
    expect(await remote.append(shard, [record('c')])).toEqual({ firstOffset: 1, lastOffset: 1 });
    expect(await texts(storage, shard)).toEqual(['a', 'c']);
  });

  it('the very first append stays first when it is retried', async () => {
    const { storage, remote, shard } = await tested();
    let refusals = 0;
    storage.before = async (text) => {
      if (text !== 'first' || ++refusals > 3) return;
      for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
      throw new StorageError('UNAVAILABLE', 'not yet');
    };
    const first = remote.append(shard, [record('first')]);
    await until(() => refusals > 0);
    const second = remote.append(shard, [record('second')]);
    expect([await first, await second].map(({ firstOffset }) => firstOffset)).toEqual([0, 1]);
    expect(await texts(storage, shard)).toEqual(['first', 'second']);
  });

  it.each(['OVERLOADED', 'FAILED', 'SHARD_NOT_FOUND', 'INVALID_ARGUMENT'] as const)(
    '%s is passed on unchanged',
    async (code) => {
      const { storage, remote, shard } = await tested();
      storage.before = async () => {
        throw new StorageError(code, 'as told');
      };
      await expect(remote.append(shard, [record('a')])).rejects.toMatchObject({ code, message: 'as told' });
    },
  );

  it('a client of another cluster is rejected permanently', async () => {
    const meta = createMemoryMeta();
    const server = await serve(new MemoryShardStorage({ clock }));
    const wrong = remoteOf(() => [server.node], { clock, meta, options: { clusterName: 'another' } });
    await expect(wrong).rejects.toMatchObject({ code: 'REFUSED', next: 'never' });
  });
});

describe('when a node is offline or unresponsive', () => {
  it('appends fail with UNAVAILABLE if they reached no node, and UNKNOWN_OUTCOME if they may have', async () => {
    const manual = new ManualClock();
    const { storage, server, remote, shard } = await tested({}, manual);
    await remote.append(shard, [record('a')]);
    storage.before = () => new Promise(() => {}); // never responds
    expect(await codeAsTimePasses(manual, remote.append(shard, [record('silent')]))).toBe('UNKNOWN_OUTCOME');
    server.kill();
    expect(await codeAsTimePasses(manual, remote.probe(1000))).toBe('UNAVAILABLE'); // the client notices the end
    expect(await codeAsTimePasses(manual, remote.append(shard, [record('nobody')]))).toBe('UNAVAILABLE');
    storage.before = () => undefined;
    expect(await texts(storage, shard)).toEqual(['a']);
  });

  it('other calls fail with UNAVAILABLE', async () => {
    const manual = new ManualClock();
    const { server, remote, shard } = await tested({}, manual);
    server.kill();
    const described = remote.describeShard(shard);
    await codeAsTimePasses(manual, described);
    await expect(described).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'later' });
    expect(await codeAsTimePasses(manual, remote.probe(100))).toBe('UNAVAILABLE');
    const nobody = remoteOf(() => [], { clock, meta: createMemoryMeta(), options: { requestTimeoutMs: 50 } });
    await expect(nobody).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringMatching(/no node with the journal role/),
    });
  });

  it('a stopping node passes no further call to its storage, even if the client reconnects', async () => {
    const manual = new ManualClock();
    const { storage, server, remote, shard } = await tested({}, manual);
    await remote.append(shard, [record('a')]);
    server.closeService();
    expect(await codeAsTimePasses(manual, remote.createShard('late', { cleanup: 'keep' }))).toBe('UNAVAILABLE');
    const late = await codeAsTimePasses(manual, remote.append(shard, [record('late')]));
    expect(['UNAVAILABLE', 'UNKNOWN_OUTCOME']).toContain(late);
    expect(await storage.listShards('')).toEqual(['shard']);
    expect(await texts(storage, shard)).toEqual(['a']);
  });

  it('group offsets are still committed, and no node can later apply a stale commit', async () => {
    const { server, remote, shard } = await tested();
    server.kill();
    await remote.commitOffsets('group', [{ shard, offset: at(433) }]);
    expect(await remote.committedOffsets('group')).toEqual([{ shard, offset: 433 }]);
    await remote.deleteGroup('group');
    expect(await remote.committedOffsets('group')).toEqual([]);
  });

  it('the queue is bounded: OVERLOADED beyond pendingBytesMax, and appends are accepted again afterwards', async () => {
    const { storage, remote, shard } = await tested({ pendingBytesMax: 4096 });
    let release = () => {};
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    storage.before = () => held;
    const payload = Buffer.alloc(3000);
    const first = remote.append(shard, [{ payload }]);
    expect(await codeOf(remote.append(shard, [{ payload }]))).toBe('OVERLOADED');
    release();
    await first;
    expect(await codeOf(remote.append(shard, [{ payload }]))).toBe('resolved');
  });

  it('appends that were rejected because their node stalled are not sent when it resumes', async () => {
    const meta = createMemoryMeta();
    const storage = new TestedStorage({ clock });
    const { node } = await serve(storage, { windowBytes: 10_000 });
    const manual = new ManualClock();
    const remote = await remoteOf(() => [node], { clock: manual, meta });
    opened.push(() => remote.close());
    const written = await register(meta, storage, { name: 'written' });
    const behind = await register(meta, storage, { name: 'behind', uid: 2 });
    let release = () => {};
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    const reached = new Promise<void>((resolve) => {
      storage.before = () => {
        resolve();
        return held;
      };
    });
    const first = codeOf(remote.append(written, [{ payload: Buffer.alloc(6000, 'a') }]));
    await reached;
    const second = codeOf(remote.append(behind, [{ payload: Buffer.alloc(6000, 'b') }])); // the window is full
    await codeAsTimePasses(manual, Promise.all([first, second]));
    expect([await first, await second]).toEqual(['UNKNOWN_OUTCOME', 'UNAVAILABLE']);
    release();
    expect(await codeAsTimePasses(manual, remote.append(behind, [record('again')]))).toBe('resolved');
    expect(await texts(storage, behind)).toEqual(['again']);
  });

  it('a client that exceeds its window is disconnected', async () => {
    const storage = new TestedStorage({ clock });
    storage.before = () => new Promise(() => {});
    const { node } = await serve(storage, { windowBytes: 10_000 });
    const client = new JournalServiceClient(node.address, credentials.createInsecure());
    opened.push(() => client.close());
    const { path: method, requestSerialize, responseDeserialize } = JOURNAL_SERVICE.append;
    const metadata = callMetadata({ clusterName: CLUSTER }, node.node);
    const call = client.makeBidiStreamRequest(method, requestSerialize, responseDeserialize, metadata);
    // A ServiceError.
    const cut = new Promise<{ code: number; details: string }>((resolve) => call.on('error', resolve as never));
    call.on('data', () => {});
    const records = [{ payload: Buffer.alloc(6000) }];
    const append = { shard: 'shard', producer: undefined, appends: [{ records }], recordCount: 1, recordBytes: 6012 };
    for (let ordinal = 1; ordinal <= 2; ordinal++) {
      const message = Buffer.alloc(MESSAGE_HEADER_BYTES + framedBytes(append));
      writeAppend(message, append, { ordinal, at: MESSAGE_HEADER_BYTES });
      call.write(sealMessage(message));
    }
    expect((await cut).details).toContain('more than 10000 bytes are in flight');
  });
});

describe('when another node writes a shard', () => {
  it('its appends and reads go to that node, even after the shard moves', async () => {
    const meta = createMemoryMeta();
    const [one, two] = [new TestedStorage({ clock }), new TestedStorage({ clock })];
    const servers = [await serve(one, { node: 1 }), await serve(two, { node: 2 })];
    const remote = await remoteOf(() => servers.map(({ node }) => node), { clock, meta });
    opened.push(() => remote.close());
    const shard = await register(meta, one, { name: 'moves' });
    await two.createShard('moves', { cleanup: 'keep' });
    await remote.append(shard, [record('on one')]);
    one.before = async () => {
      await place(meta, { name: 'moves', uid: 1, node: 2 });
      throw new StorageError('NOT_LEADER', 'node 2 writes it now');
    };
    await Promise.all([remote.append(shard, [record('on two')]), remote.append(shard, [record('as well')])]);
    expect([await texts(one, shard), await texts(two, shard)]).toEqual([['on one'], ['on two', 'as well']]);
    expect(await texts(remote, shard)).toEqual(['on two', 'as well']);
  });

  it('its appends find the next writer after a graceful shutdown that preceded any takeover', async () => {
    const meta = createMemoryMeta();
    const [one, two] = [new TestedStorage({ clock }), new TestedStorage({ clock })];
    const [first, second] = [await serve(one, { node: 1 }), await serve(two, { node: 2 })];
    let registered = [first.node, second.node];
    let asked = () => {};
    const remote = await remoteOf(
      () => {
        asked();
        return registered;
      },
      { clock, meta },
    );
    opened.push(() => remote.close());
    const shard = await register(meta, one, { name: 'left' });
    await two.createShard('left', { cleanup: 'keep' });
    await remote.append(shard, [record('on one')]);
    registered = [second.node]; // a graceful shutdown deregisters first
    first.close();
    const missed = new Promise<void>((resolve) => {
      let times = 0;
      asked = () => {
        if (++times === 3) resolve(); // the metadata still names only the stopped node
      };
    });
    const appended = remote.append(shard, [record('on two')]);
    await missed;
    await place(meta, { name: 'left', uid: 1, node: 2 });
    expect(await appended).toEqual({ firstOffset: 0, lastOffset: 0 });
  }, 20_000);

  it('its appends and reads find the next writer if it has restarted without the journal role', async () => {
    const meta = createMemoryMeta();
    const [one, two] = [new TestedStorage({ clock }), new TestedStorage({ clock })];
    const [first, second] = [await serve(one, { node: 1 }), await serve(two, { node: 2 })];
    const remote = await remoteOf(() => [first.node, second.node], { clock, meta });
    opened.push(() => remote.close());
    const [written, read] = [
      await register(meta, one, { name: 'w' }),
      await register(meta, one, { name: 'r', uid: 2 }),
    ];
    for (const shard of [written, read]) await remote.append(shard, [record('on one')]);
    first.close();
    const server = newServer();
    server.addService = () => {};
    await serve(one, { port: Number(first.node.address.split(':')[1]), server });
    await register(meta, two, { name: 'w', node: 2 });
    await register(meta, two, { name: 'r', uid: 2, node: 2 });
    expect(await texts(remote, read)).toEqual([]);
    await remote.append(written, [record('on two')]);
    expect(await texts(two, written)).toEqual(['on two']);
  });

  it.each(['and nobody has asked for that one yet', 'and a read has found that one already'])(
    'its appends abandon a hung node once there is another writer, %s',
    async (found) => {
      const meta = createMemoryMeta();
      const [one, two] = [new TestedStorage({ clock }), new TestedStorage({ clock })];
      const servers = [await serve(one, { node: 1 }), await serve(two, { node: 2 })];
      const remote = await remoteOf(() => servers.map(({ node }) => node), { clock, meta });
      opened.push(() => remote.close());
      const shard = await register(meta, one, { name: 'hangs' });
      await two.createShard('hangs', { cleanup: 'keep' });
      await remote.append(shard, [record('on one')]);
      const hangs = new Promise<void>((resolve) => {
        one.before = () => {
          resolve();
          return new Promise(() => {});
        };
      });
      const appended = remote.append(shard, [record('on two')]);
      await hangs;
      await place(meta, { name: 'hangs', uid: 1, node: 2 });
      one.read = () => Promise.reject(new StorageError('NOT_LEADER', 'node 2 writes it now'));
      if (found.includes('a read')) expect(await texts(remote, shard)).toEqual([]);
      expect(await appended).toEqual({ firstOffset: 0, lastOffset: 0 });
    },
    20_000,
  );

  it('its reads abandon an unresponsive node once there is another writer', async () => {
    const meta = createMemoryMeta();
    const [one, two] = [new TestedStorage({ clock }), new TestedStorage({ clock })];
    const servers = [await serve(one, { node: 1 }), await serve(two, { node: 2 })];
    const options = { requestTimeoutMs: 100_000, attemptTimeoutMs: 100_000 };
    const remote = await remoteOf(() => servers.map(({ node }) => node), { clock, meta, options });
    opened.push(() => remote.close());
    const shard = await register(meta, one, { name: 'silent' });
    await two.createShard('silent', { cleanup: 'keep' });
    await two.append(shard, [record('on two')]);
    const asked = new Promise<void>((resolve) => {
      one.read = () => {
        resolve();
        return new Promise(() => {});
      };
    });
    const read = texts(remote, shard);
    await asked;
    await place(meta, { name: 'silent', uid: 1, node: 2 });
    expect(await read).toEqual(['on two']);
  }, 20_000);

  it('another node makes a claim if the first one waits for the metadata', async () => {
    const asked: number[] = [];
    const storage = new TestedStorage({ clock });
    const claimsOf = (node: number, answer: Promise<void>) => ({
      storageOf: () => storage,
      fence: () => answer,
      claim: () => {
        asked.push(node);
        return answer;
      },
    });
    const cutOff = await serve(storage, { node: 1, claims: claimsOf(1, new Promise(() => {})) });
    const whole = await serve(storage, { node: 2, claims: claimsOf(2, Promise.resolve()) });
    const options = { requestTimeoutMs: 100_000, attemptTimeoutMs: 100_000 };
    const remote = await remoteOf(() => [cutOff.node, whole.node], { clock, meta: createMemoryMeta(), options });
    opened.push(() => remote.close());
    await remote.claim(2, () => {});
    expect(asked).toEqual([1, 2]);
  }, 20_000);

  it('one responsive node is enough for the journal to be available', async () => {
    const meta = createMemoryMeta();
    const servers = [1, 2].map(async (node) => await serve(new MemoryShardStorage({ clock }), { node }));
    const [one, two] = await Promise.all(servers);
    const remote = await remoteOf(() => [one?.node, two?.node].filter((node) => node !== undefined), { clock, meta });
    opened.push(() => remote.close());
    one?.kill();
    expect(await codeOf(remote.probe(5_000))).toBe('resolved');
    two?.kill();
    expect(await codeOf(remote.probe(5_000))).toBe('UNAVAILABLE');
  });

  it('cached nodes are used while the metadata is unresponsive', async () => {
    const { node } = await serve(new MemoryShardStorage({ clock }));
    let passedMs = 0;
    let nodes: readonly JournalNode[] | Promise<never> = [node];
    const later = { ...clock, now: () => clock.now() + passedMs };
    const remote = await remoteOf(() => nodes, { clock: later, meta: createMemoryMeta() });
    opened.push(() => remote.close());
    nodes = new Promise(() => {});
    passedMs = 60_000;
    expect(await codeOf(remote.probe(5_000))).toBe('resolved');
  });

  it('a node at the address of another node is not mistaken for it', async () => {
    const meta = createMemoryMeta();
    const storage = new TestedStorage({ clock });
    const server = await serve(storage, { node: 7 });
    const options = { requestTimeoutMs: 100, attemptTimeoutMs: 50 };
    const wrong = remoteOf(() => [{ node: 1, address: server.node.address }], { clock, meta, options });
    // The last attempt was either rejected or timed out.
    await expect(wrong).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });
});
