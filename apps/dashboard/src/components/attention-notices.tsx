import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { AttentionContext, countLosses } from '../data/attention.js';
import { link } from '../data/router.js';
import { plural, truncateMiddle } from '../format.js';

const describe = (count: number, first: string): string =>
  count === 1 ? `the queue ${truncateMiddle(first, 36)}` : plural(count, 'queue');

/** Unconfirmed losses, queues without workers and dead letters. Hidden while there are none. */
export function AttentionNotices(): JSX.Element | null {
  const { queues, losses } = useContext(AttentionContext);
  const { queues: stalled = [], hasMore = false } = queues?.withoutWorkers ?? {};
  const failed = queues?.withDeadLetters;
  if (!losses?.items.length && stalled.length === 0 && !failed?.queueCount) return null;
  const jobs = stalled.reduce((sum, queue) => sum + queue.jobs, 0);
  const about = stalled.some(({ jobsAreEstimated }) => jobsAreEstimated) ? 'about ' : '';
  return (
    <section aria-label="Needs attention">
      <h2>Needs attention</h2>
      {losses?.items[0] && (
        <p class="summary st lost">
          {countLosses(losses)} unconfirmed {losses.items.length === 1 ? 'loss' : 'losses'}.{' '}
          <a href={link('losses', { show: 'unconfirmed' })}>Review the losses</a>
        </p>
      )}
      {stalled[0] && (
        <p class="summary st wait">
          No worker is connected for {hasMore ? 'the jobs' : about + plural(jobs, 'job')} in {hasMore && 'more than '}
          {describe(stalled.length, stalled[0].name)}.{' '}
          <a href={link('queues', { name: stalled[0].name })}>Show the backlog</a>
        </p>
      )}
      {failed?.firstQueue !== undefined && (
        <p class="summary st lost">
          {plural(failed.deadLetters, 'dead letter')} in {describe(failed.queueCount, failed.firstQueue)}.{' '}
          <a href={link('queues', { name: failed.firstQueue })}>Review the failed jobs</a>
        </p>
      )}
    </section>
  );
}
