// The process's file descriptor limit, which also limits its sockets.

import { closeSync, openSync, readFileSync } from 'node:fs';
import { devNull } from 'node:os';

/** The descriptors that a process needs in addition to its sockets, if it only serves connections. */
export const BESIDE_SOCKETS = 64;

/** Returns the soft limit, which Node.js raises to the hard limit at startup. Returns Infinity without /proc. */
export function openFileLimit(): number {
  let text: string;
  try {
    text = readFileSync('/proc/self/limits', 'utf8');
  } catch {
    return Number.POSITIVE_INFINITY;
  }
  const soft = /^Max open files\s+(\d+|unlimited)/m.exec(text)?.[1];
  return soft === undefined || soft === 'unlimited' ? Number.POSITIVE_INFINITY : Number(soft);
}

/** Returns how many sockets a process that only serves connections can open. */
export function socketsWithin(limit = openFileLimit()): number {
  return limit - BESIDE_SOCKETS;
}

export const DESCRIPTOR_ADVICE = 'raise the limit of open files (ulimit -n), or close some';

/** LevelDB reports only the text of strerror(). The second one is musl's. */
const SHORTAGE_TEXT = /too many open files|no file descriptors available/i;
const CAUSES_MAX = 8;

/** Returns whether the error or one of its causes is EMFILE or ENFILE. */
export function isOutOfDescriptors(thrown: unknown): boolean {
  for (let error = thrown, depth = 0; error && depth < CAUSES_MAX; depth++) {
    const { code, message, cause }: { code?: unknown; message?: unknown; cause?: unknown } = Object(error);
    if (code === 'EMFILE' || code === 'ENFILE' || SHORTAGE_TEXT.test(String(message))) return true;
    error = cause;
  }
  return false;
}

/** LevelDB needs five to open. The others are a margin for what the process opens meanwhile. */
const SPARE_DESCRIPTORS = 24;

/**
 * Throws EMFILE or ENFILE unless LevelDB can safely be opened. Its recovery skips a log that it cannot open, and then
 * deletes that log (DBImpl::RecoverLogFile).
 */
export function requireSpareDescriptors(): void {
  const opened: number[] = [];
  try {
    while (opened.length < SPARE_DESCRIPTORS) opened.push(openSync(devNull, 'r'));
  } catch (error) {
    if (isOutOfDescriptors(error)) throw error; // a sandbox may have no null device
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}
