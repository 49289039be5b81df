// The transitions of one session, with its real record writer, timers and wills. The stores are simulated.

import { runInThisContext } from 'node:vm';
import { beforeEach, describe, expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger as logger } from '@robustmq/stdx/logger';
import { DeferredCalls } from '../../limits/deferred-calls.js';
import { MqttError } from '../../protocol/errors.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { WillPublisher } from '../../publishing/will/will-publisher.js';
import { type LinkToClient, Session } from '../../sessions/state/session.js';
import { type SessionRecord, STANDALONE_EPOCH } from '../../sessions/state/session-record.js';
import { SessionRecordWriter } from '../../sessions/state/session-record-writer.js';
import { NO_REVISION } from '../../sessions/state/session-store.js';
import { StaleRecordCleanup } from '../../sessions/state/stale-record-cleanup.js';
import type { DetachReason } from '../contract/engine-contract.js';
import { ClientIdTakeover } from './client-id-takeover.js';
import { PendingWrites } from './migration/pending-writes.js';
import { isOver, SessionLifecycle, type TransferOutcome } from './session-lifecycle.js';
import { SessionRegistry } from './session-registry.js';

const [THIS_BROKER, PEER] = [7, 8];
const LOST = { kind: 'lost', cause: 'test' } as const;
const DISCONNECT = { kind: 'disconnect', keepsWill: false, sessionExpirySeconds: undefined } as const;
const RESUME = { cleanStart: false, username: undefined, address: 'here' };
const UNAVAILABLE = new MetaError('UNAVAILABLE', 'down', { next: 'unknown' });
const FENCED = new MqttError('SESSION_FENCED', 'a peer owns it');

let clock: ManualClock;
let registry: SessionRegistry;
let lifecycle: SessionLifecycle;
let wills: WillPublisher;
let cluster: { epoch: number; tickets: { highest: number }; mayBeEvicted: boolean };
let stored: { record: SessionRecord; revision: number } | undefined;
/** While set, each of these steps fails with its error. */
let failures: { meta?: Error; will?: Error; rewind?: Error; cleanup?: Error };
/** While set, appends of wills and the cleanup of an ended session wait for it. */
let slowStorage: Promise<void> | undefined;
/** The calls to other components, and the published wills. */
let calls: string[];
/** The level and the client id of each warning and error that the lifecycle has logged. */
let logged: string[];

const logAt = (level: string) => (fields: unknown) => void logged.push(`${level} ${Object(fields).clientId}`);
const call = (name: string) => () => void calls.push(name);
const count = (name: string) => calls.filter((one) => one === name).length;
const pass = (seconds: number) => clock.advanceAndSettle(seconds * 1000);

const store = {
  read: async () => stored,
  write: async (_: string, { record }: { record: SessionRecord }, revision: number) => {
    if (failures.meta) throw failures.meta;
    if (revision !== (stored?.revision ?? NO_REVISION)) throw FENCED;
    stored = { record, revision: revision + 1 };
    calls.push('write');
    return stored.revision;
  },
  remove: async () => {
    if (failures.meta) throw failures.meta;
    stored = undefined;
  },
};

