// Tests what differs with a real etcd: lost responses, authentication, TLS, limits and pings.

import { execFileSync, spawnSync } from 'node:child_process';
import { setTimeout as realTime } from 'node:timers/promises';
import { credentials, Server, ServerCredentials, status } from '@grpc/grpc-js';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import type { Logger } from '@robustmq/stdx/logger';
import { nullLogger } from '@robustmq/stdx/logger';
import { connectEtcd } from '../src/client/connect-etcd.js';
import type { ConnectEtcdOptions } from '../src/client/connect-options.js';
import type { MetaClient } from '../src/client/meta-client-interface.js';
import {
  KVClient,
  type KVServer,
  KVService,
  LeaseClient,
  type LeaseServer,
  LeaseService,
} from '../src/gen/etcdserverpb/rpc.js';
import { EtcdServer, etcdInstalled } from '../src/testing/etcd-server.js';
import { collect } from './meta-client-contract.js';

const describeEtcd = etcdInstalled('what is different on a real etcd') ? describe : describe.skip;
const bytes = (text: string) => Buffer.from(text);
const closing: (() => Promise<unknown> | unknown)[] = [];

function connect(options: ConnectEtcdOptions, logger: Logger = nullLogger): MetaClient {
  const client = connectEtcd(options, { logger });
  closing.push(() => client.close());
  return client;
}

afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

type Loss = 'none' | 'before it is passed on' | 'after it was applied';

/** A proxy in front of etcd that drops requests or responses. */
class LossyWire {
  readonly #server = new Server();
  readonly #kv: KVClient;
  readonly #lease: LeaseClient;
  /** What happens to the next write. */
  next: Loss = 'none';
  /** The number of writes seen. */
  writes = 0;
  address = '';

  constructor(etcd: string) {
    this.#kv = new KVClient(etcd, credentials.createInsecure());
    this.#lease = new LeaseClient(etcd, credentials.createInsecure());
  }

