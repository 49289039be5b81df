// Mutual TLS between nodes: a metadata cluster, and callers with no certificate or one from another CA.

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { META_SERVICES, type MetaService, startMeta } from '@robustmq/meta-raft';
import { type ConnectMetaOptions, connectMeta, type MetaClient, tlsCredentials } from '@robustmq/meta-raft/client';
import { watchExpiry } from '@robustmq/stdx/certificate-expiry-warnings';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { Health } from '../src/health.js';
import { type RpcServer, startRpcServer } from '../src/rpc-server.js';
import { loadRpcTls, type RpcTls } from '../src/tls/rpc-tls.js';
import { newAuthority, type TestAuthority } from './test-ca.js';

let directory = '';
const servers: RpcServer[] = [];
const services: MetaService[] = [];
const clients: MetaClient[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-mtls-'));
});

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await Promise.all(services.splice(0).map((service) => service.close()));
  await Promise.all(servers.splice(0).map((server) => server.close()));
  await rm(directory, { recursive: true, force: true });
});

async function tlsOf(authority: TestAuthority, name: string): Promise<Required<RpcTls>> {
  const tls = await loadRpcTls(await authority.issue(name));
  expect(tls).toBeDefined();
  return tls as Required<RpcTls>; // expected above
}

async function listen(tls: RpcTls | undefined): Promise<RpcServer> {
  const server = await startRpcServer(
    { bind: { host: '127.0.0.1', port: 0 }, tls: tls?.server, services: META_SERVICES, closeDeadlineMs: 100 },
    { health: new Health({ checks: [] }) },
  );
  servers.push(server);
  return server;
}

function connect(options: ConnectMetaOptions): MetaClient {
  const client = connectMeta({ requestTimeoutMs: 2_000, ...options });
  clients.push(client);
  return client;
}

describe('a cluster with certificates on every port', () => {
  it('forms, accepts certificates from its CA, and rejects other callers with a certificate error', async () => {
    const [authority, stranger] = [await newAuthority('the cluster'), await newAuthority('another')];
    const tls = await Promise.all([1, 2, 3].map((node) => tlsOf(authority, `node ${node}`)));
    const listening = await Promise.all(tls.map(listen));
    const peers = Object.fromEntries(listening.map(({ address }, i) => [i + 1, `127.0.0.1:${address.port}`]));
    const starting = listening.map((rpc, i) =>
      startMeta(
        {
          nodeId: i + 1,
          clusterName: 'mtls',
          directory: join(directory, String(i + 1)),
          peers,
          credentials: tls[i]?.client,
        },
        { rpc },
      ),
    );
    services.push(...(await Promise.all(starting)));
    const endpoints = Object.values(peers);

    const { client: credentials } = await tlsOf(authority, 'a broker');
    const known = connect({ endpoints, credentials, requestTimeoutMs: 30_000 });
    await known.put('k', Buffer.from('v'));
    expect(await known.get('k')).toMatchObject({ value: Buffer.from('v') });

    // The client keeps retrying, because another endpoint may work. Its error includes the cause.
    const refused = { code: 'UNAVAILABLE', message: expect.stringContaining('grpc.tls') };
    await expect(connect({ endpoints }).get('k')).rejects.toMatchObject(refused);
    const foreign = await tlsOf(stranger, 'somebody');
    await expect(connect({ endpoints, credentials: foreign.client }).get('k')).rejects.toMatchObject(refused);
    // This client trusts the cluster's CA but presents no certificate.
    const { ca } = await authority.issue('nobody');
    const withoutOwn = tlsCredentials({ ca: await readFile(ca) });
    await expect(connect({ endpoints, credentials: withoutOwn }).get('k')).rejects.toMatchObject(refused);
  }, 60_000);

  it('rejects a server with a certificate from another CA', async () => {
    const [authority, stranger] = [await newAuthority('the cluster'), await newAuthority('another')];
    const { address } = await listen(await tlsOf(stranger, 'an impostor'));
    const client = connect({
      endpoints: [`127.0.0.1:${address.port}`],
      credentials: (await tlsOf(authority, 'a broker')).client,
    });
    await expect(client.get('k')).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('certificate'),
    });
  }, 60_000);
});

describe('TLS to an IP address', () => {
  it('sends no SNI, and requires a certificate for that address', async () => {
    const authority = await newAuthority('the cluster');
    const files = await authority.issue('a node');
    const [cert, key, ca] = await Promise.all([files.cert, files.key, files.ca].map((path) => readFile(path)));
    const names: unknown[] = [];
    const server = createServer({ cert, key, ca, requestCert: true, ALPNProtocols: ['h2'] }, (socket) => {
      names.push((socket as { servername?: unknown }).servername); // a server-side socket
      socket.destroy();
    });
    await new Promise<void>((resolve) => server.listen(0, resolve));
    const { port } = server.address() as { port: number }; // it listens
    const { client: shown } = await tlsOf(authority, 'a broker');
    const ask = (host: string) => connect({ endpoints: [`${host}:${port}`], credentials: shown }).get('k');
    await expect(ask('127.0.0.1')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(names.length).toBeGreaterThan(0);
    expect(new Set(names)).toEqual(new Set([false]));
    await expect(ask('127.0.0.2')).rejects.toMatchObject({ message: expect.stringContaining('127.0.0.2 is not in') });
    await new Promise((resolve) => server.close(resolve));
  });
});

describe('files for TLS between nodes', () => {
  it('are named in the error if they are unreadable or do not match', async () => {
    const [one, two] = [await (await newAuthority('one')).issue('one'), await (await newAuthority('two')).issue('two')];
    expect(await loadRpcTls({})).toBeUndefined();
    await expect(loadRpcTls({ ...one, key: '/nowhere.pem' })).rejects.toMatchObject({
      code: 'CONFIG_UNREADABLE',
      message: expect.stringContaining('grpc.tls.key'),
    });
    await expect(loadRpcTls({ ...one, key: two.key })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringMatching(/^grpc.tls: the private key \S+ matches no certificate in /),
    });
    const nonsense = join(directory, 'nonsense.pem');
    await writeFile(nonsense, 'no certificate');
    await expect(loadRpcTls({ ...one, cert: nonsense })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });
});

it('the expiry warning for a node certificate says that it is read at startup', async () => {
  const { files } = await tlsOf(await newAuthority('the cluster'), 'node 1');
  const said: unknown[] = [];
  const logger = { ...nullLogger, error: (...line: readonly unknown[]) => said.push(line.at(-1)) };
  using _watch = watchExpiry(files, new ManualClock({ wallTimeMs: Date.now() + 25 * 3_600_000 }), logger);
  const text =
    'a certificate has expired: replace the file and restart this node; until then, peers that verify it will refuse the connection';
  expect(said).toEqual([text, text]);
});