beforeEach(() => {
  clock = new ManualClock();
  registry = new SessionRegistry(new DeferredCalls(clock));
  cluster = { epoch: THIS_BROKER, tickets: { highest: 0 }, mayBeEvicted: false };
  [stored, failures, calls, logged, slowStorage] = [undefined, {}, [], [], undefined];
  const step = (name: string, failure: keyof typeof failures) => async () => {
    await slowStorage;
    if (failures[failure]) throw failures[failure];
    calls.push(name);
  };
  wills = new WillPublisher({
    clock,
    logger,
    publishPath: { publishWill: step('will', 'will'), forwarding: { lateOutcomeOf: () => undefined } },
    permissions: { mayPublish: () => 'allow' },
    shards: { streams: {} },
  } as never);
  lifecycle = new SessionLifecycle({
    uptime: { since: (ms: number) => clock.wallTime() - ms, graceLeftMs: 0 },
    sessionExpirySecondsMax: 604_800,
    clock,
    logger: { ...logger, warn: logAt('warn'), error: logAt('error') },
    cluster,
    registry,
    routing: {
      onLeaving: () => {},
      onDetached: async () => call('detached')(),
      onEnded: step('deleted', 'cleanup'),
      onUnlinked: () => {},
      onReleased: (_: Session, { haveFilters }: { haveFilters: boolean }) =>
        calls.push(`released, ${haveFilters ? 'filtersReceived' : 'filtersUnconfirmed'}`),
    },
    wills,
    takeover: new ClientIdTakeover({ clock, logger, events: { add: () => {} } }),
    whileDeleting: (_session, _cause, remove) => remove(),
    onDeleting: () => {},
    onReleasing: () => {},
    rewinder: { complete: step('rewind', 'rewind') },
    cursors: { resume: call('cursors resumed') },
    sessionLog: {
      appendState: async (state) => {
        calls.push(`state of ${state.clientId} with ${state.kept.length} packets`);
        throw FENCED;
      },
    },
    recordCleanup: new StaleRecordCleanup(clock, logger),
    pendingWrites: new PendingWrites(clock, logger),
  });
});

function shutDown(): Promise<void> {
  wills.close();
  return lifecycle.close();
}

function newSession(lifetime: Session['lifetime'] = 'durable', clientId = 'c'): Session {
  const deps = { clock, store: store as never, onFenced: lifecycle.fenced.bind(lifecycle) };
  const revision = stored?.revision ?? NO_REVISION;
  return new Session({
    clientId,
    lifetime,
    isStored: stored !== undefined,
    writer: (session) => new SessionRecordWriter(deps, session, { revision, hasInlineSubscriptions: false }),
    delivery: () => ({ detach: call('delivery detached'), end: call('delivery ended') }) as never,
  });
}

const willAfter = (willDelayInterval: number) => ({
  topicName: 'w',
  payload: Buffer.alloc(0),
  qos: 1 as const,
  retain: false,
  properties: { willDelayInterval },
});
const storedWill = (delaySeconds: number) => ({ will: willAfter(delaySeconds), username: undefined, epoch: 1 });
const slowFor = (ms: number) => new Promise<void>((resolve) => clock.setTimer(ms, resolve));

interface Client {
  readonly expirySeconds?: number;
  readonly willDelay?: number;
  readonly username?: string;
  readonly version?: 4 | 5;
  readonly hasConnack?: boolean;
}

async function connect(session: Session, client: Client = {}): Promise<LinkToClient> {
  const { expirySeconds = 100, willDelay, username, version = 5, hasConnack = true } = client;
  const disconnect = (reason: number) => calls.push(`closed with ${reason}`);
  const port = { username, version, peer: { address: 'a', port: 1 }, disconnect };
  const will = willDelay === undefined ? undefined : willAfter(willDelay);
  await lifecycle.connect(
    session,
    { port, connect: { will }, sessionExpirySeconds: expirySeconds } as never,
    undefined,
  );
  const link = { session, port, isStarted: hasConnack, retire: call('retired') } as never;
  lifecycle.admit(link, { number: 1, sinceMs: 0 });
  return link;
}

async function offline(client: Client = {}, reason: DetachReason = LOST): Promise<Session> {
  const session = newSession(client.expirySeconds === 0 ? 'transient' : 'durable');
  await lifecycle.detach(await connect(session, client), reason);
  return session;
}

/** Loads a session whose record was written by another broker instance. */
function loaded(how: 'restored' | 'receive', fields: Partial<SessionRecord> = {}): Session {
  const record = { ...newSession().record(), born: 1, epoch: 1, expirySeconds: 100, ...fields };
  stored = { record, revision: 1 };
  const session = newSession();
  lifecycle[how](session, record);
  return session;
}

async function expectExpiryIn(seconds: number, session: Session): Promise<void> {
  await pass(seconds - 1);
  expect(session.phase).toBe('offline');
  await pass(1);
  expect([session.phase, stored, registry.size, lifecycle.expired]).toEqual(['ended', undefined, 0, 1]);
}

