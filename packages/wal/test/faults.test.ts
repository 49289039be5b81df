import { beforeEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { FRAME_HEADER_BYTES } from '../src/frame.js';
import { copyFiles, replaceLog, salvageLog, Wal, WalError, type WalFrame, type WalOptions } from '../src/index.js';
import { SimDisk, SimDiskFault } from '../src/testing/index.js';
import { LogUnderFaults, SMALL } from './log-under-faults.js';

let disk: SimDisk;
let clock: ManualClock;
beforeEach(() => {
  disk = new SimDisk(createPrng('faults'));
  clock = new ManualClock();
});

/** Frames appended after a checkpoint that covers 16 frames. They are stored in both recycled and new files. */
const FRAMES_AGAIN = Array.from({ length: 12 }, (_, n) => 16 + n);

async function open(options: Partial<WalOptions> = {}): Promise<{ wal: Wal; frames: WalFrame[] }> {
  const frames: WalFrame[] = [];
  const wal = await Wal.open({ ...SMALL, ...options }, { disk, clock }, (frame) => frames.push(frame));
  return { wal, frames };
}

/** Appends `count` groups, each with one frame that fills a sector. */
async function appendGroups(wal: Wal, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await wal.appendDurably(1, [Buffer.alloc(488, `${wal.nextSequence} `)]);
}

/** Returns the location of a frame that appendGroups() wrote. */
async function placeOf(sequence: number): Promise<{ path: string; at: number }> {
  for (const name of await disk.list('/log')) {
    const at = disk.contentOf(`/log/${name}`)?.indexOf(`${sequence} ${sequence} `) ?? -1;
    if (at >= 0) return { path: `/log/${name}`, at: at - (at % 512) };
  }
  throw new Error(`frame ${sequence} is in no file`);
}

const codeOf = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => 'resolved',
    (error: WalError) => error.code,
  );

function snapshot(): Map<string, string> {
  return new Map(
    ['checkpoint', '0000000001.wal', '0000000002.wal', '0000000003.wal'].map((name) => [
      name,
      disk.contentOf(`/log/${name}`)?.toString('hex') ?? 'missing',
    ]),
  );
}

