// Fills the disks of three active-active nodes one by one. Requires root and mount.

import { rmSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { ServingTogether } from '../src/serving-together.js';
import { canMount, fill, mountSmall, unmount } from '../src/small-disk.js';

afterEach(cleanUp);

const isPossible = canMount();
if (!isPossible) process.stderr.write('skipped: full disks of a cluster, because no file system can be mounted here\n');

const NODES = [1, 2, 3];
const LOOK_MS = 100;

(isPossible ? it : it.skip)(
  'a node with a full disk directs clients to its peers, and accepts them again when the peers are full too',
  async () => {
    const scratch = await mkdtemp(join(tmpdir(), 'robustmq-full-'));
    cleanups.push(() => rm(scratch, { recursive: true, force: true }));
    const diskOf = (node: number) => join(scratch, String(node));
    const fillerOf = (node: number) => join(diskOf(node), 'filler');
    for (const node of NODES) {
      await mkdir(diskOf(node));
      mountSmall(diskOf(node), 48);
      cleanups.push(async () => unmount(diskOf(node)));
      await mkdir(join(diskOf(node), 'journal'));
    }
    const cluster = await ServingTogether.start(NODES, (node) => ({
      'journal.data_dirs': join(diskOf(node), 'journal'),
      'journal.disk_reserve_size': '10000000B',
    }));
    cleanups.push(async () => cluster[Symbol.asyncDispose]());
    const health = () =>
      Promise.all(
        NODES.map(async (node) => {
          // An idle connection may be closed just as it is reused.
          const answer = await fetch(`http://${cluster.http.get(node)}/health/ready`).catch(() => undefined);
          return { status: answer?.status, isFull: (await answer?.text())?.includes('rejects appends') };
        }),
      );
    /** Resolves when the `full` nodes are full and the `ready` nodes are ready. */
    const untilHealth = async (full: readonly number[], ready: readonly number[]) => {
      const holds = async () =>
        (await health()).every(({ status, isFull }, at) => {
          const node = NODES[at] ?? 0;
          return isFull === full.includes(node) && status === (ready.includes(node) ? 200 : 503);
        });
      await until(holds, { intervalMs: LOOK_MS });
    };
    await untilHealth([], [1, 2, 3]);
    fill(fillerOf(1));
    await untilHealth([1], [2, 3]);
    for (const node of [2, 3]) fill(fillerOf(node));
    await untilHealth([1, 2, 3], [1, 2, 3]);
    const client = await connect(cluster.urlOf(1), { clientId: 'reader', reconnectPeriod: 0 });
    const heard = new Promise<string>((resolve) => {
      client.once('message', (_topic, payload) => resolve(payload.toString()));
    });
    await client.subscribeAsync('t');
    await (await connect(cluster.urlOf(2), { clientId: 'sender', reconnectPeriod: 0 })).publishAsync('t', 'not stored');
    expect(await heard).toBe('not stored');
    rmSync(fillerOf(2));
    await untilHealth([1, 3], [2]);
  },
  180_000,
);
