// Tests the tail of a shard: the stream of records that a journal node sends to the shard's readers.

import { EventEmitter, once } from 'node:events';
import { afterEach, describe, expect, it } from '@jest/globals';
import { type Clock, ManualClock, systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import {
  type AppendRecord,
  MemoryShardStorage,
  parseOffset,
  type ShardStorage,
  type StoredRecord,
} from '@robustmq/storage-adapter';
import { SimDisk } from '@robustmq/wal/testing';
import { type JournalNode, NodeConnection } from '../src/client/node-connection.js';
import { resolveRemoteStorageOptions } from '../src/client/remote-options.js';
import { startJournal } from '../src/start-journal.js';
import { CLUSTER, createMemoryMeta, JournalServer, remoteOf } from './rpc-server.js';

const opened: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close();
});

const clock = systemClock;
const record = (text: string): AppendRecord => ({ payload: Buffer.from(text) });

async function serve(storage: ShardStorage, serverClock: Clock = clock): Promise<JournalServer> {
  const server = await JournalServer.start(storage, { clock: serverClock });
  opened.push(() => server.close());
  return server;
}

describe('a tail', () => {
  async function linked(storage: ShardStorage, serverClock?: Clock): Promise<NodeConnection> {
    const node: JournalNode = (await serve(storage, serverClock)).node;
    const options = resolveRemoteStorageOptions({ clusterName: CLUSTER });
    const link = new NodeConnection(node, options, { clock, prng: createPrng('tail') });
    opened.push(() => link.close());
    return link;
  }

  it('sends records up to the credit, and log ends as they advance', async () => {
    const storage = new MemoryShardStorage({ clock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    for (let i = 0; i < 10; i++) await storage.append(shard, [{ payload: Buffer.alloc(1000, i) }]);
    const { tail } = await linked(storage);
    const records: number[] = [];
    const ends: number[] = [];
    const id = tail.subscribe({
      shard,
      from: 2,
      creditBytes: 2500,
      onEnd: (end) => void ends.push(end),
      onRecords: (page) => void records.push(...page.records.map(({ offset }) => offset)),
      onError: () => {},
    });
    await until(() => records.length >= 3 && ends.length > 0);
    await storage.append(shard, [record('more')]);
    await until(() => ends.at(-1) === 11);
    expect(records).toEqual([2, 3, 4]); // the third one went beyond the credit
    tail.credit(id, 100_000);
    await until(() => records.at(-1) === 10);
    expect(records).toEqual([2, 3, 4, 5, 6, 7, 8, 9, 10]);
    expect(ends).toEqual([...ends].sort((a, b) => a - b));
  });

  it('reads once for all followers of a shard, and batches records that arrive close together', async () => {
    let reads = 0;
    class CountingStorage extends MemoryShardStorage {
      protected override _read(...[shard, options]: Parameters<MemoryShardStorage['_read']>) {
        reads++;
        return super._read(shard, options);
      }
    }
    const storage = new CountingStorage({ clock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('before')]);
    const serverClock = new ManualClock();
    const { tail } = await linked(storage, serverClock);
    const followers = Array.from({ length: 5 }, (): string[][] => []);
    for (const pages of followers) {
      const onRecords = ({ records }: { readonly records: readonly StoredRecord[] }) =>
        void pages.push(records.map(({ payload }) => payload.toString()));
      tail.subscribe({ shard, from: 0, creditBytes: 1e6, onEnd: () => {}, onRecords, onError: () => {} });
    }
    const allHave = (text: string) => until(() => followers.every((pages) => pages.flat().includes(text)));
    await allHave('before');
    const texts = Array.from({ length: 100 }, (_, i) => `${i}`);
    for (const text of texts) {
      await storage.append(shard, [record(text)]);
      await serverClock.advanceAndSettle(0);
    }
    serverClock.advance(5); // the batching delay
    await allHave('99');
    expect(followers).toEqual(followers.map(() => [['before'], texts]));
    expect(reads).toBe(2);
  });

  it('returns NOT_YET beyond the log end, and notifies listeners when the node stops', async () => {
    const storage = new MemoryShardStorage({ clock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    const { tail } = await linked(storage);
    const over = (from?: number) =>
      new Promise<string>((resolve) => {
        tail.subscribe({ shard, from, creditBytes: 1, onEnd: () => {}, onError: ({ code }) => resolve(code) });
      });
    expect(await over(5)).toBe('NOT_YET');
    const listening = over();
    await opened.splice(0, 1)[0]?.();
    expect(await listening).toBe('UNAVAILABLE');
  });
});

async function twoClientsOfOneShard() {
  const meta = createMemoryMeta({ clock });
  const disk = new SimDisk(createPrng('disk'));
  const journal = await startJournal(
    { directory: '/journal', diskReserveBytes: 0 },
    { disk, clock, meta: meta.connect() },
  );
  opened.push(() => journal.close());
  const { node } = await serve(journal.storage);
  const [own, peer] = [await remoteOf(() => [node], { clock, meta }), await remoteOf(() => [node], { clock, meta })];
  opened.push(() => Promise.all([own.close(), peer.close()]));
  const shard = await own.createShard('shard', { cleanup: 'keep' });
  await peer.append(shard, [record('before')]);
  return { own, peer, shard };
}

it('watch() receives the records of other clients, and a read does not return them after a trim', async () => {
  const { own, peer, shard } = await twoClientsOfOneShard();
  const pages: string[] = [];
  let isSubscribed = false;
  own.watch(shard, {
    onEnd: () => {
      isSubscribed = true;
    },
    onPage: ({ from, records }) => void pages.push(`${from} ${records.map(({ payload }) => payload).join()}`),
    demand: () => 'immediate',
  });
  await until(() => isSubscribed);
  await own.append(shard, [record('own')]);
  await peer.append(shard, [record('a'), record('b')]);
  await until(() => pages.length > 0);
  expect(pages).toEqual(['2 a,b']);
  await peer.trim(shard, parseOffset(4));
  const read = own.read(shard, { from: parseOffset(2), maxRecords: 1, maxBytes: 1 });
  await expect(read).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' });
});

it('watch() omits the records that feed hints exclude for its listener, and names the oldest hint', async () => {
  const { own, peer, shard } = await twoClientsOfOneShard();
  const pages: string[] = [];
  const ends = new EventEmitter();
  own.watch(shard, {
    onEnd: () => void ends.emit('end'),
    onPage: ({ from, next, records, filter }) =>
      void pages.push(`${from}-${next} v${filter?.version} ${records.map(({ payload }) => payload).join('')}`),
    demand: () => 'immediate',
    filterId: () => 7,
  });
  await once(ends, 'end');
  await own.describeShard(shard); // follows the demand on the same connection
  const append = (texts: string, listener: number, version: number, needed: number[]) =>
    peer.append(
      shard,
      Array.from(texts, (text) => record(text)),
      { feedHints: [{ listener, version, needed }] },
    );
  await Promise.all([once(ends, 'end'), append('abc', 7, 3, [0, 2]), append('de', 8, 1, []), append('fg', 7, 2, [1])]);
  await Promise.all([once(ends, 'end'), append('hi', 7, 3, [])]);
  await Promise.all([once(ends, 'end'), append('j', 8, 3, [])]);
  expect(pages).toEqual(['1-8 v2 acdeg', '8-10 v3 ', '10-11 vundefined j']);
  await expect(append('kl', 7, 3, [1, 0])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});
