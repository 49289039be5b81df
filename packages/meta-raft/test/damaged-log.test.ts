// Flips a bit in the middle of a node's Raft log, after which the node must not vote. Uses real sockets and disks.

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import { planRepair } from '../src/index.js';
import { call, type SocketNode, SocketNodes, voters } from './socket-nodes.js';

let nodes: SocketNodes;

beforeEach(async () => {
  nodes = await SocketNodes.open();
});

afterEach(async () => {
  await nodes.close();
});

/** Flips a bit in the entry that contains the text. Later entries stay intact. */
async function flipBitIn({ directory }: SocketNode, text: string): Promise<void> {
  const log = join(directory, 'raft-log');
  for (const name of await readdir(log)) {
    const path = join(log, name);
    const bytes = await readFile(path);
    const at = bytes.indexOf(text);
    if (at < 0) continue;
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    await writeFile(path, bytes);
    return;
  }
  expect(`${text} in the log`).toBe('found');
}

describe('a node whose Raft log is damaged in the middle', () => {
  it('refuses to start or be repaired while its peers continue, and is replaced under a new id', async () => {
    const [one, two, three] = [await nodes.node(1), await nodes.node(2), await nodes.node(3)];
    const all = [one, two, three];
    await Promise.all(all.map((node) => nodes.start(node, all)));
    for (let i = 0; i < 30; i++) await one.service?.client.put(`key-${i}-of-30`, Buffer.from('x'));
    await until(() => three.service?.status().appliedIndex === one.service?.status().commitIndex);
    await nodes.stop(three);
    await flipBitIn(three, 'key-15-of-30');

    let damaged = await nodes.node(3, three.port);
    for (let attempt = 0; attempt < 2; attempt++) {
      // It fails every time, because nothing after the damage was truncated.
      await expect(nodes.start(damaged, all)).rejects.toMatchObject({
        code: 'DAMAGED',
        message: expect.stringContaining('raft-log'),
      });
      damaged = await nodes.again(damaged);
    }
    const options = { nodeId: 3, clusterName: 'sockets', directory: three.directory };
    await expect(
      planRepair(options, { disk: nodeDisk(), clock: systemClock, prng: createPrng('repair') }),
    ).rejects.toMatchObject({ code: 'DAMAGED' });

    await two.service?.client.put('after', Buffer.from('x'));
    const four = await nodes.node(4);
    await nodes.start(four, [one, two, four], { join: true });
    await voters(four, [1, 2, 3, 4]);
    await call((done) => nodes.cluster(one).memberRemove({ ID: '3' }, done));
    await voters(four, [1, 2, 4]);
    expect(await four.service?.client.range({ prefix: '' })).toMatchObject({ count: 31 });
  }, 60_000);
});
