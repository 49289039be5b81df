import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { RemoteShardStorage } from '../src/client/index.js';
import { mountJournalService } from '../src/service/journal-grpc-server.js';
import { ShardLog } from '../src/shard/shard-log.js';
import { startJournal } from '../src/start-journal.js';

const opened: { close(): unknown }[] = [];
afterEach(async () => {
  jest.restoreAllMocks();
  for (const resource of opened.splice(0).reverse()) await resource.close();
});

/** Starts a journal that no socket can reach. Time stands still unless a test advances it. */
async function start(shard = 'orders') {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock }).connect();
  const disk = new SimDisk(createPrng('disk'));
  const journal = await startJournal({ directory: '/journal', diskReserveBytes: 0 }, { disk, clock, meta });
  const service = mountJournalService(
    { clusterName: 'robustmq', nodeId: 1 },
    { storage: journal.storage, claims: journal.claims, clock, rpc: { mount: () => {} } },
  );
  opened.push(journal, service);
  const connect = async () => {
    const findNodes = async () => [{ node: 1, address: '127.0.0.1:0' }];
    const client = await RemoteShardStorage.open({}, { clock, meta, findNodes, local: service.local });
    opened.push(client);
    return client;
  };
  const [first, second] = [await connect(), await connect()];
  await first.createShard(shard, { cleanup: 'keep' });
  return { clock, journal, service, first, second };
}

it('appends, reads and reports log ends without the network', async () => {
  const { first, second } = await start();
  const grown = new Promise((resolve) => second.onEnd('orders', (end) => end > 0 && resolve(end)));
  await first.append('orders', [{ payload: 'a' }, { payload: 'b' }]);
  expect(await grown).toBe(2);
  const { records } = await second.read('orders', { from: 0 });
  expect(records.map(({ payload }) => String(payload))).toEqual(['a', 'b']);
});

it('passes the priority of an append to the writer, unless an ordinary append is sent with it', async () => {
  const { first } = await start();
  const { mock } = jest.spyOn(ShardLog.prototype, 'append');
  const append = (priority?: 'reclaim') => first.append('orders', [{ payload: 'a' }], { priority });
  await append('reclaim');
  await append();
  await Promise.all([append('reclaim'), append()]);
  expect(mock.calls.map(([records, options]) => [records.length, options?.priority])).toEqual([
    [1, 'reclaim'],
    [1, undefined],
    [2, undefined],
  ]);
});

it('fences the streams and calls of an earlier claim', async () => {
  const { first, second } = await start();
  await first.claim(1);
  await first.append('orders', [{ payload: 'a' }]);
  await second.claim(2);
  const outcomes = await Promise.allSettled([first.append('orders', [{ payload: 'b' }]), first.trim('orders', 1)]);
  expect(outcomes).toMatchObject(Array(2).fill({ reason: { code: 'CLAIM_FENCED' } }));
});

it('is unavailable once the service has closed', async () => {
  const { clock, service, first } = await start();
  await first.append('orders', [{ payload: 'a' }]);
  service.close();
  await expect(first.probe(1000)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  const failure = first.append('orders', [{ payload: 'b' }]).catch((error: unknown) => error);
  await clock.advanceAndSettle(32_000);
  expect(await failure).toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.stringContaining('the node is stopping'),
  });
});

describe.each(['orders', 'orders/1-of-2'])('appends to %s that may wait', (shard) => {
  /** Makes such appends frequent. append() returns the log end that follows while time stands still. */
  async function startBusy() {
    const { clock, journal, first, second } = await start(shard);
    const end = async () => {
      for (let turn = 0; turn < 20; turn++) await clock.advanceAndSettle(0);
      return (await journal.storage.describeShard(shard)).end;
    };
    const append = (client: RemoteShardStorage, delayMs: number) => {
      void client.append(shard, [{ payload: 'a' }], { delayMs });
      return end();
    };
    for (const client of [first, second]) await client.append(shard, [{ payload: 'a' }]);
    for (let i = 0; i < 11; i++) await first.append(shard, [{ payload: 'rare' }], { delayMs: 4 });
    return { clock, first, second, append, end };
  }

  it('are combined across clients, within the shortest delay', async () => {
    const { clock, first, second, append, end } = await startBusy();
    expect([await append(first, 50), await append(second, 4)]).toEqual([13, 13]);
    clock.advance(4);
    expect(await end()).toBe(15);
  });

  it.each([1, 3, 4, 5])('do not hold back an append that follows %i of them', async (count) => {
    const { first, append } = await startBusy();
    for (let i = 0; i < count; i++) await append(first, 4);
    expect(await append(first, 0)).toBe(14 + count);
  });
});
