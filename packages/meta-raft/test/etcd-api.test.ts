// Tests the responses, status codes and error texts that etcd clients rely on.

import { credentials, Metadata, Server, ServerCredentials, type ServiceError, status } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { connectMeta } from '../src/client/connect-meta.js';
import { DEFAULT_REQUEST_LIMITS } from '../src/client/connect-options.js';
import { MetaError } from '../src/errors.js';
import {
  type Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  KVClient,
  LeaseClient,
  MaintenanceClient,
  PutRequest,
  RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RequestOp,
  TxnRequest,
  WatchClient,
  WatchCreateRequest,
  WatchCreateRequest_FilterType,
  type WatchRequest,
  type WatchResponse,
} from '../src/gen/etcdserverpb/rpc.js';
import { Event_EventType } from '../src/gen/mvccpb/kv.js';
import { MemoryStateAccess } from '../src/memory/memory-state-access.js';
import { mountEtcdServices } from '../src/service/mount-etcd-services.js';
import { Watcher } from '../src/state/watch-hub.js';

const b = (text: string) => Buffer.from(text);
/** Creates a message with defaults for all other fields, as a client in another language sends it. */
const range = (given: Partial<RangeRequest>) => ({ ...RangeRequest.decode(new Uint8Array()), ...given });
const put = (given: Partial<PutRequest>) => ({ ...PutRequest.decode(new Uint8Array()), ...given });
const txn = (given: Partial<TxnRequest>) => ({ ...TxnRequest.decode(new Uint8Array()), ...given });
const inside = (value: TxnRequest): RequestOp => ({ request: { $case: 'requestTxn', value } });
const create = (given: Partial<WatchCreateRequest>): WatchRequest => ({
  requestUnion: { $case: 'createRequest', value: { ...WatchCreateRequest.decode(new Uint8Array()), ...given } },
});

/** TypeScript infers from the last overload of a generated stub, which has all arguments. */
type Stub<Request, Response> = (
  request: Request,
  metadata: Metadata,
  options: object,
  callback: (error: ServiceError | null, response: Response) => void,
) => unknown;

function ask<Request, Response>(stub: Stub<Request, Response>, request: Request): Promise<Response> {
  return new Promise((resolve, reject) =>
    stub(request, new Metadata(), {}, (error, response) => (error ? reject(error) : resolve(response))),
  );
}

let clock: ManualClock;
let access: MemoryStateAccess;
let server: Server;
let kv: KVClient;
let lease: LeaseClient;
let watches: WatchClient;
let address = '';
let leader: number | undefined;
let shortMembers: readonly number[];

beforeEach(async () => {
  leader = 3;
  shortMembers = [];
  clock = new ManualClock();
  access = new MemoryStateAccess(clock);
  server = new Server();
  const view = () => ({
    clusterId: '14841639068965178418',
    memberId: 3,
    term: 9,
    leader,
    commitIndex: 12,
    appliedIndex: 11,
    members: [
      { id: 3, address: 'three:1', role: 'voter' as const },
      { id: 4, address: 'four:1', role: 'learner' as const },
    ],
    shortMembers,
  });
  mountEtcdServices(
    {
      access,
      view,
      stamp: view,
      transferLeadership: async () => {},
      limits: DEFAULT_REQUEST_LIMITS,
      clock,
      prng: createPrng(1),
    },
    (definition, implementation) => server.addService(definition, implementation),
  );
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  address = `127.0.0.1:${port}`;
  kv = new KVClient(address, credentials.createInsecure());
  lease = new LeaseClient(address, credentials.createInsecure());
  watches = new WatchClient(address, credentials.createInsecure());
});

afterEach(() => {
  for (const client of [kv, lease, watches]) client.close();
  server.forceShutdown();
  access.close();
});

