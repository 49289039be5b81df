import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { Queue } from '../data/api-types.js';
import { AttentionContext, countLosses, lacksWorkers, unfinishedJobs } from '../data/attention.js';
import { link } from '../data/router.js';
import { plural, truncateMiddle } from '../format.js';

const describe = ([first, ...others]: readonly Queue[]): string =>
  first && others.length === 0 ? `the queue ${truncateMiddle(first.name, 36)}` : plural(others.length + 1, 'queue');

/** Unconfirmed losses, queues without workers and dead letters. Hidden while there are none. */
export function AttentionNotices(): JSX.Element | null {
  const { queues, losses } = useContext(AttentionContext);
  const stalled = queues.filter(lacksWorkers);
  const failed = queues.filter(({ deadLetters }) => deadLetters);
  if (!losses?.items.length && stalled.length === 0 && failed.length === 0) return null;
  const jobs = stalled.reduce((sum, queue) => sum + unfinishedJobs(queue), 0);
  const deadLetters = failed.reduce((sum, queue) => sum + (queue.deadLetters ?? 0), 0);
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
          No worker is connected for {stalled.some((queue) => queue.jobs?.waitingIsEstimated) && 'about '}
          {plural(jobs, 'job')} in {describe(stalled)}.{' '}
          <a href={link('queues', { name: stalled[0].name })}>Show the backlog</a>
        </p>
      )}
      {failed[0] && (
        <p class="summary st lost">
          {plural(deadLetters, 'dead letter')} in {describe(failed)}.{' '}
          <a href={link('queues', { name: failed[0].name })}>Review the failed jobs</a>
        </p>
      )}
    </section>
  );
}
