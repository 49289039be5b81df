import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import fc from 'fast-check';
import { commandBody } from '../../test/state-arbitraries.js';
import type { Entry, Membership } from '../core/types.js';
import type { CommandBody, CommandResult } from '../state/command.js';
import { encodeCommand } from '../state/command-codec.js';
import { keyFromText, prefixRange } from '../state/key-range.js';
import type { MetaState } from '../state/kv-state-machine.js';
import { openMemoryDatabase } from '../testing/level-memory-database.js';
import { SimWorld } from '../testing/simulation/sim-event-loop.js';
import { SimLevel } from '../testing/simulation/sim-leveldb.js';
import { type LevelDatabase, openLevelDatabase } from './level-database.js';
import { MetaStateMachine } from './persistent-state-machine.js';

const clock = new ManualClock();

const membership: Membership = {
  voters: [1, 2, 3],
  votersOutgoing: [],
  learners: [7],
  learnersNext: [],
  autoLeave: false,
};

function entries(bodies: readonly CommandBody[], from = 1): Entry[] {
  return bodies.map((body, i) => ({
    index: from + i,
    term: 3,
    kind: 'command',
    payload: encodeCommand({
      timeMs: 1000 + i,
      identity: { client: 'c', sequence: from + i, settledBelow: Math.max(0, from + i - 5), attempt: 1 },
      body,
    }),
  }));
}

function put(key: string, value: string, lease?: string): CommandBody {
  const operation = { op: 'put', key: keyFromText(key), value: Buffer.from(value), lease, returns: 'nothing' } as const;
  return { kind: 'transact', when: [], then: [operation], otherwise: [] };
}

/** Renders a state as text, because jest compares large buffers byte by byte. */
function visible(state: MetaState): string {
  const all = prefixRange(keyFromText(''));
  const reads: unknown[] = [];
  for (let revision = state.versions.compactedRevision; revision <= state.versions.revision; revision++) {
    reads.push(state.range({ range: all, revision, limit: 0, returns: 'keys-and-values' }));
    reads.push(state.versions.change(revision));
  }
  const leases = state.leases.all().map((lease) => [lease, state.leases.keysOf(lease.id)]);
  const { historyBytes } = state.versions;
  const everything = {
    header: state.header,
    digest: state.digest,
    historyBytes,
    reads,
    leases,
    clients: state.requests.clients,
  };
  return JSON.stringify(
    everything,
    (_, value) => (value?.type === 'Buffer' ? Buffer.from(value.data).toString('latin1') : value),
    1,
  );
}

