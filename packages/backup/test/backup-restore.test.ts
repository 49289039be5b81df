// Restores backups from real directories. `backup-format-1` was written by version 0.2.0 and must never change: every
// later version has to restore it.

import { once } from 'node:events';
import {
  chown,
  cp,
  lstat,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  statfs,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { startJournal } from '@robustmq/journal-engine';
import { snapshotChanges } from '@robustmq/meta-raft';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { LossStore } from '@robustmq/mqtt-broker/access';
import { StoredMessage } from '@robustmq/mqtt-broker/cluster';
import { loadConfig, printConfig } from '@robustmq/node-runtime';
import { BACKUP_KEYS, createTerminal, openStandalone, readRestoreRecord } from '@robustmq/roles';
import { readRequest, readTierPrefix } from '@robustmq/roles/testing';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { nodeDisk } from '@robustmq/wal';
import { isBackupSource, openSource, openTarget } from '../src/backups/backup-location.js';
import { openBackup } from '../src/backups/catalog.js';
import { checkBackup } from '../src/backups/check-backup.js';
import { DirectoryStore } from '../src/backups/directory-store.js';
import { checkCommand, listCommand } from '../src/backups/read-commands.js';
import { restoreBackup } from '../src/backups/restore-backup.js';
import { differingSettings, hasAccessRules } from '../src/backups/settings-difference.js';
import { restoreCluster } from '../src/recovery/restore-command.js';

const FORMAT_1 = fileURLToPath(new URL('backup-format-1', import.meta.url));
const EIGHT_DAYS_MS = 8 * 86_400_000;
const disk = nodeDisk();
const { signal } = new AbortController();

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'backup-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

const configWith = (...set: string[]) => loadConfig({ dataPath: join(directory, 'data'), set: ['node_id=5', ...set] });

async function restore(from: string, ...set: string[]) {
  const store = new DirectoryStore(from);
  const manifest = await openBackup(store);
  const clock = new ManualClock({ wallTimeMs: manifest.createdMs + EIGHT_DAYS_MS });
  return { manifest, ...(await restoreBackup(configWith(...set), manifest, { store, clock })) };
}

describe('a backup in format 1', () => {
  it('passes the check', async () => {
    const store = new DirectoryStore(FORMAT_1);
    const counts = await checkBackup(await openBackup(store), { store, keys: snapshotChanges, clock: systemClock });
    expect(counts).toMatchObject({ messages: 5, retained: 1, delayed: 1 });
  });

  it('is restored eight days later with its messages, users and sessions that have not aged', async () => {
    const { manifest, counts } = await restore(FORMAT_1);
    expect(counts).toEqual({ messages: 5, retained: 1, delayed: 1, expired: 1 });
    const { config } = configWith();
    expect(await readRequest(disk, config.data_path)).toBeUndefined();
    await using standalone = await openStandalone(config, { directory: join(config.data_path, 'meta'), disk });
    const meta = standalone.meta.client;
    expect(await meta.get('mqtt/default/users/ann')).toBeDefined();
    expect(await meta.get(BACKUP_KEYS.running)).toBeUndefined();
    expect(await new LossStore(meta, systemClock).list()).toMatchObject([
      { kind: 'metadata', why: expect.stringContaining(new Date(manifest.createdMs).toISOString()) },
    ]);
    const { offlineSince } = JSON.parse(String((await meta.get('mqtt/default/sessions/meter'))?.value));
    expect(Math.abs(manifest.createdMs + EIGHT_DAYS_MS - offlineSince)).toBeLessThan(60_000);

    const options = { directory: join(config.data_path, 'journal'), nodeId: 5 };
    const journal = await startJournal(options, { disk, clock: systemClock, meta });
    const payloads: string[] = [];
    for (const shard of await journal.storage.listShards()) {
      const { logStart: from } = await journal.storage.describeShard(shard);
      const { records } = await journal.storage.read(shard, { from, maxRecords: 100, maxBytes: 1e6 });
      for (const { payload } of shard.includes('session-log') ? [] : records)
        if (payload.length > 0) payloads.push(new StoredMessage(payload).payload.toString());
    }
    await journal.close();
    expect(payloads).toEqual(['later', 'one', 'two', 'three', 'urgent', 'on', 'off', 'open']);
  });
});

describe('a restore', () => {
  it.each([undefined, 1000])(
    'with the offset gap %s applies it to streams only, and names the option',
    async (offsetGap) => {
      const store = new DirectoryStore(FORMAT_1);
      const manifest = await openBackup(store);
      const clock = new ManualClock({ wallTimeMs: manifest.createdMs + 1 });
      const { separation } = await restoreBackup(configWith(), manifest, { store, clock, offsetGap });
      expect(separation).toEqual([expect.stringContaining('--offset-gap')]);
      const { config } = configWith();
      await using standalone = await openStandalone(config, { directory: join(config.data_path, 'meta'), disk });
      const options = { directory: join(config.data_path, 'journal'), nodeId: 5 };
      const journal = await startJournal(options, { disk, clock: systemClock, meta: standalone.meta.client });
      const shards = await Promise.all(manifest.shards.map(({ name }) => journal.storage.describeShard(name)));
      await journal.close();
      expect(shards.map(({ end }) => end)).toEqual(
        manifest.shards.map(({ name, end }) =>
          offsetGap && name.includes('/streams/') ? end + offsetGap : clock.wallTime() * 1000,
        ),
      );
      const streams = manifest.shards.filter(({ name }) => name.includes('/streams/'));
      expect((await readRestoreRecord(standalone.meta.client)).streamOffsets).toEqual(
        offsetGap && Object.fromEntries(streams.map(({ name, end }) => [name, end + offsetGap])),
      );
    },
  );

  it.each([0, -1, 1.5, Number.NaN, 1e13])('refuses the offset gap %s', async (offsetGap) => {
    const restoring = restoreCluster(configWith(), { from: FORMAT_1, offsetGap }, undefined as never); // prints nothing
    await expect(restoring).rejects.toThrow('--offset-gap must be a whole number');
  });

  it('gets a tier prefix outside those of the original cluster and of other restores', async () => {
    const { config } = configWith('journal.tier.bucket=old-messages', 'journal.tier.prefix=site/');
    const prefixes = [await readTierPrefix(createMemoryMeta({ clock: new ManualClock() }).connect(), config)];
    for (let copy = 0; copy < 2; copy++) {
      await rm(config.data_path, { recursive: true, force: true });
      await restore(FORMAT_1);
      await using standalone = await openStandalone(config, { directory: join(config.data_path, 'meta'), disk });
      prefixes.push(await readTierPrefix(standalone.meta.client, config));
    }
    expect(prefixes[0]).toBe('site/robustmq/journal/');
    for (const prefix of prefixes) expect(prefixes.filter((other) => other.startsWith(prefix))).toEqual([prefix]);
  });

  it('is refused while another node of meta.peers responds', async () => {
    await using peer = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    await once(peer, 'listening');
    const peers = ['meta.peers.5=127.0.0.1:1228', `meta.peers.2=127.0.0.1:${(peer.address() as AddressInfo).port}`];
    await expect(restore(FORMAT_1, ...peers)).rejects.toThrow('node 2 of meta.peers is running');
    expect(await readdir(directory)).toEqual([]);
  });

  it.each([
    [[], false],
    [['mqtt.acl.default=allow'], false],
    [['mqtt.acl.rules=["allow all a/#"]'], true],
    [['mqtt.acl.default=deny'], true],
    [['mqtt.acl.http.url=http://127.0.0.1:1'], true],
    [['mqtt.auth.http.url=http://127.0.0.1:1', 'mqtt.auth.http.acl_field=acl'], true],
    [
      [
        'mqtt.auth.jwt.jwks_url=https://127.0.0.1:1',
        'mqtt.auth.jwt.algorithms=["RS256"]',
        'mqtt.auth.jwt.acl_claim=acl',
      ],
      true,
    ],
  ])('knows whether the settings %j restrict topics', (set, restricts) => {
    expect(hasAccessRules(printConfig(configWith(...set)))).toBe(restricts);
  });

  it('lists the settings that differ, without secrets', async () => {
    const loaded = configWith('streams.a.filter=a/#', 'storage.redis.url=redis://u:hunter2@127.0.0.1:1');
    const backup = await readFile(join(FORMAT_1, 'files/2026-12-26T03-18-29Z-5f3a9c1e-settings.toml'), 'utf8');
    expect(differingSettings({ backup, here: printConfig(loaded) })).toEqual([
      '  node_id: 1 in the backup, 5 here',
      expect.stringMatching(/^ {2}data_path: /),
      '  storage.redis.url: not set in the backup, "********" here',
      '  streams.a.filter: not set in the backup, "a/#" here',
    ]);
  });

  it('of a damaged backup leaves a directory that cannot start, and can be repeated', async () => {
    const copy = join(directory, 'backup');
    await cp(FORMAT_1, copy, { recursive: true });
    const { shards } = await openBackup(new DirectoryStore(copy));
    const name = shards.find((shard) => shard.name.endsWith('retained'))?.files[0]?.name ?? '';
    await writeFile(join(copy, name), (await readFile(join(copy, name))).fill(0xff, 20, 21));
    await expect(restore(copy)).rejects.toMatchObject({
      code: 'BACKUP_DAMAGED',
      message: expect.stringContaining(name),
    });
    await expect(readRequest(disk, join(directory, 'data'))).rejects.toThrow('is incomplete');
    await restore(FORMAT_1);
    await expect(restore(FORMAT_1)).rejects.toThrow('is not empty');
    expect(await readRequest(disk, join(directory, 'data'))).toBeUndefined();
  });

  it.each([
    [7, [expect.stringMatching(/retained_max_age .*: 1 retained message$/)]],
    [9, []],
  ])('counts the retained messages that exceed a maximum age of %d days', async (days, expected) => {
    const { ageWarnings } = await restore(FORMAT_1, `mqtt.limits.retained_max_age=${days}d`);
    expect(ageWarnings).toEqual(expected);
  });

  it('names a bridge with a maximum age', async () => {
    const settings = ['url=mqtt://127.0.0.1:1', 'out=plant/#', 'max_age=1h'].map((one) => `bridges.cloud.${one}`);
    expect((await restore(FORMAT_1, ...settings)).ageWarnings).toEqual([
      expect.stringContaining('bridges.cloud.max_age'),
    ]);
  });

  it('is refused if the clock is before the time of the backup', async () => {
    const store = new DirectoryStore(FORMAT_1);
    const manifest = await openBackup(store);
    const restoreAt = (wallTimeMs: number) =>
      restoreBackup(configWith(), manifest, { store, clock: new ManualClock({ wallTimeMs }) });
    await expect(restoreAt(manifest.createdMs - 3_600_000)).rejects.toThrow('Correct the clock');
    expect((await restoreAt(manifest.createdMs - 1000)).counts.messages).toBe(5);
  });

  it.each([
    ['storage.type=memory', 'storage.type is memory'],
    ['meta.groups=metadata,offset', 'Set meta.groups'],
  ])('is rejected with %s', async (setting, message) => {
    await expect(restore(FORMAT_1, setting)).rejects.toThrow(message);
  });
});

it('refuses a snapshot whose Raft groups differ from meta.groups', async () => {
  const from = join(directory, 'metadata.snapshot');
  await cp(join(FORMAT_1, (await openBackup(new DirectoryStore(FORMAT_1))).metadata.name), from);
  const restoring = restoreCluster(configWith('meta.groups=metadata,offset'), { from }, jsonTerminal().terminal);
  await expect(restoring).rejects.toThrow('Set meta.groups');
});

function jsonTerminal() {
  const [output, auditOffline] = [jest.fn<(line: string) => void>(), jest.fn(async (..._: unknown[]) => {})];
  const streams = { writeOutput: output, writeError: () => {}, isOutputTerminal: false, input: process.stdin };
  const terminal = { ...createTerminal({ json: true }, { ...streams, stop: signal }), auditOffline };
  return { terminal, json: () => JSON.parse(output.mock.calls.join('\n')) };
}

it('audits a restore, and reports it as JSON', async () => {
  const { terminal, json } = jsonTerminal();
  await restoreCluster(configWith(), { from: FORMAT_1 }, terminal);
  expect(json()).toMatchObject({ backup: expect.stringMatching(/5f3a9c1e$/), counts: { sessions: 2 } });
  expect(terminal.auditOffline.mock.calls).toEqual([
    [expect.anything(), expect.stringMatching(/^restored the backup/)],
  ]);
});

it('reports a valid and a damaged backup as JSON', async () => {
  const [valid, damaged] = [jsonTerminal(), jsonTerminal()];
  await cp(FORMAT_1, directory, { recursive: true });
  await checkCommand(configWith(`backup.location=${directory}`), {}, valid.terminal);
  expect(valid.json()).toMatchObject({ items: [{ valid: true, counts: { sessions: 2 }, notIncluded: [] }] });
  const { metadata } = await openBackup(new DirectoryStore(directory));
  await writeFile(join(directory, metadata.name), 'x');
  await expect(checkCommand(configWith(), { from: directory }, damaged.terminal)).rejects.toThrow();
  expect(damaged.json()).toMatchObject({ items: [{ valid: false, problem: expect.stringContaining(metadata.name) }] });
});

(process.getuid?.() === 0 ? describe : describe.skip)('as root', () => {
  async function serviceDirectory(name: string): Promise<string> {
    await mkdir(join(directory, name));
    await chown(join(directory, name), 4711, 4712);
    return join(directory, name);
  }

  async function ownersIn(path: string): Promise<string[]> {
    const names = ['.', ...(await readdir(path, { recursive: true }))];
    const found = await Promise.all(names.map((name) => lstat(join(path, name))));
    return [...new Set(found.map(({ uid, gid }) => `${uid}:${gid}`))];
  }

  it('a restore leaves all files to the owner of the data directory, even if it fails', async () => {
    const data = await serviceDirectory('data');
    const disks = `journal.data_dirs=${join(directory, 'disk/journal')}`;
    await expect(restore(FORMAT_1, disks, 'meta.groups=metadata,offset')).rejects.toThrow('Set meta.groups');
    expect(await ownersIn(data)).toEqual(['4711:4712']);
    await restore(FORMAT_1, disks);
    for (const path of [data, join(directory, 'disk')]) expect(await ownersIn(path)).toEqual(['4711:4712']);
  });

  it('a restore changes no owner behind a symbolic link, or in a directory that it refuses', async () => {
    const other = join(directory, 'other');
    await cp(FORMAT_1, other, { recursive: true });
    await symlink(other, join(await serviceDirectory('data'), 'link'));
    await expect(restore(FORMAT_1, `journal.data_dirs=${other}`)).rejects.toThrow('is not empty');
    expect(await ownersIn(other)).toEqual(['0:0']);
  });

  it('a backup leaves its files to the owner of the directory, and writes none through a symbolic link', async () => {
    const store = new DirectoryStore(await serviceDirectory('backup'));
    for (const name of ['files/a', 'b']) await store.put(name, [Buffer.from('one')]);
    expect(await ownersIn(store.location)).toEqual(['4711:4712']);
    await rm(join(store.location, 'files'), { recursive: true });
    await symlink(directory, join(store.location, 'files'));
    await expect(store.put('files/a', [])).rejects.toThrow('is a symbolic link');
    expect(await readdir(directory)).toEqual(['backup']);
  });
});

describe('a backup directory', () => {
  it('has files that only the owner can read, and none after a failed write', async () => {
    const store = new DirectoryStore(join(directory, 'new/backup'));
    await store.put('files/a', [Buffer.from('one'), Buffer.from('two')]);
    function* failing() {
      yield Buffer.from('part');
      throw new Error('source failed');
    }
    await expect(store.put('files/b', failing())).rejects.toThrow(/^source failed$/);
    expect(await store.list()).toEqual([{ name: 'files/a', bytes: 6 }]);
    expect((await stat(join(store.location, 'files/a'))).mode & 0o777).toBe(0o600);
  });

  it.each(['files', 'file'])('does not follow a symbolic link in place of its %s', async (what) => {
    await cp(FORMAT_1, directory, { recursive: true });
    const name = what === 'files' ? 'files' : `files/${(await readdir(join(directory, 'files')))[0]}`;
    await rm(join(directory, name), { recursive: true });
    await symlink(join(FORMAT_1, name), join(directory, name));
    await expect(openBackup(new DirectoryStore(directory))).rejects.toThrow('is missing');
  });

  it("leaves the disk reserve free if it shares a file system with the node's data", async () => {
    const { bavail, bsize } = await statfs(directory);
    const loaded = configWith(`journal.disk_reserve_size=${Math.min(bavail * bsize, 2 ** 40)}B`);
    const open = () => openTarget(join(directory, 'new/backup'), loaded, signal);
    await open().put('files/a', [Buffer.from('the node is on another machine')]);
    await mkdir(loaded.config.data_path);
    await expect(open().put('files/b', [Buffer.from('x')])).rejects.toThrow(
      "shares a file system with the node's data",
    );
    expect(await open().list()).toMatchObject([{ name: 'files/a' }]);
  });

  it('is listed by cluster', async () => {
    await cp(FORMAT_1, directory, { recursive: true });
    await writeFile(join(directory, '2026-01-01T00-00-00Z-0000000a.json'), '{');
    const print = jest.fn();
    await listCommand(
      configWith(),
      { from: directory },
      { print, remark: print, result: (_, text) => void [text].flat().map((line) => print(line)), stop: signal },
    );
    expect(print.mock.calls.flat()).toEqual([
      'cluster 5f3a9c1e (robustmq):',
      expect.stringContaining('Z-5f3a9c1e   2 sessions'),
      'another cluster 0000000a (name unknown):',
      expect.stringContaining('UNUSABLE'),
    ]);
  });

  it('must be outside any data directory', async () => {
    const loaded = configWith();
    const { config } = loaded;
    await mkdir(config.data_path);
    await symlink(config.data_path, join(directory, 'link'));
    await mkdir(join(directory, 'other/meta'), { recursive: true });
    await writeFile(join(directory, 'other/identity.json'), '{}');
    for (const inside of ['data', 'data/..backup', 'link/a/b', 'other/backup'])
      expect(() => openTarget(join(directory, inside), loaded, signal)).toThrow('is inside the data directory');
    expect(openTarget(join(directory, 'data-backup'), loaded, signal).location).toBe(join(directory, 'data-backup'));
  });

  it.each(['-', 'backup@host:/srv', 'host:srv', 'user@host:2024', 'file:/srv', '~/backup', 'backup.tar.gz'])(
    'is not created for the location %s',
    (to) => {
      expect(() => openTarget(to, configWith(), signal)).toThrow(expect.objectContaining({ code: 'USAGE' }));
    },
  );

  it.each(['./-', './host:srv', 'backup-2026-01-01T03:00', '/srv/a@b:c'])('may be named %s', (to) => {
    expect(openTarget(to, configWith(), signal)).toBeInstanceOf(DirectoryStore);
  });

  it('is recognized in an archive, and by a renamed manifest', async () => {
    const manifest = await readFile(join(FORMAT_1, '2026-12-26T03-18-29Z-5f3a9c1e.json'));
    for (const [content, advice] of [
      [gzipSync(manifest), 'Unpack it'],
      [`${'\0'.repeat(257)}ustar`, 'Unpack it'],
      [manifest, 'copy the manifest to 2026-12-26T03-18-29Z-5f3a9c1e.json'],
    ] as const) {
      const file = join(directory, 'monday');
      await writeFile(file, content);
      expect(() => isBackupSource(file)).toThrow(advice);
      expect(() => openSource(file, configWith(), signal)).toThrow(advice);
    }
  });

  it('is distinguished from a snapshot file, and selects a backup by its manifest', () => {
    for (const name of ['2026-01-01T00-00-00Z-0000000a', '2026-01-01T00-00-00Z-0000000a.json'])
      expect(openSource(join(directory, name), configWith(), signal)).toMatchObject({
        store: { location: directory },
        name: name.slice(0, 29),
      });
    const anyFile = fileURLToPath(import.meta.url);
    expect([directory, join(directory, 'missing'), anyFile].map(isBackupSource)).toEqual([true, true, false]);
  });
});
