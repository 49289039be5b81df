import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '../memory/memory-shard-storage.js';
import { StorageError, type StorageErrorCode } from './errors.js';
import type { ReadOptions, ReadResult } from './read-types.js';
import type { ShardId } from './record.js';
import type { ConsumeOptions, GroupOffset } from './shard-storage.js';

let fault: (call: 'read' | 'commit' | 'offsets') => StorageErrorCode | false;
let clock: ManualClock;
let storage: FaultyStorage;
let stop: AbortController;
let errors: string[];
let commits: (number | 'closed')[];
let options: ConsumeOptions;

function attempt(call: Parameters<typeof fault>[0]): void {
  const code = fault(call);
  if (code) throw new StorageError(code, `${call} failed`);
}

/** Has pages of two records. */
class FaultyStorage extends MemoryShardStorage {
  protected override async _read(shard: ShardId, range: ReadOptions): Promise<ReadResult> {
    attempt('read');
    return await super._read(shard, { ...range, maxRecords: 2 });
  }

  protected override async _committedOffsets(group: string): Promise<readonly GroupOffset[]> {
    attempt('offsets');
    return await super._committedOffsets(group);
  }

  protected override async _commitOffsets(group: string, offsets: readonly GroupOffset[]): Promise<void> {
    attempt('commit');
    await super._commitOffsets(group, offsets, 0);
    commits.push(...offsets.map(({ offset }) => offset));
  }

  protected override _close(): Promise<void> {
    commits.push('closed');
    return super._close();
  }
}

beforeEach(async () => {
  fault = () => false;
  clock = new ManualClock();
  stop = new AbortController();
  errors = [];
  commits = [];
  options = { group: 'g', retry: true, signal: stop.signal, onError: ({ code }) => errors.push(code) };
  storage = new FaultyStorage({ clock, logger: { ...nullLogger } });
  await storage.ensureShard('s');
  await storage.append(
    's',
    Array.from('abcdef', (payload) => ({ payload })),
  );
});
afterEach(() => storage.close());

