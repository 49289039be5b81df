import { RuntimeError } from '@robustmq/node-runtime';
import { durationAmbiguity, parseDuration } from '@robustmq/stdx/duration';

/** Parses the value of a flag, such as `90s` or `3m`. Errors: USAGE. */
export function wholeSecondsOf(flag: string, value: string, secondsMax: number): number {
  const seconds = (parseDuration(value) ?? 0) / 1000;
  if (Number.isInteger(seconds) && seconds > 0 && seconds <= secondsMax) return seconds;
  const range = `from 1s to ${Math.floor(secondsMax / 3600)}h`;
  const advice = durationAmbiguity(value) ?? `write whole seconds ${range}, such as 90s or 3m`;
  throw new RuntimeError('USAGE', `${flag} "${value}" is not a valid duration: ${advice}`);
}
