import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { type Clock, ManualClock, systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { isHeldElsewhere, takeDirectoryLock } from './directory-lock.js';
import { breakFileLock } from './lease.js';
import { nodeDisk } from './node-disk.js';

const NFS = 0x6969;
const FOREIGN = 'LOCK-7-1-0badc0de-1';
const disk = nodeDisk();
let directory: string;
let fileSystemType: number;
let devices = 0;

beforeEach(() => {
  directory = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'lease-')));
  fileSystemType = NFS;
  const dev = ++devices; // a lease keeps the clock of its first lock
  jest.spyOn(fs.promises, 'statfs').mockImplementation((async () => ({ type: fileSystemType })) as never);
  jest
    .spyOn(fs.promises, 'stat')
    .mockImplementation((async (name: string) => ({ ...fs.statSync(name), dev })) as never);
});
afterEach(() => {
  jest.restoreAllMocks();
  fs.rmSync(directory, { recursive: true, force: true });
});

const files = () => fs.readdirSync(directory, { recursive: true }).sort();
const ownCounter = () => path.join(directory, String(files().at(-1)));

/** Leaves the lock of another machine. Returns a function that renews its lease. */
function foreignLock(place: string, leaseId: string) {
  const lease = path.join(place, `${FOREIGN}.${leaseId}.1.1`);
  fs.mkdirSync(lease, { recursive: true });
  for (const file of [path.join(place, FOREIGN), `${lease}/0`]) fs.writeFileSync(file, '');
  let counter = 0;
  return () => fs.renameSync(`${lease}/${counter}`, `${lease}/${++counter}`);
}

/** A contender's polls take no real time, and the renewals of its own lease never fire. */
function impatientClock(onPoll = (_nowMs: number) => {}): Clock {
  let nowMs = 0;
  const setTimer: Clock['setTimer'] = (delayMs, fire, timing) => {
    if (timing === undefined) {
      nowMs += delayMs;
      onPoll(nowMs);
      setImmediate(fire);
    }
    return { cancel: () => {} };
  };
  return { ...systemClock, now: () => nowMs, setTimer };
}

