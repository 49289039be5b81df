import type { TargetedSubmitEvent } from 'preact';
import { useRef } from 'preact/hooks';
import { beginAction } from './action-notice.js';

/** Returns a submit handler that ignores a further submit until `send` has finished. */
export function useSubmit(send: (form: HTMLFormElement) => Promise<void>) {
  const isBusy = useRef(false);
  return async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault();
    if (isBusy.current) return;
    isBusy.current = true;
    beginAction();
    try {
      await send(event.currentTarget);
    } finally {
      isBusy.current = false;
    }
  };
}
