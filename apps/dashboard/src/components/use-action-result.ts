import { useEffect, useState } from 'preact/hooks';
import { outage } from '../data/live-stream.js';

/** Holds the result of an action. When the server returns after an outage, any older result is cleared. */
export function useResult<Result>(): [Result | undefined, (result: Result | undefined) => void] {
  const [result, setResult] = useState<Result>();
  const isDown = outage.value !== undefined;
  useEffect(() => (isDown ? () => setResult(undefined) : undefined), [isDown]);
  return [result, setResult];
}
