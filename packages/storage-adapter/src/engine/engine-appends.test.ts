import { expect, it } from '@jest/globals';
import { Backoff } from '@robustmq/stdx/backoff';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { appendResult } from '../contract/append-result.js';
import { StorageError } from '../contract/errors.js';
import { parseShardId } from '../contract/legal-arguments.js';
import { EngineAppends } from './engine-appends.js';
import type { AppendOutcome, ExternalEngine, GroupedAppend } from './external-engine.js';

it('refuses with a group what was appended behind it until its callers heard, but for what counts once', async () => {
  const clock = new ManualClock();
  const groups: { readonly texts: string[]; readonly fail: (error: StorageError) => void }[] = [];
  const appendGroup = (_shard: string, group: readonly GroupedAppend[]) =>
    new Promise<readonly AppendOutcome[]>((resolve, reject) => {
      const texts = group.flatMap(({ records }) => records.map(({ payload }) => payload.toString()));
      groups.push({ texts, fail: reject });
      if (texts[0] !== 'first') resolve(group.map(() => ({ kind: 'appended', result: appendResult(0, 1) })));
    });
  const queue = new EngineAppends(parseShardId('shard'), {
    engine: { name: 'engine', appendGroup } as unknown as ExternalEngine, // all that a queue asks of it
    clock,
    writer: 'writer',
    giveUpMs: 1_000,
    newBackoff: () => new Backoff({ firstMs: 20, longestMs: 250 }, createPrng('queue')),
    expected: () => ({ end: 0, sequence: 0 }),
    onAppended: () => {},
    onSettled: () => {},
  });
  const append = (text: string, producerId?: string) =>
    queue
      .append(
        {
          records: [{ payload: Buffer.from(text) }],
          producer: producerId === undefined ? undefined : { id: producerId, epoch: 0, sequence: 0 },
          ifEnd: undefined,
        },
        1,
      )
      .then(
        () => 'kept',
        ({ code }: StorageError) => code,
      );
  const first = append('first');
  await clock.advanceAndSettle(1);
  const behind = append('behind');
  const once = append('once', 'will');
  groups[0]?.fail(new StorageError('DISK_FULL', 'a test said so'));
  expect(await Promise.all([first, behind, once])).toEqual(['DISK_FULL', 'DISK_FULL', 'kept']);
  expect(await append('again')).toBe('kept');
  expect(groups.map(({ texts }) => texts)).toEqual([['first'], ['once'], ['again']]);
});