it('refuses a transition from the wrong phase', async () => {
  const session = newSession();
  await connect(session);
  await expect(connect(session)).rejects.toThrow('source phases');
  expect(() => lifecycle.release(session)).toThrow('source phases');
  expect(session.phase).toBe('connected');
});

describe('A CONNECT', () => {
  it('stores the owner and the will before the client is admitted', async () => {
    const { session } = await connect(newSession(), { willDelay: 0, username: 'ann' });
    const { epoch } = session;
    expect(stored?.record).toMatchObject({ username: 'ann', born: epoch, epoch, will: { epoch } });
    expect(stored?.record.holder).toEqual({ broker: THIS_BROKER, since: epoch });
    expect([epoch, lifecycle.online, lifecycle.onlineMost]).toEqual([clock.wallTime(), 1, 1]);
    expect(calls).toEqual(['write']);
  });

  it('stores nothing for a clean session without a will', async () => {
    await offline({ expirySeconds: 0 });
    expect([count('write'), count('deleted'), lifecycle.online]).toEqual([0, 1, 0]);
  });

  it('gives a new session a higher epoch than the previous session of the client had', async () => {
    const first = await offline();
    for (let i = 0; i < 3; i++) await lifecycle.detach(await connect(first), LOST);
    await lifecycle.discard(first);
    expect((await connect(newSession())).session.born).toBe(first.epoch + 1);
  });

  it('stops the expiry and the delayed will', async () => {
    const session = await offline({ willDelay: 50 });
    await connect(session);
    await pass(200);
    expect([session.phase, count('will'), stored?.record.will]).toEqual(['connected', 0, undefined]);
  });

  it.each<[string, Client, number]>([
    ['nothing', {}, 0],
    ['its will', { willDelay: 0 }, 1],
    ['its user', { username: 'ann' }, 1],
    ['its expiry interval', { expirySeconds: 50 }, 1],
  ])('that follows at once and changes %s is written only if needed', async (_, client, writes) => {
    const session = await offline();
    expect(lifecycle.isStoredAsConnected('c')).toBe(true);
    await connect(session, client);
    await pass(5);
    expect(count('write')).toBe(1 + writes);
  });

  it('stores the will of a clean session', async () => {
    await connect(newSession('transient'), { expirySeconds: 0, willDelay: 0 });
    expect(stored?.record.will).toBeDefined();
  });

  it('stores a will that is overdue when its client reconnects', async () => {
    const session = loaded('restored', { will: storedWill(0) });
    failures.will = new Error('disk full');
    await lifecycle.startTimers();
    await lifecycle.detach(await connect(session), LOST);
    expect(stored?.record.lateWills).toHaveLength(1);
  });

  it('wins against an expiry that falls due while it waits', async () => {
    const session = await offline();
    const connected = registry.withLock('c', () => slowFor(101_000).then(() => connect(session)));
    await pass(102);
    await connected;
    expect([session.phase, lifecycle.expired]).toEqual(['connected', 0]);
  });

  it('waits for a DISCONNECT that the old connection has buffered', async () => {
    const link = await connect(newSession(), { willDelay: 0 });
    Object.assign(link.port, { isBehind: true });
    link.publishNow = () => void lifecycle.detach(link, DISCONNECT);
    await registry.withLock('c', () => lifecycle.takeOver(link.session, RESUME));
    expect([link.session.phase, count('will')]).toEqual(['offline', 0]);
  });

  it('that claims a received session but cannot rewind it leaves it with timers', async () => {
    const session = loaded('receive', { rewind: { atMs: 0, pending: new Map([[0, 0]]) } });
    failures.rewind = UNAVAILABLE;
    await expect(connect(session)).rejects.toBe(UNAVAILABLE);
    await expectExpiryIn(100, session);
  });

  it('with a clean start waits until the old session is cleaned up, and survives a failure of that', async () => {
    const session = await offline();
    slowStorage = slowFor(2000);
    failures.cleanup = UNAVAILABLE;
    const discarded = lifecycle.discard(session).then(call('discarded'));
    await pass(1);
    expect(count('discarded')).toBe(0);
    await pass(1);
    await discarded;
    expect(logged).toEqual(['error c']);
  });

  it('applies a pending rewind', async () => {
    const session = await offline();
    session.rewind = { atMs: 0, pending: new Map([[0, 0]]) };
    await connect(session);
    expect(calls.slice(-2)).toEqual(['write', 'rewind']);
  });

  it('that fails leaves no new session', async () => {
    failures.meta = UNAVAILABLE;
    const session = newSession();
    await expect(connect(session)).rejects.toBe(UNAVAILABLE);
    expect([session.phase, registry.size]).toEqual(['ended', 0]);
    stored = { record: session.record(), revision: 1 }; // the write was applied after all
    failures = {};
    await pass(5);
    expect(stored).toBeUndefined();
  });

  it('that fails restores the will and the expiry of a resumed session', async () => {
    const session = await offline({ willDelay: 50 });
    await pass(40);
    failures.meta = UNAVAILABLE;
    await expect(connect(session, { expirySeconds: 999 })).rejects.toBe(UNAVAILABLE);
    expect(lifecycle.isStoredAsConnected('c')).toBe(false); // or the next CONNECT would skip its write
    failures = {};
    await pass(10);
    expect(count('will')).toBe(1);
    await expectExpiryIn(50, session);
  });

  it('is refused without a write if this broker was evicted', async () => {
    const session = await offline();
    cluster.mayBeEvicted = true;
    await expect(connect(session)).rejects.toBe(FENCED);
    expect([session.phase, lifecycle.isStoredAsConnected('c')]).toEqual(['offline', true]);
    expect(calls.at(-1)).toBe('state of c with 0 packets');
  });

  it('takes over the old connection, and discards the session only for a clean start', async () => {
    const link = await connect(newSession(), { willDelay: 50 });
    const { session } = link;
    expect(await lifecycle.takeOver(session, RESUME)).toBe(session);
    expect(calls).toEqual([
      'write',
      'retired',
      'delivery detached',
      'detached',
      `closed with ${ReasonCode.sessionTakenOver}`,
    ]);
    await lifecycle.detach(link, DISCONNECT); // the old connection no longer affects the session
    expect(await lifecycle.takeOver(session, { ...RESUME, cleanStart: true })).toBeUndefined();
    expect([session.phase, stored, count('will'), count('deleted')]).toEqual(['ended', undefined, 1, 1]);
  });

  it('does not resume a new session whose first connection it takes over before CONNACK', async () => {
    const { session } = await connect(newSession(), { hasConnack: false });
    expect([await lifecycle.takeOver(session, RESUME), count('deleted')]).toEqual([undefined, 1]);
  });

  it('does not resume a clean session that it takes over', async () => {
    const { session } = await connect(newSession('transient'), { expirySeconds: 0 });
    expect(isOver(session)).toBe(false);
    expect(await lifecycle.takeOver(session, RESUME)).toBeUndefined();
  });

  it.each(['stored', 'waiting'])(
    'replaces a clean session during a metadata outage, its will being %s',
    async (will) => {
      const link = await connect(newSession('transient'), { expirySeconds: 0, willDelay: 0 });
      failures = will === 'stored' ? { meta: UNAVAILABLE } : { meta: UNAVAILABLE, will: new Error('disk full') };
      await lifecycle.detach(link, LOST);
      expect(link.session.phase).toBe(will === 'stored' ? 'ended' : 'ending');
      await lifecycle.takeOver(link.session, RESUME);
      expect(link.session.phase).toBe('ended');
    },
  );

  it('that fails to discard a session still clears the will from its record once it is stored', async () => {
    const session = await offline({ willDelay: 50 });
    failures = { meta: UNAVAILABLE, will: new Error('disk full') };
    await expect(lifecycle.discard(session)).rejects.toBe(UNAVAILABLE);
    await pass(1);
    delete failures.meta;
    await pass(10);
    failures = {};
    await pass(5);
    expect([count('will'), stored?.record.will]).toEqual([1, undefined]);
  });

  it('keeps a session whose record it cannot delete, and releases one that a peer owns', async () => {
    const session = await offline();
    failures.meta = UNAVAILABLE;
    await expect(lifecycle.discard(session)).rejects.toBe(UNAVAILABLE);
    expect(session.phase).toBe('offline');
    failures.meta = FENCED;
    await registry.withLock('c', () => lifecycle.discard(session));
    expect([calls.at(-1), count('deleted')]).toEqual(['released, filtersUnconfirmed', 0]);
  });
});

