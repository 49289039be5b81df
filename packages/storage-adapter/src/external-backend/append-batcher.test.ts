import { expect, it } from '@jest/globals';
import { Backoff } from '@robustmq/stdx/backoff';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { appendResult } from '../contract/append-result.js';
import { parseShardId } from '../contract/argument-validation.js';
import { StorageError, type StorageErrorCode } from '../contract/errors.js';
import { AppendBatcher } from './append-batcher.js';
import type { AppendOutcome, ExternalEngine, GroupedAppend } from './backend-interface.js';

const queueOf = (appendGroup: ExternalEngine['appendGroup'], clock: ManualClock) =>
  new AppendBatcher(parseShardId('shard'), {
    engine: { name: 'engine', appendGroup } as unknown as ExternalEngine, // the queue uses nothing else
    clock,
    writer: 'writer',
    appendTimeoutMs: 1_000,
    newBackoff: () => new Backoff({ firstMs: 20, longestMs: 250 }, createPrng('queue')),
    expected: () => ({ end: 0, sequence: 0 }),
    onAppended: () => {},
    onSettled: () => {},
  });

it('rejects appends queued after a failed group, except idempotent ones', async () => {
  const clock = new ManualClock();
  const groups: { readonly texts: string[]; readonly fail: (error: StorageError) => void }[] = [];
  const appendGroup = (_shard: string, group: readonly GroupedAppend[]) =>
    new Promise<readonly AppendOutcome[]>((resolve, reject) => {
      const texts = group.flatMap(({ records }) => records.map(({ payload }) => payload.toString()));
      groups.push({ texts, fail: reject });
      if (texts[0] !== 'first') resolve(group.map(() => ({ kind: 'appended', result: appendResult(0, 1) })));
    });
  const queue = queueOf(appendGroup, clock);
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

it.each<StorageErrorCode>(['UNAVAILABLE', 'CLAIM_FENCED'])(
  'retries a lost response as the same attempt, whose outcome stays unknown after %s',
  async (later) => {
    const clock = new ManualClock();
    const sequences: number[] = [];
    const queue = queueOf(async (_shard, _group, { sequence }) => {
      throw new StorageError(sequences.push(sequence) === 1 ? 'UNKNOWN_OUTCOME' : later, 'a test said so');
    }, clock);
    const outcome = queue
      .append({ records: [{ payload: Buffer.from('a') }], producer: undefined, ifEnd: undefined }, 1)
      .catch(({ code }: StorageError) => code);
    await clock.advanceAndSettle(2_000);
    expect([await outcome, sequences.slice(0, 2)]).toEqual(['UNKNOWN_OUTCOME', [1, 1]]);
  },
);
