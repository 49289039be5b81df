// Tests a member whose directory is replaced with an earlier copy. Uses real sockets and disks.

import { cp, rename, rm } from 'node:fs/promises';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { type SocketNode, SocketNodes, type StartOptions } from './socket-nodes.js';

let nodes: SocketNodes;
let all: [SocketNode, SocketNode, SocketNode];

beforeEach(async () => {
  nodes = await SocketNodes.open();
  all = [await nodes.node(1), await nodes.node(2), await nodes.node(3)];
  await start([1, 2, 3]);
});

afterEach(() => nodes.close());

const node = (id: number) => all[id - 1] as SocketNode; // ids are 1 to 3
const put = (id: number, key: string) => node(id).service?.client.put(key, 'x');
const has = async (id: number, key: string) => (await node(id).service?.client.get(key)) !== undefined;

async function start(ids: readonly number[], options: StartOptions = {}): Promise<void> {
  await Promise.all(ids.map((id) => nodes.start(node(id), all, { startTimeoutMs: 100_000, ...options })));
}

async function stop(...ids: number[]): Promise<void> {
  for (const id of ids) all[id - 1] = await nodes.again(node(id));
}

async function copy(id: number): Promise<void> {
  await cp(node(id).directory, `${node(id).directory}.copy`, { recursive: true });
}

async function revert(id: number): Promise<void> {
  await rm(node(id).directory, { recursive: true });
  await rename(`${node(id).directory}.copy`, node(id).directory);
}

/** Writes a key to all members. A read then takes a round of heartbeats, which tell everyone who has it. */
async function putOnAll(key: string): Promise<void> {
  await put(1, key);
  for (let round = 0; round < 3; round++) for (const id of [1, 2, 3]) await has(id, key);
}

it('is refilled beside a leader that remembers its acknowledgements', async () => {
  await stop(2);
  await copy(2);
  await start([2]);
  const leader = node(1).service?.status().leader;
  await putOnAll('newer');
  await stop(2);
  await revert(2);
  await start([2]);
  expect(await has(2, 'newer')).toBe(true);
  await stop(leader === 3 ? 3 : 1);
  await put(2, 'it votes again');
});

it('does not form a majority with a member that was stopped, so that the intact member is elected', async () => {
  await stop(2);
  await copy(2);
  await start([2]);
  await putOnAll('known to all');
  await stop(3);
  await put(1, 'only on 1 and 2');
  await stop(1, 2);
  await revert(2);
  let isNoticed = false;
  const warn = (...line: unknown[]) => {
    isNoticed ||= String(line.at(-1)).includes('has lost entries');
  };
  const started = start([2, 3], { logger: { ...nullLogger, warn } });
  await until(() => isNoticed); // it learns that during a campaign, which would otherwise succeed at once
  await Promise.all([started, start([1])]);
  expect(await has(2, 'only on 1 and 2')).toBe(true);
});

it('does not block a cluster whose members were all reverted to different times', async () => {
  for (const id of [1, 2, 3]) {
    await putOnAll(`before copy ${id}`);
    await stop(id);
    await copy(id);
    await start([id]);
  }
  await stop(1, 2, 3);
  for (const id of [1, 2, 3]) await revert(id);
  await start([1, 2, 3]);
  expect(await has(1, 'before copy 3')).toBe(true);
});

it('makes the intact member report a divergence if nobody noticed the loss', async () => {
  await stop(3, 2);
  await copy(2);
  await start([2]);
  for (const key of ['a', 'b', 'c']) await put(1, key);
  await stop(1, 2);
  await revert(2);
  await start([2, 3]);
  await put(2, 'other');
  const diverged = { code: 'DIVERGED', message: expect.stringContaining('histories have diverged') };
  await expect(start([1])).rejects.toMatchObject(diverged);
  await put(2, 'the others continue');
  await stop(1, 2, 3);
  await expect(start([1])).rejects.toMatchObject(diverged);
});