describe('A disconnect', () => {
  it('is recorded a little later, and starts the expiry', async () => {
    const session = await offline();
    expect(stored?.record.offlineSinceMs).toBeUndefined();
    await pass(1);
    expect(stored?.record.offlineSinceMs).toBe(clock.wallTime() - 1000);
    await expectExpiryIn(99, session);
    expect(count('delivery ended')).toBe(1);
  });

  it('is recorded at once if it discards the will or changes the expiry interval', async () => {
    const session = await offline({ willDelay: 0 }, DISCONNECT);
    expect([stored?.record.will, count('will')]).toEqual([undefined, 0]);
    await lifecycle.detach(await connect(session, { willDelay: 0 }), { ...DISCONNECT, keepsWill: true });
    expect(count('will')).toBe(1);
    await lifecycle.detach(await connect(session), { ...DISCONNECT, sessionExpirySeconds: 5 });
    expect(stored?.record.expirySeconds).toBe(5);
  });

  it('logs an error if it cannot be recorded', async () => {
    const link = await connect(newSession(), { willDelay: 0 });
    failures.meta = UNAVAILABLE;
    await lifecycle.detach(link, DISCONNECT);
    expect(logged).toEqual(['error c']);
  });

  it('ends a clean session, whatever expiry interval it sets', async () => {
    const session = await offline({ expirySeconds: 0 }, { ...DISCONNECT, sessionExpirySeconds: 50 });
    expect([session.phase, isOver(session)]).toEqual(['ended', true]);
  });

  it('starts an expiry interval of several hours', async () => {
    await expectExpiryIn(10_000, await offline({ expirySeconds: 10_000 }));
  });

  it('is recorded early if an operator changes the session', async () => {
    await lifecycle.saveOffline(await offline());
    expect([stored?.record.offlineSinceMs, lifecycle.isStoredAsConnected('c')]).toEqual([clock.wallTime(), false]);
  });

  it('before the first CONNACK ends the session without its will', async () => {
    const session = await offline({ hasConnack: false, willDelay: 0 });
    expect([session.phase, stored, count('will')]).toEqual(['ended', undefined, 0]);
  });

  it.each([
    [4, 0],
    [5, 1],
  ] as const)(
    'before a later CONNACK keeps the session, and in protocol version %i publishes %i wills',
    async (version, wills) => {
      const session = await offline();
      await lifecycle.detach(await connect(session, { hasConnack: false, willDelay: 0, version }), LOST);
      expect([session.phase, count('will')]).toEqual(['offline', wills]);
    },
  );
});

