import { randomUUID, X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { printConfig } from '../src/config/print-config.js';
import { type JoinRecord, loadConfig, readEnvironment, startRpcServer } from '../src/index.js';
import { NodeCalls } from '../src/rpc-nodes.js';
import { type ClusterTls, loadClusterTls } from '../src/tls/index.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-join-'));
afterAll(() => rmSync(directory, { recursive: true }));

const [OLD, NEW] = ['the first secret of the cluster', 'the second secret of the cluster'];
const load = (...set: string[]) =>
  loadConfig({ environment: readEnvironment({}), set: [`data_path=${join(directory, 'none')}`, ...set] });
const tlsOf = (...set: string[]) => loadClusterTls(load('join=a,b,c', ...set).config);

it.each<[string[], boolean | undefined]>([
  [[], undefined],
  [['meta.peers.1=127.0.0.1:1228'], true],
  [['grpc.bind=0.0.0.0:1228'], true],
  [['roles=meta'], true],
  [['meta.backend=etcd', 'meta.etcd.endpoints=127.0.0.1:2379'], true],
  [['meta.peers.1=127.0.0.1:1228', 'grpc.tls.from_secret=false'], false],
  [['meta.peers.1=127.0.0.1:1228', 'grpc.tls={cert="c",key="k",ca="a"}'], undefined],
])('with a secret and %j, grpc.tls.from_secret is %s', (set, expected) => {
  const { config } = loadConfig({ set: ['grpc.secret=the-secret-of-the-cluster', ...set] });
  expect(config.grpc.tls.from_secret).toBe(expected);
});

it('join listens on all interfaces, with TLS and three replicas, and nothing changes without it', () => {
  const { config } = load('join=Node1,node2:1300,10.0.0.3');
  expect(config.join?.map(({ host, port }) => `${host} ${port}`)).toEqual([
    'node1 1228',
    'node2 1300',
    '10.0.0.3 1228',
  ]);
  expect(config).toMatchObject({
    grpc: { bind: { host: '0.0.0.0', port: 1228 }, tls: { from_secret: true } },
    journal: { replication_factor: 3 },
  });
  expect(load().config.grpc).toEqual({ bind: { host: '127.0.0.1', port: 1228 }, tls: {} });
});

it('prints the list and the TLS mode that are in effect', () => {
  const printed = printConfig(load('join=a,b:1300'));
  expect(printed).toContain('\njoin = ["a:1228", "b:1300"]');
  expect(printed).toContain('\n# from_secret = true  # default');
  expect(printConfig(load())).toContain('# from_secret is not set');
});

it.each([
  [['join='], 'must list the nodes'],
  [['join=a,A:1228'], 'lists a:1228 twice'],
  [['join=0.0.0.0'], 'must be a host or host:port'],
  [['join=a,b', 'meta.bootstrap=true'], 'only if join lists a single node'],
])('%j is refused', (set, message) => {
  expect(() => load(...set)).toThrow(message);
});

it('the data directory supplies the id, peers, roles and cluster name', () => {
  const peers = { 1: 'a:1228', 3: 'c:1228' };
  const assignment = { node_id: 1001, address: '10.0.0.4:1228', is_detected: true, is_founder: false, peers };
  const record: JoinRecord = {
    id: randomUUID(),
    cluster_name: 'plant',
    list: ['a:1228', 'c:1228'],
    from_secret: false,
    assignment: { ...assignment, roles: ['journal'] },
  };
  writeFileSync(join(directory, 'join.json'), JSON.stringify(record));
  const { config } = load(`data_path=${directory}`);
  expect(config).toMatchObject({
    node_id: 1001,
    cluster_name: 'plant',
    roles: ['journal'],
    advertise_host: '10.0.0.4',
  });
  expect([...config.meta.peers.keys()]).toEqual([1, 3]);
  expect(config.grpc.tls.from_secret).toBe(false);
  const overridden = load(`data_path=${directory}`, 'join=a,c', 'node_id=7', 'roles=meta,journal');
  expect(overridden.config).toMatchObject({ node_id: 1001, roles: ['journal'] });
  expect(overridden.warnings).toEqual([
    expect.stringContaining('remove node_id'),
    expect.stringContaining('roles contains meta'),
  ]);
});

it('the only member of a restored cluster does not try to join one', () => {
  const own = { node_id: 1, address: 'a:1228', is_detected: false, is_founder: false, peers: { 1: 'a:1228' } };
  const record = { id: randomUUID(), cluster_name: 'plant', list: ['a:1228', 'b:1228'], from_secret: true };
  writeFileSync(join(directory, 'join.json'), JSON.stringify({ ...record, assignment: { ...own, roles: ['meta'] } }));
  expect(load(`data_path=${directory}`).config).toMatchObject({ roles: ['meta'], meta: { join: false } });
});