describe('KV', () => {
  it('sorts, limits, counts and omits values as etcd does', async () => {
    for (const [key, value] of ['b2', 'a3', 'c1'].map((pair) => [pair[0] ?? '', pair[1] ?? '']))
      await ask(kv.put.bind(kv), put({ key: b(key ?? ''), value: b(value ?? '') }));
    const all = { key: b('\0'), rangeEnd: b('\0') };
    const keys = async (given: Partial<RangeRequest>) => {
      const answer = await ask(kv.range.bind(kv), range({ ...all, ...given }));
      return [answer.kvs.map((pair) => `${pair.key}${pair.value}`).join(' '), answer.more, answer.count];
    };
    const { ASCEND, DESCEND } = RangeRequest_SortOrder;
    const { CREATE, VALUE, KEY } = RangeRequest_SortTarget;
    expect(await keys({})).toEqual(['a3 b2 c1', false, 3]);
    expect(await keys({ limit: 2 })).toEqual(['a3 b2', true, 3]);
    expect(await keys({ sortOrder: DESCEND, sortTarget: KEY, limit: 1 })).toEqual(['c1', true, 3]);
    expect(await keys({ sortOrder: ASCEND, sortTarget: VALUE })).toEqual(['c1 b2 a3', false, 3]);
    expect(await keys({ sortTarget: CREATE })).toEqual(['b2 a3 c1', false, 3]);
    expect(await keys({ keysOnly: true })).toEqual(['a b c', false, 3]);
    expect(await keys({ countOnly: true })).toEqual(['', false, 3]);
    expect(await keys({ minModRevision: 3 })).toEqual(['a3 c1', false, 3]);
    expect(await keys({ maxCreateRevision: 2 })).toEqual(['b2', false, 3]);
    expect(await keys({ key: b('b'), rangeEnd: b('a') })).toEqual(['', false, 0]);
    const { header } = await ask(kv.range.bind(kv), range(all));
    expect(header).toEqual({ clusterId: '14841639068965178418', memberId: '3', revision: 4, raftTerm: 9 });
  });

  it('keeps the value or lease on request, and returns the previous pair', async () => {
    const { ID } = await ask(lease.leaseGrant.bind(lease), { TTL: 60, ID: '9223372036854775807' });
    expect(ID).toBe('9223372036854775807');
    await ask(kv.put.bind(kv), put({ key: b('k'), value: b('1'), lease: ID }));
    const kept = await ask(kv.put.bind(kv), put({ key: b('k'), value: b('2'), ignoreLease: true, prevKv: true }));
    expect(kept.prevKv).toMatchObject({ value: b('1'), version: 1, lease: ID });
    await ask(kv.put.bind(kv), put({ key: b('k'), ignoreValue: true }));
    const { kvs } = await ask(kv.range.bind(kv), range({ key: b('k') }));
    expect(kvs).toMatchObject([{ value: b('2'), version: 3, lease: '0' }]);
  });

  it('compares with a negative revision', async () => {
    await ask(kv.put.bind(kv), put({ key: b('k') }));
    const { EQUAL, GREATER, LESS, NOT_EQUAL } = Compare_CompareResult;
    const compare = async (key: string, result: Compare_CompareResult) => {
      const condition: Compare = {
        key: b(key),
        rangeEnd: b(''),
        result,
        target: Compare_CompareTarget.MOD,
        targetUnion: { $case: 'modRevision', value: -1 },
      };
      return (await ask(kv.txn.bind(kv), txn({ compare: [condition] }))).succeeded;
    };
    for (const key of ['k', 'absent'])
      expect([
        await compare(key, EQUAL),
        await compare(key, LESS),
        await compare(key, GREATER),
        await compare(key, NOT_EQUAL),
      ]).toEqual([false, false, true, true]);
  });

  it('executes a nested transaction in one revision, with conditions evaluated first', async () => {
    const putting = (key: string, value: string): RequestOp => ({
      request: { $case: 'requestPut', value: put({ key: b(key), value: b(value) }) },
    });
    const reading = (key: string): RequestOp => ({ request: { $case: 'requestRange', value: range({ key: b(key) }) } });
    const { EQUAL } = Compare_CompareResult;
    const isNew = (key: string): Compare => ({
      result: EQUAL,
      target: Compare_CompareTarget.VERSION,
      targetUnion: { $case: 'version', value: 0 },
      key: b(key),
      rangeEnd: b(''),
    });
    const nested = txn({
      compare: [isNew('a')],
      success: [putting('b', '1'), reading('a'), inside(txn({ success: [putting('c', '1')] }))],
      failure: [putting('b', '2')],
    });
    const given = txn({ success: [putting('a', '1'), inside(nested)] });
    const first = await ask(kv.txn.bind(kv), given);
    expect(first.header?.revision).toBe(2);
    const answers = first.responses.map(({ response }) => response);
    expect(answers.map((answer) => answer?.$case)).toEqual(['responsePut', 'responseTxn']);
    const within = answers[1]?.$case === 'responseTxn' ? answers[1].value : undefined;
    // The condition holds, because "a" did not exist before this transaction put it.
    expect(within?.succeeded).toBe(true);
    expect(within?.responses.map(({ response }) => response?.$case)).toEqual([
      'responsePut',
      'responseRange',
      'responseTxn',
    ]);
    const second = await ask(kv.txn.bind(kv), given);
    expect(second.responses[1]?.response).toMatchObject({ $case: 'responseTxn', value: { succeeded: false } });
    const { kvs } = await ask(kv.range.bind(kv), range({ key: b('a'), rangeEnd: b('z') }));
    expect(kvs.map(({ key, value, modRevision }) => `${key}=${value}@${modRevision}`)).toEqual([
      'a=1@3',
      'b=2@3',
      'c=1@2',
    ]);
  });

  it("reports errors with etcd's codes and messages", async () => {
    await ask(kv.put.bind(kv), put({ key: b('k'), value: b('1') }));
    await ask(kv.put.bind(kv), put({ key: b('k'), value: b('2') }));
    await ask(kv.compact.bind(kv), { revision: 3, physical: true });
    await ask(lease.leaseGrant.bind(lease), { TTL: 5, ID: '1' });
    const operation = (value: PutRequest) => ({ request: { $case: 'requestPut' as const, value } });
    const wrong: [() => Promise<unknown>, status, string][] = [
      [() => ask(kv.put.bind(kv), put({})), status.INVALID_ARGUMENT, 'key is not provided'],
      [() => ask(kv.range.bind(kv), range({})), status.INVALID_ARGUMENT, 'key is not provided'],
      [
        () => ask(kv.range.bind(kv), range({ key: b('k'), revision: 2 })),
        status.OUT_OF_RANGE,
        'required revision has been compacted',
      ],
      [
        () => ask(kv.range.bind(kv), range({ key: b('k'), revision: 9 })),
        status.OUT_OF_RANGE,
        'required revision is a future revision',
      ],
      [() => ask(kv.put.bind(kv), put({ key: b('k'), lease: '77' })), status.NOT_FOUND, 'requested lease not found'],
      [() => ask(kv.put.bind(kv), put({ key: b('x'), ignoreValue: true })), status.INVALID_ARGUMENT, 'key not found'],
      [
        () => ask(kv.put.bind(kv), put({ key: b('k'), value: b('1'), ignoreValue: true })),
        status.INVALID_ARGUMENT,
        'value is provided',
      ],
      [
        () => ask(kv.put.bind(kv), put({ key: b('k'), lease: '1', ignoreLease: true })),
        status.INVALID_ARGUMENT,
        'lease is provided',
      ],
      [
        () => ask(kv.txn.bind(kv), txn({ success: [{ request: undefined }] })),
        status.INVALID_ARGUMENT,
        'key not found',
      ],
      [
        () => ask(kv.put.bind(kv), put({ key: b('k'), value: Buffer.alloc(2_000_000) })),
        status.INVALID_ARGUMENT,
        'request is too large',
      ],
      [
        () =>
          ask(kv.txn.bind(kv), txn({ success: [operation(put({ key: b('k') })), operation(put({ key: b('k') }))] })),
        status.INVALID_ARGUMENT,
        'duplicate key given in txn request',
      ],
      [
        () =>
          ask(
            kv.txn.bind(kv),
            txn({
              success: [operation(put({ key: b('k') })), inside(txn({ failure: [operation(put({ key: b('k') }))] }))],
            }),
          ),
        status.INVALID_ARGUMENT,
        'duplicate key given in txn request',
      ],
      [
        () =>
          ask(
            kv.txn.bind(kv),
            Array.from({ length: 9 }).reduce((of: TxnRequest) => txn({ success: [inside(of)] }), txn({})),
          ),
        status.INVALID_ARGUMENT,
        'request is too large',
      ],
      [() => ask(kv.compact.bind(kv), { revision: 3, physical: false }), status.OUT_OF_RANGE, 'has been compacted'],
      [() => ask(kv.compact.bind(kv), { revision: 30, physical: false }), status.OUT_OF_RANGE, 'future revision'],
      [
        () => ask(kv.put.bind(kv), put({ key: Buffer.alloc(5_000, 'k') })),
        status.INVALID_ARGUMENT,
        'request is too large',
      ],
      [
        () =>
          ask(
            kv.txn.bind(kv),
            txn({ success: Array.from({ length: 129 }, (_, i) => operation(put({ key: b(`${i}`) }))) }),
          ),
        status.INVALID_ARGUMENT,
        'too many operations in txn request',
      ],
      [
        () => ask(lease.leaseGrant.bind(lease), { TTL: 9_000_000_001, ID: '0' }),
        status.OUT_OF_RANGE,
        'too large lease TTL',
      ],
      [
        () => ask(lease.leaseGrant.bind(lease), { TTL: 5, ID: '1' }),
        status.FAILED_PRECONDITION,
        'lease already exists',
      ],
      [() => ask(lease.leaseRevoke.bind(lease), { ID: '77' }), status.NOT_FOUND, 'requested lease not found'],
    ];
    for (const [call, code, text] of wrong) {
      const error: ServiceError = await call().then(
        () => Promise.reject(new Error(`no error: ${text}`)),
        (thrown) => thrown,
      );
      expect([error.code, error.details]).toEqual([code, expect.stringContaining(`etcdserver: `)]);
      expect(error.details).toContain(text);
    }
  });
});

