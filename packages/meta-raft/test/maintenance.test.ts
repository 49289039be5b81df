// Tests the Maintenance service of a real node over gRPC, as etcdctl uses it.

import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { credentials, Metadata, Server, ServerCredentials, type ServiceError, status } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  DeleteRangeRequest,
  KVClient,
  LeaseClient,
  MaintenanceClient,
  PutRequest,
  type SnapshotResponse,
} from '../src/gen/etcdserverpb/rpc.js';
import { type MetaService, restoreSnapshot, startMeta } from '../src/index.js';
import { DiskSpaceGuard } from '../src/storage/disk-space-guard.js';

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

let directory = '';
let disk: SimDisk;
let node: MetaService;
let server: Server;
let kv: KVClient;
let lease: LeaseClient;
let maintenance: MaintenanceClient;

beforeEach(async () => {
  // A periodic check of the free space could clear an alarm before the request that is expected to clear it.
  jest.spyOn(DiskSpaceGuard.prototype, 'start').mockResolvedValue();
  directory = await mkdtemp(join(tmpdir(), 'meta-maintenance-'));
  disk = new SimDisk(createPrng('maintenance'));
  server = new Server();
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  const dataDirectory = join(directory, 'node');
  await mkdir(dataDirectory);
  const rpc = { mount: server.addService.bind(server) };
  node = await startMeta({ nodeId: 1, clusterName: 'test', directory: dataDirectory }, { disk, rpc });
  const at = [`127.0.0.1:${port}`, credentials.createInsecure()] as const;
  kv = new KVClient(...at);
  lease = new LeaseClient(...at);
  maintenance = new MaintenanceClient(...at);
});

afterEach(async () => {
  for (const client of [kv, lease, maintenance]) client.close();
  server.forceShutdown();
  await node.close();
  await rm(directory, { recursive: true, force: true });
});

const put = (key: string, value: string | Buffer) =>
  ask(kv.put.bind(kv), {
    ...PutRequest.decode(new Uint8Array()),
    key: Buffer.from(key),
    value: Buffer.from(value),
  });
const alarms = async (action: AlarmRequest_AlarmAction = AlarmRequest_AlarmAction.GET) => {
  const request = { action, memberID: '0', alarm: AlarmType.NONE };
  return (await ask(maintenance.alarm.bind(maintenance), request)).alarms;
};

async function snapshot(client = maintenance): Promise<readonly SnapshotResponse[]> {
  const parts: SnapshotResponse[] = [];
  for await (const part of client.snapshot({})) parts.push(part);
  return parts;
}

it('streams a snapshot that etcdctl accepts and that restores the state', async () => {
  for (let i = 0; i < 40; i++) await put(`k${i}`, Buffer.alloc(20_000, i));
  const parts = await snapshot();
  const file = Buffer.concat(parts.map(({ blob }) => blob));
  expect(parts.length).toBeGreaterThan(3);
  let sent = 0;
  for (const { blob, remainingBytes } of parts) {
    sent += blob.length;
    expect(remainingBytes).toBe(file.length - sent);
  }
  expect(file.length % 512).toBe(32);
  expect(createHash('sha256').update(file.subarray(0, -32)).digest()).toEqual(file.subarray(-32));

  const path = join(directory, 'snapshot.db');
  await writeFile(path, file);
  const restored = { nodeId: 7, clusterName: 'test' };
  const prng = createPrng('restore');
  const to = (name: string) => ({ ...restored, file: path, directory: join(directory, name) });
  const { revision } = await node.client.range({ prefix: 'k' });
  expect(await restoreSnapshot(to('restored'), { prng })).toEqual({ keys: 40, revision });
  await expect(restoreSnapshot(to('restored'), { prng })).rejects.toMatchObject({ code: 'DIRECTORY_MISMATCH' });
  const again = await startMeta({ ...restored, directory: join(directory, 'restored') });
  expect(again.status()).toMatchObject({ role: 'leader', membership: { voters: [7] } });
  expect(await again.client.get('k39')).toMatchObject({ value: Buffer.alloc(20_000, 39) });
  expect((await again.client.put('after', Buffer.from('1'))).revision).toBe(revision + 1);
  await again.close();

  // Each restore creates a different cluster, so the nodes of the two reject each other.
  await restoreSnapshot(to('twin'), { prng });
  const clusterIdIn = async (name: string) =>
    JSON.parse(await readFile(join(directory, name, 'meta.json'), 'utf8')).cluster_id;
  expect(await clusterIdIn('twin')).not.toBe(await clusterIdIn('restored'));

  const damages: [string, (bytes: Buffer) => Buffer][] = [
    ['a bit', (bytes) => Buffer.concat([bytes.subarray(0, 1000), Buffer.from([1, 2]), bytes.subarray(1002)])],
    ['its end', (bytes) => bytes.subarray(0, bytes.length - 512)],
    ['all', () => Buffer.alloc(0)],
  ];
  for (const [what, damage] of damages) {
    await writeFile(path, damage(file));
    await expect(restoreSnapshot(to(`no ${what}`), { prng })).rejects.toMatchObject({ code: 'DAMAGED' });
  }
  await rm(path);
  await expect(restoreSnapshot(to('no file'), { prng })).rejects.toMatchObject({ code: 'INVALID' });
});

