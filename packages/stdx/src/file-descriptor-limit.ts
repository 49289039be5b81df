// The process's file descriptor limit, which also limits its sockets.

import { readFileSync } from 'node:fs';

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