describe('Lease', () => {
  it('counts in whole seconds, and lists the attached keys', async () => {
    const granted = await ask(lease.leaseGrant.bind(lease), { TTL: 10, ID: '0' });
    expect(granted).toMatchObject({ TTL: 10, error: '' });
    await ask(kv.put.bind(kv), put({ key: b('k'), lease: granted.ID }));
    await clock.advanceAndSettle(3_500);
    const left = await ask(lease.leaseTimeToLive.bind(lease), { ID: granted.ID, keys: true });
    expect(left).toMatchObject({ TTL: 6, grantedTTL: 10, keys: [b('k')] });
    expect(await ask(lease.leaseTimeToLive.bind(lease), { ID: '5', keys: false })).toMatchObject({ TTL: -1 });
    expect((await ask(lease.leaseLeases.bind(lease), {})).leases).toEqual([{ ID: granted.ID }]);
    const stream = lease.leaseKeepAlive();
    stream.on('error', () => {}); // the server stops with the test
    const answers: string[] = [];
    const two = new Promise<void>((resolve) =>
      stream.on('data', (answer) => {
        answers.push(`${answer.ID} ${answer.TTL}`);
        if (answers.length === 2) resolve();
      }),
    );
    stream.write({ ID: granted.ID });
    stream.write({ ID: '5' });
    await two;
    expect(answers.sort()).toEqual([`${granted.ID} 10`, '5 0'].sort());
    stream.end();
  });

  it('answers the keep-alives of a half-closed stream, and then ends it', async () => {
    const { ID } = await ask(lease.leaseGrant.bind(lease), { TTL: 10, ID: '0' });
    const stream = lease.leaseKeepAlive();
    const keepLeaseAlive = access.keepLeaseAlive.bind(access);
    access.keepLeaseAlive = async (id) => {
      await ask(lease.leaseLeases.bind(lease), {}); // this round trip follows the half-close
      return await keepLeaseAlive(id);
    };
    stream.end({ ID });
    expect(await stream.toArray()).toMatchObject([{ ID, TTL: 10 }]);
  });
});

