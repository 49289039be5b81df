// Tests offline quorum repair and the joining of new nodes, with real sockets and disks.

import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import { planRepair, repairQuorum, type StoppedNodeOptions } from '../src/index.js';
import { type SocketNode, SocketNodes, voters } from './socket-nodes.js';

let nodes: SocketNodes;
const deps = { disk: nodeDisk(), clock: systemClock, prng: createPrng('repair') };

beforeEach(async () => {
  nodes = await SocketNodes.open();
});

afterEach(async () => {
  await nodes.close();
});

const repairOf = ({ id, directory }: SocketNode): StoppedNodeOptions => ({
  nodeId: id,
  clusterName: 'sockets',
  directory,
});

async function founded(): Promise<[SocketNode, SocketNode, SocketNode]> {
  const all: [SocketNode, SocketNode, SocketNode] = [await nodes.node(1), await nodes.node(2), await nodes.node(3)];
  await Promise.all(all.map((node) => nodes.start(node, all)));
  for (let i = 0; i < 20; i++) await all[0].service?.client.put(`k${i}`, Buffer.from('x'));
  return all;
}

describe('the repair of a lost quorum', () => {
  it('has a dry run; after the repair the survivor serves standalone and admits new nodes', async () => {
    const [one, two, three] = await founded();
    const revision = (await one.service?.client.range({ prefix: '' }))?.revision ?? 0;
    await until(() => two.service?.status().appliedIndex === one.service?.status().commitIndex);
    await nodes.stop(one);
    await nodes.stop(three);
    await nodes.stop(two);

    const identity = await readFile(join(two.directory, 'meta.json'), 'utf8');
    const plan = await planRepair(repairOf(two), deps);
    expect(plan).toMatchObject({ nodeId: 2, role: 'voter', voters: [1, 2, 3], lost: [1, 3] });
    expect(plan.entry).toMatchObject({ index: plan.last.index + 1 });
    expect(plan.entry.term).toBeGreaterThan(plan.last.term - 1);
    expect(plan.revision).toBeLessThanOrEqual(revision);
    expect(plan.nextClusterId).not.toBe(plan.clusterId);
    expect(await readFile(join(two.directory, 'meta.json'), 'utf8')).toBe(identity);

    const { backup } = await repairQuorum(repairOf(two), deps);
    expect(await readFile(join(backup, 'meta.json'), 'utf8')).toBe(identity);
    expect((await readdir(join(backup, 'raft-log'))).length).toBeGreaterThan(0);

    const survivor = await nodes.node(2, two.port);
    await nodes.start(survivor, [one, two, three]);
    expect(survivor.service?.status().membership).toMatchObject({ voters: [2], retired: [1, 3] });
    expect(await survivor.service?.client.range({ prefix: 'k' })).toMatchObject({ count: 20 });
    await survivor.service?.client.put('after', Buffer.from('x'));

    const [four, five] = [await nodes.node(4), await nodes.node(5)];
    await nodes.start(four, [survivor, four], { join: true });
    await nodes.start(five, [survivor, five], { join: true });
    await voters(five, [2, 4, 5]);
    expect(await five.service?.client.range({ prefix: '' })).toMatchObject({ count: 21 });
  }, 60_000);

  it('tells a returning lost node that it was removed, and an emptied one to join', async () => {
    const [one, two, three] = await founded();
    for (const node of [one, two, three]) await nodes.stop(node);
    await repairQuorum(repairOf(two), deps);
    const survivor = await nodes.node(2, two.port);
    await nodes.start(survivor, [one, two, three]);

    const back = await nodes.node(1, one.port);
    // It never finds a leader, but learns why.
    const ended = nodes.start(back, [one, two, three], { startTimeoutMs: 20_000 });
    await expect(ended).rejects.toMatchObject({
      code: 'REMOVED',
      message: expect.stringContaining('delete nothing and start it without the meta role'),
    });
    expect(survivor.service?.status().membership.voters).toEqual([2]);

    await rm(three.directory, { recursive: true });
    const emptied = await nodes.node(3, three.port);
    await expect(nodes.start(emptied, [one, two, three])).rejects.toMatchObject({ code: 'WRONG_INCARNATION' });
    const again = await nodes.again(emptied);
    await expect(nodes.start(again, [two, again], { join: true })).rejects.toMatchObject({ code: 'REMOVED' });
  }, 60_000);

  it('is rejected if the directory is in use, belongs to another node, or needs no repair', async () => {
    const one = await nodes.node(1);
    await nodes.start(one, [one]);
    await expect(planRepair(repairOf(one), deps)).rejects.toMatchObject({
      code: 'DIRECTORY_IN_USE',
      message: expect.stringContaining('Stop the node first'),
    });
    await nodes.stop(one);
    await expect(planRepair(repairOf(one), deps)).rejects.toMatchObject({
      code: 'INVALID',
      message: expect.stringContaining('the only member'),
    });
    await expect(planRepair({ ...repairOf(one), nodeId: 2 }, deps)).rejects.toMatchObject({
      code: 'DIRECTORY_MISMATCH',
    });
    await expect(planRepair({ ...repairOf(one), directory: nodes.directory }, deps)).rejects.toMatchObject({
      message: expect.stringContaining('not a metadata directory'),
    });
  }, 30_000);

  it('holds even if it was interrupted between the log and the identity', async () => {
    const [one, two, three] = await founded();
    for (const node of [one, two, three]) await nodes.stop(node);
    const disk = nodeDisk();
    let renames = 0;
    const cutOff = {
      ...deps,
      disk: Object.assign(Object.create(disk) as typeof disk, {
        rename: (from: string, to: string) => {
          if (to.endsWith('meta.json') && renames++ === 0) return Promise.reject(new TypeError('cut off'));
          return disk.rename(from, to);
        },
      }),
    };
    await expect(repairQuorum(repairOf(one), cutOff)).rejects.toThrow('cut off');
    // The membership is already forced, but the id is still the old one.
    const survivor = await nodes.node(1, one.port);
    await nodes.start(survivor, [one, two, three]);
    expect(survivor.service?.status().membership).toMatchObject({ voters: [1], retired: [2, 3] });
    const back = nodes.start(await nodes.node(2, two.port), [one, two, three], { startTimeoutMs: 20_000 });
    await expect(back).rejects.toMatchObject({ code: 'REMOVED' });
  }, 60_000);
});
