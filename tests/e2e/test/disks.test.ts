// The built server with two journal disks. If one fails or is missing, the server names it and continues.

import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { cleanUp, cleanups, connect, DASHBOARD } from '../src/clients.js';
import { freePort, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

const TOPICS = Array.from({ length: 40 }, (_, i) => `plant/${i}`);

async function publish(url: string, text: string): Promise<void> {
  const device = await connect(url, { clientId: 'device', reconnectPeriod: 0 });
  await Promise.all(TOPICS.map((topic) => device.publishAsync(topic, text, { qos: 1 })));
  await device.endAsync();
}

/** Connects as the dashboard, and resolves with all messages once `text` has arrived on every topic. */
function receivedUntil(url: string, text: string): Promise<string[]> {
  const client = mqtt.connect(url, DASHBOARD);
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  const received: string[] = [];
  return new Promise((resolve, reject) => {
    client.on('error', reject);
    client.on('message', (topic, payload) => {
      received.push(`${topic} ${payload}`);
      if (TOPICS.every((one) => received.includes(`${one} ${text}`))) resolve(received);
    });
  });
}

const run = (command: string, ...args: string[]) => spawnSync(command, args).status === 0;
// EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH makes all further I/O fail with EIO.
const DIE = 'import fcntl,os,struct,sys; fcntl.ioctl(os.open(sys.argv[1],os.O_RDONLY),0x8004587D,struct.pack("I",2))';

/** Mounts a dedicated file system at the path. Returns false if that is not possible. */
function mountDisk(path: string): boolean {
  const image = `${path}.image`;
  const made = run('truncate', '-s', '300M', image) && run('mkfs.ext4', '-q', '-F', image);
  if (!made || !run('mount', '-o', 'loop', image, path)) return false;
  cleanups.push(async () => run('umount', '-l', path));
  return true;
}

/** Returns the disk that has the messages. A shard is written to one disk at a time. */
async function diskWith(text: string, disks: readonly string[]): Promise<string> {
  for (const disk of disks)
    for (const entry of await readdir(disk, { recursive: true, withFileTypes: true }))
      if (entry.isFile() && (await readIfThere(join(entry.parentPath, entry.name))).includes(text)) return disk;
  throw new Error(`no disk has ${text}`);
}

/** The server may remove a file after it was listed. */
const readIfThere = (path: string) => readFile(path).catch(() => '');

describe('a broker with two disks', () => {
  it('accepts all messages again after one disk fails, and keeps its subscribers connected', async () => {
    const scratch = await mkdtemp(join(tmpdir(), 'robustmq-disks-'));
    cleanups.push(() => rm(scratch, { recursive: true, force: true }));
    const disks = ['disk1', 'disk2'].map((name) => join(scratch, name));
    for (const disk of disks) await mkdir(disk);
    if (!disks.every(mountDisk) || !run('python3', '-c', 'import fcntl')) {
      process.stderr.write(
        'skipped: a disk that dies, because no loop device can be mounted here, or python3 is missing\n',
      );
      return;
    }
    const directories = disks.map((disk) => join(disk, 'journal'));
    for (const directory of directories) await mkdir(directory);
    const server = new ServerProcess({
      dataPath: join(scratch, 'data'),
      set: { 'journal.data_dirs': directories.join(','), 'journal.disk_reserve_size': '1000000B' },
    });
    cleanups.push(() => server.end('SIGKILL'));
    const { mqtt: address, http } = await server.ready();
    const url = `mqtt://${address}`;
    const dashboard = await connect(url, DASHBOARD);
    const received = new Set<string>();
    dashboard.on('message', (topic, payload) => received.add(`${topic} ${payload}`));
    await dashboard.subscribeAsync('#', { qos: 1 });
    // The failure closes its connection, so that the library resends.
    const device = await connect(url, { ...DASHBOARD, clientId: 'device', reconnectPeriod: 50 });
    await Promise.all(TOPICS.map((topic) => device.publishAsync(topic, 'before', { qos: 1 })));
    const dying = await diskWith(`${TOPICS[0]}`, disks);
    expect(run('python3', '-c', DIE, dying)).toBe(true);
    await Promise.all(TOPICS.map((topic) => device.publishAsync(topic, 'after', { qos: 1 })));
    while (received.size < 2 * TOPICS.length) await new Promise((resolve) => dashboard.once('message', resolve));
    expect(dashboard.connected && device.connected).toBe(true);
    expect(await (await fetch(`http://${http}/health/ready`)).text()).toContain(`${join(dying, 'journal')} has failed`);
    await dashboard.endAsync();
    await device.endAsync();
    expect(await server.end()).toBe(0);
  }, 120_000);

  it('names a missing disk, and continues without its unreplicated data once it is declared lost', async () => {
    const scratch = await mkdtemp(join(tmpdir(), 'robustmq-disks-'));
    cleanups.push(() => rm(scratch, { recursive: true, force: true }));
    const disks = ['disk1', 'disk2'].map((name) => join(scratch, name));
    for (const disk of disks) await mkdir(disk);
    const port = await freePort();
    const url = `mqtt://127.0.0.1:${port}`;
    const start = (set: Readonly<Record<string, string>> = {}) => {
      const bind = `127.0.0.1:${port}`;
      const server = new ServerProcess({
        dataPath: join(scratch, 'data'),
        set: { 'mqtt.listeners.tcp.bind': bind, 'journal.data_dirs': disks.join(','), ...set },
      });
      cleanups.push(() => server.end('SIGKILL'));
      return server;
    };
    const first = start();
    await first.ready();
    const dashboard = await connect(url, DASHBOARD);
    await dashboard.subscribeAsync('#', { qos: 1 });
    await dashboard.endAsync();
    await publish(url, 'before');
    await first.end('SIGKILL');

    const missing = await diskWith(`${TOPICS[0]}`, disks);
    await rename(missing, join(scratch, 'broken'));
    const refused = start();
    expect((await refused.exited).code).not.toBe(0);
    expect(refused.text).toContain(`last seen in ${missing}, and nowhere else; ${missing} cannot be used`);
    const [lost = ''] = /[0-9a-f]{8}-[0-9a-f-]{27}/.exec(refused.text) ?? [];

    await mkdir(missing);
    const second = start({ 'journal.lost_disks': lost });
    await second.ready();
    await publish(url, 'after');
    const received = await receivedUntil(url, 'after');
    expect(received.sort()).toEqual(TOPICS.map((topic) => `${topic} after`).sort());
    expect(await second.end()).toBe(0);

    const third = start();
    await third.ready();
    await publish(url, 'at last');
    await receivedUntil(url, 'at last');
  }, 120_000);
});