describe('Watch', () => {
  /** Opens a stream and collects its responses. */
  function open() {
    const stream = watches.watch();
    const responses: WatchResponse[] = [];
    const waiting: (() => void)[] = [];
    stream.on('data', (response: WatchResponse) => {
      responses.push(response);
      for (const wake of waiting.splice(0)) wake();
    });
    stream.on('error', () => {});
    const next = async (): Promise<WatchResponse> => {
      for (;;) {
        const response = responses.shift();
        if (response) return response;
        await new Promise<void>((resolve) => waiting.push(resolve));
      }
    };
    return { stream, next };
  }

  it('serves several watches on one stream, with filters and previous pairs, until cancelled', async () => {
    const { stream, next } = open();
    stream.write(create({ key: b('a'), rangeEnd: b('b'), prevKv: true }));
    stream.write(create({ key: b('a'), filters: [WatchCreateRequest_FilterType.NOPUT], watchId: 42 }));
    stream.write(create({ key: b('a'), watchId: 42 }));
    const created = [await next(), await next(), await next()];
    expect(created.map(({ watchId, created: is, canceled }) => [watchId, is, canceled])).toEqual([
      [0, true, false],
      [42, true, false],
      [-1, true, true],
    ]);
    await ask(kv.put.bind(kv), put({ key: b('a'), value: b('1') }));
    await ask(kv.deleteRange.bind(kv), { key: b('a'), rangeEnd: b(''), prevKv: false });
    const seen = [await next(), await next(), await next()].map((response) => [
      response.watchId,
      response.header?.revision,
      response.events.map((event) => [event.type, event.kv?.modRevision, event.prevKv?.value.toString()]),
    ]);
    expect(seen).toContainEqual([0, 2, [[Event_EventType.PUT, 2, undefined]]]);
    expect(seen).toContainEqual([0, 3, [[Event_EventType.DELETE, 3, '1']]]);
    expect(seen).toContainEqual([42, 3, [[Event_EventType.DELETE, 3, undefined]]]);
    stream.write({ requestUnion: { $case: 'cancelRequest', value: { watchId: 42 } } });
    expect(await next()).toMatchObject({ watchId: 42, canceled: true });
    expect(access.watches.watchers).toBe(1);
    stream.cancel();
  });

  it('sends events on a half-closed stream', async () => {
    const { stream, next } = open();
    stream.end(create({ key: b('a') }));
    expect(await next()).toMatchObject({ created: true });
    await ask(kv.put.bind(kv), put({ key: b('a'), value: b('1') }));
    expect((await next()).events).toMatchObject([{ kv: { value: b('1') } }]);
    stream.cancel();
  });

  it('examines only the watches of a stream that a change affects', async () => {
    const { stream, next } = open();
    for (let i = 0; i < 50; i++) stream.write(create({ key: b(`k${i}`) }));
    for (let i = 0; i < 50; i++) await next();
    const take = jest.spyOn(Watcher.prototype, 'take');
    await ask(kv.put.bind(kv), put({ key: b('k7') }));
    expect(await next()).toMatchObject({ watchId: 7, events: [{}] });
    expect(new Set(take.mock.contexts).size).toBe(1);
    stream.cancel();
  });

  it('reports progress only after the events, on request and periodically', async () => {
    const { stream, next } = open();
    stream.write(create({ key: b('a'), progressNotify: true }));
    await next();
    await ask(kv.put.bind(kv), put({ key: b('elsewhere') }));
    await ask(kv.put.bind(kv), put({ key: b('a') }));
    stream.write({ requestUnion: { $case: 'progressRequest', value: {} } });
    expect(await next()).toMatchObject({ watchId: 0, events: [{}] });
    expect(await next()).toMatchObject({ watchId: -1, events: [], header: { revision: 3 } });
    await ask(kv.put.bind(kv), put({ key: b('elsewhere') }));
    clock.advance(120_000);
    expect(await next()).toMatchObject({ watchId: 0, events: [], header: { revision: 4 } });
    stream.cancel();
  });

  it('splits a large revision when asked to, and never otherwise', async () => {
    const operations = Array.from({ length: 100 }, (_, i) => i);
    for (let round = 0; round < 25; round++) {
      const success = operations.map((i) => ({
        request: { $case: 'requestPut' as const, value: put({ key: b(`k${round}/${i}`) }) },
      }));
      await ask(kv.txn.bind(kv), txn({ success }));
    }
    const { header } = await ask(kv.deleteRange.bind(kv), { key: b('k'), rangeEnd: b('l'), prevKv: false });
    const startRevision = header?.revision ?? 0;
    const { stream, next } = open();
    stream.write(create({ key: b('k'), rangeEnd: b('l'), startRevision, fragment: true }));
    await next();
    const parts = [await next(), await next(), await next()];
    expect(parts.map((part) => [part.events.length, part.fragment])).toEqual([
      [1000, true],
      [1000, true],
      [500, false],
    ]);
    stream.write(create({ key: b('k'), rangeEnd: b('l'), startRevision }));
    await next();
    expect((await next()).events).toHaveLength(2500);
    stream.cancel();
  });

  it('cancels a watch from a compacted revision, and reports the compact revision', async () => {
    for (let i = 0; i < 4; i++) await ask(kv.put.bind(kv), put({ key: b('a'), value: b(String(i)) }));
    await ask(kv.compact.bind(kv), { revision: 4, physical: false });
    const { stream, next } = open();
    stream.write(create({ key: b('a'), startRevision: 2 }));
    expect(await next()).toMatchObject({ created: true });
    expect(await next()).toMatchObject({ canceled: true, compactRevision: 4 });
    stream.cancel();
  });
});

