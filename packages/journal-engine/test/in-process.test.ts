import { afterEach, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { RemoteShardStorage } from '../src/client/index.js';
import { mountJournalService } from '../src/service/journal-grpc-server.js';
import { startJournal } from '../src/start-journal.js';

const opened: { close(): unknown }[] = [];
afterEach(async () => {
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
