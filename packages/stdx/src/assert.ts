/** A violated invariant, which indicates a bug rather than bad input. Never catch it to continue. */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure';
}

/**
 * Asserts an invariant. A failure is a bug. Bad input and environment faults are reported with coded errors instead.
 *
 * Pass a constant message, and the actual value as `found`. Building a message string on every call is about a hundred
 * times slower.
 */
export function assert(condition: unknown, whatMustHold: string, found?: unknown): asserts condition {
  if (!condition) fail(whatMustHold, found);
}

/** Separate from assert(), so that assert() stays small enough for V8 to inline. */
function fail(whatMustHold: string, found: unknown): never {
  throw new AssertionFailure(found === undefined ? whatMustHold : `${whatMustHold}: ${found}`);
}

/** Marks the end of an exhaustive switch, so that the compiler reports a missing case. */
export function unreachable(value: never): never {
  throw new AssertionFailure(`unreachable value: ${JSON.stringify(value)}`);
}
