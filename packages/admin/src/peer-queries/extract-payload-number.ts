/** Extracts a number from a payload: the payload itself, or the JSON value at `path`. */
export function numberIn(payload: Buffer, path: readonly string[]): number | undefined {
  const text = payload.toString('utf8');
  if (path.length === 0) {
    const value = text.trim() === '' ? Number.NaN : Number(text);
    return Number.isFinite(value) ? value : undefined;
  }
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  for (const name of path) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, name)) return undefined;
    value = (value as Readonly<Record<string, unknown>>)[name]; // any key may be read
  }
  return typeof value === 'number' ? value : undefined;
}