describe.each([
  ['consume', 1],
  ['consumePages', 2],
] as const)('%s()', (method, step) => {
  /** Resolves with the payloads, followed by the code of the error that ended the loop. */
  async function consumeAll(): Promise<string> {
    let seen = '';
    try {
      for await (const value of storage[method]('s', options))
        for (const { payload } of 'records' in value ? value.records : [value]) seen += payload;
      return seen;
    } catch (error) {
      return `${seen} ${Object(error).code}`;
    }
  }

  it.each(['UNAVAILABLE', 'UNKNOWN_OUTCOME', 'OVERLOADED', 'DISK_FULL', 'NOT_LEADER', 'NOT_YET'] as const)(
    'delivers and commits each record once while most calls fail with %s',
    async (code) => {
      const prng = createPrng(code);
      const injected: string[] = [];
      fault = () => prng.chance(0.7) && injected.push(code) > 0 && code;
      const seen = consumeAll();
      for (let i = 0; i < 100 && commits.at(-1) !== 6; i++) await clock.advanceAndSettle(1000);
      expect(commits.at(-1)).toBe(6);
      stop.abort();
      expect([await seen, errors]).toEqual(['abcdef', injected]);
    },
  );

  it('with until, ignores the records that are appended during an outage, and commits the others', async () => {
    await storage.append('s', [{ payload: 'g' }]);
    let reads = 0;
    fault = (call) => call === 'read' && ++reads === 2 && 'UNAVAILABLE';
    options = { ...options, until: 'now' };
    const seen = consumeAll();
    await clock.advanceAndSettle(0);
    await storage.append('s', [{ payload: 'h' }]);
    await clock.advanceAndSettle(1000);
    expect([await seen, errors, commits.at(-1)]).toEqual(['abcdefg', ['UNAVAILABLE'], 7]);
  });

  it('with until, ends at a gap before the log end, and refuses an offset beyond it', async () => {
    options = { ...options, until: 'now' };
    const read = jest.spyOn(storage as never as { _read(): unknown }, '_read');
    read.mockImplementation(async () => ({ records: [], next: 6, end: 6 }));
    expect(await consumeAll()).toBe('');
    jest.spyOn(storage, 'committedOffsets').mockResolvedValue([{ shard: 's', offset: 7 }] as never);
    expect(await consumeAll()).toBe(' OFFSET_OUT_OF_RANGE');
    expect(() => storage[method]('s', { group: 'g', until: 'today' as never })).toThrow('until is "today"');
  });

  it.each(['offsets', 'read', 'commit'])(
    'throws a permanent error in %s, and any error without retry',
    async (failing) => {
      fault = (call) => call === failing && 'FAILED';
      expect(await consumeAll()).toMatch(/ FAILED$/);
      options = { ...options, retry: undefined };
      fault = (call) => call === failing && 'UNAVAILABLE';
      expect(await consumeAll()).toMatch(/ UNAVAILABLE$/);
      expect(errors).toEqual([]);
    },
  );

  describe.each(['break', 'throw', 'signal', 'close'])('ended by %s', (ending) => {
    it.each([true, false])('makes one last attempt to commit what is finished (succeeds: %s)', async (succeeds) => {
      fault = (call) => call === 'commit' && 'UNAVAILABLE';
      const loop = storage[method]('s', options);
      await loop.next();
      await loop.next();
      await clock.advanceAndSettle(0);
      fault = jest.fn<typeof fault>(() => !succeeds && 'UNAVAILABLE');
      const own = new StorageError('UNAVAILABLE', 'thrown by the caller');
      if (ending === 'break') await loop.return?.();
      else if (ending === 'throw') await expect(loop.throw?.(own)).rejects.toBe(own);
      else if (ending === 'signal') stop.abort();
      if (ending !== 'close') await clock.advanceAndSettle(5000);
      await storage.close();
      expect(await loop.next()).toMatchObject({ done: true });
      expect(fault).toHaveBeenCalledTimes(1);
      expect(errors).toHaveLength(succeeds ? 1 : 2);
      expect(commits).toEqual(succeeds ? [step, 'closed'] : ['closed']);
    });
  });

  it.each(['signal', 'close'])('keeps the process alive while it waits, until ended by %s', async (ending) => {
    const release = jest.fn();
    Object.assign(clock, { keepAlive: () => release });
    fault = () => 'UNAVAILABLE';
    const seen = consumeAll();
    await clock.advanceAndSettle(0);
    expect(release).not.toHaveBeenCalled();
    await (ending === 'signal' ? stop.abort() : storage.close());
    expect([await seen, errors]).toEqual(['', ['UNAVAILABLE']]);
    expect(release).toHaveBeenCalledTimes(1);
  });

  it.each([
    ['trimmed', 'OFFSET_OUT_OF_RANGE', () => storage.trim('s', 3)],
    ['replaced', 'SHARD_NOT_FOUND', () => storage.deleteShard('s').then(() => storage.ensureShard('s'))],
  ])('fails if the shard is %s during an outage', async (_, code, change) => {
    fault = (call) => call === 'read' && 'UNAVAILABLE';
    const seen = consumeAll();
    await clock.advanceAndSettle(0);
    await change();
    fault = () => false;
    await clock.advanceAndSettle(1000);
    expect(await seen).toBe(` ${code}`);
  });

  it.each(['read', 'commit'])('does not retry a %s on a shard that another process has replaced', async (failing) => {
    const incarnation = jest.spyOn(storage, 'shardIncarnation').mockResolvedValue('1');
    fault = (call) => call === failing && 'UNAVAILABLE';
    const seen = consumeAll();
    await clock.advanceAndSettle(0);
    incarnation.mockResolvedValue('2');
    fault = () => false;
    await clock.advanceAndSettle(1000);
    expect([await seen, commits]).toEqual([expect.stringMatching(/ SHARD_NOT_FOUND$/), []]);
  });

  it('continues if onError throws', async () => {
    const onError = (): never => {
      fault = () => false;
      throw new Error('a bug');
    };
    options = { ...options, onError };
    fault = () => 'UNAVAILABLE';
    const seen = consumeAll();
    for (const ms of [0, 1000]) await clock.advanceAndSettle(ms);
    stop.abort();
    expect(await seen).toBe('abcdef');
  });

  it.each(['retry', 'onError'])('rejects a wrong type of %s', (name) => {
    expect(() => storage[method]('s', { group: 'g', [name]: 'yes' })).toThrow(name);
  });
});
