// Tests the startup banner. It must be accurate, and suggest no command that would be rejected.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { loadConfig } from '@robustmq/node-runtime';
import { bannerLogLines, terminalBanner } from '../../src/start/registration/startup-banner.js';
import { countReplicas, replicationFactorForNewShards } from '../../src/status/actual-replica-count.js';
import { describeStorage } from '../../src/status/status-descriptions.js';
import { commandOf, suggestedCommand } from '../../src/terminal/format-shell-command.js';

const app = { name: 'robust-server', version: '1.2.3' };
const environment = { settings: {}, noColor: true, debug: false };
const load = (set: readonly string[]) => loadConfig({ set, environment });

function nodeWith(set: readonly string[]) {
  const loaded = load(set);
  return { app, loaded, config: loaded.config, addresses: new Map([['mqtt', '[::]:1884']]) };
}

const screenOf = (set: readonly string[]) => terminalBanner(nodeWith(set), { state: 'is ready (0.4 s)' }).join('\n');

describe('The startup banner', () => {
  it('has nine lines', () => {
    expect(screenOf(['data_path=./data']).split('\n')).toEqual([
      'robust-server 1.2.3 is ready (0.4 s)',
      '',
      '  Roles       meta, journal, broker',
      '  MQTT        mqtt://127.0.0.1:1884',
      '  Messages    on disk in ./data, flushed before the acknowledgement',
      '  Clients     anonymous from this machine; remote clients need a user',
      '  Add a user  robust-server users add NAME',
      "  Try         robust-server subscribe 'hello/#'",
      "              robust-server publish hello/world 'it works'",
    ]);
  });

  it('shows the roles of a node without a broker', () => {
    const node = { ...nodeWith(['roles=["meta"]']), addresses: new Map([['grpc', '127.0.0.1:1228']]) };
    expect(terminalBanner(node, { state: 'is ready' }).slice(2)).toEqual([
      '  Roles         meta',
      '  Peer address  127.0.0.1:1228',
    ]);
    expect(bannerLogLines(node)[0]).toBe('roles: meta');
  });

  it('wraps text between words on a narrow terminal, and never wraps commands', () => {
    const node = nodeWith(['data_path=./data', 'storage.type=memory']);
    const screen = terminalBanner(node, { state: 'is ready', columns: 40 });
    expect(screen.slice(2)).toEqual([
      '  Roles       meta, journal, broker',
      '  MQTT        mqtt://127.0.0.1:1884',
      '  Messages    in memory: ALL messages',
      '              are lost when this process',
      '              exits',
      '  Clients     anonymous from this',
      '              machine; remote clients',
      '              need a user',
      '  Add a user  robust-server users add NAME',
      "  Try         robust-server subscribe 'hello/#'",
      "              robust-server publish hello/world 'it works'",
    ]);
  });

  it('fits a terminal of 80 columns', () => {
    const screen = screenOf(['data_path=./data']);
    for (const line of screen.split('\n')) expect(line.length).toBeLessThanOrEqual(80);
  });

  it('is logged line by line if there is no terminal', () => {
    expect(bannerLogLines(nodeWith([]))).toEqual([
      'roles: meta, journal, broker',
      'listening: MQTT at [::]:1884',
      expect.stringMatching(/^storage: on disk in /),
      expect.stringMatching(/^authentication: .*: robust-server users add NAME$/),
      expect.stringMatching(/^try: robust-server subscribe .* and in another terminal: robust-server publish /),
    ]);
  });

  it.each([
    ['memory', [], /in memory: ALL messages are lost/],
    ['level', [], /on disk in/],
    ['redis', ['storage.redis.url=redis://:hidden@h'], /in Redis: acknowledged messages may be lost/],
    ['postgres', ['storage.postgres.url=postgres://u:hidden@h/d'], /in PostgreSQL/],
    ['s3', ['storage.s3.bucket=letters'], /in the bucket letters/],
  ])('describes the durability of messages in the storage %s', (type, set, wanted) => {
    const screen = screenOf([`storage.type=${type}`, ...set]);
    expect(screen).toMatch(wanted);
    expect(screen).not.toContain('hidden');
  });

  it('offers to add a user only if clients need one', () => {
    expect(screenOf(['mqtt.auth.anonymous=everywhere'])).not.toContain('Add a user');
  });

  it('gives the example commands the flags that find the server', () => {
    expect(screenOf(['grpc.bind=127.0.0.1:1', 'data_path=/d'])).toContain("subscribe 'hello/#' --data-path /d");
  });
});

