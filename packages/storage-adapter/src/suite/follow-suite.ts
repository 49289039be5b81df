import type { ShardId } from '../contract/record.js';
import type { FollowHandler } from '../contract/shard-tailer.js';
import { codeOf, offset, record, type SuiteContext, texts } from './suite-context.js';
import { describe, expect, it } from './test-runner.js';

/** Tests follow(). */
export function followSuite(context: SuiteContext): void {
  describe('following a shard', () => {
    function follow(shard: ShardId, from: number, onPage: () => void | Promise<void> = () => {}) {
      const seen: string[] = [];
      const over: string[] = [];
      let next = from;
      const listener: FollowHandler = {
        onRecords: (page) => {
          expect(page.records.every((found) => found.offset >= next && found.offset < page.next)).toBe(true);
          next = page.next;
          seen.push(...texts(page.records));
          return onPage();
        },
        onError: ({ code }) => over.push(code),
      };
      const stop = context.storage.follow(shard, offset(from), listener);
      return { seen, over, stop };
    }

    /** Advance the clock only as fast as the storage responds, because it may be remote. */
    const eventually = (shard: ShardId, holds: () => boolean) =>
      context.eventually(async () => {
        await context.storage.describeShard(shard);
        return holds();
      });

    it('resumes a named consumer at the first record that it has not finished', async () => {
      const shard = await context.shard();
      await context.append(shard, 'a', 'b', 'c', 'd');
      const consumeUntil = async (group: string, last: string, ending: 'abort' | 'break'): Promise<string> => {
        const stop = new AbortController();
        let seen = '';
        for await (const { payload } of context.storage.consume(shard, { group, signal: stop.signal })) {
          seen += payload;
          if (!seen.endsWith(last)) continue;
          if (ending === 'break') break;
          stop.abort();
        }
        return seen;
      };
      expect(await consumeUntil('billing', 'b', 'break')).toBe('ab');
      expect(await consumeUntil('billing', 'c', 'abort')).toBe('bc');
      expect(await consumeUntil('audit', 'd', 'abort')).toBe('abcd');
      if (context.options.persistent) await context.reopen();
      expect(await consumeUntil('billing', 'd', 'abort')).toBe('d');
    });

    it('commits only the pages that a consumer has finished', async () => {
      const shard = await context.shard();
      await context.append(shard, 'a', 'b');
      const stop = new AbortController();
      const options = { group: 'upload', retry: true, signal: stop.signal };
      for await (const _ of context.storage.consumePages(shard, options)) break;
      const seen: string[] = [];
      for await (const { records, next, end } of context.storage.consumePages(shard, options)) {
        seen.push(...texts(records));
        if (next === end) stop.abort();
      }
      expect(seen).toEqual(['a', 'b']);
      expect(await context.storage.committedOffsets('upload')).toEqual([{ shard, offset: 2 }]);
    });

    for (const method of ['consume', 'consumePages'] as const) {
      const consumeAll = async (shard: ShardId, options: object, onValue = async (): Promise<unknown> => undefined) => {
        const seen: string[] = [];
        for await (const value of context.storage[method](shard, { group: 'nightly', until: 'now', ...options })) {
          seen.push(...texts('records' in value ? value.records : [value]));
          await onValue();
        }
        return seen.join('');
      };

      for (const retry of [false, true])
        it(`ends ${method}() after the records that existed, and commits them${retry ? ', with retry' : ''}`, async () => {
          const shard = await context.shard();
          expect(await consumeAll(shard, { retry })).toBe('');
          await context.append(shard, 'a', 'b');
          let later: Promise<unknown> | undefined;
          expect(await consumeAll(shard, { retry }, () => (later ??= context.append(shard, 'c')))).toBe('ab');
          expect(await context.storage.committedOffsets('nightly')).toEqual([{ shard, offset: 2 }]);
          expect([await consumeAll(shard, { retry }), await consumeAll(shard, { retry })]).toEqual(['c', '']);
        });

      it(`ends ${method}() if all records that existed are trimmed`, async () => {
        const shard = await context.shard();
        await context.append(shard, 'a', 'b');
        await context.storage.commitOffsets('nightly', [{ shard, offset: offset(1) }]);
        await context.storage.trim(shard, 2);
        expect(await codeOf(consumeAll(shard, {}))).toBe('OFFSET_OUT_OF_RANGE');
        expect(await consumeAll(shard, { onTrimmed: () => {} })).toBe('');
        expect(await context.storage.committedOffsets('nightly')).toEqual([{ shard, offset: 2 }]);
      });
    }

    it('delivers existing and new records from all writers, once and in order, until stopped', async () => {
      const [one = context.storage, other = one] = await context.openMany(2);
      const shard = await context.shard();
      await context.append(shard, 'before', 'a');
      const { seen, over, stop } = follow(shard, 1);
      const appends = Array.from({ length: 40 }, (_, i) => (i % 2 ? one : other).append(shard, [record(`${i}`)]));
      await Promise.all(appends);
      await eventually(shard, () => seen.length >= 41);
      expect(seen).toEqual(texts(await context.readAll(shard)).slice(1));
      await other.append(shard, [record('last')]);
      await eventually(shard, () => seen.at(-1) === 'last');
      stop();
      stop();
      await context.append(shard, 'unheard');
      await context.clock.advanceAndSettle(1000);
      expect(seen.at(-1)).toBe('last');
      expect(over).toEqual([]);
    });

    it('continues once the previous page is processed', async () => {
      const shard = await context.shard();
      let take = () => {};
      const { seen, stop } = follow(shard, 0, () => new Promise<void>((taken) => (take = taken)));
      await context.append(shard, 'a');
      await eventually(shard, () => seen.length > 0);
      await context.append(shard, 'b');
      await context.append(shard, 'c');
      await context.clock.advanceAndSettle(1000);
      expect(seen).toEqual(['a']);
      for (let taken = 1; seen.length < 3; ) {
        take();
        await eventually(shard, () => seen.length > taken);
        taken = seen.length;
      }
      expect(seen).toEqual(['a', 'b', 'c']);
      stop();
      take();
    });

    it('reports why following ended', async () => {
      const shard = await context.shard();
      await context.append(shard, 'a', 'b', 'c');
      await context.storage.trim(shard, offset(2));
      const gone = follow(shard, 1);
      const beyond = follow(shard, 4);
      const unknown = follow('unknown' as ShardId, 0); // never created
      const ended = follow(shard, 0);
      ended.stop();
      await eventually(shard, () => [gone, beyond, unknown].every(({ over }) => over.length > 0));
      expect([gone.over, beyond.over, unknown.over, ended.over]).toEqual([
        ['OFFSET_OUT_OF_RANGE'],
        ['OFFSET_OUT_OF_RANGE'],
        ['SHARD_NOT_FOUND'],
        [],
      ]);
    });

    it('ends when the shard is deleted, even if it is created again', async () => {
      const [one = context.storage, other = one] = await context.openMany(2);
      for (const [i, deleter] of [one, other, other].entries()) {
        const shard = await context.shard(`shard-${i}`);
        await context.append(shard, 'old', 'old');
        const { seen, over } = follow(shard, 0);
        await eventually(shard, () => seen.length === 2);
        await deleter.deleteShard(shard);
        await deleter.createShard(shard);
        await deleter.append(shard, Array(i + 1).fill(record('new'))); // a lower, the same and a higher log end
        await eventually(shard, () => over.length > 0);
        expect({ seen, over }).toEqual({ seen: ['old', 'old'], over: ['SHARD_NOT_FOUND'] });
      }
    });

    it('works with for await, until the signal aborts', async () => {
      const shard = await context.shard();
      await context.append(shard, 'trimmed', 'a');
      await context.storage.trim(shard, 1);
      const abort = new AbortController();
      const seen: string[] = [];
      const consume = async (): Promise<void> => {
        for await (const { payload } of context.storage.follow(shard, { signal: abort.signal })) {
          if (seen.push(`${payload}`) === 1) await context.append(shard, 'b', 'not delivered');
          else abort.abort();
        }
      };
      await Promise.all([consume(), eventually(shard, () => abort.signal.aborted)]);
      expect(seen).toEqual(['a', 'b']);
    });

    it('ends a waiting iterator on abort and close, and fails it on deletion', async () => {
      const { storage } = context;
      const shard = await context.shard();
      const deleted = await context.shard('deleted');
      const abort = new AbortController();
      const aborted = storage.follow(shard, { from: 0, signal: abort.signal }).next();
      const closed = storage.follow(shard, { from: 0 }).next();
      const failed = codeOf(storage.follow(deleted, { from: 0 }).next());
      await storage.deleteShard(deleted);
      expect(await failed).toBe('SHARD_NOT_FOUND');
      abort.abort();
      expect((await aborted).done).toBe(true);
      await storage.close();
      expect((await closed).done).toBe(true);
    });

    it('yields log ends from watch()', async () => {
      const shard = await context.shard();
      const ends: number[] = [];
      const consume = async (): Promise<void> => {
        for await (const end of context.storage.watch(shard)) {
          if (ends.push(end) === 2) break;
          await context.append(shard, 'a', 'b');
        }
      };
      await Promise.all([consume(), eventually(shard, () => ends.length === 2)]);
      expect(ends).toEqual([0, 2]);
    });
  });
}
