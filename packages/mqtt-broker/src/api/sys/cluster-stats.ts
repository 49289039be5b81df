// Aggregates the `$SYS` statistics of all brokers in a cluster.

import type { Readings } from '../../cluster/peer-sys-stats.js';

/**
 * Statistics of shared storage. Every broker counts the same data, but one that has not seen the last trim counts too
 * much. So the minimum is used.
 */
const SHARED = new Set(['messages/stored', 'store/messages/count', 'store/messages/bytes', 'retained messages/count']);

/** Sums numeric values. Text values, such as the version, are taken from this broker. */
export function addUp(own: Readings, peers: Iterable<Readings>): Readings {
  const all = [own, ...peers];
  const together = Object.entries(own).map(([name, value]) => {
    const values = all.map((readings) => Number(readings[name])).filter((one) => !Number.isNaN(one));
    if (values.length === 0) return [name, value];
    if (SHARED.has(name)) return [name, Math.min(...values)];
    const sum = values.reduce((total, one) => total + one, 0);
    return [name, typeof value === 'string' ? sum.toFixed(2) : sum]; // averages are strings with two decimals
  });
  return Object.fromEntries(together);
}
