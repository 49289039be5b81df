import { execFileSync } from 'node:child_process';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { openRedisStorage } from '../src/external/index.js';
import { parseOffset, type ShardStorage } from '../src/index.js';
import { describeShardStorage } from '../src/suite/index.js';
import { codeOf, record, texts } from '../src/suite/suite-context.js';
import { hasRedis, RedisServer } from './redis-server.js';
import { SilentWay, skipAloud, until } from './servers.js';

if (!hasRedis) skipAloud('storage in redis', 'redis-server is not installed (apt-get install redis-server)');
const withRedis = hasRedis ? describe : describe.skip;
const SAFE = ['--appendonly', 'yes', '--appendfsync', 'always'];

withRedis('redis', () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await RedisServer.start(...SAFE);
  });
  afterAll(() => server.stop());

  const open = (prefix: string) => openRedisStorage({ url: server.url, prefix }, { clock: systemClock });

  describeShardStorage('redis', {
    open: (directory, clock) =>
      openRedisStorage(
        { url: server.url, prefix: `${path.basename(directory)}:`, connectTimeoutMs: 60_000 }, // a busy machine, 64 MiB
        { clock },
      ),
    persistent: true,
    clock: 'given',
    openers: 'many',
  });

  it('says that it is of class bounded-loss', async () => {
    await using storage = await open('class:');
    expect(storage.capabilities.durability).toBe('bounded-loss');
  });

  it.each([
    ['redis://nobody:wrong@127.0.0.1', 'WRONGPASS'],
    ['redis://127.0.0.1/99', 'DB index is out of range'], // not database 0 in its place
  ])('refuses %s, and says why', async (url, why) => {
    const there = url.replace('127.0.0.1', `127.0.0.1:${server.port}`);
    await expect(openRedisStorage({ url: there }, { clock: systemClock })).rejects.toMatchObject({
      code: 'ENGINE_UNFIT',
      message: expect.stringContaining(why),
    });
  });

  it('tells the appends of other processes', async () => {
    await using one = await open('two:');
    await using two = await open('two:');
    const shard = await one.createShard('shared', { cleanup: 'keep' });
    const heard = new Promise<number>((resolve) => one.onEnd(shard, resolve));
    await two.append(shard, [record('from elsewhere')]);
    expect(await heard).toBe(1);
  });

  it('has those who write side by side begin anew when the newest records are lost', async () => {
    await using writer = await open('lossy:');
    await using reader = await open('lossy:');
    const shard = await writer.createShard('shard', { cleanup: 'keep' });
    await writer.claim({ writer: 'broker/1', epoch: 1 });
    const refusal = new Promise<Error>((resolve) => void reader.claim({ writer: 'broker/2', epoch: 1 }, resolve));
    writer.onEnd(shard, () => {});
    const heard = new Promise<void>((resolve) => {
      reader.onEnd(shard, (end) => {
        if (end === 2) resolve();
      });
    });
    await writer.append(shard, [record('kept')]);
    const copy = (from: string, to: string) => {
      for (const part of ['h', 'r', 'w']) server.cli('COPY', `lossy:${from}:${part}`, `lossy:${to}:${part}`, 'REPLACE');
    };
    copy('{shard}', 'replica');
    await writer.append(shard, [record('lost')]);
    await heard;
    copy('replica', '{shard}');
    expect(await codeOf(writer.append(shard, [record('in its place')]))).toBe('CLAIM_FENCED');
    copy('replica', '{shard}');
    expect((await refusal).message).toBe(
      'redis has lost the newest records of shard shard, which ended at 2 and then at 1',
    );
  });

  it('loses and doubles nothing when the server is killed between appends that go on', async () => {
    await using storage = await open('kill:');
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    const appended: string[] = [];
    for (let round = 0; round < 3; round++) {
      const writing = appendUntilKilled(storage, shard, { round, appended });
      await server.kill();
      await server.run();
      await writing;
    }
    const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 10_000, maxBytes: 1e9 });
    expect(texts(records)).toEqual(appended);
  });

  it('says why there is no connection to a server that has ended', async () => {
    await using own = await RedisServer.start(...SAFE);
    await using storage = await openRedisStorage({ url: own.url }, { clock: systemClock });
    await own.kill();
    const why = () => storage.probe(1_000).catch((error: Error) => error.message);
    await until(async () => (await why()) === `redis: no connection (connect ECONNREFUSED 127.0.0.1:${own.port})`);
  });

  it('gives up a server that does not answer, and doubles nothing when it does again', async () => {
    const limits = { connectTimeoutMs: 300, giveUpMs: 600 };
    await using storage = await openRedisStorage(
      { url: server.url, prefix: 'silent:', ...limits },
      { clock: systemClock },
    );
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('before')]);

    server.pause('paused');
    const refusal = await codeOf(storage.append(shard, [record('meanwhile')]));
    server.pause('running');

    expect(refusal).toBe('UNKNOWN_OUTCOME');
    await storage.append(shard, [record('after')]);
    const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 });
    expect(['before,after', 'before,meanwhile,after']).toContain(texts(records).join());
  });

  it('refuses an append that comes later than its successor', async () => {
    using way = await SilentWay.to(server.port);
    const url = `redis://127.0.0.1:${way.port}`;
    await using storage = await openRedisStorage({ url, prefix: 'late:', giveUpMs: 1 }, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    way.state = 'late';
    const late = codeOf(storage.append(shard, [record('late')]));
    await until(async () => way.isSomethingLate);
    way.state = 'open';
    way.breakOff();
    expect(await late).toBe('UNKNOWN_OUTCOME');
    await until(async () => (await codeOf(storage.append(shard, [record('successor')]))) === 'resolved');
    await way.deliver();
    const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 });
    expect(texts(records)).toEqual(['successor']);
  });

  async function appendUntilKilled(
    storage: ShardStorage,
    shard: Awaited<ReturnType<ShardStorage['createShard']>>,
    { round, appended }: { round: number; appended: string[] },
  ): Promise<void> {
    for (let i = 0; i < 200; i++) {
      await storage.append(shard, [record(`${round}/${i}`)]);
      appended.push(`${round}/${i}`);
    }
  }

  it('refuses a server whose settings would lose records, and names the setting', async () => {
    const cli = (...args: string[]) => execFileSync('redis-cli', ['-u', server.url, 'config', 'set', ...args]);
    const refusal = async () =>
      await open('x:').then(
        () => 'opened',
        (error: Error) => error.message,
      );
    cli('maxmemory-policy', 'allkeys-lru');
    expect(await codeOf(open('x:'))).toBe('ENGINE_UNFIT');
    expect(await refusal()).toContain('set it to noeviction');
    cli('maxmemory-policy', 'noeviction');
    cli('appendfsync', 'no');
    expect(await refusal()).toContain('appendfsync is no');
    cli('appendfsync', 'always');
    cli('appendonly', 'no');
    expect(await refusal()).toContain('appendonly is no');
    const unchecked = await openRedisStorage({ url: server.url, settingsCheck: 'skipped' }, { clock: systemClock });
    await unchecked.close();
    cli('appendonly', 'yes');
    await (await open('x:')).close();
  });

  it('is followed to another server when the name leads there', async () => {
    await using old = await RedisServer.start(...SAFE);
    await using next = await RedisServer.start(...SAFE);
    using way = await SilentWay.to(old.port);
    const openMoved = () => openRedisStorage({ url: `redis://127.0.0.1:${way.port}` }, { clock: systemClock });
    const storage = await openMoved();
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('before')]);
    next.cli('replicaof', '127.0.0.1', `${old.port}`);
    await until(async () => old.cli('wait', '1', '1000') === '1' && next.cli('xlen', 'robustmq:{shard}:r') === '1');

    old.cli('replicaof', '127.0.0.1', `${next.port}`); // it keeps its clients, as the next one has not been promoted yet
    expect(await codeOf(storage.probe(10_000))).toBe('UNAVAILABLE');
    expect(await codeOf(openMoved())).toBe('UNAVAILABLE'); // a start waits for the master
    await until(async () => (await codeOf(storage.describeShard(shard))) === 'resolved'); // by the old one
    const appended = storage.append(shard, [record('after')]);
    next.cli('replicaof', 'no', 'one');
    way.leadsTo = next.port;
    await appended;
    await storage.probe(10_000);
    const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 });
    expect(texts(records)).toEqual(['before', 'after']);
    await storage.close();
  });

  it('is followed to another server when the old one has lost its machine', async () => {
    await using old = await RedisServer.start(...SAFE);
    await using next = await RedisServer.start(...SAFE);
    using way = await SilentWay.to(old.port);
    await using successor = await openRedisStorage({ url: next.url }, { clock: systemClock });
    const url = `redis://127.0.0.1:${way.port}`;
    await using storage = await openRedisStorage({ url, connectTimeoutMs: 1_000 }, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await successor.createShard(shard, { cleanup: 'keep' });
    old.pause('paused'); // its connections stay, and nobody answers on them
    way.leadsTo = next.port;
    expect(await codeOf(storage.append(shard, [record('after')]))).toBe('resolved');
    const { records } = await successor.read(shard, { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 });
    expect(texts(records)).toEqual(['after']);
  });

  it('says DISK_FULL when the server has no memory left, and goes on when it has', async () => {
    await using storage = await open('full:');
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    const cli = (value: string) => execFileSync('redis-cli', ['-u', server.url, 'config', 'set', 'maxmemory', value]);
    cli('1');
    expect(await codeOf(storage.append(shard, [record('too much')]))).toBe('DISK_FULL');
    expect(await storage.diagnose(10_000)).toMatch(/has reached maxmemory \(1B\)\. Raise/);
    cli('0');
    server.cli('config', 'set', 'min-replicas-to-write', '1');
    expect(await storage.diagnose(10_000)).toMatch(/no replica is in sync/);
    server.cli('config', 'set', 'min-replicas-to-write', '0');
    expect(await storage.diagnose(10_000)).toBeUndefined();
    expect(await codeOf(storage.append(shard, [record('fits')]))).toBe('resolved');
  });
});

describe('a redis that is not there', () => {
  it('is UNAVAILABLE, and its password is not told', async () => {
    const opening = openRedisStorage(
      { url: 'redis://me:secret@127.0.0.1:1', connectTimeoutMs: 500 },
      { clock: systemClock },
    );
    const error = await opening.catch((caught: Error & { code: string }) => caught);
    expect(error).toMatchObject({ code: 'UNAVAILABLE', message: expect.stringContaining('ECONNREFUSED') });
    expect((error as Error).message).not.toContain('secret');
  });
});