  async open(): Promise<this> {
    const lost = { code: status.UNAVAILABLE, details: 'Connection dropped' };
    const passing =
      <Request, Response>(
        pass: (request: Request, callback: (error: unknown, response: Response) => void) => unknown,
      ) =>
      ({ request }: { request: Request }, answer: (error: typeof lost | null, response?: Response) => void) => {
        this.writes++;
        const loss = this.next;
        this.next = 'none';
        if (loss === 'before it is passed on') answer(lost);
        // error or null, passed on unchanged
        else pass(request, (error, response) => (loss === 'none' ? answer(error as null, response) : answer(lost)));
      };
    const kv: Partial<KVServer> = {
      range: ({ request }, answer) => this.#kv.range(request, answer),
      txn: passing((request, callback) => this.#kv.txn(request as never, callback as never)), // of one generated method each
    };
    const lease: Partial<LeaseServer> = {
      leaseGrant: passing((request, callback) => this.#lease.leaseGrant(request as never, callback as never)), // as above
      leaseRevoke: passing((request, callback) => this.#lease.leaseRevoke(request as never, callback as never)), // as above
    };
    this.#server.addService(KVService, kv as never); // it has everything that the tests call
    this.#server.addService(LeaseService, lease as never); // as above
    const port = await new Promise<number>((resolve, reject) =>
      this.#server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
        error ? reject(error) : resolve(bound),
      ),
    );
    this.address = `127.0.0.1:${port}`;
    return this;
  }

  close(): void {
    this.#server.forceShutdown();
    this.#kv.close();
    this.#lease.close();
  }
}

describeEtcd('a lost response from etcd, which does not deduplicate requests', () => {
  let etcd: EtcdServer;
  let wire: LossyWire;
  let client: MetaClient;

  beforeAll(async () => {
    etcd = await EtcdServer.start();
    wire = await new LossyWire(etcd.address).open();
    client = connectEtcd({ endpoints: [wire.address] });
  });

  afterAll(async () => {
    await client.close();
    wire.close();
    await etcd.close();
  });

  for (const loss of ['before it is passed on', 'after it was applied'] as const) {
    it(`to a plain put, ${loss}: the outcome is unknown, and it is not retried`, async () => {
      wire.writes = 0;
      wire.next = loss;
      const key = `plain, ${loss}`;
      await expect(client.put(key, bytes('x'))).rejects.toMatchObject({ code: 'UNAVAILABLE', next: 'unknown' });
      expect(wire.writes).toBe(1);
      expect((await client.get(key))?.version).toBe(loss === 'after it was applied' ? 1 : undefined);
    });
  }

  it('to a create-if-absent: not retried, because the key may have been deleted meanwhile', async () => {
    wire.writes = 0;
    wire.next = 'before it is passed on';
    const created = client.transact({
      when: [{ key: 'new', target: 'createRevision', operator: '==', value: 0 }],
      then: [{ put: { key: 'new', value: bytes('x') } }],
    });
    await expect(created).rejects.toMatchObject({ next: 'unknown' });
    expect(wire.writes).toBe(1);
  });

  const swap = async (loss: Loss) => {
    const { revision } = await client.put('guarded', bytes('old'));
    wire.writes = 0;
    wire.next = loss;
    return client.transact({
      when: [{ key: 'guarded', target: 'modRevision', operator: '==', value: revision }],
      then: [{ put: { key: 'guarded', value: bytes('new') } }],
    });
  };

  it('to a swap guarded by the revision it changes: retried, and applied once', async () => {
    const before = (await client.get('guarded'))?.version ?? 0;
    expect(await swap('before it is passed on')).toMatchObject({ succeeded: true });
    expect(wire.writes).toBe(2);
    expect((await client.get('guarded'))?.version).toBe(before + 2);
  });

  it('to such a swap that was applied: applied once, and reported as unknown, because another client might have won', async () => {
    const before = (await client.get('guarded'))?.version ?? 0;
    await expect(swap('after it was applied')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', next: 'unknown' });
    expect(wire.writes).toBe(2);
    expect((await client.get('guarded'))?.version).toBe(before + 2);
  });

  it('to a lease call: a grant is retried, because the first lease expires, and a revoke is idempotent', async () => {
    wire.next = 'after it was applied';
    const lease = await client.grantLease(60_000);
    wire.next = 'after it was applied';
    await client.revokeLease(lease.id);
    await expect(client.revokeLease(lease.id)).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND' });
  });
});

describeEtcd('an etcd without authentication', () => {
  let etcd: EtcdServer;

  beforeAll(async () => {
    etcd = await EtcdServer.start();
  });

  afterAll(() => etcd.close());

  it('skips an unreachable address, also for writes', async () => {
    const client = connect({ endpoints: ['127.0.0.1:1', etcd.address] });
    await client.put('a', bytes('1'));
    expect((await client.get('a'))?.value).toEqual(bytes('1'));
  });

  it('rejects a request that exceeds the limit of etcd including framing', async () => {
    const client = connect({ endpoints: [etcd.address] });
    await expect(client.put('large', Buffer.alloc(1.5 * 1024 * 1024 - 5))).rejects.toMatchObject({ code: 'TOO_LARGE' });
    await client.put('large', Buffer.alloc(1.5 * 1024 * 1024 - 512));
  });

  it('needs no credentials, and accepts them if given', async () => {
    const client = connect({ endpoints: [etcd.address], user: { name: 'somebody', password: 'secret' } });
    await client.put('a', bytes('2'));
    const watch = collect(client.watch({ key: 'a' }, { fromRevision: (await client.get('a'))?.modRevision ?? 0 }));
    await watch.until(1);
    expect(watch.seen).toHaveLength(1);
    await watch.stop();
  });

  it('does not drop the connection for its pings', async () => {
    const reconnected: unknown[] = [];
    const client = connect(
      { endpoints: [etcd.address] },
      { ...nullLogger, debug: (fields: unknown) => void reconnected.push(fields) },
    );
    const watch = client.watch({ key: 'quiet' })[Symbol.asyncIterator]();
    const next = watch.next();
    await realTime(6_000); // etcd's ping limit runs on real time
    await client.put('quiet', bytes('1'));
    expect((await next).value?.events).toHaveLength(1);
    expect(reconnected).toEqual([]);
  });

  it('resumes a watch without gaps or duplicates after it is killed and restarted', async () => {
    const client = connect({ endpoints: [etcd.address] });
    const { revision } = await client.put('w', bytes('0'));
    const watch = collect(client.watch({ key: 'w' }, { fromRevision: revision }));
    await watch.until(revision);
    await etcd.kill();
    etcd.spawn();
    await etcd.answers();
    await client.put('w', bytes('1'));
    const { revision: last } = await client.put('w', bytes('2'));
    await watch.until(last);
    expect(watch.seen.map((line) => line.replace(/^\d+ /, ''))).toEqual(['put w=0 v1', 'put w=1 v2', 'put w=2 v3']);
    await watch.stop();
  });
});

describeEtcd('an etcd with TLS', () => {
  let etcd: EtcdServer;

  beforeAll(async () => {
    etcd = await EtcdServer.start([], 'https');
  }, 30_000);

  afterAll(() => etcd.close());

  it('is reachable only by clients that trust its certificate', async () => {
    const endpoints = [`https://${etcd.address}`];
    const client = connect({ endpoints, tls: { ca: await etcd.ownCertificate() } });
    await client.put('a', bytes('1'));
    expect((await client.get('a'))?.value).toEqual(bytes('1'));
    const limits = { requestTimeoutMs: 500 };
    await expect(connect({ endpoints, ...limits }).get('a')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await expect(connect({ endpoints: [etcd.address], ...limits }).get('a')).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    });
  });

  it.each([
    ['both kinds of endpoint', { endpoints: ['https://a:1', 'b:1'] }],
    ['certificates without https', { endpoints: ['a:1'], tls: { ca: bytes('x') } }],
    ['a certificate without its key', { endpoints: ['https://a:1'], tls: { cert: bytes('x') } }],
    [
      'what is no certificate',
      { endpoints: ['https://a:1'], tls: { ca: bytes('x'), cert: bytes('x'), key: bytes('x') } },
    ],
    ['a path', { endpoints: ['http://a:1/x'] }],
    ['no endpoint', { endpoints: [] }],
  ])('rejects %s', (_what, options) => {
    expect(() => connect(options)).toThrow(expect.objectContaining({ code: 'INVALID' }));
  });
});

const hasEtcdctl = spawnSync('etcdctl', ['version'], { stdio: 'ignore' }).error === undefined;
if (!hasEtcdctl)
  process.stderr.write('skipped: logins at etcd: etcdctl is not installed (apt-get install etcd-client)\n');

(hasEtcdctl ? describeEtcd : describe.skip)('an etcd with a login', () => {
  let etcd: EtcdServer;
  let endpoints: string[];
  const namespace = 'cluster-1/';
  const user = { name: 'broker', password: 'bröker' };

  const etcdctl = (...words: string[]) =>
    execFileSync('etcdctl', ['--endpoints', etcd.address, ...words], {
      env: { ...process.env, ETCDCTL_API: '3' },
      stdio: 'pipe',
    });

  beforeAll(async () => {
    etcd = await EtcdServer.start(['--auth-token-ttl=1']);
    endpoints = [etcd.address];
    etcdctl('user', 'add', 'root:root');
    etcdctl('user', 'grant-role', 'root', 'root');
    etcdctl('role', 'add', 'cluster-1');
    etcdctl('role', 'grant-permission', 'cluster-1', '--prefix=true', 'readwrite', namespace);
    etcdctl('user', 'add', `${user.name}:${user.password}`);
    etcdctl('user', 'grant-role', user.name, 'cluster-1');
    etcdctl('auth', 'enable');
  }, 30_000);

  afterAll(() => etcd.close());

  it('rejects missing credentials, wrong credentials, and keys without permission', async () => {
    const refused = { code: 'UNAUTHENTICATED', next: 'never' };
    await expect(connect({ endpoints }).get('a')).rejects.toMatchObject(refused);
    const wrong = connect({ endpoints, user: { ...user, password: 'guess' } });
    await expect(wrong.get('a')).rejects.toMatchObject(refused);
    await expect(wrong.watch({ key: 'a' })[Symbol.asyncIterator]().next()).rejects.toMatchObject(refused);
    const beyond = connect({ endpoints, user });
    await expect(beyond.put('a', bytes('x'))).rejects.toMatchObject(refused);
    await expect(beyond.watch({ key: 'a' })[Symbol.asyncIterator]().next()).rejects.toMatchObject(refused);
  });

  it('logs in again when its token has expired, for reads, writes, leases and watches', async () => {
    const client = connect({ endpoints, user, namespace });
    const { revision } = await client.put('a', bytes('1'));
    const watch = collect(client.watch({ prefix: '' }, { fromRevision: revision }));
    await watch.until(revision);
    await realTime(3_000); // the token TTL, plus etcd's one-second check interval
    await Promise.all([client.get('a'), client.put('b', bytes('1')), client.range({ prefix: '' })]);
    const lease = await client.grantLease(60_000);
    await realTime(3_000);
    const later = collect(client.watch({ prefix: '' }, { fromRevision: revision }));
    await later.until(revision);
    await client.keepLeaseAlive(lease.id);
    await client.revokeLease(lease.id);
    await watch.until(revision + 1);
    expect(watch.seen).toHaveLength(2);
    await watch.stop();
    await later.stop();
  }, 30_000);

  it('logs in again when roles have changed', async () => {
    const client = connect({ endpoints, user, namespace });
    await client.put('a', bytes('1'));
    etcdctl('--user', 'root:root', 'role', 'add', 'another');
    await client.put('a', bytes('2'));
  });
});

describeEtcd('an etcd that is rolled back', () => {
  it('ends a watch that is ahead, so that its reader lists again', async () => {
    const etcd = await EtcdServer.start();
    closing.push(() => etcd.close());
    const client = connect({ endpoints: [etcd.address] });
    const changes = client.watch({ prefix: 'users/' }, { fromRevision: 1 })[Symbol.asyncIterator]();
    await client.put('users/ann', bytes('1'));
    await changes.next();
    await etcd.kill();
    await etcd.wipe();
    etcd.spawn();
    await expect(changes.next()).rejects.toMatchObject({
      code: 'COMPACTED',
      message: expect.stringContaining('restored'),
    });
  }, 60_000);
});
