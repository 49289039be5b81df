// Starts a server whose journal disk is completely full. Requires root and mount.

import { rmSync, statSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import mqtt from 'mqtt';
import { cleanUp, cleanups, connect, DASHBOARD } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { ServerProcess } from '../src/server-process.js';
import { canMount, fill, leaveFree, mountSmall, unmount } from '../src/small-disk.js';

afterEach(cleanUp);

const isPossible = canMount();
if (!isPossible) process.stderr.write('skipped: a start on a full disk, because no file system can be mounted here\n');

const MESSAGES = Array.from({ length: 40 }, (_, i) => labelledPayload(`${i}`, 10_000));

interface Place {
  readonly dataPath: string;
  /** The journal's directory. */
  readonly journal: string;
  readonly filler: string;
}

/** Mounts an in-memory disk for the journal only, or for all data. */
async function mountDisk(content: 'the journal' | 'everything'): Promise<Place> {
  const scratch = await mkdtemp(join(tmpdir(), 'robustmq-full-'));
  cleanups.push(() => rm(scratch, { recursive: true, force: true }));
  const disk = join(scratch, 'disk');
  await mkdir(disk);
  mountSmall(disk, content === 'everything' ? 160 : 32);
  cleanups.push(async () => unmount(disk));
  const dataPath = join(content === 'everything' ? disk : scratch, 'data');
  const journal = join(disk, 'journal');
  await mkdir(journal);
  return { dataPath, journal, filler: join(disk, 'filler') };
}

/** Uses reserves that leave space for messages on such a small disk. */
function start({ dataPath, journal }: Place, set: Readonly<Record<string, string>> = {}): ServerProcess {
  const reserves = { 'journal.disk_reserve_size': '10000000B', 'meta.disk_reserve_size': '1000000B' };
  const server = new ServerProcess({ dataPath, set: { 'journal.data_dirs': journal, ...reserves, ...set } });
  cleanups.push(() => server.end('SIGKILL'));
  return server;
}

/** Returns whether the ballast, which makes startup on a full disk possible, is complete. */
function hasBallast(directory: string): boolean {
  return statSync(join(directory, 'ballast'), { throwIfNoEntry: false })?.size === 8 * 1024 * 1024;
}

(isPossible ? describe : describe.skip)('a server whose journal disk is completely full', () => {
  it.each([
    ['SIGTERM', 'the journal'],
    ['SIGKILL', 'the journal'],
    ['SIGKILL', 'everything'],
  ] as const)(
    'starts after %s with %s on it, delivers stored messages, reports the problem, and accepts messages once there is space',
    async (signal, content) => {
      const place = await mountDisk(content);
      const first = start(place);
      const { mqtt: address } = await first.ready();
      const dashboard = await connect(`mqtt://${address}`, DASHBOARD);
      await dashboard.subscribeAsync('#', { qos: 1 });
      await dashboard.endAsync();
      await until(() => [place.journal, join(place.dataPath, 'meta')].every(hasBallast));
      const device = await connect(`mqtt://${address}`, { clientId: 'device', reconnectPeriod: 0 });
      for (const text of MESSAGES) await device.publishAsync('a', text, { qos: 1 });
      await device.endAsync();
      await first.end(signal);
      fill(place.filler);

      const second = start(place);
      const { http, mqtt: again } = await second.ready();
      const health = async () => await (await fetch(`http://${http}/health/ready`)).text();
      await until(async () => (await health()).includes(`${place.journal} rejects appends`));
      const received: string[] = [];
      const reader = mqtt.connect(`mqtt://${again}`, DASHBOARD);
      cleanups.push(() => reader.endAsync(true).catch(() => {}));
      reader.on('message', (_, payload) => received.push(payload.toString()));
      await until(() => received.length >= MESSAGES.length);
      expect(received).toEqual(MESSAGES);
      const sender = await connect(`mqtt://${again}`, { clientId: 'device', protocolVersion: 5, reconnectPeriod: 0 });
      const refused = new Promise((resolve) => sender.once('disconnect', resolve));
      sender.publish('a', 'too much', { qos: 1 }, () => {});
      expect(await refused).toMatchObject({ reasonCode: 0x97 });

      rmSync(place.filler);
      await until(async () => !(await health()).includes('rejects appends'));
      const late = await connect(`mqtt://${again}`, { clientId: 'late', protocolVersion: 5, reconnectPeriod: 0 });
      await late.publishAsync('a', 'at last', { qos: 1 });
      await until(() => received.includes('at last'));
      expect(await second.end()).toBe(0);
    },
    90_000,
  );

  it('reports the disk and the required space when it cannot start', async () => {
    const place = await mountDisk('the journal');
    fill(place.filler);
    const server = start(place);
    expect((await server.exited).code).not.toBe(0);
    expect(server.text).toMatch(
      /not enough disk space to open the journal: \S+journal has 0 MiB free and may need \d+/,
    );
    rmSync(place.filler);
    await start(place).ready();
  }, 60_000);

  it('reports the space that the metadata needs, including its disk reserve', async () => {
    const place = await mountDisk('everything');
    const first = start(place);
    await first.ready();
    await until(() => hasBallast(join(place.dataPath, 'meta')));
    await first.end('SIGKILL');
    fill(place.filler);
    const server = start(place, { 'meta.disk_reserve_size': '60000000B' });
    expect((await server.exited).code).not.toBe(0);
    expect(server.text).toMatch(/\S+meta has \d+ MiB free\. Free disk space: startup needs more than 58 MiB/);
  }, 60_000);
});

(isPossible ? it : it.skip)(
  'a nearly full disk admits a client with a will, and reports that it is not stored',
  async () => {
    const place = await mountDisk('everything');
    const { mqtt: address, http } = await start(place, { 'meta.disk_reserve_size': '10000000B' }).ready();
    await until(() => [place.journal, join(place.dataPath, 'meta')].every(hasBallast));
    leaveFree(place.filler, 8_000_000);
    const isReported = async () =>
      (await (await fetch(`http://${http}/health/ready`)).text()).includes('1 will is only in memory');
    const will = { topic: 'state', payload: 'offline', qos: 0 } as const;
    await until(
      async () => (await connect(`mqtt://${address}`, { clientId: 'plug', will, reconnectPeriod: 0 })) && isReported(),
      { intervalMs: 500 },
    );
    rmSync(place.filler);
    await until(async () => !(await isReported()));
  },
  120_000,
);