describe('The replicas of messages', () => {
  const put = (meta: ReturnType<typeof createMemoryMeta>, key: string, value: object) =>
    meta.put(key, Buffer.from(JSON.stringify(value)));

  it('are counted on participating nodes, for the shard that has the fewest', async () => {
    const meta = createMemoryMeta();
    const count = () => countReplicas(meta, new AbortController().signal);
    expect(await count()).toBeUndefined(); // a single node sends no heartbeats
    for (const node of [1, 2, 3]) await put(meta, `journal/live/${node}`, {});
    expect(await count()).toEqual({ least: 3, planned: 3, nodes: [1, 2, 3] });
    for (const [uid, nodes] of [
      [1, [1, 2, 3]],
      [2, [2, 3, 4]],
    ] as const) {
      await put(meta, `journal/shards/mqtt/default/messages/${uid}`, { uid, epoch: 7, replication: 3 });
      const segment = `journal/segments/${String(uid).padStart(10, '0')}/${'7'.padStart(10, '0')}`;
      await put(meta, segment, { replicas: nodes.map((node) => ({ node, incarnation: 'x' })) });
    }
    expect(await count()).toEqual({ least: 2, planned: 3, nodes: [1, 2, 3] }); // node 4 is gone
    await put(meta, 'journal/nodes/3', { incarnation: 'x', mode: 'drains' });
    expect(await count()).toEqual({ least: 1, planned: 3, nodes: [1, 2] });
    await put(meta, 'journal/live/2', { full: true });
    expect(await count()).toEqual({ least: 0, planned: 3, nodes: [1] });
    await put(meta, 'journal/live/1', { full: true, disks: [{ full: true }, {}] }); // one of its disks has space
    expect(await count()).toMatchObject({ nodes: [1] });
    await put(meta, 'journal/live/1', { full: true });
    expect(await count()).toEqual({ least: 2, planned: 3, nodes: [1, 2, 3] });
    await meta.close();
  });

  it.each([
    [3, 3, [1, 2, 3], '3 replicas on disk, on nodes 1, 2 and 3'],
    [
      1,
      3,
      [2],
      '1 replica on disk, on node 2. The target is 3, which needs 2 more journal nodes, running and with free space',
    ],
    [
      2,
      3,
      [1, 2],
      '2 replicas on disk, on nodes 1 and 2. The target is 3, which needs 1 more journal node, running and with free space',
    ],
    [2, 3, [1, 2, 4], '2 replicas on disk, on nodes 1, 2 and 4: the target is 3, and replication is in progress'],
    [
      1,
      1,
      [1, 2, 4],
      '1 replica on disk, on nodes 1, 2 and 4: the target is 3, but some shards stay on one node until it restarts',
    ],
  ])('are %i of %i, and the banner explains why there are fewer than configured', (least, planned, nodes, words) => {
    const node = nodeWith(['journal.replication_factor=3']);
    const screen = terminalBanner(node, { state: 'is ready', replicas: { least, planned, nodes } }).join('\n');
    expect(screen).toContain(words);
  });

  it.each([
    [2, [4, 5], 2, '2 replicas on disk, on nodes 4 and 5'],
    [1, [5], 2, '1 replica on disk, on node 5. The target is 2, which needs 1 more journal node'],
    [3, [4, 5, 6], 3, '3 replicas on disk, on nodes 4, 5 and 6'],
  ])('are %i on the brokers %j if no other node stores messages', async (copies, live, brokers, words) => {
    const meta = createMemoryMeta();
    await put(meta, 'journal/nodes/1', { mode: 'drains' });
    for (let node = 4; node < 4 + brokers; node++) await put(meta, `journal/nodes/${node}`, { leftAlone: 'goes on' });
    for (const node of live) await put(meta, `journal/live/${node}`, {});
    await put(meta, 'journal/shards/mqtt/default/messages/1', { uid: 1, epoch: 7, replication: 3 });
    const replicas = live.slice(0, copies).map((node) => ({ node, incarnation: 'x' }));
    await put(meta, 'journal/segments/0000000001/0000000007', { replicas });
    const counted = await countReplicas(meta, new AbortController().signal);
    const node = nodeWith(['journal.replication_factor=3']);
    expect(terminalBanner(node, { state: 'is ready', replicas: counted }).join('\n')).toContain(words);
    expect(describeStorage(node.config, counted)).not.toContain('survive');
    await meta.close();
  });

  it('of new shards follow the cluster if neither a setting nor meta.peers gives their number', async () => {
    const meta = createMemoryMeta();
    const joining = ['meta.join=true', 'node_id=4', 'meta.peers.1=a:1', 'meta.peers.4=b:1'];
    expect(await replicationFactorForNewShards(load(joining), meta)).toBe(1);
    const shard = { uid: 1, epoch: 1, logStart: 0, config: { cleanup: 'keep' } };
    await put(meta, 'journal/shards/a', { ...shard, name: 'a', replication: 3 });
    await put(meta, 'journal/shards/b', { ...shard, name: 'b' });
    expect(await replicationFactorForNewShards(load(joining), meta)).toBe(3);
    expect(await replicationFactorForNewShards(load([...joining, 'journal.replication_factor=1']), meta)).toBe(1);
    await meta.close();
  });
});

