// Lets a scan omit keys by a number in their JSON values, so that a client need not receive all keys to find a few.
//
// Only the scalar members at the end of the object are examined, which needs no parser. In valid JSON, they can be
// neither nested nor part of a string. A key whose value has another form is never omitted.

/** Omits the keys whose value is a JSON object with one of these integers in the top-level `field`. */
export interface ValueFilter {
  readonly field: string;
  readonly values: readonly number[];
}

/** The keys that one filtered read examines, so that it cannot delay Raft's heartbeats. */
export const FILTERED_KEYS_MAX = 10_000;
/** A longer list is ignored, for the same reason. The client then receives the keys, as from an older service. */
export const FILTER_VALUES_MAX = 10_000;
const TAIL_BYTES = 96;

export function isOmittedBy({ field, values }: ValueFilter): (value: string | Buffer) => boolean {
  if (!/^\w{1,32}$/.test(field) || values.length > FILTER_VALUES_MAX) return () => false;
  const member = new RegExp(`[{,]"${field}":(\\d{1,15})(?:,"\\w+":(?:\\d+|true|false))*\\}$`);
  const omitted = new Set(values.map(String));
  return (value) => {
    const from = Math.max(0, value.length - TAIL_BYTES);
    const found = member.exec(typeof value === 'string' ? value.slice(from) : value.toString('latin1', from));
    return omitted.has(found?.[1] ?? '');
  };
}