it('a missing secret and the sample of the manual are refused, and plaintext must be requested', async () => {
  await expect(tlsOf()).rejects.toThrow('ROBUSTMQ_GRPC__SECRET');
  await expect(tlsOf('grpc.tls.from_secret=false')).rejects.toThrow('ROBUSTMQ_GRPC__SECRET');
  await expect(tlsOf('grpc.secret=replace-this-with-a-long-random-text')).rejects.toThrow('sample text');
  expect(await tlsOf(`grpc.secret=${OLD}`, 'grpc.tls.from_secret=false')).toBeUndefined();
});

it('with explicit ids, the refusal of the sample secret names the upgrade step, which passes', async () => {
  const sample = ['meta.peers.1=127.0.0.1:1228', 'grpc.secret=replace-this-with-a-long-random-text'];
  await expect(loadClusterTls(load(...sample).config)).rejects.toThrow('set grpc.tls.from_secret = false');
  expect(await loadClusterTls(load(...sample, 'grpc.tls.from_secret=false').config)).toBeUndefined();
});

it('a node that has joined asks for the secret of its cluster, and does not advise a new one', async () => {
  const own = { node_id: 1, address: 'a:1228', is_detected: false, is_founder: true, peers: { 1: 'a:1228' } };
  const record = { id: randomUUID(), cluster_name: 'plant', list: ['a:1228'], from_secret: true };
  writeFileSync(join(directory, 'join.json'), JSON.stringify({ ...record, assignment: { ...own, roles: ['meta'] } }));
  const error = await loadClusterTls(load(`data_path=${directory}`).config).catch((thrown) => thrown);
  expect(error).toMatchObject({ code: 'CONFIG_INVALID', message: expect.stringContaining('its nodes were started') });
  expect(error.message).not.toContain('openssl');
  await expect(tlsOf()).rejects.toThrow('If the cluster has no secret yet, generate one');
});

/** A server without a secret, so that only the certificates decide. */
async function serve(tls: ClusterTls | undefined) {
  const unused = () => Promise.reject(new Error('not called'));
  const answers = { ask: async () => ({}), broker: unused, clients: unused, change: unused };
  const server = await startRpcServer({ bind: '127.0.0.1:0', tls: tls?.server, services: [] }, { answers });
  const call = (caller: ClusterTls | undefined) =>
    new NodeCalls({ secret: undefined, credentials: caller?.client }).ask(`127.0.0.1:${server.address.port}`, {
      question: '',
      input: {},
      timeoutMs: 30_000,
    });
  const accepts = (caller: ClusterTls | undefined) => call(caller).then(Boolean, () => false);
  return { call, accepts, [Symbol.asyncDispose]: () => server.close() };
}

it('derived certificates connect the nodes of one cluster, also during a rotation, and no others', async () => {
  const old = await tlsOf(`grpc.secret=${OLD}`);
  const trusting = await tlsOf(`grpc.secret=${OLD}`, `grpc.additional_secret=${NEW}`);
  const rotated = await tlsOf(`grpc.secret=${NEW}`, `grpc.additional_secret=${OLD}`);
  const renamed = await tlsOf(`grpc.secret=${OLD}`, 'cluster_name=other');
  await using before = await serve(old);
  await using during = await serve(trusting);
  await using plaintext = await serve(undefined);
  // `rotated` trusts the first server, which must reject it.
  const callers = [trusting, rotated, renamed, undefined];
  expect(await Promise.all(callers.map(before.accepts))).toEqual([true, false, false, false]);
  expect(await Promise.all(callers.map(during.accepts))).toEqual([true, true, false, false]);
  await expect(plaintext.call(old)).rejects.toThrow('set grpc.tls.from_secret = false');
});

it('renewed certificates apply to new connections on both sides', async () => {
  const [server, client, next] = [
    await tlsOf(`grpc.secret=${OLD}`),
    await tlsOf(`grpc.secret=${OLD}`),
    await tlsOf(`grpc.secret=${NEW}`),
  ];
  if (!server || !client || !next) throw new Error('join derives certificates');
  await using running = await serve(server);
  server.renew(next.pem);
  expect(await running.accepts(client)).toBe(false);
  client.renew(next.pem);
  expect(await running.accepts(client)).toBe(true);
});

it('the authority of a secret never changes, because nodes of different versions must agree on it', async () => {
  const authority = new X509Certificate((await tlsOf(`grpc.secret=${OLD}`))?.pem.ca ?? '');
  expect([authority.subject, authority.ca, authority.validTo]).toEqual([
    'CN=RobustMQ CA 8c225e4d847fb57c',
    true,
    'Dec 31 23:59:59 9999 GMT',
  ]);
});
