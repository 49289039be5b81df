import type { ComponentChildren, JSX } from 'preact';
import type { Polled } from '../data/use-polling.js';
import { clockSeconds } from '../format.js';
import { nowMs } from './current-time.js';
import { ErrorText } from './error-text.js';

interface PolledSectionProps {
  readonly title: string;
  readonly polled: Pick<Polled<unknown>, 'data' | 'error' | 'staleSinceMs'>;
  readonly children: ComponentChildren;
}

/** A section of polled status. Data that could not be refreshed remains, greyed out and labelled with its time. */
export function PolledSection({ title, polled, children }: PolledSectionProps): JSX.Element {
  const { data, error, staleSinceMs } = polled;
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {staleSinceMs === undefined ? (
        <ErrorText error={error} />
      ) : (
        <p class="summary st wait">
          <b>Stale: this is the state at {clockSeconds(staleSinceMs, nowMs.value)}.</b> {error?.message}
        </p>
      )}
      {!data && !error && <p class="dim">Loading…</p>}
      <div class={staleSinceMs === undefined ? '' : 'stale'}>{children}</div>
    </section>
  );
}
