// A birth, and the order of two messages.

import type { BirthTable } from './birth-table.js';

/** Where and when another site first accepted a message. */
export interface OriginPosition {
  /** Names the cluster and the shard. Only offsets of one log can be compared. */
  readonly log: string;
  readonly offset: number;
  readonly atMs: number;
}

export interface Moment {
  /** When the local broker accepted the message. */
  readonly atMs: number;
  /** The payload's timestamp. NaN if it has none, which makes every comparison false. */
  readonly sentAtMs: number;
  readonly origin: OriginPosition | undefined;
}

export interface Birth extends Moment {
  /** The birth was accepted between `earliestMs` and `atMs`. */
  atMs: number;
  earliestMs: number;
  table: BirthTable | 'unreadable' | 'excess';
  /** Its place among all the births in the flow, or undefined for a certificate. */
  readonly flowPlace: number | undefined;
}

/** Negative if `a` came first. NaN if the origins do not tell, as when a restored disk has used its offsets again. */
export function compareOrigins({ origin: a }: Moment, { origin: b }: Moment): number {
  if (a === undefined || b === undefined || a.log !== b.log) return Number.NaN;
  const order = a.offset - b.offset;
  if (order === 0) return a.atMs === b.atMs ? 0 : Number.NaN;
  return order * (a.atMs - b.atMs) < 0 ? Number.NaN : order;
}

/** Whether `a` certainly came before `b`. */
export function isBefore(a: Birth, b: Birth): boolean {
  const order = compareOrigins(a, b);
  if (!Number.isNaN(order)) return order < 0;
  if (a.flowPlace !== undefined && b.flowPlace !== undefined) return a.flowPlace < b.flowPlace;
  return a.atMs < b.earliestMs;
}