it('restores the states of all groups from one snapshot', async () => {
  const groups = ['metadata', 'mqtt', 'offset'] as const;
  const identity = { nodeId: 7, clusterName: 'test', groups };
  const served = new Server();
  const port = await new Promise<number>((resolve, reject) =>
    served.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  const rpc = { mount: served.addService.bind(served) };
  const founded = await startMeta({ ...identity, directory: join(directory, 'groups') }, { rpc });
  for (const name of groups) await founded.group(name).client.put(`in ${name}`, Buffer.from(name));
  const client = new MaintenanceClient(`127.0.0.1:${port}`, credentials.createInsecure());
  const file = join(directory, 'groups.db');
  await writeFile(file, Buffer.concat((await snapshot(client)).map(({ blob }) => blob)));
  client.close();
  served.forceShutdown();
  await founded.close();

  const dataDirectory = join(directory, 'restored');
  const { keys } = await restoreSnapshot(
    { ...identity, file, directory: dataDirectory },
    { prng: createPrng('groups') },
  );
  expect(keys).toBe(3);
  const again = await startMeta({ ...identity, directory: dataDirectory });
  for (const name of groups) expect((await again.group(name).client.get(`in ${name}`))?.value.toString()).toBe(name);
  await again.close();
});

it('reports NOSPACE while low on disk, accepts only writes that free space, and clears the alarm afterwards', async () => {
  await put('a', '1');
  await put('b', '2');
  expect(await alarms()).toEqual([]);
  disk.capacityBytes = disk.usedBytes + 32 * 1024 * 1024; // less than the reserve
  expect(await alarms(AlarmRequest_AlarmAction.DEACTIVATE)).toEqual([]); // the check finds it low on space
  expect(await alarms()).toEqual([{ memberID: '1', alarm: AlarmType.NOSPACE }]);
  const { errors } = await ask(maintenance.status.bind(maintenance), {});
  expect(errors).toEqual(['memberID:1 alarm:NOSPACE ']);
  const noSpace = { code: status.RESOURCE_EXHAUSTED, details: 'etcdserver: mvcc: database space exceeded' };
  await expect(put('c', '3')).rejects.toMatchObject(noSpace);
  await expect(ask(lease.leaseGrant.bind(lease), { TTL: 10, ID: '1' })).rejects.toMatchObject(noSpace);
  // As in etcd, reads, deletes and compaction still work.
  const doomed = { ...DeleteRangeRequest.decode(new Uint8Array()), key: Buffer.from('b') };
  expect(await ask(kv.deleteRange.bind(kv), doomed)).toMatchObject({ deleted: 1 });
  await ask(kv.compact.bind(kv), { revision: 2, physical: false });
  expect(await node.client.get('a')).toMatchObject({ value: Buffer.from('1') });

  disk.capacityBytes = Number.POSITIVE_INFINITY;
  expect(await alarms(AlarmRequest_AlarmAction.DEACTIVATE)).toEqual([{ memberID: '1', alarm: AlarmType.NOSPACE }]);
  expect(await alarms()).toEqual([]);
  await put('c', '3');
});

it('rejects manual activation of an alarm', async () => {
  await expect(alarms(AlarmRequest_AlarmAction.ACTIVATE)).rejects.toMatchObject({ code: status.FAILED_PRECONDITION });
});

it('reclaims space on request', async () => {
  for (let i = 0; i < 20; i++) await put('a', String(i));
  await ask(maintenance.defragment.bind(maintenance), {});
  expect(await node.client.get('a')).toMatchObject({ value: Buffer.from('19') });
});
