// Compaction on a small disk.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { expectCommands, IMAGE_BYTES, leaveSession, publishTraffic, segmentBytes } from '../src/queued-traffic.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { canMount, leaveFree, mountSmall, unmount } from '../src/small-disk.js';

afterEach(cleanUp);

(canMount() ? it : it.skip)(
  'a small disk is compacted early, and a full one recovers when the queue that it names is deleted',
  async () => {
    const disk = await mkdtemp(join(tmpdir(), 'robustmq-small-'));
    cleanups.push(() => rm(disk, { recursive: true, force: true }));
    mountSmall(disk, 288);
    cleanups.push(async () => unmount(disk));
    await using server = await ServingTogether.start([1], {
      'journal.data_dirs': disk,
      'journal.disk_reserve_size': '64MiB',
    });
    const url = server.urlOf(1);
    const run = (...args: string[]) => runCommand([...args, '--data-path', server.pathOf(1)]);
    const health = async () => (await fetch(`http://${server.http.get(1)}/health/ready`)).text();
    // Only the lack of space can start a round within ten minutes.
    const commands = await publishTraffic(url, 72);
    await until(() => segmentBytes(disk) < 48 * MiB);

    await leaveSession(url, 'old archive', 'video');
    const publisher = await connect(url, {});
    for (let bytes = 0; bytes < 20 * MiB; bytes += IMAGE_BYTES)
      await publisher.publishAsync('video', labelledPayload(`${bytes}`, IMAGE_BYTES), { qos: 1 });
    // A round first frees the remaining delivered messages.
    await until(async () => {
      const isCompacted = segmentBytes(disk) > 20 * MiB && segmentBytes(disk) < 24 * MiB;
      leaveFree(join(disk, 'other'), 56 * MiB);
      return isCompacted && (await health()).includes('The log names the largest and the oldest backlog');
    });
    leaveFree(join(disk, 'other'), 72 * MiB); // above the reserve, but appends resume only at 80 MiB
    await until(async () => (await run('status', '--no-json')).stdout.includes("clients delete 'old archive'"));
    await until(
      async () => JSON.parse((await run('status', '--json')).stdout).backlogs.items[0]?.name === 'old archive',
    );

    expect(await run('clients', 'delete', 'old archive')).toMatchObject({ code: 0 });
    await until(async () => !(await health()).includes('rejects appends'));
    await expectCommands(url, commands);
  },
  120_000,
);
