import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { afterEach, expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { cleanUp, connect, DASHBOARD, resume } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { leaveSession } from '../src/queued-traffic.js';
import { ServingTogether } from '../src/serving-together.js';
import { canMount, mountSmall, unmount } from '../src/small-disk.js';

const SETTINGS = { 'storage.type': 'level' };
const TEXT = randomBytes(MiB / 8).toString('base64');

afterEach(cleanUp);

(canMount() ? it : it.skip)(
  'LevelDB restarts on a disk that a backlog has filled, delivers it, and accepts messages again',
  async () => {
    await using server = await ServingTogether.prepare([1]);
    const disk = server.pathOf(1);
    mkdirSync(disk, { recursive: true });
    mountSmall(disk, 256);
    using _mounted = { [Symbol.dispose]: () => unmount(disk) };
    await server.run(1, SETTINGS);
    const url = server.urlOf(1);
    await leaveSession(url, 'archive', 'video');
    const asksForCodes = { userProperties: { 'robustmq-publisher': '1' } };
    const openPublisher = () => connect(url, { protocolVersion: 5, reconnectPeriod: 0, properties: asksForCodes });
    let publisher = await openPublisher();
    let count = 0;
    const publish = () => publisher.publishAsync('video', `${count} ${TEXT}`, { qos: 1 });
    const fill = async () => {
      for (; ; count++) await publish();
    };
    await expect(fill()).rejects.toThrow('Quota exceeded');
    expect(count * TEXT.length).toBeGreaterThan(160 * MiB);

    await server.end(1, 'SIGKILL');
    await server.run(1, SETTINGS);
    publisher = await openPublisher();
    await expect(fill()).rejects.toThrow('Quota exceeded');
    const archive = await resume(url, { ...DASHBOARD, clientId: 'archive' });
    await archive.until(({ length }) => length >= count);
    expect(archive.payloads.map((text) => Number.parseInt(text, 10))).toEqual([...Array(count).keys()]);
    await eventually(publish);
    await server.end(1, 'SIGKILL');
  },
  240_000,
);
