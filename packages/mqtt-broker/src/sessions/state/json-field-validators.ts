// Validators for JSON fields read from the metadata service. Each throws a TypeError that names the field.

export function wholeNumber(value: unknown, name: string, highest = Number.MAX_SAFE_INTEGER): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0 || value > highest)
    throw new TypeError(`${name} is ${String(value)}, not a whole number up to ${highest}`);
  return value;
}

export function text(value: unknown, name: string): string {
  if (typeof value !== 'string') throw new TypeError(`${name} is not a string`);
  return value;
}

export function list(value: unknown, name: string): readonly unknown[] {
  if (!Array.isArray(value)) throw new TypeError(`${name} is not a list`);
  return value;
}

export function object(value: unknown, name: string): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) throw new TypeError(`${name} is not an object`);
  return value as Readonly<Record<string, unknown>>; // an object has string keys
}
