// What a node with a small heap retains, and what it refuses to a stock etcd client.

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { credentials } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { until } from '@robustmq/stdx/internal/waits';
import { Etcd3 } from 'etcd3';
import { connectMeta } from '../src/client/index.js';
import { WatchClient, WatchCreateRequest } from '../src/gen/etcdserverpb/rpc.js';
import { startMeta } from '../src/index.js';
import { resolveMetaOptions } from '../src/options.js';
import { freeAddress } from './free-address.js';

const NO_SPACE = /database space exceeded/;
/** By default, the client stops calling a server that has refused it. */
const NO_RETRIES = { execute: (call: () => unknown) => call() } as never;
let directory = '';

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'meta-memory-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

async function start(heapBytes: number, isLowOnMemory = () => false) {
  const address = await freeAddress();
  const node = await startMeta({ directory, bind: address }, { heapBytes, isLowOnMemory });
  const etcd = new Etcd3({ hosts: address, faultHandling: { host: () => NO_RETRIES, global: NO_RETRIES } });
  const own = connectMeta({ endpoints: [address] });
  const close = async () => {
    etcd.close();
    await own.close();
    await node.close();
  };
  return { address, etcd, own, [Symbol.asyncDispose]: close };
}

/** Repeats a call until it is refused, and returns how often it has succeeded. */
async function countAccepted(call: (n: number) => PromiseLike<unknown>): Promise<number> {
  for (let n = 0; n < 200; n++) {
    const refusal = await call(n).then(() => undefined, String);
    if (refusal === undefined) continue;
    expect(refusal).toMatch(NO_SPACE);
    return n;
  }
  throw new Error('nothing was refused');
}

it.each([
  [128, ['metadata'], 16],
  [1024, ['metadata'], 64],
  [1024, ['metadata', 'mqtt'], 32],
  [16_384, ['metadata'], 256],
] as const)('with a heap of %d MiB and the groups %j, each history has %d MiB', (heap, groups, expected) => {
  expect(resolveMetaOptions({ directory, groups }, heap * MiB).history.bytesMax).toBe(expected * MiB);
});

it('refuses puts beyond a share of the heap, also after a restart, until keys are deleted', async () => {
  {
    await using node = await start(MiB);
    const accepted = await countAccepted((n) => node.etcd.put(`app/${n}`).value(Buffer.alloc(100_000, n)).exec());
    expect(accepted).toBe(5);
    await node.own.put('own', 'passes');
  }
  await using node = await start(MiB);
  const put = node.etcd.put('app/more').value('new');
  await expect(node.etcd.if('app/more', 'Create', '==', 0).then(put).commit()).rejects.toThrow(NO_SPACE);
  expect(await node.etcd.get('app/4').buffer()).toEqual(Buffer.alloc(100_000, 4));
  await node.etcd.delete().prefix('app/');
  await node.etcd.put('app/more').value('new');
});

it('counts leases', async () => {
  await using node = await start(50_000);
  const grant = (n: number) => node.etcd.leaseClient.leaseGrant({ TTL: 600, ID: `${n + 1}` });
  expect(await countAccepted(grant)).toBe(20);
  await node.own.grantLease(2_000).then(({ id }) => node.own.revokeLease(id));
  await node.etcd.leaseClient.leaseRevoke({ ID: '1' });
  await grant(0);
});

it('refuses puts during a memory alarm, but not deletions or the writes of nodes', async () => {
  let isLow = false;
  await using node = await start(1024 * MiB, () => isLow);
  await node.etcd.put('app').value('before');
  isLow = true;
  await expect(node.etcd.put('app').value('during').exec()).rejects.toThrow(NO_SPACE);
  await node.own.put('own', 'passes');
  expect(await node.etcd.delete().key('app')).toMatchObject({ deleted: '1' });
  isLow = false;
  await node.etcd.put('app').value('after');
});

it('limits the watches of all streams together, but not those of nodes', async () => {
  await using node = await start(MiB);
  const client = new WatchClient(node.address, credentials.createInsecure());
  const streams: { cancel(): void }[] = [];
  const close = () => {
    for (const stream of streams) stream.cancel();
    client.close();
  };
  using _ = { [Symbol.dispose]: close };
  const watchOnNewStream = async () => {
    const stream = client.watch().on('error', () => {});
    streams.push(stream);
    const value = { ...WatchCreateRequest.decode(new Uint8Array()), key: Buffer.from('app') };
    stream.write({ requestUnion: { $case: 'createRequest', value } });
    const [{ cancelReason: refusal }] = await once(stream, 'data');
    return { stream, refusal };
  };
  const watches = [];
  for (let i = 0; i < 4; i++) watches.push(await watchOnNewStream());
  expect(watches.map(({ refusal }) => refusal)).toEqual(['', '', '', expect.stringContaining('too many watches')]);

  const { revision } = await node.own.put('own', 'seen');
  for await (const { events } of node.own.watch('own', { fromRevision: revision })) {
    expect(events).toMatchObject([{ type: 'put' }]);
    break;
  }
  watches[0]?.stream.cancel();
  await until(async () => (await watchOnNewStream()).refusal === '');
});