describe('An expired session', () => {
  it.each([0, 100])('with an expiry interval of %i is kept until its will is stored', async (expirySeconds) => {
    failures.will = new Error('disk full');
    const session = await offline({ expirySeconds, willDelay: 100 });
    await pass(expirySeconds + 1);
    expect([session.phase, stored?.record.expirySeconds, count('detached')]).toEqual(['ending', 0, 1]);
    expect(stored?.record.offlineSinceMs).toBeDefined();
    expect(count('delivery ended')).toBe(expirySeconds === 0 ? 1 : 0); // a clean session frees its queue at once
    failures = {};
    await pass(5);
    expect([session.phase, count('will'), count('deleted')]).toEqual(['ended', 1, 1]);
  });

  it('is kept until the wills of its earlier connections are stored', async () => {
    failures.will = new Error('disk full');
    const session = loaded('restored', { expirySeconds: 1, lateWills: [storedWill(0)] });
    await lifecycle.startTimers();
    await pass(2);
    expect([session.phase, stored?.record.lateWills?.length]).toEqual(['ending', 1]);
    failures = {};
    await pass(5);
    expect([session.phase, count('will')]).toEqual(['ended', 1]);
  });

  it('is removed although its record can never be deleted', async () => {
    const session = await offline();
    await pass(99);
    failures.meta = new MetaError('UNAVAILABLE', 'unreadable', { next: 'never' });
    await pass(1);
    expect([session.phase, logged]).toEqual(['ended', ['warn c']]);
  });

  it('is kept until its record is deleted, and counted once', async () => {
    const session = await offline();
    await pass(99);
    failures.meta = UNAVAILABLE;
    await pass(11);
    expect([session.phase, count('deleted')]).toEqual(['ending', 0]);
    failures = {};
    await pass(5);
    expect([session.phase, stored, lifecycle.expired]).toEqual(['ended', undefined, 1]);
  });

  it('keeps its queued messages if a peer owns it', async () => {
    await offline();
    await pass(99);
    failures.meta = FENCED;
    await pass(1);
    expect([calls.at(-1), count('deleted')]).toEqual(['released, filtersUnconfirmed', 0]);
  });

  it('is not resumed', async () => {
    failures.will = new Error('disk full');
    const session = await offline({ willDelay: 0 }, { ...DISCONNECT, keepsWill: true, sessionExpirySeconds: 0 });
    expect([await lifecycle.takeOver(session, RESUME), session.phase]).toEqual([undefined, 'ended']);
  });

  it('can be made by an operator, unless the client has reconnected', async () => {
    const link = await connect(newSession());
    await lifecycle.expireNow(link.session);
    await lifecycle.detach(link, LOST);
    expect(link.session.phase).toBe('offline');
    await Promise.all([lifecycle.expireNow(link.session), lifecycle.expireNow(link.session)]);
    expect([link.session.phase, stored]).toEqual(['ended', undefined]);
  });
});