describe('A copyable command', () => {
  const typed = (set: readonly string[], bundle = '/nowhere/main.ts') =>
    suggestedCommand({ app, loaded: load(set) }, 'users add NAME', bundle);

  it('in a response names the program that prints it', () => {
    expect(commandOf('broker-only', '    robust-server users add ann')).toBe('    broker-only users add ann');
    expect(commandOf('broker-only', 'a client says robust-server x')).toBe('a client says robust-server x');
  });

  it('names the launcher next to the running bundle', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'robustmq typed-'));
    await mkdir(join(folder, 'bin'));
    await writeFile(join(folder, 'bin', app.name), '');
    const launcher = `'${join(folder, 'bin', app.name)}'`; // it contains a space
    expect(typed([], join(folder, 'robust-server.mjs'))).toBe(`${launcher} users add NAME`);
    expect(typed([], join(folder, 'lib', 'robust-server.mjs'))).toBe(`${launcher} users add NAME`);
  });

  it('names the launcher of a clone by its relative path', async () => {
    const clone = await mkdtemp(join(process.cwd(), '.clone-'));
    const built = join(clone, 'apps', app.name, 'dist');
    try {
      for (const folder of [built, clone]) {
        await mkdir(join(folder, 'bin'), { recursive: true });
        await writeFile(join(folder, 'bin', app.name), '');
      }
      const launcher = `${basename(clone)}/bin/${app.name}`;
      expect(typed([], join(built, 'robust-server.mjs'))).toBe(`${launcher} users add NAME`);
    } finally {
      await rm(clone, { recursive: true });
    }
  });

  it('has only the flags that it needs to find the server', () => {
    const command = 'robust-server users add NAME';
    expect(typed(['mqtt.listeners.tcp.bind=127.0.0.1:1', 'data_path=/d'])).toBe(command);
    expect(typed(['grpc.bind=127.0.0.1:1', 'data_path=/my data'])).toBe(`${command} --data-path '/my data'`);
    expect(typed(['grpc.secret=a-long-enough-secret', 'meta.peers.1=h:1', 'log.level=warn'])).toBe(
      `${command} --set meta.peers.1=h:1`,
    );
    expect(typed(['grpc.secret=a-long-enough-secret', 'grpc.tls.from_secret=true'])).toBe(
      `${command} --set grpc.tls.from_secret=true`,
    );
  });
});
