import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import type { Membership } from '../core/types.js';
import type { Leadership, Replication } from '../driver/raft-group-interface.js';
import { MetaError } from '../errors.js';
import type { CommandBody, CommandResult } from '../state/command.js';
import { encodeCommand } from '../state/command-codec.js';
import { keyFromText } from '../state/key-range.js';
import { MetaStateMachine } from '../storage/persistent-state-machine.js';
import { openMemoryDatabase } from '../testing/level-memory-database.js';
import { type LeaderCalls, ReplicatedStateAccess } from './replicated-state-access.js';

const membership: Membership = {
  voters: [1, 2, 3],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};
const put: CommandBody = {
  kind: 'transact',
  when: [],
  then: [{ op: 'put', key: keyFromText('a'), value: Buffer.from('1'), lease: undefined, returns: 'nothing' }],
  otherwise: [],
};
const never = () => new Promise<never>(() => {});

describe('a follower', () => {
  const clock = new ManualClock();
  let machine: MetaStateMachine;
  let access: ReplicatedStateAccess;
  /** As reported by Raft. */
  let leader: number;
  let isFull: boolean;
  let tellLeadership: (leadership: Leadership) => void;
  let leaderCalls: LeaderCalls;

  beforeEach(async () => {
    leader = 2;
    isFull = false;
    leaderCalls = { propose: never, keepLeaseAlive: never, leaseRemaining: never };
    machine = await MetaStateMachine.open(await openMemoryDatabase(), clock);
    const replication = {
      status: () => ({ nodeId: 1, leader }),
      bypass: { refusal: undefined },
      get isFull() {
        return isFull;
      },
      onLeadership: (listener: typeof tellLeadership) => {
        tellLeadership = listener;
        return () => {};
      },
      readBarrier: async () => {
        throw new MetaError('UNAVAILABLE', 'The state is behind.', { next: 'elsewhere' });
      },
    };
    access = new ReplicatedStateAccess({
      replication: replication as unknown as Replication<CommandResult>,
      machine,
      leader: {
        propose: (...asked) => leaderCalls.propose(...asked),
        keepLeaseAlive: (...asked) => leaderCalls.keepLeaseAlive(...asked),
        leaseRemaining: (...asked) => leaderCalls.leaseRemaining(...asked),
      },
      clock,
      prng: createPrng(1),
      logger: nullLogger,
      requestTimeoutMs: 10_000,
      heartbeatMs: 100,
    });
  });

  afterEach(async () => {
    access.close();
    await machine.close();
  });

  it('retries on the next leader if the former one fails silently', async () => {
    const asked: number[] = [];
    leaderCalls.keepLeaseAlive = (node) => {
      asked.push(node);
      return node === 3 ? Promise.resolve({ ttlMs: 3_000 }) : never();
    };
    const kept = access.keepLeaseAlive('7');
    await clock.advanceAndSettle(900);
    leader = 3;
    tellLeadership({ role: 'follower', term: 2, leader });
    await clock.advanceAndSettle(500);
    expect(await kept).toEqual({ ttlMs: 3_000 });
    expect(asked).toEqual([2, 3]);
  });

  it('neither grants nor renews leases while its disk is full and its state lags', async () => {
    leaderCalls.keepLeaseAlive = async () => ({ ttlMs: 3_000 });
    isFull = true;
    await expect(access.keepLeaseAlive('7')).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'elsewhere' });
    const granted = access.propose({ body: { kind: 'grant-lease', id: '8', ttlMs: 3_000 } });
    granted.catch(() => {}); // awaited below
    await clock.advanceAndSettle(10_000);
    await expect(granted).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'elsewhere' });
    isFull = false;
    expect(await access.keepLeaseAlive('7')).toEqual({ ttlMs: 3_000 });
  });

  it('reports an unknown outcome if it closes before it has applied a committed write', async () => {
    leaderCalls.propose = async () => ({ kind: 'transacted', branch: 'then', revision: 7, answers: [] });
    const written = access.propose({ body: put });
    await clock.advanceAndSettle(10);
    access.close();
    await expect(written).rejects.toMatchObject({ code: 'CLOSED', next: 'unknown' });
  });

  it('acknowledges a write that it received in a snapshot', async () => {
    const entry = {
      index: 1,
      term: 1,
      kind: 'command' as const,
      payload: encodeCommand({ timeMs: 1, identity: undefined, body: put }),
    };
    const other = await MetaStateMachine.open(await openMemoryDatabase(), clock);
    const [result] = await other.apply({ entries: [entry], membership });
    const snapshot = await other.snapshot();
    leaderCalls.propose = async () => result as CommandResult;
    const written = access.propose({ body: put });
    await clock.advanceAndSettle(10);
    await machine.restore(snapshot.metadata, snapshot.chunks());
    expect(await written).toEqual(result);
    await other.close();
  });
});

it('a leader whose clock is ahead does not evict deduplication records', async () => {
  const machine = await MetaStateMachine.open(await openMemoryDatabase(), new ManualClock());
  let index = 0;
  const propose = async (payload: Buffer) => {
    const entry = { index: ++index, term: 1, kind: 'command' as const, payload: Buffer.from(payload) };
    const [result] = await machine.apply({ entries: [entry], membership });
    return result as CommandResult;
  };
  /** The state machines of successive leaders. */
  const leaderAt = (wallTimeMs: number) => {
    const replication = {
      status: () => ({ nodeId: 1, leader: 1 }),
      space: 'enough',
      onLeadership: () => () => {},
      propose,
    };
    return new ReplicatedStateAccess({
      replication: replication as unknown as Replication<CommandResult>,
      machine,
      clock: new ManualClock({ wallTimeMs }),
      prng: createPrng(1),
      logger: nullLogger,
      leader: { propose: never, keepLeaseAlive: never, leaseRemaining: never },
      requestTimeoutMs: 10_000,
      heartbeatMs: 100,
    });
  };
  const introduction: CommandBody = { kind: 'transact', when: [], then: [], otherwise: [] };
  const of = (client: string, attempt: number) => ({ client, sequence: 1 + attempt, settledBelow: 1, attempt });
  const [first, next] = [leaderAt(Date.UTC(2026, 0, 1)), leaderAt(Date.UTC(2026, 0, 2))];
  for (const client of ['a', 'b']) await first.propose({ body: introduction, identity: of(client, 0) });
  await next.propose({ body: put, identity: of('b', 1) });
  expect(await next.propose({ body: put, identity: of('a', 2) })).toMatchObject({ kind: 'transacted' });
  for (const access of [first, next]) access.close();
  await machine.close();
});