describe('A handover', () => {
  const mayMove = async () => true;
  const handOver = (session: Session, is: TransferOutcome['is']) =>
    registry.withLock('c', () =>
      lifecycle.handOver(
        session,
        PEER,
        async () => {
          if (is !== 'unsent') Object.assign(session.delivery, { cursorState: 'suspended' });
          return { is };
        },
        mayMove,
      ),
    );

  it.each([
    ['taken', 'filtersReceived'],
    ['fenced', 'filtersUnconfirmed'],
  ] as const)('that ends as %s leaves the record and the will to the peer', async (is, peers) => {
    const session = await offline({ willDelay: 50 });
    calls = [];
    await handOver(session, is);
    await pass(200);
    expect([calls, registry.size]).toEqual([['delivery ended', `released, ${peers}`], 0]);
  });

  it.each(['unsent', 'returned', 'unknown'] as const)('that ends as %s restarts the timers', async (is) => {
    const session = await offline();
    const { epoch } = session;
    await handOver(session, is);
    expect(stored?.record).toMatchObject({
      epoch: is === 'unsent' ? epoch : epoch + 3,
      offlineSinceMs: clock.wallTime(),
    });
    expect(count('cursors resumed')).toBe(is === 'unsent' ? 0 : 1);
    await expectExpiryIn(100, session);
  });

  it('takes back a record that the peer wrote before it returned the session', async () => {
    const session = await offline();
    stored = { record: { ...session.record(), holder: { broker: PEER, since: session.epoch } }, revision: 9 };
    await handOver(session, 'returned');
    expect(stored).toMatchObject({ record: { holder: { broker: THIS_BROKER } }, revision: 11 });
  });

  it.each<TransferOutcome>([{ is: 'unknown' }, { is: 'returned', epoch: 1 }])(
    'that ends as $is does not overwrite a claim that the peer has not given up',
    async (outcome) => {
      const session = await offline();
      stored = { record: { ...session.record(), holder: { broker: PEER, since: session.epoch } }, revision: 9 };
      await registry.withLock('c', () => lifecycle.handOver(session, PEER, async () => outcome, mayMove));
      expect([session.phase, stored?.revision]).toEqual(['ended', 9]);
    },
  );

  it('releases a session that it cannot take back', async () => {
    const session = await offline();
    failures.meta = FENCED;
    await handOver(session, 'unknown');
    expect(session.phase).toBe('ended');
  });

  it('runs no timer while the owner is unknown', async () => {
    const session = await offline({ expirySeconds: 10, willDelay: 5 });
    failures.meta = UNAVAILABLE;
    await handOver(session, 'unknown');
    await expect(registry.withLock('c', () => connect(session))).rejects.toBe(UNAVAILABLE);
    await handOver(session, 'unsent');
    await pass(6);
    expect([session.phase, count('will'), logged[0]]).toEqual(['unconfirmed', 0, 'warn c']);
    failures = {};
    await pass(1);
    expect([count('will'), stored?.record.will, count('cursors resumed')]).toEqual([1, undefined, 1]);
    await expectExpiryIn(3, session);
  });
});

