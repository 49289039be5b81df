import { execFileSync } from 'node:child_process';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { openRedisStorage, ROLLBACK_MARGIN, RollbackError } from '../src/external/index.js';
import { parseOffset, type ShardStorage } from '../src/index.js';
import { describeShardStorage } from '../src/suite/index.js';
import { codeOf, record, texts } from '../src/suite/suite-context.js';
import { itExpiresProducers } from './producer-expiry.js';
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
    unsupportedCapabilities: [],
    clock: 'given',
    openers: 'many',
    raceRounds: 50,
  });

  itExpiresProducers((options) => openRedisStorage({ url: server.url, prefix: 'expiry:', ...options }));

  it('reports the durability class bounded-loss', async () => {
    await using storage = await open('class:');
    expect(storage.capabilities.durability).toBe('bounded-loss');
  });

  it.each([
    ['redis://nobody:wrong@127.0.0.1', 'WRONGPASS'],
    ['redis://127.0.0.1/99', 'DB index is out of range'], // no fallback to database 0
  ])('rejects %s, and gives the reason', async (url, why) => {
    const there = url.replace('127.0.0.1', `127.0.0.1:${server.port}`);
    await expect(openRedisStorage({ url: there }, { clock: systemClock })).rejects.toMatchObject({
      code: 'ENGINE_UNFIT',
      message: expect.stringContaining(why),
    });
  });

  it('deletes for ten minutes after a long downtime only what was due before it', async () => {
    const clock = new ManualClock();
    const options = { url: server.url, prefix: 'downtime:' };
    {
      await using before = await openRedisStorage(options, { clock });
      await before.createShard('s', { retentionMs: 86_400_000 });
      for (const text of ['due', 'recent']) {
        await before.append('s', [record(text)]);
        clock.suspend('2d');
      }
    }
    await using storage = await openRedisStorage(options, { clock });
    const logStart = async () => (await storage.describeShard('s')).logStart;
    clock.standStill('9m');
    await until(async () => (await logStart()) > 0);
    expect(await logStart()).toBe(1);
    await until(async () => {
      clock.standStill('1m');
      return (await logStart()) === 2;
    });
  });

  it('reports the appends of other processes', async () => {
    await using one = await open('two:');
    await using two = await open('two:');
    const shard = await one.createShard('shared', { cleanup: 'keep' });
    const heard = new Promise<number>((resolve) => one.onEnd(shard, resolve));
    await two.append(shard, [record('from elsewhere')]);
    expect(await heard).toBe(1);
  });

  describe('when its data is rolled back', () => {
    /** Returns a function that restores the shard's current state, like a failover to a lagging replica. */
    function snapshot(prefix: string): () => void {
      const copy = (from: string, to: string) => {
        const script = `for _, part in ipairs({'h', 'r', 'w'}) do
          redis.call('COPY', ARGV[1]..':'..part, ARGV[2]..':'..part, 'REPLACE') end`;
        server.cli('EVAL', script, '0', `${prefix}${from}`, `${prefix}${to}`);
      };
      copy('{shard}', 'replica');
      return () => copy('replica', '{shard}');
    }
    async function claim(storage: ShardStorage, as: Parameters<ShardStorage['claim']>[0]) {
      let onFenced: (error: Error) => void = () => {};
      const fenced = new Promise<Error>((resolve) => {
        onFenced = resolve;
      });
      await storage.claim(as, onFenced);
      return { fenced };
    }

    it.each([
      ['alone', 1],
      ['beside others', { writer: 'broker/1', epoch: 1 }],
    ])('fences a process that writes %s before it reuses an offset', async (name, as) => {
      const prefix = `${name}:`;
      await using storage = await open(prefix);
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      const { fenced } = await claim(storage, as);
      await storage.append(shard, [record('kept')]);
      const rollBack = snapshot(prefix);
      await storage.append(shard, [record('lost'), record('lost')]);
      rollBack();
      expect(await codeOf(storage.append(shard, [record('in its place')]))).toBe('CLAIM_FENCED');
      expect(await fenced).toBeInstanceOf(RollbackError);
      expect(storage.rollbacks).toEqual([{ shard, from: 1, to: 3 }]);
      expect((await storage.describeShard(shard)).end).toBe(1);
    });

    it('fences a process that has only read the lost records', async () => {
      await using writer = await open('read:');
      await using reader = await open('read:');
      const shard = await writer.createShard('shard', { cleanup: 'keep' });
      const { fenced } = await claim(reader, { writer: 'broker/2', epoch: 1 });
      const rollBack = snapshot('read:');
      await writer.append(shard, [record('lost')]);
      await writer.close();
      await new Promise((resolve) => reader.onEnd(shard, resolve));
      rollBack();
      expect((await fenced).message).toBe(
        'redis has lost the newest records of shard shard, which ended at 1 and then at 0',
      );
    });

    it('detects the loss although another process has reused the offsets', async () => {
      await using storage = await open('reused:');
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      const { fenced } = await claim(storage, { writer: 'broker/1', epoch: 1 });
      await storage.append(shard, [record('kept')]);
      server.cli('COPY', 'reused:{shard}:w', 'reused:replica');
      await storage.append(shard, [record('lost')]);
      await storage.append(shard, [record('lost')]);
      server.cli('COPY', 'reused:replica', 'reused:{shard}:w', 'REPLACE'); // the end stays
      await fenced;
      expect(storage.rollbacks).toEqual([{ shard, from: 1, to: 3 }]);
    });

    it('fences a process when the server comes back empty', async () => {
      await using storage = await open('empty:');
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      const { fenced } = await claim(storage, 1);
      await storage.append(shard, [record('lost')]);
      server.cli('FLUSHALL');
      await fenced;
      expect(storage.rollbacks).toEqual([{ shard, from: 0, to: 1 }]);
    });

    it('reports no loss for a shard that the successor of the process has deleted', async () => {
      await using storage = await open('replaced:');
      await using successor = await open('replaced:');
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      const { fenced } = await claim(storage, 1);
      await storage.append(shard, [record('taken over')]);
      await successor.claim(2);
      await successor.deleteShard(shard);
      expect((await fenced).message).toContain('another process has claimed');
      expect(storage.rollbacks).toEqual([]);
    });

    it('continues after a gap for a process without a claim', async () => {
      await using storage = await open('unclaimed:');
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      await storage.append(shard, [record('kept')]);
      const rollBack = snapshot('unclaimed:');
      await storage.append(shard, [record('lost')]);
      rollBack();
      expect((await storage.append(shard, [record('after')])).firstOffset).toBe(2 + ROLLBACK_MARGIN);
      const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 });
      expect(texts(records)).toEqual(['kept', 'after']);
    });

    it('continues an existing shard at firstOffset', async () => {
      await using before = await open('restored:');
      await before.append(await before.createShard('shard', { cleanup: 'keep' }), [record('before')]);
      const firstOffset = parseOffset(2 ** 50);
      const options = { url: server.url, prefix: 'restored:' };
      await using storage = await openRedisStorage(options, { clock: systemClock, firstOffset });
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      expect((await storage.append(shard, [record('after')])).firstOffset).toBe(firstOffset);
    });

    it('does not lower the end of a shard that another process has resumed meanwhile', async () => {
      const options = { url: server.url, prefix: 'resumed:' };
      await using faster = await openRedisStorage(options, { clock: systemClock, resumeAt: async () => 500 });
      const resumeAt = async () => {
        await faster.append(await faster.createShard('shard', { cleanup: 'keep' }), [record('first')]);
        return 500;
      };
      await using slower = await openRedisStorage(options, { clock: systemClock, resumeAt });
      const shard = await slower.createShard('shard', { cleanup: 'keep' });
      expect((await slower.describeShard(shard)).end).toBe(501);
    });

    it('continues a shard at resumeAt', async () => {
      const resumeAt = async () => 500;
      await using storage = await openRedisStorage(
        { url: server.url, prefix: 'gap:' },
        { clock: systemClock, resumeAt },
      );
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      expect((await storage.append(shard, [record('first')])).firstOffset).toBe(500);
      await storage.createShard('shard', { cleanup: 'keep' });
      expect([...storage.confirmedEnds]).toEqual([[shard, 501]]);
    });
  });

  it('works with the permissions that its error message recommends', async () => {
    const url = server.url.replace('//', '//app:secret@');
    server.cli('ACL', 'SETUSER', 'app', 'on', '>secret', '+@connection');
    const openAs = (settingsCheck: 'required' | 'skipped' = 'required') =>
      openRedisStorage({ url, prefix: 'acl:', settingsCheck }, { clock: systemClock });
    const refusal = () => openAs().then(String, (error: Error) => error.message);
    const [, rights = ''] = /ACL SETUSER NAME ~PREFIX\* (.*)$/.exec(await refusal()) ?? [];
    server.cli('ACL', 'SETUSER', 'app', '+info');
    expect(await refusal()).toContain('storage.redis.settings_check');
    server.cli('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', '~acl:*', ...rights.split(' '));
    await using storage = await openAs();
    await storage.claim({ writer: 'broker/1', epoch: 1 });
    const shard = await storage.createShard('shard', { cleanup: 'compact' });
    await storage.append(shard, [{ ...record('one'), key: 'key', tags: ['tag'] }]);
    await storage.commitOffsets('group', [{ shard, offset: parseOffset(1) }]);
    await storage.trim(shard, parseOffset(1));
    await storage.deleteShard(shard);
    expect(await storage.listShards()).toEqual([]);
  });

  it('neither loses nor duplicates records when the server is killed under load', async () => {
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

  it('reports why there is no connection to a stopped server', async () => {
    await using own = await RedisServer.start(...SAFE);
    await using storage = await openRedisStorage({ url: own.url }, { clock: systemClock });
    await own.kill();
    const why = () => storage.probe(1_000).catch((error: Error) => error.message);
    await until(async () => (await why()) === `redis: no connection (connect ECONNREFUSED 127.0.0.1:${own.port})`);
  });

  it('times out on an unresponsive server, and duplicates nothing when it recovers', async () => {
    // The driver uses real timers, and the limits also apply to the commands that must succeed.
    const limits = { connectTimeoutMs: 2_000, appendTimeoutMs: 4_000 };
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

  it('stores an append once when its response is lost', async () => {
    using way = await SilentWay.to(server.port);
    const url = `redis://127.0.0.1:${way.port}`;
    await using storage = await openRedisStorage({ url, prefix: 'repeated:' }, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('before')]); // loads the script
    way.lastWord = 'unanswered';
    const appending = storage.append(shard, [record('unanswered')]);
    await until(async () => server.cli('HGET', 'repeated:{shard}:h', 'end') === '2');
    way.lastWord = undefined;
    way.state = 'open';
    way.breakOff();
    expect(await appending).toMatchObject({ firstOffset: 1 });
    expect((await storage.describeShard(shard)).end).toBe(2);
  });

  it('rejects an append that arrives after its successor', async () => {
    using way = await SilentWay.to(server.port);
    const url = `redis://127.0.0.1:${way.port}`;
    await using storage = await openRedisStorage({ url, prefix: 'late:', appendTimeoutMs: 1 }, { clock: systemClock });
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

  it('rejects a server whose settings would lose records, and names the setting', async () => {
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
    cli('appendfsync', 'everysec');
    expect(await refusal()).toContain('appendfsync is everysec');
    cli('appendfsync', 'always');
    cli('appendonly', 'no');
    expect(await refusal()).toContain('appendonly is no');
    const unchecked = await openRedisStorage({ url: server.url, settingsCheck: 'skipped' }, { clock: systemClock });
    await unchecked.close();
    cli('appendonly', 'yes');
    await (await open('x:')).close();
  });

  it.each([
    ['maxmemory-policy', 'allkeys-lru', 'noeviction'],
    ['appendonly', 'no', 'yes'],
    ['appendfsync', 'everysec', 'always'],
  ])('refuses appends after a reconnect to a server with %s %s, until that is corrected', async (name, bad, good) => {
    await using own = await RedisServer.start(...SAFE);
    await using storage = await openRedisStorage({ url: own.url, appendTimeoutMs: 300 });
    await using unchecked = await openRedisStorage({ url: own.url, prefix: 'other:', settingsCheck: 'skipped' });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await unchecked.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('before')]);
    own.cli('config', 'set', name, bad);
    own.cli('client', 'kill', 'type', 'normal');
    await until(async () => (await codeOf(storage.describeShard(shard))) === 'resolved');
    await expect(storage.append(shard, [record('refused')])).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining(`${name} is ${bad}`),
    });
    expect(await storage.diagnose(10_000)).toContain(`set it to ${good}`);
    await unchecked.append(shard, [record('unchecked')]);

    own.cli('config', 'set', name, good);
    await storage.append(shard, [record('after')]);
    expect(await storage.diagnose(10_000)).toBeUndefined();
    const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 });
    expect(texts(records)).toEqual(['before', 'after']);
  });

  it('is followed to another server when its host name resolves there', async () => {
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
    expect(await codeOf(openMoved())).toBe('UNAVAILABLE'); // startup waits for the master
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

  it('is followed to another server when the machine of the old one has failed', async () => {
    await using old = await RedisServer.start(...SAFE);
    await using next = await RedisServer.start(...SAFE);
    using way = await SilentWay.to(old.port);
    await using successor = await openRedisStorage({ url: next.url }, { clock: systemClock });
    const url = `redis://127.0.0.1:${way.port}`;
    await using storage = await openRedisStorage({ url, connectTimeoutMs: 1_000 }, { clock: systemClock });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await successor.createShard(shard, { cleanup: 'keep' });
    old.pause('paused'); // its connections stay open, but get no response
    way.leadsTo = next.port;
    expect(await codeOf(storage.append(shard, [record('after')]))).toBe('resolved');
    const { records } = await successor.read(shard, { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 });
    expect(texts(records)).toEqual(['after']);
  });

  it('reports DISK_FULL while the server is out of memory, and resumes afterwards', async () => {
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

  it('lets a broker start, consume and trim when the server has no memory left', async () => {
    await using storage = await open('room:');
    const messages = await storage.createShard('messages', { cleanup: 'keep' });
    const retained = await storage.createShard('retained', { cleanup: 'compact' });
    await storage.append(messages, [record('queued')]);
    await storage.append(retained, [{ ...record('retained'), key: 'topic' }]);
    server.cli('config', 'set', 'maxmemory', '1');
    try {
      await storage.claim({ writer: 'broker/1', epoch: 2 });
      await storage.fence({ writer: 'broker/2', epoch: 2 });
      const log = await storage.createShard('log', { cleanup: 'keep' });
      await storage.append(log, [record('step')], { priority: 'reclaim' });
      await storage.commitOffsets('session', [{ shard: messages, offset: parseOffset(1) }], { generation: 1 });
      await storage.trim(messages, parseOffset(1));
      await storage.append(retained, [{ ...record(''), key: 'topic' }]);
      expect(await codeOf(storage.append(messages, [record('too much')]))).toBe('DISK_FULL');
    } finally {
      server.cli('config', 'set', 'maxmemory', '0');
    }
  });

  it('follows Sentinel, and leaves a replaced master that still accepts writes', async () => {
    const replicated = [...SAFE, '--repl-diskless-sync-delay', '0'];
    await using old = await RedisServer.start(...replicated);
    await using next = await RedisServer.start(...replicated, '--replicaof', '127.0.0.1', `${old.port}`);
    await until(async () => next.cli('info', 'replication').includes('master_link_status:up'));
    await using sentinel = await RedisServer.startSentinel(`sentinel monitor Main 127.0.0.1 ${old.port} 1`);
    const addresses = [{ host: '127.0.0.1', port: sentinel.port }];
    const openAt = (url: string) => openRedisStorage({ url, sentinel: { addresses } }, { clock: systemClock });
    await expect(openAt('redis://other')).rejects.toThrow('No such master with that name');
    for (const database of [0, 1])
      await expect(openRedisStorage({ url: `redis://127.0.0.1:${sentinel.port}/${database}` })).rejects.toThrow(
        'list the Sentinels in storage.redis.sentinels',
      );

    await using storage = await openAt('redis://Main/0');
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('before')]);
    await until(async () => next.cli('xlen', 'robustmq:{shard}:r') === '1');
    await until(async () => sentinel.cli('sentinel', 'failover', 'Main') === 'OK');
    await until(async () =>
      /cmd=(eval|info)/.test(
        next
          .cli('client', 'list')
          .split('\n')
          .filter((line) => !/name=sentinel/.test(line))
          .join(),
      ),
    );
    await storage.append(shard, [record('after')]);
    expect(next.cli('xlen', 'robustmq:{shard}:r')).toBe('2');

    await until(async () => sentinel.cli('client', 'list').includes(' sub=1'));
    const debug = jest.spyOn(nullLogger, 'debug');
    await sentinel.kill();
    await until(async () => debug.mock.calls.join().includes('Sentinel: connect ECONNREFUSED')); // not on stderr
    debug.mockRestore();
    next.cli('client', 'kill', 'type', 'normal');
    await until(async () => /sentinels are unreachable/.test(await storage.probe(1_000).then(String, String)));
    const appended = storage.append(shard, [record('when a Sentinel is back')]);
    await sentinel.run();
    expect((await appended).firstOffset).toBe(2);
  }, 120_000);
});

describe('an unreachable Redis', () => {
  it('is UNAVAILABLE, and the error does not reveal the password', async () => {
    const opening = openRedisStorage(
      { url: 'redis://me:secret@127.0.0.1:1', connectTimeoutMs: 500 },
      { clock: systemClock },
    );
    const error = await opening.catch((caught: Error & { code: string }) => caught);
    expect(error).toMatchObject({ code: 'UNAVAILABLE', message: expect.stringContaining('ECONNREFUSED') });
    expect((error as Error).message).not.toContain('secret');
  });
});