async function collect(chunks: AsyncIterable<Buffer>): Promise<Buffer[]> {
  const all: Buffer[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return all;
}

async function* each(chunks: readonly Buffer[]): AsyncGenerator<Buffer> {
  yield* chunks;
}

/** A database that runs a hook before each batch. If the hook fails, so does the batch. */
function beforeBatches(db: LevelDatabase, act: () => Promise<unknown>): LevelDatabase {
  return new Proxy(db, {
    get: (target, property) => {
      const value: unknown = Reflect.get(target, property);
      if (typeof value !== 'function') return value;
      if (property !== 'batch') return value.bind(target);
      return async (...args: unknown[]) => {
        await act();
        return await value.apply(target, args);
      };
    },
  });
}

/** The database as a crash would leave it after some batch: batches beyond `keep` fail. */
function failingAfter(db: LevelDatabase, keep: number): LevelDatabase {
  let left = keep;
  return beforeBatches(db, async () => {
    if (left-- <= 0) throw new Error('the disk is gone');
  });
}

describe('MetaStateMachine', () => {
  const directories: string[] = [];
  afterEach(async () => {
    for (const directory of directories.splice(0)) await rm(directory, { recursive: true, force: true });
  });

  it('recovers the state after a restart, and applies nothing twice', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'meta-state-'));
    directories.push(directory);
    const log = entries([
      { kind: 'grant-lease', id: '7', ttlMs: 1000 },
      put('a', '1', '7'),
      put('b', '2'),
      put('a', '3', '7'),
      { kind: 'compact', revision: 3 },
      put('ü/✓', 'text'),
    ]);
    const first = await MetaStateMachine.open(await openLevelDatabase(directory), clock);
    await first.apply({ entries: log, membership });
    expect(await first.flush()).toEqual({ index: 6, term: 3 });
    const before = visible(first.state);
    await expect(openLevelDatabase(directory)).rejects.toMatchObject({ code: 'DIRECTORY_MISMATCH' });
    await first.close();

    const second = await MetaStateMachine.open(await openLevelDatabase(directory), clock);
    expect(second.applied).toEqual({ index: 6, term: 3, membership });
    expect(visible(second.state)).toEqual(before);
    expect(await second.apply({ entries: log, membership })).toEqual([]);
    expect(visible(second.state)).toEqual(before);
    await second.close();
  });

  it('frees the LevelDB values of a snapshot once they are encoded, and the snapshot is complete', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'meta-state-'));
    directories.push(directory);
    const db = await openLevelDatabase(directory);
    const { freeValues } = db;
    const freed: Buffer[] = [];
    db.freeValues = (values) => {
      freed.push(...values);
      freeValues?.(values);
    };
    const source = await MetaStateMachine.open(db, clock);
    const puts = Array.from({ length: 1200 }, (_, i) => put(`key${i}`, `value${i}`)); // more than one read
    await source.apply({ entries: entries(puts), membership });
    const snapshot = await source.snapshot();
    const target = await MetaStateMachine.open(await openMemoryDatabase(), clock);
    await target.restore(snapshot.metadata, snapshot.chunks());
    expect(visible(target.state)).toEqual(visible(source.state));
    expect(freed.length).toBe(source.state.digest.records);
    expect(freed.filter(({ buffer }) => buffer.byteLength > 0).length).toBe(0);
    await snapshot.release();
    await Promise.all([source.close(), target.close()]);
  });

  it('is at a consistent earlier state after a crash, and converges by replaying the log', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(commandBody, { minLength: 1, maxLength: 40 }),
        fc.nat(12),
        fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 1 }),
        async (bodies, keep, sizes) => {
          const log = entries(bodies);
          const intact = await MetaStateMachine.open(await openMemoryDatabase(), clock);
          const results = await intact.apply({ entries: log, membership });
          const end = visible(intact.state);
          expect(results.length).toBe(bodies.length);

          const db = await openMemoryDatabase();
          const crashing = await MetaStateMachine.open(failingAfter(db, keep + 1), clock);
          await applyInSlices(crashing, log, sizes).catch(() => {});

          const restarted = await MetaStateMachine.open(db, clock);
          const from = restarted.applied.index;
          const again = await restarted.apply({ entries: log.slice(from), membership });
          expect(again).toEqual(results.slice(from));
          expect(visible(restarted.state)).toEqual(end);
          await intact.close();
          await restarted.close();
        },
      ),
      { numRuns: 60 },
    );
  });

  it('transfers a state to another node in chunks, atomically', async () => {
    const source = await MetaStateMachine.open(await openMemoryDatabase(), clock);
    const big = Array.from({ length: 40 }, (_, i) => put(`big/${i}`, String(i).repeat(20_000)));
    await source.apply({
      entries: entries([{ kind: 'grant-lease', id: '9', ttlMs: 5000 }, put('x', 'y', '9'), ...big]),
      membership,
    });
    const snapshot = await source.snapshot();
    const before = visible(source.state);
    await source.apply({ entries: entries([put('late', 'not in it')], 43), membership });
    const chunks = await collect(snapshot.chunks());
    await snapshot.release();
    expect(snapshot.metadata).toEqual({ index: 42, term: 3, membership });
    expect(chunks.length).toBeGreaterThan(4);
    expect(Math.max(...chunks.map((chunk) => chunk.length))).toBeLessThanOrEqual(256 * 1024);

    const db = await openMemoryDatabase();
    const target = await MetaStateMachine.open(db, clock);
    await target.apply({ entries: entries([put('old', 'goes away')]), membership });
    const old = visible(target.state);
    const damaged = chunks.map((chunk) => Buffer.from(chunk));
    damaged[2]?.writeUInt8((damaged[2][70_000] ?? 0) ^ 4, 70_000);
    const { metadata } = snapshot;
    for (const bad of [damaged, chunks.slice(0, -1), [...chunks, Buffer.from('more')], []]) {
      await expect(target.restore(metadata, each(bad))).rejects.toMatchObject({ code: 'DAMAGED' });
      expect(visible(target.state)).toEqual(old);
    }
    await target.restore(metadata, each(chunks));
    expect(visible(target.state)).toEqual(before);
    await target.apply({ entries: entries([put('after', '1')], 43), membership });
    const end = visible(target.state);
    await target.flush();
    const restarted = await MetaStateMachine.open(db, clock);
    expect(visible(restarted.state)).toEqual(end);
    await source.close();
  });

  it('takes a point-in-time snapshot under continuous writes', async () => {
    const log = entries(Array.from({ length: 30 }, (_, i) => put('a', String(i))));
    const next = async () => log.length > 0 && (await machine?.apply({ entries: log.splice(0, 1), membership }));
    let machine: MetaStateMachine | undefined;
    machine = await MetaStateMachine.open(beforeBatches(await openMemoryDatabase(), next), clock);
    await next();
    const snapshot = await machine.snapshot();
    expect(snapshot.metadata.index).toBe(1);
    await snapshot.release();
    await machine.close();
  });

  it('retains flushed and installed state after a power loss', async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const prng = createPrng(seed);
      const world = new SimWorld();
      const host = { id: 1, rate: 1, wallOffsetMs: 0, life: 1, pausedUntilMs: 0 };
      const level = new SimLevel(world, host, prng);
      const done = async <T>(work: Promise<T>) => {
        let settled = false;
        const end = () => {
          settled = true;
        };
        work.then(end, end);
        await until(() => settled, { step: () => world.runUntil(world.nowMs + 10) });
        return await work;
      };
      const source = await MetaStateMachine.open(await openMemoryDatabase(), clock);
      const puts = Array.from({ length: 60 }, (_, i) => put(`key ${i % 20}`, String(i)));
      const log = entries(puts);
      await source.apply({ entries: log.slice(0, 25), membership });
      const snapshot = await source.snapshot();

      const machine = await done(MetaStateMachine.open(level.open(), world.clock(host)));
      await done(machine.apply({ entries: log.slice(0, 5), membership }));
      let kept = 0;
      if (prng.chance(0.5)) {
        await done(machine.restore(snapshot.metadata, snapshot.chunks()));
        kept = 25;
      }
      for (let at = machine.applied.index; at < prng.between(25, 60); at++) {
        await done(machine.apply({ entries: log.slice(at, at + 1), membership }));
        await world.runUntil(world.nowMs + prng.between(0, 2000));
        if (prng.chance(0.2)) kept = (await done(machine.flush())).index;
      }
      host.life++;
      level.crash();
      const { applied } = await done(MetaStateMachine.open(level.open(), world.clock(host)));
      expect([seed, applied.index >= kept]).toEqual([seed, true]);
    }
  });

  it('rejects a database that lost or changed a record', async () => {
    for (const damage of ['lose', 'flip', 'add', 'header'] as const) {
      const db = await openMemoryDatabase();
      const machine = await MetaStateMachine.open(db, clock);
      await machine.apply({ entries: entries([put('a', '1'), put('b', '2'), put('c', '3')]), membership });
      await machine.flush();
      const key = '00000001/v/00000000003/0000';
      const record = await db.get(key);
      if (!record) throw new Error('no record where the format says it is');
      const copy = Buffer.from(record);
      copy.writeUInt8(copy.readUInt8(copy.length - 6) ^ 1, copy.length - 6);
      const other: Record<typeof damage, [string, Buffer | undefined]> = {
        lose: [key, undefined],
        flip: [key, copy],
        add: ['00000001/v/00000000009/0000', record],
        header: ['00000001/h', copy],
      };
      const [at, value] = other[damage];
      await db.batch([value ? { type: 'put', key: at, value } : { type: 'del', key: at }]);
      await expect(MetaStateMachine.open(db, clock)).rejects.toMatchObject({ code: 'DAMAGED' });
    }
  });

  it('reports an unreadable database as damaged, not empty', async () => {
    for (const method of ['get', 'iterator'] as const) {
      const db = await openMemoryDatabase();
      const machine = await MetaStateMachine.open(db, clock);
      await machine.apply({ entries: entries([put('a', '1')]), membership });
      await machine.flush();
      const corruption = () => Promise.reject(new Error('Corruption: block checksum mismatch'));
      const broken = { get: corruption, iterator: () => ({ nextv: corruption, close: async () => {} }) };
      const damaged = new Proxy(db, {
        get: (target, property) => {
          const value: unknown = property === method ? broken[method] : Reflect.get(target, property);
          return typeof value === 'function' ? value.bind(target) : value;
        },
      });
      await expect(MetaStateMachine.open(damaged, clock)).rejects.toMatchObject({
        code: 'DAMAGED',
        message: expect.stringContaining('Corruption: block checksum mismatch'),
      });
    }
  });

  const alone = { ...membership, voters: [1], learners: [] };

  it('writes at once that the node has peers', async () => {
    const db = await openMemoryDatabase();
    const machine = await MetaStateMachine.open(db, clock);
    await machine.apply({ entries: entries([put('a', '1')]), membership });
    await clock.advanceAndSettle(1);
    expect(await db.iterator({ lt: 'current' }).nextv(1)).toHaveLength(1);
  });

  it('writes a batch after a minute, without short-lived records', async () => {
    const membership = alone;
    const db = await openMemoryDatabase();
    const machine = await MetaStateMachine.open(db, clock);
    const keys = async () => (await db.iterator({ lt: 'current' }).nextv(100)).map(([key]) => key);
    await machine.apply({ entries: entries([put('a', '1'), put('b', '2')]), membership });
    await machine.apply({ entries: entries([{ kind: 'compact', revision: 3 }, put('a', '3')], 3), membership });
    await clock.advanceAndSettle(59_999);
    expect(await keys()).toEqual([]);
    await clock.advanceAndSettle(1);
    expect((await keys()).filter((key) => key.includes('/v/')).length).toBe(3);
    await machine.apply({
      entries: entries(
        ['4', '5', '6'].map((value) => put('a', value)),
        5,
      ),
      membership,
    });
    await machine.apply({ entries: entries([{ kind: 'compact', revision: 7 }], 8), membership });
    await machine.flush();
    // Only the newest version of each key: versions that were compacted before the flush are never written.
    expect((await keys()).filter((key) => key.includes('/v/')).length).toBe(2);
    expect(visible((await MetaStateMachine.open(db, clock)).state)).toEqual(visible(machine.state));
  });

  it('deletes a lease whose id was regranted and revoked within one batch', async () => {
    const db = await openMemoryDatabase();
    const machine = await MetaStateMachine.open(db, clock);
    const grant: CommandBody = { kind: 'grant-lease', id: '7', ttlMs: 1000 };
    const revoke: CommandBody = { kind: 'revoke-lease', id: '7' };
    await machine.apply({ entries: entries([grant]), membership });
    await machine.flush();
    await machine.apply({ entries: entries([revoke, grant, revoke], 2), membership });
    await machine.flush();
    expect(visible((await MetaStateMachine.open(db, clock)).state)).toEqual(visible(machine.state));
  });

  it('fails permanently on a database error, and reports the cause', async () => {
    const machine = await MetaStateMachine.open(failingAfter(await openMemoryDatabase(), 1), clock);
    await machine.apply({ entries: entries([put('a', '1')]), membership });
    await expect(machine.flush()).rejects.toMatchObject({ code: 'FAILED', cause: { message: 'the disk is gone' } });
    await expect(machine.apply({ entries: entries([put('b', '1')], 2), membership })).rejects.toMatchObject({
      code: 'FAILED',
    });
  });
});

async function applyInSlices(
  machine: MetaStateMachine,
  log: Entry[],
  sizes: readonly number[],
): Promise<CommandResult[]> {
  const results: CommandResult[] = [];
  for (let at = 0, i = 0; at < log.length; i++) {
    const size = sizes[i % sizes.length] ?? 1;
    results.push(...(await machine.apply({ entries: log.slice(at, at + size), membership })));
    at += size;
    if (i % 2) await machine.flush();
  }
  return results;
}
