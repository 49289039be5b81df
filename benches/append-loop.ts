// Runs a closed loop of appends against a store.

import { median } from './statistics.js';

export const RECORD = Buffer.alloc(256, 'x');

/** Appends one record and calls `done` when the store has acknowledged it. */
export type Append = (done: () => void) => void;

export interface Store {
  readonly append: Append;
  close(): Promise<void>;
}

export async function runAppends(append: Append, count: number, inFlight: number) {
  const latenciesMs: number[] = [];
  const startedAt = performance.now();
  let started = 0;
  await new Promise<void>((resolve) => {
    const next = () => {
      started++;
      const sentAt = performance.now();
      append(() => {
        if (latenciesMs.push(performance.now() - sentAt) === count) resolve();
        else if (started < count) next();
      });
    };
    for (let i = 0; i < Math.min(inFlight, count); i++) next();
  });
  const perSecond = (count / (performance.now() - startedAt)) * 1000;
  return { perSecond, medianMs: median(latenciesMs) };
}