describe('A rejected record write', () => {
  it('releases an offline session once, and never a connected or a newer session', async () => {
    const link = await connect(newSession());
    const { session } = link;
    const steps: Promise<unknown>[] = []; // the lock hides the failure of a step that nobody awaits
    const withLock = registry.withLock.bind(registry);
    registry.withLock = (clientId, step) => {
      const done = withLock(clientId, step);
      steps.push(done);
      return done;
    };
    lifecycle.fenced(session);
    await lifecycle.detach(link, LOST);
    lifecycle.fenced(newSession());
    await pass(0);
    expect(session.phase).toBe('offline');
    await registry.withLock('c', async () => {
      await pass(0);
      lifecycle.fenced(session);
      lifecycle.fenced(session);
    });
    await Promise.all(steps);
    expect(count('released, filtersUnconfirmed')).toBe(1);
  });
});

describe('A received session', () => {
  it('gets a higher epoch, and publishes the wills that its previous owner could not', async () => {
    const epoch = clock.wallTime() + 50;
    const session = loaded('receive', { epoch, lateWills: [storedWill(0)] });
    await pass(1);
    expect(stored?.record).toMatchObject({ holder: { broker: THIS_BROKER, since: epoch + 1 }, lateWills: undefined });
    expect([session.phase, count('will')]).toEqual(['unconfirmed', 1]);
  });

  it('is adopted despite a metadata outage, and expires relative to the failure of its broker', async () => {
    const session = loaded('receive');
    failures.meta = UNAVAILABLE;
    const adopted = lifecycle.adopt(session, clock.wallTime() - 10_000, call('claimed'));
    await pass(1);
    failures = {};
    await pass(1);
    await adopted;
    expect([calls, lifecycle.isStoredAsConnected('c')]).toEqual([['write', 'claimed'], true]);
    await expectExpiryIn(88, session);
  });

  it.each([0, 50])('with a will delay of %i is recorded as offline when it is adopted', async (delay) => {
    await lifecycle.adopt(loaded('receive', { will: storedWill(delay) }), clock.wallTime(), () => {});
    expect([stored?.record.offlineSinceMs, stored?.record.will === undefined]).toEqual([clock.wallTime(), delay === 0]);
    expect(lifecycle.isStoredAsConnected('c')).toBe(false);
  });

  it('is not adopted if a peer was first', async () => {
    failures.meta = FENCED;
    await expect(lifecycle.adopt(loaded('receive'), 0, call('claimed'))).rejects.toBe(FENCED);
    expect(count('claimed')).toBe(0);
  });

  it('is not owned if a peer has written its record', async () => {
    const session = loaded('receive');
    failures.meta = FENCED;
    expect([await lifecycle.resolveOwner(session), session.phase]).toEqual(['not owned', 'ended']);
    expect(await lifecycle.resolveOwner(session)).toBe('not owned');
  });

  it('is claimed with one write', async () => {
    expect([await lifecycle.resolveOwner(loaded('receive')), calls]).toEqual(['owned', ['write']]);
  });

  it('is owned if its client has connected meanwhile', async () => {
    const { session } = await connect(loaded('receive'));
    expect([await lifecycle.resolveOwner(session), session.phase]).toEqual(['owned', 'connected']);
  });

  it('waits for the metadata beside any number of others, without a warning from Node.js', async () => {
    using warn = jest.spyOn(runInThisContext('process'), 'emitWarning'); // Jest's `process` is a copy
    const session = loaded('receive');
    failures.meta = UNAVAILABLE;
    const resolving = Array.from({ length: 20 }, () => lifecycle.resolveOwner(session));
    await pass(0);
    await shutDown();
    await Promise.all(resolving);
    expect(warn).not.toHaveBeenCalled();
  });

  it('keeps its messages if the broker stops before the owner is known', async () => {
    const session = loaded('receive');
    failures.meta = UNAVAILABLE;
    await shutDown();
    expect([await lifecycle.resolveOwner(session), session.phase]).toEqual(['not owned', 'unconfirmed']);
  });
});

