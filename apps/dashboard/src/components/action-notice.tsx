// The result of the latest action. The page shows it, because an action often removes the row that has its button.
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { outage } from '../data/live-stream.js';

const notice = signal<{ readonly text: string; readonly isError: boolean } | undefined>();

function clearNotice(): void {
  notice.value = undefined;
}
addEventListener('hashchange', clearNotice);

export const actionCount = signal(0);

/** Removes the results of earlier actions, which this one may make untrue. */
export function beginAction(): void {
  clearNotice();
  actionCount.value++;
}

/** Shows the message or the error of an action. An empty message shows nothing. */
export async function showResult(action: Promise<string>): Promise<void> {
  clearNotice();
  notice.value = await action.then(
    (text) => (text === '' ? undefined : { text, isError: false }),
    (error: Error) => ({ text: error.message, isError: true }),
  );
}

export function ActionNotice(): JSX.Element {
  const isDown = outage.value !== undefined;
  // An error from the time of an outage is outdated when the server returns.
  useEffect(() => (isDown ? () => void (notice.peek()?.isError && clearNotice()) : undefined), [isDown]);
  const { text, isError } = notice.value ?? {};
  return (
    <div class="action-notice" role="status">
      {text && (
        <>
          <p class={isError ? 'lost-t' : ''}>{text}</p>
          <button type="button" class="plain" onClick={clearNotice}>
            Hide
          </button>
        </>
      )}
    </div>
  );
}
