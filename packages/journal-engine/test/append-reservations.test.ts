// Tests the turns of large appends, on real sockets. The node's time stands still unless a test advances it.

import { afterEach, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import { startJournal } from '../src/start-journal.js';
import { JOURNAL_SERVICE } from '../src/transport/grpc-service-definitions.js';
import { createMemoryMeta, JournalServer, newServer, remoteOf } from './rpc-server.js';

const opened: { close(): unknown }[] = [];
afterEach(async () => {
  for (const resource of opened.splice(0).reverse()) await resource.close();
});

async function start() {
  const [clock, server, meta] = [new ManualClock(), newServer(), createMemoryMeta({ clock: systemClock })];
  const deps = { disk: new SimDisk(createPrng('disk')), clock: systemClock, meta: meta.connect() };
  const journal = await startJournal({ directory: '/journal', diskReserveBytes: 0 }, deps);
  const served = await JournalServer.start(journal.storage, { clock, server });
  const remote = await remoteOf(() => [served.node], { clock: systemClock, meta });
  opened.push(journal, served, remote);
  const shard = await remote.createShard('s', { cleanup: 'keep' });
  const granted: number[] = [];
  /** Returns when the node has the request. */
  const reserve = async (mib: number) => {
    const reservation = remote.reserveAppend(shard, mib * MiB);
    void reservation?.granted.then(() => granted.push(mib));
    await remote.append(shard, [{ payload: 'small appends do not wait' }]);
    return reservation;
  };
  return { clock, server, served, granted, reserve };
}

it('grants 4 MiB in order of arrival, and one append of any size', async () => {
  const { granted, reserve } = await start();
  const [first, second, huge, last] = [await reserve(2), await reserve(1), await reserve(40), await reserve(1)];
  await second?.granted;
  expect(granted).toEqual([2, 1]);
  for (const reservation of [first, second]) reservation?.release();
  await huge?.granted;
  expect(granted).toEqual([2, 1, 40]);
  huge?.release();
  await last?.granted;
});

it.each(['its holder is silent', 'the node stops', 'the node is killed'])('ends a wait if %s', async (event) => {
  const { clock, served, granted, reserve } = await start();
  await (await reserve(10))?.granted;
  const waiting = await reserve(11);
  expect(granted).toEqual([10]);
  if (event === 'its holder is silent') clock.advance(5000);
  else if (event === 'the node stops') served.closeService();
  else served.kill();
  await waiting?.granted;
});

it('does not wait for a node of the previous release', async () => {
  const { server, granted, reserve } = await start();
  server.unregister(JOURNAL_SERVICE.reserve.path);
  for (const mib of [10, 11]) await (await reserve(mib))?.granted;
  expect(granted).toEqual([10, 11]);
});
