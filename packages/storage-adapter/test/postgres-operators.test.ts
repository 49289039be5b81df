// Tests PostgreSQL under operator actions: failover, cancellation, pooling, restricted privileges, TLS and other
// defaults.

import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { Client } from 'pg';
import { openPostgresStorage, RollbackError } from '../src/external/index.js';
import { parseOffset } from '../src/index.js';
import { codeOf, record, texts } from '../src/suite/suite-context.js';
import { hasPgBouncer, PgBouncer } from './pgbouncer-server.js';
import { hasPostgres, PostgresServer } from './postgres-server.js';
import { SilentWay, skipAloud, until } from './servers.js';

if (!hasPgBouncer) skipAloud('storage behind PgBouncer', 'pgbouncer is not installed (apt-get install pgbouncer)');
const withPostgres = hasPostgres ? describe : describe.skip;
const all = { from: parseOffset(0), maxRecords: 100, maxBytes: 1e9 };

withPostgres('postgres under operator actions', () => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await PostgresServer.start();
  }, 120_000);
  afterAll(() => server.stop());

  const open = (schema: string, more: { url?: string; appendTimeoutMs?: number } = {}) =>
    openPostgresStorage({ url: server.url, schema, ...more }, { clock: systemClock });
  const openShard = async (schema: string, url = server.url) => {
    const storage = await open(schema, { url });
    return { storage, shard: await storage.createShard('shard', { cleanup: 'keep' }) };
  };
  const setReadOnly = async (state: 'on' | 'off') => {
    await server.ask(`ALTER SYSTEM SET default_transaction_read_only = ${state}`);
    await server.ask('SELECT pg_reload_conf()');
    const is = async () =>
      (await server.ask("SELECT reset_val FROM pg_settings WHERE name = 'default_transaction_read_only'"))[0];
    await until(async () => (await is())?.['reset_val'] === state);
  };

  it('delays appends while it is read-only, and reports that in its health', async () => {
    const { storage, shard } = await openShard('held');
    await using hasty = await open('held', { appendTimeoutMs: 1 });
    await setReadOnly('on');
    const held = storage.append(shard, [record('held')]);
    expect(await codeOf(hasty.append(shard, [record('given up')]))).toBe('UNAVAILABLE');
    expect(await codeOf(storage.probe(10_000))).toBe('UNAVAILABLE');
    expect(await codeOf(open('new'))).toBe('UNAVAILABLE'); // startup waits for it
    await setReadOnly('off');
    await held;
    await storage.probe(10_000);
    expect(texts((await storage.read(shard, all)).records)).toEqual(['held']);
    await storage.close();
  });

  it('names a synchronous standby that is offline, even to a user without privileges', async () => {
    await server.ask("CREATE USER plain PASSWORD 'plain'; CREATE SCHEMA diagnosed AUTHORIZATION plain");
    await using storage = await open('diagnosed', { url: server.url.replace(/\/\/[^@]*@/, '//plain:plain@') });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    const setStandbys = async (names: string) => {
      await server.ask(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`);
      await server.ask('SELECT pg_reload_conf()');
    };
    expect(await storage.diagnose(10_000)).toBeUndefined();
    await setStandbys('ANY 1 (a, b)');
    await until(async () => (await storage.diagnose(10_000)) !== undefined);
    const stalled = storage.append(shard, [record('stalled')]);
    expect(await storage.diagnose(10_000)).toMatch(/standby is offline \(.* = 'ANY 1 \(a, b\)'\)\. Start/);
    await setStandbys('');
    await stalled;
    await until(async () => (await storage.diagnose(10_000)) === undefined);
  });

  it('retries a statement that an administrator cancelled', async () => {
    const { storage, shard } = await openShard('cancelled');
    const other = new Client(server.url);
    await other.connect();
    await other.query('BEGIN; LOCK TABLE cancelled.record');
    const appended = storage.append(shard, [record('once')]);
    const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    await until(async () => (await server.ask(cancel)).length > 0);
    await other.end();
    await appended;
    expect(texts((await storage.read(shard, all)).records)).toEqual(['once']);
    await storage.close();
  });

  it('confirms no commit whose wait for a synchronous standby was cancelled, not even to a reader', async () => {
    await using storage = await open('unconfirmed', { appendTimeoutMs: 1 });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.append(shard, [record('confirmed')]);
    const setStandby = async (name: string) => {
      await server.ask(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
      await server.ask('SELECT pg_reload_conf()');
      await until(
        async () => (await server.ask('SHOW synchronous_standby_names'))[0]?.['synchronous_standby_names'] === name,
      );
    };
    const cancelling = async (work: Promise<unknown>) => {
      let code: string | undefined;
      void codeOf(work).then((outcome) => {
        code = outcome;
      });
      const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
      await until(async () => (await server.ask(cancel)) && code !== undefined);
      return code;
    };
    await setStandby('absent');
    try {
      await server.ask('CHECKPOINT'); // the checkpointer applies the setting
      expect(await cancelling(storage.append(shard, [record('unconfirmed')]))).toBe('UNKNOWN_OUTCOME');
      expect(await cancelling(storage.read(shard, all))).toBe('UNAVAILABLE');
      expect(texts((await storage.read(shard, { ...all, maxRecords: 1 })).records)).toEqual(['confirmed']);
    } finally {
      await setStandby('');
    }
    expect(texts((await storage.read(shard, all)).records)).toEqual(['confirmed', 'unconfirmed']);
  });

  it.each([
    ['rewound', 'DELETE FROM rewound.record WHERE off > 0; UPDATE rewound.shard SET next = 1', 1],
    ['reused', 'UPDATE reused.attempt SET sequence = 1', 1],
    ['emptied', 'DROP SCHEMA emptied CASCADE', 0],
  ])('fences its writer after a rollback: %s', async (schema, rollBack, from) => {
    await using storage = await open(schema);
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    let refusal: unknown;
    await storage.claim(1, (error) => {
      refusal = error;
    });
    await storage.append(shard, [record('kept')]);
    await storage.append(shard, [record('lost')]);
    await server.ask(rollBack);
    expect(await codeOf(storage.append(shard, [record('in its place')]))).not.toBe('resolved');
    await until(async () => refusal instanceof RollbackError);
    expect(storage.rollbacks).toEqual([{ shard, from, to: 2 }]);
  });

  it('does not mistake a lagging standby for a rollback when only the probe reaches the primary', async () => {
    const logged: unknown[] = [];
    const logger = { ...nullLogger, debug: (...given: unknown[]) => void logged.push(...given) };
    const url = `${server.url}?options=${encodeURIComponent('-c search_path=lagging,pg_catalog')}`;
    await using storage = await openPostgresStorage({ url, schema: 'lagging' }, { clock: systemClock, logger });
    const shard = await storage.createShard('shard', { cleanup: 'keep' });
    await storage.claim(1);
    await storage.append(shard, [record('not replayed yet')]);
    await server.ask(`CREATE FUNCTION lagging.pg_is_in_recovery() RETURNS boolean LANGUAGE sql AS 'SELECT true';
      UPDATE lagging.shard SET next = 0`);
    await until(async () => logged.join().includes('postgres is a standby') || storage.rollbacks.length > 0);
    expect(storage.rollbacks).toEqual([]);
  });

  it('continues a shard at resumeAt, and reads across the gap', async () => {
    const { storage: before, shard } = await openShard('gap');
    await before.append(shard, [record('before')]);
    await before.close();
    const resumeAt = async () => 500;
    await using storage = await openPostgresStorage(
      { url: server.url, schema: 'gap' },
      { clock: systemClock, resumeAt },
    );
    await storage.createShard('shard', { cleanup: 'keep' });
    expect(await storage.read(shard, { ...all, from: parseOffset(7) })).toMatchObject({ records: [], next: 500 });
    expect((await storage.append(shard, [record('after')])).firstOffset).toBe(500);
    expect(texts((await storage.read(shard, all)).records)).toEqual(['before', 'after']);
  });

  it('does not lower the end of a shard that another process has resumed meanwhile', async () => {
    const options = { url: server.url, schema: 'resumed_twice' };
    await using faster = await openPostgresStorage(options, { clock: systemClock, resumeAt: async () => 500 });
    const resumeAt = async () => {
      await faster.append(await faster.createShard('shard', { cleanup: 'keep' }), [record('first')]);
      return 500;
    };
    await using slower = await openPostgresStorage(options, { clock: systemClock, resumeAt });
    const shard = await slower.createShard('shard', { cleanup: 'keep' });
    expect((await slower.describeShard(shard)).end).toBe(501);
  });

  it('is followed to another server when its host name resolves there', async () => {
    await using old = await PostgresServer.start();
    using way = await SilentWay.to(old.port);
    const { storage, shard } = await openShard('moved', old.url.replace(`${old.port}`, `${way.port}`));
    await storage.append(shard, [record('before')]);
    await old.kill('SIGINT');
    await using next = await old.copy();
    await next.standBy();
    await next.run();
    const url = next.url;
    expect(await codeOf(open('moved', { url }))).toBe('UNAVAILABLE'); // it may be promoted at any moment

    await old.standBy(); // the old one comes back as a standby, at the same address
    await old.run();
    expect(await codeOf(storage.probe(10_000))).toBe('UNAVAILABLE');
    way.leadsTo = next.port;
    await next.ask('SELECT pg_promote()');
    await storage.append(shard, [record('after')]);
    await storage.probe(10_000);
    expect(texts((await storage.read(shard, all)).records)).toEqual(['before', 'after']);
    await storage.close();
  }, 240_000);

  const pooled = hasPgBouncer ? it : it.skip;
  pooled.each(['session', 'transaction'] as const)('works behind PgBouncer that pools by %s', async (mode) => {
    await using bouncer = await PgBouncer.start(server, mode);
    const url = `${bouncer.url}?application_name=pooled`;
    const { storage, shard } = await openShard(`pooled_${mode}`, url);
    await using successor = await open(`pooled_${mode}`, { url });
    await using stranger = await open(`stranger_${mode}`, { url }); // another schema over the same connection
    await storage.claim(1);
    await Promise.all(['a', 'b'].map((text) => storage.append(shard, [record(text, { key: text, tags: ['t'] })])));
    await storage.commitOffsets('group', [{ shard, offset: parseOffset(1) }]);
    expect(await stranger.listShards()).toEqual([]);
    await successor.claim(2);
    expect(await codeOf(storage.append(shard, [record('late')]))).toBe('CLAIM_FENCED');
    expect(texts((await successor.read(shard, all)).records).sort()).toEqual(['a', 'b']);
    expect(texts((await successor.readByTag(shard, { ...all, tag: 't' })).records)).toHaveLength(2);
    expect(await successor.readByKey(shard, { key: 'a' })).toMatchObject({ key: 'a' });
    expect(await successor.offsetAtTime(shard, 0)).toBe(0);
    expect(await successor.committedOffsets('group')).toEqual([{ shard, offset: 1 }]);
    await storage.close();
  });

  it('accepts options in its URL, and fences under any default isolation level', async () => {
    const url = `${server.url}?options=${encodeURIComponent('-c default_transaction_isolation=serializable')}`;
    const { storage: first } = await openShard('isolated', url);
    await using second = await open('isolated', { url });
    await first.claim(1);
    // Simulates the createShard() of the first storage, interrupted halfway.
    const creating = new Client(server.url);
    await creating.connect();
    await creating.query('BEGIN; SET LOCAL search_path = isolated; SELECT epoch FROM claim FOR SHARE');
    await creating.query(`INSERT INTO shard (name, config, claimed) VALUES ('late', '{"cleanup":"keep"}', 1)`);
    const claiming = second.claim(2);
    const waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    await until(async () => (await server.ask(waiting)).length > 0);
    await creating.query('COMMIT');
    await creating.end();
    await claiming;
    const [late] = await first.listShards('late');
    expect(await codeOf(first.append(late ?? fail(), [record('x')]))).toBe('CLAIM_FENCED');
    await first.close();
  });

  it('needs no CREATE privilege if everything exists, and accepts any schema name', async () => {
    for (const schema of ['user', 'order']) await (await openShard(schema)).storage.close();
    await server.ask(`CREATE ROLE least LOGIN; GRANT USAGE ON SCHEMA "order" TO least;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "order" TO least`);
    const url = server.url.replace('postgres@', 'least@');
    const { storage, shard } = await openShard('order', url);
    await storage.append(shard, [record('a')]);
    const shared = storage.claim({ writer: 'broker/1', epoch: 1 }); // earlier versions had no table for this
    await expect(shared).rejects.toMatchObject({ code: 'ENGINE_UNFIT' });
    await expect(shared).rejects.toThrow('GRANT CREATE ON SCHEMA');
    await storage.append(shard, [record('b')]);
    await storage.close();
    await expect(open('missing', { url })).rejects.toMatchObject({ code: 'ENGINE_UNFIT' });
    expect(await codeOf(open('pg_mine'))).toBe('INVALID_ARGUMENT');
  });

  it('verifies the server certificate with every sslmode except no-verify, and gives advice', async () => {
    const subject = ['-subj', '/CN=localhost', '-addext', 'subjectAltName=IP:127.0.0.1'];
    const made = execFileSync(
      'openssl',
      ['req', '-x509', '-nodes', '-newkey', 'rsa:2048', '-keyout', '-', ...subject],
      {
        stdio: ['ignore', 'pipe', 'ignore'],
      },
    );
    const pem = await server.keep('server.pem', made.toString());
    await server.kill('SIGINT');
    await server.run('ssl=on', `ssl_cert_file=${pem}`, `ssl_key_file=${pem}`);
    const openAs = (parameters: string) => open('encrypted', { url: `${server.url}?${parameters}` });
    for (const mode of ['require', 'verify-ca', 'verify-full']) {
      const refused = openAs(`sslmode=${mode}`);
      await expect(refused).rejects.toMatchObject({ code: 'UNAVAILABLE' });
      await expect(refused).rejects.toThrow('sslrootcert=FILE');
      await (await openAs(`sslmode=${mode}&sslrootcert=${encodeURIComponent(pem)}`)).close();
    }
    await (await openAs('sslmode=no-verify')).close();
    await (await openAs('sslmode=require&uselibpqcompat=true')).close();
  });
});

function fail(): never {
  throw new Error('no such shard');
}
