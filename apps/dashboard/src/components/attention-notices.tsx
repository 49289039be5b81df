import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { AttentionContext, countLosses } from '../data/attention.js';
import { link } from '../data/router.js';
import { plural, truncateMiddle } from '../format.js';

const BRIDGES_MAX = 3;

const describe = (count: number, first: string): string =>
  count === 1 ? `the queue ${truncateMiddle(first, 36)}` : plural(count, 'queue');

/** Unconfirmed losses, queues without workers, failing bridges and dead letters. Hidden while there are none. */
export function AttentionNotices(): JSX.Element | null {
  const { queues, bridges, losses } = useContext(AttentionContext);
  const { queues: stalled = [], hasMore = false } = queues?.withoutWorkers ?? {};
  const failed = queues?.withDeadLetters;
  const troubled = bridges?.items.filter(({ lastError, deadLetters }) => lastError || deadLetters?.count) ?? [];
  if (!losses?.items.length && stalled.length + troubled.length === 0 && !failed?.queueCount) return null;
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
      {troubled.slice(0, BRIDGES_MAX).map(({ name, nodeId, lastError, deadLetters }) => (
        <p key={`${name} ${nodeId}`} class="summary st lost">
          {lastError && <bdi>{`The bridge ${name} is failing: ${truncateMiddle(lastError, 160)}. `}</bdi>}
          {deadLetters?.count
            ? `${deadLetters.hasMore ? 'More than ' : ''}${plural(deadLetters.count, 'dead letter')} of the bridge ${name}. `
            : ''}
          <a href={link('bridges')}>Show the bridges</a>
        </p>
      ))}
      {troubled.length > BRIDGES_MAX && (
        <p class="summary st lost">
          {plural(troubled.length - BRIDGES_MAX, 'more bridge needs', 'more bridges need')} attention.
        </p>
      )}
    </section>
  );
}
