// The time ranges for which the nodes keep a history.

export type HistoryRange = '15m' | '24h';

export const HISTORY_RANGES: readonly (readonly [HistoryRange, string])[] = [
  ['15m', '15 minutes'],
  ['24h', '1 day'],
];

export const RANGE_MS = { '15m': 900_000, '24h': 86_400_000 } as const;
