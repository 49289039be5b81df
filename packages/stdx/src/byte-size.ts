/** Byte size units and their parser. */
export const KiB = 1024;
export const MiB = 1024 * KiB;
export const GiB = 1024 * MiB;

const UNITS = { '': 1, KiB, MiB, GiB, TiB: 1024 * GiB } as const;

/**
 * Parses a size such as `512`, `64MiB` or `1.5GiB` into bytes. Returns undefined for any other text. `GB` is rejected
 * as ambiguous, and so is `1.000MiB`, which means a thousand in much of Europe.
 */
export function parseByteSize(text: string): number | undefined {
  const [, amount, unit = ''] = /^(\d+(?:\.\d\d?(?=[KMGT]))?)(|KiB|MiB|GiB|TiB)$/.exec(text) ?? [];
  // the pattern matches only these units
  return amount === undefined ? undefined : Math.round(Number(amount) * UNITS[unit as keyof typeof UNITS]);
}

/** Formats a size in the largest unit that fits, such as `1.5 GiB`. */
export function formatByteSize(bytes: number): string {
  const [unit, size] = Object.entries(UNITS).findLast(([, unitBytes]) => bytes >= unitBytes) ?? ['', 1];
  return `${Number((bytes / size).toFixed(1))} ${unit || 'B'}`;
}
