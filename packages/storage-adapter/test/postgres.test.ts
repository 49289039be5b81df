import net from 'node:net';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { Client } from 'pg';
import { openPostgresStorage } from '../src/external/index.js';
import { parseOffset } from '../src/index.js';
import { describeShardStorage } from '../src/suite/index.js';
import { codeOf, record, texts } from '../src/suite/suite-context.js';
import { hasPostgres, PostgresServer } from './postgres-server.js';
import { itExpiresProducers } from './producer-expiry.js';
import { SilentWay, skipAloud, until } from './servers.js';

if (!hasPostgres) skipAloud('storage in postgres', 'no server in /usr/lib/postgresql (apt-get install postgresql)');
const withPostgres = hasPostgres ? describe : describe.skip;

withPostgres('postgres', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start();
  }, 60_000);
  afterAll(() => server.stop());

  const open = (schema: string) => openPostgresStorage({ url: server.url, schema }, { clock: systemClock });

  describeShardStorage('postgres', {
    open: (directory, clock) => {
      const schema = `s_${Buffer.from(path.basename(directory)).toString('hex')}`;
      return openPostgresStorage({ url: server.url, schema, connectionsMax: 2 }, { clock });
    },
    persistent: true,
    unsupportedCapabilities: [],
    clock: 'given',
    openers: 'many',
    raceRounds: 50,
  });

  itExpiresProducers((options) => openPostgresStorage({ url: server.url, schema: 'expiry', ...options }));

  it('is single-fsync without standbys', async () => {
    await using storage = await open('class');
    expect(storage.capabilities.durability).toBe('single-fsync');
  });

  it('stores producer state in the format of existing tables', async () => {
    await using storage = await open('producers');
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('a'), record('b')], { producer: { id: 'p', epoch: 3, sequence: 7 } });
    const client = new Client(server.url);
    await client.connect();
    const { rows } = await client.query('SELECT state FROM producers.producer');
    await client.end();
    const batch = { sequence: 7, records: 2, result: { firstOffset: 0, lastOffset: 1 } };
    expect(rows.map(({ state }) => JSON.parse(state))).toEqual([{ epoch: 3, batches: [batch] }]);
  });

  it('does not count unswept records toward the retention size', async () => {
    const clock = new ManualClock();
    await using storage = await openPostgresStorage({ url: server.url, schema: 'swept' }, { clock });
    const shard = await storage.createShard('shard', { cleanup: 'delete', retentionBytes: 100 });
    const some = (count: number) => Array.from({ length: count }, () => record('10 letters'));
    await storage.append(shard, some(10));
    await server.ask('UPDATE swept.shard SET log_start = 6'); // a trim that ended here
    await storage.append(shard, some(4));
    clock.advance(30_000);
    await until(async () => (await server.ask('SELECT FROM swept.record WHERE off < 6')).length === 0);
    expect(await storage.describeShard(shard)).toMatchObject({ logStart: 6, end: 14 });
    expect(await server.ask('SELECT bytes FROM swept.shard')).toEqual([{ bytes: '80' }]);
  });

  it('enables TCP keepalive to detect a dead server during long statements', async () => {
    const keepAlive = jest.spyOn(net.Socket.prototype, 'setKeepAlive');
    await using storage = await open('alive');
    await storage.listShards();
    expect(keepAlive).toHaveBeenCalledWith(true, 10_000);
    keepAlive.mockRestore();
  });

  it('neither loses nor duplicates records when the server dies under load', async () => {
    await using storage = await open('killed');
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    const appended: string[] = [];
    for (let round = 0; round < 3; round++) {
      const writing = (async () => {
        for (let i = 0; i < 200; i++) {
          await storage.append(shard, [record(`${round}/${i}`)]);
          appended.push(`${round}/${i}`);
        }
      })();
      await server.kill();
      await server.run();
      await writing;
    }
    const { records } = await storage.read(shard, { from: parseOffset(0), maxRecords: 10_000, maxBytes: 1e9 });
    expect(texts(records)).toEqual(appended);
  });

  describe('that stalls', () => {
    // The driver uses real timers, and the limits also apply to the statements that must succeed.
    const limits = { connectTimeoutMs: 2_000, appendTimeoutMs: 4_000 };
    const all = { from: parseOffset(0), maxRecords: 10, maxBytes: 1e9 };

    it('times out when it is unresponsive, without repeating applied appends', async () => {
      const way = await SilentWay.to(server.port);
      const url = server.url.replace(`${server.port}`, `${way.port}`);
      await using storage = await openPostgresStorage({ url, schema: 'silent', ...limits }, { clock: systemClock });
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      await storage.append(shard, [record('before')]);

      way.state = 'silent';
      expect(await codeOf(storage.append(shard, [record('meanwhile')]))).toBe('UNKNOWN_OUTCOME');
      way.state = 'open';

      await storage.append(shard, [record('after')]);
      expect(texts((await storage.read(shard, all)).records)).toEqual(['before', 'after']);
      way.close();
    });

    it('stores an append once when the response to its commit is lost', async () => {
      using way = await SilentWay.to(server.port);
      const url = server.url.replace(`${server.port}`, `${way.port}`);
      await using storage = await openPostgresStorage({ url, schema: 'repeated' }, { clock: systemClock });
      const shard = await storage.createShard('shard', { cleanup: 'keep' });

      way.lastWord = 'COMMIT\0';
      const appending = storage.append(shard, [record('once')]);
      await until(async () => (await server.ask('SELECT FROM repeated.record')).length > 0);
      way.lastWord = undefined;
      way.state = 'open';
      way.breakOff();

      expect(await appending).toMatchObject({ firstOffset: 0 });
      expect(texts((await storage.read(shard, all)).records)).toEqual(['once']);
    });

    it('does not report an applied append as failed if another writer has claimed the storage meanwhile', async () => {
      const way = await SilentWay.to(server.port);
      const url = server.url.replace(`${server.port}`, `${way.port}`);
      const patient = { ...limits, appendTimeoutMs: 30_000 };
      await using storage = await openPostgresStorage({ url, schema: 'denied', ...patient }, { clock: systemClock });
      await using successor = await open('denied');
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      await storage.claim(1);

      way.lastWord = 'COMMIT\0'; // the statement, not the isolation level
      const outcome = codeOf(storage.append(shard, [record('done')]));
      await new Promise((resolve) => successor.onEnd(shard, resolve));
      await successor.claim(2);
      way.lastWord = undefined;
      way.state = 'open';

      expect(await outcome).toBe('UNKNOWN_OUTCOME');
      expect(texts((await successor.read(shard, all)).records)).toEqual(['done']);
      way.close();
    });

    it('times out lock waits by itself, and holds no connection for them', async () => {
      await using storage = await openPostgresStorage(
        { url: server.url, schema: 'locked', ...limits },
        { clock: systemClock },
      );
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      const other = new Client(server.url);
      await other.connect();
      await other.query('BEGIN; LOCK TABLE locked.record');
      expect(await codeOf(storage.append(shard, [record('meanwhile')]))).toBe('UNAVAILABLE');
      const { rows } = await other.query("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'");
      expect(rows).toEqual([{ count: '0' }]);
      await other.end();
      expect(texts((await storage.read(shard, all)).records)).toEqual([]);
    });

    it('does not block other writers when it stalls during an append', async () => {
      using way = await SilentWay.to(server.port);
      const url = server.url.replace(`${server.port}`, `${way.port}`);
      const patient = { connectTimeoutMs: 120_000, appendTimeoutMs: 1 };
      const stands = await openPostgresStorage({ url, schema: 'still', ...patient }, { clock: systemClock });
      await using goesOn = await openPostgresStorage({ url: server.url, schema: 'still' }, { clock: systemClock });
      const shard = await stands.createShard('shard', { cleanup: 'keep' });
      way.lastWord = 'INSERT INTO attempt';
      const append = codeOf(stands.append(shard, [record('never')]));
      await until(async () => way.state === 'silent');
      await goesOn.append(shard, [record('soon')]);
      way.close(); // its connection was open until now
      expect(await append).toBe('UNKNOWN_OUTCOME');
      expect(texts((await goesOn.read(shard, all)).records)).toEqual(['soon']);
      await stands.close();
    });

    it('may take long to delete a shard', async () => {
      await using storage = await openPostgresStorage(
        { url: server.url, schema: 'large', ...limits },
        { clock: systemClock },
      );
      const shard = await storage.createShard('shard', { cleanup: 'keep' });
      const other = new Client(server.url);
      await other.connect();
      await other.query(`CREATE FUNCTION large.rest() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_sleep(5); RETURN OLD; END $$`);
      await other.query('CREATE TRIGGER slow BEFORE DELETE ON large.shard FOR EACH ROW EXECUTE FUNCTION large.rest()');
      await other.end();
      await storage.deleteShard(shard);
      expect(await storage.listShards()).toEqual([]);
    });
  });

  it('rejects a server that does not sync, and names the setting', async () => {
    await server.kill('SIGINT');
    await server.run('fsync=off');
    const error = await open('x').catch((caught: Error & { code: string }) => caught);
    await server.kill('SIGINT');
    await server.run();
    expect(error).toMatchObject({ code: 'ENGINE_UNFIT' });
    expect((error as Error).message).toContain('fsync is off');
  });

  it('explains a missing database', async () => {
    const url = `${server.url}_of_nobody`;
    expect(await codeOf(openPostgresStorage({ url }, { clock: systemClock }))).toBe('ENGINE_UNFIT');
  });
});

it('is UNAVAILABLE if the server is unreachable', async () => {
  const url = 'postgres://me:secret@127.0.0.1:1/none';
  expect(await codeOf(openPostgresStorage({ url }, { clock: systemClock }))).toBe('UNAVAILABLE');
});
