import { useEffect, useState } from 'preact/hooks';
import { outage } from '../data/live-stream.js';
import { actionCount } from './action-notice.js';

/** Holds the result of an action, until the next action on the page begins, or the server returns after an outage. */
export function useResult<Result>(): [Result | undefined, (result: Result | undefined) => void] {
  const [held, setHeld] = useState<{ readonly result: Result | undefined; readonly action: number }>();
  const isDown = outage.value !== undefined;
  useEffect(() => (isDown ? () => setHeld(undefined) : undefined), [isDown]);
  return [
    held?.action === actionCount.value ? held.result : undefined,
    (result) => setHeld({ result, action: actionCount.peek() }),
  ];
}