describe('a call that requires a leader', () => {
  const hasLeader = new Metadata();
  hasLeader.set('hasleader', 'true');
  const noLeader = { code: status.UNAVAILABLE, details: 'etcdserver: no leader' };
  const get = (metadata: Metadata) =>
    new Promise((resolve, reject) =>
      kv.range(range({ key: b('a'), serializable: true }), metadata, (error, answer) =>
        error ? reject(error) : resolve(answer.count),
      ),
    );

  it('is rejected without one, and served with one', async () => {
    expect(await get(hasLeader)).toBe(0);
    leader = undefined;
    await expect(get(hasLeader)).rejects.toMatchObject(noLeader);
    expect(await get(new Metadata())).toBe(0);
  });

  it('as a watch ends when the leader is gone for a while', async () => {
    const stream = watches.watch(hasLeader);
    const ended = new Promise((resolve) => stream.on('error', resolve));
    const first = new Promise((resolve) => stream.once('data', resolve));
    stream.write(create({ key: b('a') }));
    await first;
    leader = undefined;
    clock.advance(2_000);
    leader = 4;
    clock.advance(2_000);
    leader = undefined;
    expect(access.watches.watchers).toBe(1);
    clock.advance(4_000);
    expect(await ended).toMatchObject(noLeader);
    expect(access.watches.watchers).toBe(0);
    const refused = watches.watch(hasLeader);
    expect(await new Promise((resolve) => refused.on('error', resolve))).toMatchObject(noLeader);
  });

  it('as a watch ends if this member has a full disk and lags, but not if it only has a full disk', async () => {
    const stream = watches.watch(hasLeader);
    const ended = new Promise((resolve) => stream.on('error', resolve));
    const first = new Promise((resolve) => stream.once('data', resolve));
    stream.write(create({ key: b('a') }));
    await first;
    shortMembers = [3];
    await clock.advanceAndSettle(8_000);
    expect(access.watches.watchers).toBe(1);
    const behind = new MetaError('UNAVAILABLE', 'The state is behind.', { next: 'elsewhere' });
    access.readBarrier = () => Promise.reject(behind);
    await clock.advanceAndSettle(4_000);
    expect(await ended).toMatchObject({ code: status.UNAVAILABLE });
  });

  it('is used by the watches of our client, which then fail over', async () => {
    const client = connectMeta({ endpoints: [address] });
    const watch = client.watch({ key: 'a' })[Symbol.asyncIterator]();
    const next = watch.next();
    await until(() => access.watches.watchers > 0);
    leader = undefined;
    clock.advance(4_000);
    await until(() => access.watches.watchers === 0);
    leader = 3;
    await until(() => access.watches.watchers > 0);
    await client.put('a', b('1'));
    expect((await next).value?.events).toHaveLength(1);
    await client.close();
  });
});

describe('Maintenance', () => {
  it('reports the status of this member, and hashes its keys at a revision', async () => {
    const maintenance = new MaintenanceClient(address, credentials.createInsecure());
    const answer = await ask(maintenance.status.bind(maintenance), {});
    expect(answer).toMatchObject({ leader: '3', raftTerm: 9, raftIndex: 12, raftAppliedIndex: 11, errors: [] });
    const before = await ask(maintenance.hashKv.bind(maintenance), { revision: 0 });
    await ask(kv.put.bind(kv), put({ key: b('k') }));
    const after = await ask(maintenance.hashKv.bind(maintenance), { revision: 0 });
    expect(after.hash).not.toBe(before.hash);
    expect((await ask(maintenance.hashKv.bind(maintenance), { revision: 1 })).hash).toBe(before.hash);
    maintenance.close();
  });
});
