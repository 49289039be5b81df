// Tests bootstrap and the loss of a node's directory, with real sockets and disks.

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { call, type SocketNode, SocketNodes, type StartOptions, voters } from './socket-nodes.js';

/** Longer than any test. */
const START_TIMEOUT_MS = 600_000;

let nodes: SocketNodes;

beforeEach(async () => {
  nodes = await SocketNodes.open();
});

afterEach(async () => {
  await nodes.close();
});

async function three(): Promise<[SocketNode, SocketNode, SocketNode]> {
  return [await nodes.node(1), await nodes.node(2), await nodes.node(3)];
}

/** Starts three nodes and waits until they serve. */
async function founded(): Promise<[SocketNode, SocketNode, SocketNode]> {
  const all = await three();
  await Promise.all(all.map((node) => nodes.start(node, all)));
  await all[0].service?.client.put('kept', Buffer.from('x'));
  return all;
}

function recording(lines: string[]): Logger {
  const note = (fields: object | string, text?: string) => {
    lines.push(`${text} ${JSON.stringify(fields)}`);
  };
  return { ...nullLogger, info: note, warn: note, error: note };
}

/** Returns options with which a start times out only after the node has logged a matching line. */
function timingOutAfter(pattern: RegExp): StartOptions {
  const lines: string[] = [];
  let skippedMs = 0;
  const now = () => {
    if (lines.some((line) => pattern.test(line))) skippedMs += START_TIMEOUT_MS;
    return systemClock.now() + skippedMs;
  };
  return { logger: recording(lines), clock: { ...systemClock, now }, startTimeoutMs: START_TIMEOUT_MS };
}

describe('fresh nodes with one list of peers', () => {
  it('wait for the missing node, name it, and form one cluster when it starts', async () => {
    const [one, two, three_] = await three();
    const all = [one, two, three_];
    const lines: string[] = [];
    const early = [nodes.start(one, all, { logger: recording(lines) }), nodes.start(two, all)];
    await until(() => lines.some((line) => line.includes('waiting for all founders')));
    expect(lines.filter((line) => line.includes('waiting for all founders'))).toEqual([
      expect.stringContaining('node 3 (not reached yet)'),
    ]);
    await Promise.all([...early, nodes.start(three_, all)]);
    expect(one.service?.status().membership).toMatchObject({ voters: [1, 2, 3] });
    expect(one.service?.status().membership.incarnations).toHaveLength(3);
  }, 30_000);

  it('fail on timeout with the names of the missing nodes', async () => {
    const [one, two, three_] = await three();
    const all = [one, two, three_];
    const early = [one, two].map((node) => nodes.start(node, all, { startTimeoutMs: 1_000 }));
    for (const outcome of await Promise.allSettled(early)) {
      expect(outcome).toMatchObject({
        status: 'rejected',
        reason: {
          code: 'UNAVAILABLE',
          message: expect.stringMatching(/waiting for.*node 3 \(not reached yet\).*--bootstrap/),
        },
      });
    }
  }, 30_000);

  it('do not bootstrap with a node that has a different list', async () => {
    const [one, two, three_] = await three();
    const early = [
      nodes.start(one, [one, two, three_], timingOutAfter(/its list of peers/)),
      nodes.start(two, [one, two], timingOutAfter(/its list of peers/)),
    ];
    const [first] = await Promise.allSettled(early);
    expect(first).toMatchObject({
      status: 'rejected',
      reason: { message: expect.stringContaining('its list of peers is 1, 2, here it is 1, 2, 3') },
    });
  }, 30_000);
});

describe('a node that is told to bootstrap', () => {
  it('forms a cluster immediately; another founder with the same list refuses to form a second one, and can join', async () => {
    const [one, two, three_] = await three();
    const all = [one, two, three_];
    await nodes.start(one, all, { bootstrap: true });
    expect(one.service?.status().membership.voters).toEqual([1]);
    await one.service?.client.put('kept', Buffer.from('x'));
    await expect(nodes.start(two, all)).rejects.toMatchObject({
      code: 'ALREADY_FOUNDED',
      message: expect.stringContaining('meta.join'),
    });
    // The node keeps its directory, including what it has learned.
    const second = await nodes.again(two);
    await nodes.start(second, all, { join: true });
    await voters(second, [1, 2]);
    expect(await second.service?.client.range({ prefix: '' })).toMatchObject({ count: 1 });
    // The option is ignored at a later startup.
    const first = await nodes.again(one);
    await nodes.start(first, all, { bootstrap: true });
    await voters(first, [1, 2]);
  }, 30_000);

  it('rejects contradictory options, and a directory that may have bootstrapped with peers', async () => {
    const [one, two, three_] = await three();
    await expect(nodes.start(one, [one, two], { bootstrap: true, join: true })).rejects.toMatchObject({
      code: 'INVALID',
    });
    // Node 1 reaches the other two, which stop before node 1 learns that all have agreed.
    const all = [one, two, three_];
    await Promise.all(all.map((node) => nodes.start(node, all)));
    const again = await nodes.again(one);
    const path = join(one.directory, 'meta.json');
    const identity = JSON.parse(await readFile(path, 'utf8')) as Record<string, unknown>; // our own object
    delete identity['cluster_id'];
    delete identity['begun'];
    await writeFile(path, JSON.stringify(identity));
    await expect(nodes.start(again, all, { bootstrap: true })).rejects.toMatchObject({
      code: 'ALREADY_FOUNDED',
      message: expect.stringContaining('has agreed with nodes 2, 3'),
    });
  }, 30_000);
});