describe('At startup', () => {
  it('a standalone broker takes over a session of a former cluster', async () => {
    await lifecycle.claimAsStandalone(loaded('restored', { holder: { broker: PEER, since: 1 } }));
    expect(stored?.record.holder).toEqual({ broker: STANDALONE_EPOCH, since: 1 });
  });

  it('a clean session ends and publishes its will, whatever expiry interval is stored', async () => {
    const session = newSession('transient');
    lifecycle.restored(session, { ...session.record(), born: 1, epoch: 1, expirySeconds: 100, will: storedWill(50) });
    await lifecycle.startTimers();
    expect([session.phase, count('will')]).toEqual(['ended', 1]);
  });

  it('a client that was connected counts as disconnected from now', async () => {
    const session = loaded('restored');
    await lifecycle.startTimers();
    expect([count('write'), lifecycle.isStoredAsConnected('c')]).toEqual([0, true]);
    await expectExpiryIn(100, session);
  });

  it.each([
    ['was connected', undefined, 0],
    ['has been offline for longer than the will delay', 60_000, 1],
  ])('the record is rewritten for a client with a will that %s', async (_, offlineMs, wills) => {
    loaded('restored', { will: storedWill(50), offlineSinceMs: offlineMs && clock.wallTime() - offlineMs });
    await lifecycle.startTimers();
    expect([count('write'), count('will')]).toEqual([1, wills]);
  });
});

it('sets the timers of each restored session once, and rewrites no record that is current', async () => {
  const record = loaded('restored', { will: storedWill(50), offlineSinceMs: clock.wallTime() }).record();
  for (let i = 0; i < 300; i++) lifecycle.restored(newSession('durable', `c${i}`), record);
  await lifecycle.startTimers();
  expect([registry.size, calls]).toEqual([301, []]);
});

describe('At shutdown', () => {
  it('failed writes are not retried, and a will that is stored late causes no write', async () => {
    const link = await connect(newSession(), { willDelay: 0 });
    slowStorage = slowFor(2000);
    failures.meta = UNAVAILABLE;
    const closed = Promise.all([lifecycle.detach(link, LOST), shutDown()]);
    await pass(1);
    await closed;
    failures = {};
    await pass(60);
    expect([count('write'), count('will')]).toEqual([1, 1]);
  });

  it('a CONNECT that is refused late gets its own error', async () => {
    const session = await offline();
    cluster.mayBeEvicted = true;
    const refused = connect(session);
    const closed = shutDown();
    await expect(refused).rejects.toBe(FENCED);
    await closed;
  });

  it('a client is disconnected and recorded as offline, and its session gets no timers', async () => {
    const { session } = await connect(newSession(), { willDelay: 50 });
    await shutDown();
    expect([count(`closed with ${ReasonCode.serverShuttingDown}`), stored?.record.offlineSinceMs]).toEqual([
      1,
      clock.wallTime(),
    ]);
    await pass(200);
    expect([session.phase, count('will'), lifecycle.isClosed]).toEqual(['offline', 0, true]);
  });

  it('deferred writes are flushed, and running timers stop', async () => {
    const session = await offline();
    await shutDown();
    expect(stored?.record.offlineSinceMs).toBe(clock.wallTime());
    await pass(200);
    expect(session.phase).toBe('offline');
  });
});

it('the registry lists the sessions of bridges until they are removed', () => {
  const removed = newSession('durable', '$bridge/old');
  for (const session of [newSession(), removed, newSession('durable', '$bridge/cloud')]) registry.add(session);
  registry.remove(removed);
  expect(registry.bridgeIds()).toEqual(['$bridge/cloud']);
});