describe('damage', () => {
  it('rejects a log with a bad frame before a valid frame of a later write, and names the position', async () => {
    const { wal } = await open();
    await appendGroups(wal, 5);
    disk.kill();
    disk.flipBit('/log/0000000001.wal', 2 * 512 + 100, 3);
    const before = snapshot();
    const error = await open().catch((thrown: WalError) => thrown);
    expect(error).toMatchObject({ code: 'CORRUPT' });
    expect((error as WalError).message).toMatch(/0000000001\.wal is corrupt at byte 1024: frame 2 .* frame 3/);
    expect(snapshot()).toEqual(before);
  });

  // [attack 50]
  it('rejects a log whose last write is damaged after it was closed', async () => {
    const { wal } = await open();
    await appendGroups(wal, 3);
    await wal.close();
    disk.flipBit('/log/0000000001.wal', 2 * 512 + 100, 3);
    expect(await codeOf(open())).toBe('CORRUPT');
  });

  it('detects every bit flip: wrong bytes are never replayed, and nothing before the last write is truncated', async () => {
    const prng = createPrng('flips');
    for (let flip = 0; flip < 2000; flip++) {
      disk = new SimDisk(createPrng(flip));
      const { wal } = await open();
      await appendGroups(wal, 12);
      await Promise.all([1, 2, 3].map(() => wal.appendDurably(1, [Buffer.alloc(488, 'last')])));
      disk.kill();
      const name = prng.pick(['0000000001.wal', '0000000002.wal']);
      const used = name === '0000000001.wal' ? 4096 : 7 * 512;
      disk.flipBit(`/log/${name}`, prng.between(0, used - 1), prng.between(0, 7));
      const frames: WalFrame[] = [];
      const opened = await Wal.open(SMALL, { disk, clock }, (frame) => frames.push(frame)).catch((error) => error);
      if (opened instanceof Wal) expect(opened.nextSequence).toBeGreaterThanOrEqual(12);
      else expect(opened).toMatchObject({ code: 'CORRUPT' });
      for (const { sequence, payload } of frames)
        expect(payload.equals(Buffer.alloc(488, sequence < 12 ? `${sequence} ` : 'last'))).toBe(true);
    }
  }, 60_000);

  it.each(FRAMES_AGAIN)(
    'detects that the sector of frame %i has stale data from an earlier use of the file',
    async (stale) => {
      const { wal } = await open();
      await appendGroups(wal, 16);
      const earlier = disk.contentOf('/log/0000000001.wal') ?? Buffer.alloc(0);
      await wal.checkpoint(wal.durableSequence);
      await appendGroups(wal, FRAMES_AGAIN.length);
      disk.kill();
      const { path, at } = await placeOf(stale);
      const file = await disk.open(path, 'read-write');
      await file.write([earlier.subarray(at, at + 512)], at);
      await file.datasync();
      disk.kill();
      // Nothing after the last write proves that it was complete.
      if (stale === FRAMES_AGAIN.at(-1)) expect((await open()).wal.nextSequence).toBe(stale);
      else expect(await codeOf(open())).toBe('CORRUPT');
    },
  );

  it.each([1, 2, 8])('rejects a log whose newest file is missing after a kill, with %i frames', async (frames) => {
    const { wal } = await open();
    await appendGroups(wal, frames);
    disk.kill();
    const newest = (await disk.list('/log'))
      .filter((name) => name.endsWith('.wal'))
      .sort()
      .at(-1);
    await disk.remove(`/log/${newest}`);
    expect(await codeOf(open())).toBe('CORRUPT');
    const steps = [];
    for await (const step of salvageLog(disk, '/log')) steps.push(step);
    expect(steps.at(-1)).toMatchObject({ kind: 'cut', path: `/log/${newest}` });
  });

  it('loses nothing if the damaged frame is no longer needed', async () => {
    const { wal } = await open();
    await appendGroups(wal, 3);
    await wal.checkpoint(2);
    await appendGroups(wal, 2);
    disk.kill();
    disk.flipBit('/log/0000000001.wal', 512 + 100, 3);
    const steps = [];
    for await (const step of salvageLog(disk, '/log')) steps.push(step);
    expect(steps.filter(({ kind }) => kind === 'frame')).toHaveLength(3);
    expect(steps.filter(({ kind }) => kind !== 'frame')).toMatchObject([{ kind: 'damage', frames: 0 }]);
  });

  it('rejects a log that was truncated within a frame after a kill', async () => {
    const { wal } = await open({ growBytes: 4096 });
    await appendGroups(wal, 7);
    disk.kill();
    const file = await disk.open('/log/0000000001.wal', 'read-write');
    await file.truncate(5 * 512 + 100);
    await file.close();
    expect(await codeOf(open({ growBytes: 4096 }))).toBe('CORRUPT');
    const steps = [];
    for await (const step of salvageLog(disk, '/log')) steps.push(step);
    expect(steps.filter(({ kind }) => kind === 'frame')).toHaveLength(5);
    expect(steps.at(-1)).toMatchObject({ kind: 'cut', path: '/log/0000000001.wal' });
  });

  it('rejects a damaged, missing or foreign checkpoint, and a missing file', async () => {
    const { wal } = await open();
    await appendGroups(wal, 20);
    await wal.close();
    disk.flipBit('/log/checkpoint', 20, 0);
    expect(await codeOf(open())).toBe('CORRUPT');
    disk.flipBit('/log/checkpoint', 20, 0);
    await disk.rename('/log/0000000002.wal', '/log/aside');
    expect(await codeOf(open())).toBe('CORRUPT');
    await disk.rename('/log/aside', '/log/0000000002.wal');
    await disk.rename('/log/checkpoint', '/log/aside');
    expect(await codeOf(open())).toBe('CORRUPT');
    await disk.rename('/log/aside', '/log/checkpoint');
    const { wal: again, frames } = await open();
    expect(frames).toHaveLength(20);
    await again.close();
  });

  it('removes the remains of a torn write from a new file', async () => {
    const { wal } = await open();
    await appendGroups(wal, 8); // fills the first file
    const third = [1, 2, 3].map(() => codeOf(wal.appendDurably(1, [Buffer.alloc(488, 'torn')])));
    disk.before = ({ kind, path }) => {
      if (kind === 'datasync' && path.endsWith('2.wal')) disk.haltAfter(0);
    };
    expect(await Promise.all(third)).toEqual(['FAILED', 'FAILED', 'FAILED']);
    disk.before = undefined;
    disk.kill();
    disk.flipBit('/log/0000000002.wal', 100, 0); // the first of three frames did not arrive
    const { wal: again } = await open();
    expect(again.nextSequence).toBe(8);
    await appendGroups(again, 1);
    disk.kill();
    const { frames } = await open();
    expect(frames.map(({ sequence }) => sequence)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
    expect(frames.at(-1)?.payload.toString()).toMatch(/^8 8 /);
  });
});

describe('a failing disk', () => {
  it('acknowledges nothing after a failed sync, and makes the last write durable when it is reopened', async () => {
    const log = new LogUnderFaults(disk, createPrng('sync'));
    await log.open();
    await log.append(3);
    disk.failNext('datasync', { code: 'EIO', pages: 'dropped' });
    const { wal } = log;
    const failed = Promise.all([log.append(2), log.append(2)]);
    await failed;
    await log.append(1);
    expect(log.refusals.map(({ code }) => code)).toEqual(Array(5).fill('FAILED'));
    expect(log.refusals[0]?.message).toMatch(/restart this process/);
    expect(wal?.durableSequence).toBe(3);
    expect(await codeOf(wal?.checkpoint(3) ?? Promise.resolve())).toBe('FAILED');
    await wal?.close();
    disk.kill();
    // The page cache still has the bytes of the failed sync. Once they are replayed, they must be durable.
    await log.open();
    expect(log.wal?.nextSequence).toBe(7);
    disk.crash();
    await log.open();
    expect(log.wal?.nextSequence).toBe(7);
  });

  it('treats a failed sync as fatal even if it reports a full disk', async () => {
    const { wal } = await open();
    disk.failNext('datasync', { code: 'ENOSPC', pages: 'dropped' });
    expect(await codeOf(wal.appendDurably(1, [Buffer.from('a')]))).toBe('FAILED');
    const other = new SimDisk(createPrng('directory'));
    disk = other;
    const { wal: second } = await open();
    other.failNext('syncDirectory', { code: 'ENOSPC' });
    expect(await codeOf(second.appendDurably(1, [Buffer.from('a')]))).toBe('FAILED');
  });

  it('rejects appends on a full disk, truncates the partial write, and continues with the same sequence', async () => {
    const { wal } = await open();
    await appendGroups(wal, 2);
    disk.capacityBytes = disk.usedBytes + 700; // the next growth of the file does not fit
    const refused = [1, 2, 3].map(() => codeOf(wal.appendDurably(1, [Buffer.alloc(488, 'x')])));
    expect(await Promise.all(refused)).toEqual(['DISK_FULL', 'DISK_FULL', 'DISK_FULL']);
    expect(wal.nextSequence).toBe(2);
    expect(() => wal.append(1, [Buffer.from('y')], () => {})).toThrow(expect.objectContaining({ code: 'DISK_FULL' }));

    disk.capacityBytes = 1_000_000;
    clock.advance(1000);
    expect(() => wal.append(1, [], () => {})).toThrow(WalError); // checks for space
    await clock.advanceAndSettle(0);
    expect(await wal.appendDurably(1, [Buffer.from('after')])).toBe(2);
    disk.crash();
    const { frames } = await open();
    expect(frames.map(({ payload }) => payload.toString('latin1', 0, 5))).toEqual(['0 0 0', '1 1 1', 'after']);
  });

  it('does not replay, after a power loss, a frame that was rejected on a full disk', async () => {
    for (let seed = 0; seed < 20; seed++) {
      disk = new SimDisk(createPrng(seed));
      const { wal } = await open();
      await appendGroups(wal, 2);
      disk.capacityBytes = disk.usedBytes + 700; // the frame fits, the zeros after it do not
      disk.before = async ({ kind, path }) => {
        if (kind !== 'truncate') return;
        disk.before = undefined;
        // the kernel writes the frame back before it is truncated
        await (await disk.open(path, 'read-write')).datasync();
      };
      expect(await codeOf(wal.appendDurably(1, [Buffer.alloc(488, 'x')]))).toBe('DISK_FULL');
      disk.crash();
      disk.capacityBytes = 1_000_000;
      expect((await open()).frames.map(({ sequence }) => sequence)).toEqual([0, 1]);
    }
  });

  it('preserves its guarantees while the disk fills up at random points', async () => {
    for (let seed = 0; seed < 300; seed++) {
      disk = new SimDisk(createPrng(seed));
      const log = new LogUnderFaults(disk, createPrng(seed));
      await log.open();
      disk.capacityBytes = seed * 40;
      for (let i = 0; i < 8; i++) await log.append(2);
      await log.checkpoint();
      expect(log.refusals.every(({ code }) => code === 'DISK_FULL')).toBe(true);
      disk.capacityBytes = 1_000_000;
      log.clock.advance(2000);
      await log.append(1);
      await log.append(3);
      if (seed % 3 > 0) await log.close();
      if (seed % 2 > 0) disk.crash();
      else disk.kill();
      await log.open();
      await log.close();
    }
  }, 60_000);

  it('fails if a write that did not fit cannot be truncated', async () => {
    const { wal } = await open();
    await appendGroups(wal, 2);
    disk.failNext('write', { code: 'ENOSPC', writtenBytes: 600 });
    disk.failNext('truncate', { code: 'EIO' });
    expect(await codeOf(wal.appendDurably(1, [Buffer.alloc(1000)]))).toBe('FAILED');
    disk.kill();
    const { wal: again } = await open();
    expect(again.nextSequence).toBe(2);
  });

  it('fails after a partial write with any other cause', async () => {
    const { wal } = await open();
    await appendGroups(wal, 2);
    disk.failNext('write', { code: 'EIO', writtenBytes: 600 });
    expect(await codeOf(wal.appendDurably(1, [Buffer.alloc(1000)]))).toBe('FAILED');
    expect(await codeOf(wal.appendDurably(1, [Buffer.alloc(1000)]))).toBe('FAILED');
  });

  it('names the cause when file descriptors are exhausted', async () => {
    const { wal } = await open();
    disk.failNext('open', { code: 'EMFILE' });
    const outcomes = await Promise.allSettled(
      Array.from({ length: 40 }, () => wal.appendDurably(1, [Buffer.alloc(1000)])),
    );
    const refused = outcomes.filter(({ status }) => status === 'rejected');
    expect(refused[0]).toMatchObject({
      reason: { code: 'DISK_FULL', message: expect.stringMatching(/EMFILE.*ulimit -n/) },
    });
  });

  it.each(['EMFILE', 'ENFILE'])('continues after %s kept it from syncing the name of a new file', async (code) => {
    const { wal } = await open();
    await appendGroups(wal, 7);
    disk.failNext('syncDirectory', { code });
    expect(await codeOf(wal.appendDurably(1, [Buffer.alloc(1000)]))).toBe('DISK_FULL');
    await clock.advanceAndSettle(10_000);
    expect(await codeOf(appendGroups(wal, 1))).toBe('DISK_FULL'); // starts the check for space
    await clock.advanceAndSettle(0);
    await appendGroups(wal, 2);
    await wal.close();
    expect((await open()).frames.map(({ sequence }) => sequence)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
  });

  it('continues if there is no space for a checkpoint', async () => {
    const { wal } = await open();
    await appendGroups(wal, 6);
    disk.failNext('write', { code: 'ENOSPC', writtenBytes: 10 });
    expect(await codeOf(wal.checkpoint(4))).toBe('DISK_FULL');
    await appendGroups(wal, 1);
    await wal.checkpoint(5);
    await wal.close();
    const { frames } = await open();
    expect(frames.map(({ sequence }) => sequence)).toEqual([5, 6]);
  });

  it.each(['open', 'remove'] as const)(
    'later releases the files that it could not %s at a checkpoint',
    async (kind) => {
      const { wal } = await open();
      await appendGroups(wal, 30);
      const logFiles = async () => (await disk.list('/log')).filter((name) => name.endsWith('.wal'));
      expect(await logFiles()).toHaveLength(4);
      disk.before = (operation) => {
        if (operation.kind !== kind || !operation.path.endsWith('.wal')) return;
        disk.before = undefined;
        throw new SimDiskFault(kind === 'open' ? 'EMFILE' : 'ENOSPC', operation);
      };
      expect(await codeOf(wal.checkpoint(30))).toBe('DISK_FULL');
      await appendGroups(wal, 1);
      await wal.checkpoint(31);
      expect(await logFiles()).toHaveLength(2); // the current file, and one kept for recycling
    },
  );
});

describe('the contract of append', () => {
  it('has one write in flight, and batches the appends that arrive meanwhile into one group', async () => {
    const { wal } = await open();
    await wal.appendDurably(1, [Buffer.from('the file is there')]);
    const operations: string[] = [];
    let releaseSync: () => void = () => {};
    let syncing: () => void = () => {};
    const inSync = new Promise<void>((resolve) => {
      syncing = resolve;
    });
    disk.before = async ({ kind }) => {
      operations.push(kind);
      if (kind !== 'datasync') return;
      disk.before = ({ kind: later }) => void operations.push(later);
      syncing();
      await new Promise<void>((resolve) => {
        releaseSync = resolve;
      });
    };
    const first = wal.appendDurably(1, [Buffer.from('a')]);
    await inSync;
    const others = Array.from({ length: 20 }, () => wal.appendDurably(1, [Buffer.from('b')]));
    await clock.advanceAndSettle(10);
    expect(operations).toEqual(['write', 'datasync']);
    expect(wal.durableSequence).toBe(1);
    releaseSync();
    await Promise.all([first, ...others]);
    expect(operations).toEqual(['write', 'datasync', 'write', 'datasync']);
  });

  it('calls each callback once, asynchronously and in order, whatever a callback does', async () => {
    const { wal } = await open();
    const calls: number[] = [];
    await new Promise<void>((resolve) => {
      for (let i = 0; i < 5; i++) {
        wal.append(1, [Buffer.from('x')], () => {
          calls.push(i);
          if (i === 2) wal.append(1, [Buffer.from('y')], () => resolve());
        });
      }
      expect(calls).toEqual([]);
    });
    expect(calls).toEqual([0, 1, 2, 3, 4]);
    expect(wal.durableSequence).toBe(6);
  });

  it('rejects appends beyond the pending limit, but accepts one frame of any valid size', async () => {
    const { wal } = await open({ pendingBytesMax: 4096 });
    const large = wal.appendDurably(1, [Buffer.alloc(16_384)]);
    expect(() => wal.append(1, [Buffer.alloc(8)], () => {})).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
    await large;
    expect(await wal.appendDurably(1, [Buffer.alloc(8)])).toBe(1);
    expect(await codeOf(wal.appendDurably(1, [Buffer.alloc(16_385)]))).toBe('PAYLOAD_TOO_LARGE');
  });

  it('makes accepted appends durable on close, and rejects later ones', async () => {
    const { wal } = await open();
    const accepted = [1, 2, 3].map(() => wal.appendDurably(1, [Buffer.from('z')]));
    const closed = wal.close();
    expect(await codeOf(wal.appendDurably(1, []))).toBe('CLOSED');
    expect(await codeOf(wal.checkpoint(0))).toBe('CLOSED');
    await closed;
    expect(await Promise.all(accepted)).toEqual([0, 1, 2]);
    await wal.close();
    const { frames } = await open();
    expect(frames).toHaveLength(3);
  });

  it('rejects a checkpoint beyond the durable end, and options out of range', async () => {
    const { wal } = await open();
    await appendGroups(wal, 2);
    expect(await codeOf(wal.checkpoint(3))).toBe('INVALID_ARGUMENT');
    await wal.checkpoint(2);
    expect(await codeOf(wal.checkpoint(1))).toBe('INVALID_ARGUMENT');
    expect(await codeOf(open({ fileBytes: 100 }))).toBe('INVALID_ARGUMENT');
    expect(await codeOf(open({ name: 'Two Words' }))).toBe('INVALID_ARGUMENT');
    expect(await codeOf(open())).toBe('DIRECTORY_IN_USE');
  });

  it('reads a recycled file once, whatever its old payloads contain', async () => {
    const MiB = 1024 * 1024;
    const large = { fileBytes: 4 * MiB, growBytes: MiB, groupBytesMax: 2 * MiB, payloadBytesMax: 4 * MiB };
    const { wal } = await open(large);
    const headers = Buffer.alloc(4 * MiB - FRAME_HEADER_BYTES); // repeated headers of a 3 MiB frame, for a future file
    for (let at = 0; at + 16 <= headers.length; at += 16) {
      headers.writeUInt32BE(3 * MiB, at + 4);
      headers.writeUInt32BE(2 + ((at / 16) % 4), at + 8);
    }
    for (let i = 0; i < 4; i++) await wal.checkpoint(await wal.appendDurably(0, [headers]));
    await wal.appendDurably(0, [Buffer.from('the newest')]);
    await wal.close();
    let reads = 0;
    disk.before = ({ kind }) => {
      if (kind === 'read' && ++reads > 100) throw new Error('what was read is read again and again');
    };
    expect((await open(large)).wal.nextSequence).toBe(5);
  });

  it('rejects with the error that replay threw, and can be reopened', async () => {
    const { wal } = await open();
    await appendGroups(wal, 1);
    await wal.close();
    const owner = new Error('the owner cannot use this frame');
    const failing = Wal.open(SMALL, { disk, clock }, () => {
      throw owner;
    });
    await expect(failing).rejects.toBe(owner);
    const { wal: again } = await open();
    expect(again.nextSequence).toBe(1);
  });
});

describe('a power loss during a repair', () => {
  it('leaves a log with a missing file rejected or replaced, and never hides the loss', async () => {
    const outcomes = new Set<string>();
    for (let operations = 0, isDone = false; !isDone; operations++) {
      for (let seed = 0; seed < 8; seed++) {
        disk = new SimDisk(createPrng(`replaced ${operations} ${seed}`));
        await appendGroups((await open()).wal, 2);
        await disk.remove('/log/0000000001.wal');
        await disk.syncDirectory('/log');
        disk.kill();
        disk.haltAfter(operations);
        isDone = (await codeOf(replaceLog(disk, '/log', [{ kind: 1, payload: [Buffer.from('new')] }]))) === 'resolved';
        disk.crash();
        const found = await open().then(
          ({ frames }) => frames.map(({ payload }) => String(payload)).join(),
          ({ code }: WalError) => code,
        );
        expect(isDone ? ['new'] : ['CORRUPT', 'new']).toContain(found);
        outcomes.add(found);
      }
    }
    expect([...outcomes]).toEqual(['CORRUPT', 'new']);
  });

  it('leaves a complete backup once the files are copied', async () => {
    const { wal } = await open();
    await appendGroups(wal, 12);
    await wal.close();
    for (let seed = 0; seed < 5; seed++) {
      await copyFiles(disk, { from: '/log', to: `/backup${seed}` });
      disk.crash();
      expect((await open({ directory: `/backup${seed}` })).frames).toHaveLength(12);
    }
  });
});