describe('a node that lost its directory', () => {
  it('cannot return with its id, and is replaced with a new one', async () => {
    const [one, two, three_] = await founded();
    await nodes.stop(three_);
    await rm(three_.directory, { recursive: true });
    const wiped = await nodes.node(3, three_.port);
    await expect(nodes.start(wiped, [one, two, wiped])).rejects.toMatchObject({
      code: 'WRONG_INCARNATION',
      message: expect.stringMatching(/Node 3 .*remove member 3, and add the node under a new id with meta.join/),
    });
    await expect(nodes.start(await nodes.again(wiped), [one, two, wiped], { join: true })).rejects.toMatchObject({
      code: 'MEMBER_EXISTS',
    });
    const four = await nodes.node(4);
    await nodes.start(four, [one, two, four], { join: true });
    await voters(four, [1, 2, 3, 4]);
    await call((done) => nodes.cluster(one).memberRemove({ ID: '3' }, done));
    await voters(four, [1, 2, 4]);
    const { membership } = four.service?.status() ?? {};
    expect(membership?.incarnations?.map(({ node }) => node)).toEqual([1, 2, 4]);
    expect(membership?.retired).toEqual([3]);
    expect(await four.service?.client.get('kept')).toMatchObject({ value: Buffer.from('x') });
  }, 60_000);

  it('is replaced at its own address once it is removed; until then the new node is rejected', async () => {
    const [one, two, three_] = await founded();
    await nodes.stop(three_);
    const four = await nodes.node(4, three_.port);
    await expect(nodes.start(four, [one, two, four], { join: true })).rejects.toMatchObject({
      code: 'MEMBER_EXISTS',
      message: expect.stringMatching(/address of node 3\. If that node is lost, remove it first .*nodes delete 3`/),
    });
    await call((done) => nodes.cluster(one).memberRemove({ ID: '3' }, done));
    const again = await nodes.again(four);
    await nodes.start(again, [one, two, again], { join: true });
    await voters(again, [1, 2, 4]);
  }, 60_000);

  it('is detected when only its Raft log is missing', async () => {
    const [one, two, three_] = await founded();
    await nodes.stop(three_);
    await rm(join(three_.directory, 'raft-log'), { recursive: true });
    await rm(join(three_.directory, 'state'), { recursive: true });
    const again = await nodes.node(3, three_.port);
    await expect(nodes.start(again, [one, two, again])).rejects.toMatchObject({
      code: 'DAMAGED',
      message: expect.stringContaining('The Raft log is missing'),
    });
    await two.service?.client.put('after', Buffer.from('x'));
  }, 30_000);

  it('is also rejected as a learner that rejoins with an empty directory', async () => {
    const [one] = await founded();
    const peerURLs = ['http://127.0.0.1:9'];
    const added = await call<{ member: { ID: string } | undefined }>((done) =>
      nodes.cluster(one).memberAdd({ peerURLs, isLearner: true }, done),
    );
    expect(added.member?.ID).toBe('4');
    await call((done) => nodes.cluster(one).memberRemove({ ID: '4' }, done));
    const five = await nodes.node(5);
    const url = `http://127.0.0.1:${five.port}`;
    // Added with a stock client, so the node has no incarnation until it connects.
    const byHand = await call<{ member: { ID: string } | undefined }>((done) =>
      nodes.cluster(one).memberAdd({ peerURLs: [url], isLearner: true }, done),
    );
    expect(byHand.member?.ID).toBe('5');
    await nodes.start(five, [one, five], { join: true });
    await voters(five, [1, 2, 3, 5]);
    expect(five.service?.status().membership.incarnations?.map(({ node }) => node)).toEqual([1, 2, 3, 5]);
    await nodes.stop(five);
    await rm(five.directory, { recursive: true });
    const wiped = await nodes.node(5, five.port);
    // The members reject both its join request and its messages. It reports whichever rejection arrives first.
    await expect(nodes.start(wiped, [one, wiped], { join: true })).rejects.toMatchObject({
      code: expect.stringMatching(/^(MEMBER_EXISTS|WRONG_INCARNATION)$/),
    });
  }, 60_000);
});

describe('nodes whose addresses change', () => {
  it('find each other by their configuration when all have moved, and advise updating the members', async () => {
    const [one, two] = [await nodes.node(1), await nodes.node(2)];
    await nodes.start(one, [one]);
    await nodes.start(two, [one, two], { join: true }); // from now on the members know the addresses
    await voters(one, [1, 2]);
    await Promise.all([nodes.stop(one), nodes.stop(two)]);

    const moved = [await nodes.node(1), await nodes.node(2)];
    const lines: string[] = [];
    await Promise.all(moved.map((node) => nodes.start(node, moved, { logger: recording(lines) })));
    for (const { id, service } of moved) await service?.client.put(`from ${id}`, Buffer.from('x')); // one of them leads
    const told = moved.map(({ id, port }) => `members update ${id} 127.0.0.1:${port}`);
    for (const command of told) expect(lines.filter((line) => line.includes(command))).toHaveLength(2);

    for (const { id, port } of moved) {
      const request = { ID: String(id), peerURLs: [`http://127.0.0.1:${port}`] };
      await call((done) => nodes.cluster(moved[0] as SocketNode).memberUpdate(request, done));
    }
    const addresses = JSON.stringify(moved.map(({ id, port }) => ({ node: id, address: `127.0.0.1:${port}` })));
    const known = ({ service }: SocketNode) => JSON.stringify(service?.status().membership.addresses);
    await until(() => moved.every((node) => known(node) === addresses)); // a follower applies the change after the leader
  }, 30_000);

  it('log no advice once the members are updated, or if meta.peers lists no other node', async () => {
    const [one, two, three_] = await three();
    await nodes.start(one, [one]);
    await nodes.start(two, [one, two], { join: true });
    await nodes.start(three_, [one, two, three_], { join: true });
    await voters(one, [1, 2, 3]);
    await nodes.stop(three_);
    const moved = await nodes.node(3);
    const request = { ID: '3', peerURLs: [`http://127.0.0.1:${moved.port}`] };
    await call((done) => nodes.cluster(one).memberUpdate(request, done));
    const lines: string[] = [];
    await nodes.start(moved, [one, two, moved], { logger: recording(lines) });
    expect(lines.filter((line) => line.includes('members update'))).toEqual([]);

    const again = await nodes.again(one);
    await nodes.start(again, [], { peers: { 1: `localhost:${one.port}` }, logger: recording(lines) });
    expect(lines.filter((line) => line.includes('members update'))).toEqual([]);
  }, 30_000);
});

describe('a directory without an incarnation', () => {
  it('opens, generates its incarnation, and pins those of its peers', async () => {
    const all = await three();
    for (const { id, directory } of all) {
      await mkdir(directory);
      const identity = { format: 1, cluster: 'sockets', cluster_id: '4711', node: id };
      await writeFile(join(directory, 'meta.json'), `${JSON.stringify(identity)}\n`);
    }
    await Promise.all(all.map((node) => nodes.start(node, all)));
    const [one, two, three_] = all;
    await two.service?.client.put('k', Buffer.from('x'));
    expect(one.service?.status().membership.incarnations).toBeUndefined();
    const read = async ({ directory }: SocketNode) => JSON.parse(await readFile(join(directory, 'meta.json'), 'utf8'));
    await until(() => one.service?.status().leader !== undefined);
    const identities = await Promise.all(all.map(read));
    expect(identities[0]).toMatchObject({ format: 2, cluster_id: '4711', begun: true });
    expect(identities[0].peers).toEqual({ 2: identities[1].incarnation, 3: identities[2].incarnation });
    // From then on, another directory is rejected.
    await nodes.stop(three_);
    await rm(three_.directory, { recursive: true });
    const wiped = await nodes.node(3, three_.port);
    await expect(nodes.start(wiped, [one, two, wiped])).rejects.toMatchObject({ code: 'ALREADY_FOUNDED' });
    // This includes a directory that claims to belong to the cluster but has no other data.
    const forger = await nodes.again(wiped);
    const forged = { ...identities[2], incarnation: '0123456789abcdef', begun: undefined };
    await writeFile(join(three_.directory, 'meta.json'), `${JSON.stringify(forged)}\n`);
    const options = timingOutAfter(/a peer refuses this node.*different data directory/);
    await expect(nodes.start(forger, [one, two, forger], options)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(await one.service?.client.get('k')).toMatchObject({ value: Buffer.from('x') });
  }, 60_000);
});