describe('on a network file system', () => {
  it('a renewed lease refuses a contender, which changes nothing', async () => {
    const renew = foreignLock(directory, 'renewed');
    const { mtimeMs } = fs.statSync(directory);
    await expect(takeDirectoryLock(directory, impatientClock(renew))).rejects.toMatchObject({
      code: 'DIRECTORY_IN_USE',
      message: expect.stringContaining('process 7 of another machine'),
    });
    expect(fs.statSync(directory).mtimeMs).toBe(mtimeMs);
    const renewing = setInterval(renew, 10);
    expect(await isHeldElsewhere(directory).finally(() => clearInterval(renewing))).toBe(true);
  });

  it('an abandoned lease is taken over after 20 s, for all its directories at once', async () => {
    const inner = path.join(directory, 'meta');
    for (const place of [directory, inner]) foreignLock(place, 'abandoned');
    const clock = impatientClock();
    const locks = [await takeDirectoryLock(directory, clock), await takeDirectoryLock(inner, clock)];
    expect(clock.now()).toBe(20_000);
    for (const lock of locks) await lock.release();
    expect(files()).toEqual(['meta']);
  });

  it('a renewal that a cache has hidden prevents the takeover', async () => {
    const renew = foreignLock(directory, 'hidden');
    const { readdir } = fs.promises;
    const cached = async (name: string) => (name.includes(FOREIGN) ? ['0'] : await readdir(name));
    jest.spyOn(fs.promises, 'readdir').mockImplementation(cached as never);
    renew();
    await expect(takeDirectoryLock(directory, impatientClock())).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
  });

  it('a lock of 0.7.0 on another machine is refused with the remedy', async () => {
    fs.writeFileSync(path.join(directory, FOREIGN), '');
    await expect(disk.lock(directory)).rejects.toThrow("-name 'LOCK-7-1-0badc0de-*' -delete");
    expect(files()).toEqual([FOREIGN]);
  });

  it('a holder that was paused continues if nobody has taken over', async () => {
    const clock = new ManualClock();
    const lock = await takeDirectoryLock(directory, clock);
    const before = ownCounter();
    clock.setWallTime(clock.wallTime() + 60_000);
    await (await disk.open(path.join(directory, 'A'), 'read-write')).close();
    expect(ownCounter()).not.toBe(before);
    await lock.release();
    expect(files()).toEqual(['A']);
  });

  it.each([
    ['taken over', () => fs.renameSync(ownCounter(), path.join(ownCounter(), '../expired'))],
    ['deleted by 0.7.0', () => fs.rmSync(path.join(directory, String(files()[1])))],
  ])('a holder whose lock was %s writes nothing more', async (_how, takeAway) => {
    const clock = new ManualClock();
    const lock = await takeDirectoryLock(directory, clock);
    const name = path.join(directory, 'A');
    const file = await disk.open(name, 'read-write');
    const inFlight = file.write([Buffer.from('early')], 0);
    clock.setWallTime(clock.wallTime() + 10_000);
    takeAway();
    for (const write of [
      () => inFlight,
      () => file.write([Buffer.from('late')], 0),
      () => file.writeThrough?.([Buffer.from('late')], 0),
      () => file.truncate(0),
      () => disk.open(`${name}2`, 'read-write'),
      () => disk.rename(name, `${name}2`),
      () => disk.makeDirectory(`${name}2`),
      () => disk.remove(name),
    ])
      await expect(write()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    expect(lock.lost?.aborted).toBe(true);
    await file.close();
    await lock.release();
    expect([files(), fs.readFileSync(name, 'utf8')]).toEqual([['A'], 'early']);
  });

  it('a write fails while the lease cannot be renewed, and succeeds afterwards', async () => {
    const clock = new ManualClock();
    const lock = await takeDirectoryLock(directory, clock);
    const file = await disk.open(path.join(directory, 'A'), 'read-write');
    clock.setWallTime(clock.wallTime() + 10_000);
    jest.spyOn(fs.promises, 'rename').mockImplementationOnce(async (from, to) => {
      fs.renameSync(from, to); // only the response is lost
      throw Object.assign(new Error('timed out'), { code: 'EIO' });
    });
    await expect(file.write([Buffer.from('a')], 0)).rejects.toMatchObject({ code: 'EIO' });
    expect(await file.size()).toBe(0);
    await file.write([Buffer.from('a')], 0);
    await file.close();
    await lock.release();
  });
});

it('a local file system gets no lease and no timer', async () => {
  fileSystemType = 0xef53;
  fs.writeFileSync(path.join(directory, FOREIGN), '');
  const setTimer = jest.fn<Clock['setTimer']>();
  const lock = await takeDirectoryLock(directory, { ...systemClock, setTimer });
  expect([files().length, lock.lost, setTimer.mock.calls]).toEqual([1, undefined, []]);
  await lock.release();
});

it.each([
  ['no lease', true],
  ['a released lease', true],
  ['an abandoned lease', false],
])('after %s, a file lock remains: %s', async (found, remains) => {
  const file = path.join(directory, 'LOCK');
  fs.writeFileSync(file, '');
  if (found !== 'no lease') foreignLock(directory, found);
  const release = () =>
    fs.rmSync(path.join(directory, `${FOREIGN}.a released lease.1.1`), { recursive: true, force: true });
  const lock = await takeDirectoryLock(directory, impatientClock(release));
  await breakFileLock(file);
  expect(fs.existsSync(file)).toBe(remains);
  await lock.release();
});

describe.each(['short', 'long'.repeat(30)])('a silent socket', (original) => {
  /** Locks a local directory, and shows its lock file in another one. */
  async function showLock(rename = (name: string) => name) {
    fileSystemType = 0xef53;
    const [own, other] = [path.join(directory, original), path.join(directory, 'other')];
    for (const place of [own, other]) fs.mkdirSync(place);
    const lock = await takeDirectoryLock(own);
    const file = path.join(other, rename(String(fs.readdirSync(own))));
    await using server = net.createServer().listen(`${directory}/s`);
    await once(server, 'listening');
    fs.renameSync(`${directory}/s`, file);
    return { other, file, [Symbol.asyncDispose]: lock.release };
  }

  it('of a visible process holds the lock through another mount, but not in a local copy', async () => {
    await using shown = await showLock();
    fileSystemType = NFS;
    await expect(takeDirectoryLock(shown.other)).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    fileSystemType = 0xef53;
    await (await takeDirectoryLock(shown.other)).release();
  });

  it('of another container is removed only after the lock has been held for a while', async () => {
    await using shown = await showLock((name) => name.replace(/\d+/, '4194305')); // above every pid
    fileSystemType = NFS;
    const clock = new ManualClock();
    const lock = await takeDirectoryLock(shown.other, clock);
    expect([lock.isUnproven, fs.existsSync(shown.file)]).toEqual([true, true]);
    await clock.advance(20_000);
    await until(() => !fs.existsSync(shown.file));
    await lock.release();
  });
});
