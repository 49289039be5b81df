import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Clock } from '@robustmq/stdx/clock';

/** Milliseconds between two looks at the number of clients: while new ones come, and otherwise. */
const LOOK_EVERY_MS = { busy: 100, idle: 250 };
/** After so many new clients garbage is collected: their objects are copied in a few milliseconds. */
const CLIENTS_TOGETHER = 100;

export type Steps = 'large steps' | 'small steps';

/**
 * In large steps the heap doubles before V8 marks all of it again. By itself V8 begins after a quarter, and counts
 * every new buffer of a message that is stored: with 10,000 sessions in the heap a third of the processor's time went
 * into marking them.
 *
 * In small steps it begins after a quarter, and once it has, it looks every 8 s whether it should give memory back: two
 * more collections, in steps of some milliseconds. Without --optimize-for-size it never does in this process: what is
 * allocated outside of the heap's own spaces counts as much where it is nothing at all (V8's HasLowAllocationRate).
 *
 * The manual of Node warns of flags that change while V8 runs. V8 reads these two flags anew for each collection. The
 * launcher does not set them, because node would not start where its V8 has given one of them up.
 */
export function growHeapIn(steps: Steps): void {
  setFlagsFromString(steps === 'large steps' ? '--heap-growing-percent=100' : '--heap-growing-percent=25');
  setFlagsFromString(steps === 'large steps' ? '--no-optimize-for-size' : '--optimize-for-size');
}

/**
 * Collects garbage before the first clients come, which makes old objects of those that live: code, sessions and
 * retained messages read at a start. V8 would do it while clients wait: some 40 ms at a time with 100,000 retained
 * messages. Takes some 30 ms when there is nothing.
 */
export function ageLiveObjects(): void {
  collector()();
}

/**
 * Has what clients leave in the young generation copied whenever a hundred have come. V8 waits until it is full, and
 * copies what lives there in one piece: after some thousand clients that took 20 to 40 ms, for which the next message
 * or change of the access rules waited.
 */
export function ageNewClients(clock: Clock, clients: () => number, signal: AbortSignal): void {
  const collect = collector();
  let before = clients();
  const look = (): void => {
    if (signal.aborted) return;
    const now = clients();
    const pace = now > before ? 'busy' : 'idle';
    if (now - before >= CLIENTS_TOGETHER) collect({ type: 'minor' });
    if (now < before || now - before >= CLIENTS_TOGETHER) before = now;
    clock.setTimer(LOOK_EVERY_MS[pace], look);
  };
  clock.setTimer(LOOK_EVERY_MS.idle, look);
}

/** Returns a function that collects all garbage, or that of the young generation alone. */
export function collector(): (options?: { readonly type: 'minor' }) => void {
  setFlagsFromString('--expose-gc'); // only contexts made from now on have it
  return runInNewContext('gc');
}
