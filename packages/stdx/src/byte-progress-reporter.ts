import { MiB } from './byte-size.js';

/** Returns a byte counter that reports `what` and the running total at every MiB. */
export function reportMiB(what: string, onProgress: ((text: string) => void) | undefined): (bytes: number) => void {
  let total = 0;
  return (bytes) => {
    const before = Math.floor(total / MiB);
    total += bytes;
    const now = Math.floor(total / MiB);
    if (now > before) onProgress?.(`${what}, ${now} MiB so far`);
  };
}
