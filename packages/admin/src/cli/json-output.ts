/**
 * Returns the JSON of a command: the output of its operation, and the fields that the command has always printed. If a
 * field is in both, objects and lists of the same length are merged, and otherwise the older value wins.
 */
export function withV1Fields(output: object, v1: object): object {
  return merge(output, v1) as object; // two objects merge to an object
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function merge(current: unknown, v1: unknown): unknown {
  if (Array.isArray(current) && Array.isArray(v1) && current.length === v1.length)
    return v1.map((item, index) => merge(current[index], item));
  if (!isObject(current) || !isObject(v1)) return v1 === undefined ? current : v1;
  const merged = Object.entries(v1).map(([name, value]) => [name, merge(current[name], value)]);
  return { ...current, ...Object.fromEntries(merged) };
}
