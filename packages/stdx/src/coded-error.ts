// The base class of every package's errors.
//
// Each package has one error class and one catalogue of codes. Each code specifies the caller's next step, so that
// callers never match on message text.

import { shareClassIdentity } from './module-copies.js';

/**
 * The caller's next step.
 *   later      the call had no effect and may succeed after a delay
 *   elsewhere  another node serves this request; refresh and call that node
 *   unknown    the call may have taken effect; retry only if it is idempotent
 *   never      the call is invalid or the state forbids it; retrying cannot help
 */
export type NextStep = 'later' | 'elsewhere' | 'unknown' | 'never';

export interface ErrorKind {
  readonly next: NextStep;
  /** One sentence for the reference documentation that describes when the error occurs. */
  readonly when: string;
}

export type ErrorCatalogue = Readonly<Record<string, ErrorKind>>;

export interface CodedErrorOptions {
  readonly cause?: unknown;
}

/** An entry of the package's catalogue. */
export interface ErrorIdentity<Code extends string> {
  readonly code: Code;
  readonly kind: ErrorKind;
}

/**
 * An operational error with a stable code. `message` describes what happened and why, and `next` what to do. Each
 * package has one subclass with its own catalogue.
 */
export abstract class CodedError<Code extends string = string> extends Error {
  readonly code: Code;
  readonly next: NextStep;

  protected constructor(identity: ErrorIdentity<Code>, message: string, options: CodedErrorOptions = {}) {
    const { code, kind } = identity;
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.next = kind.next;
    this.name = new.target.name;
  }
}
shareClassIdentity(CodedError, 'CodedError');

/**
 * Returns the message of any thrown value. Two Node.js errors have their reason elsewhere, and are unwrapped:
 *   - a fetch() failure has it in `cause`;
 *   - a failed connection to a host with several addresses has it in `errors`.
 */
export function errorMessage(thrown: unknown): string {
  const { message, cause, errors }: { message?: unknown; cause?: unknown; errors?: unknown } = Object(thrown);
  if (typeof message !== 'string') return String(thrown);
  if (message === 'fetch failed' && cause !== undefined) return errorMessage(cause);
  return message === '' && Array.isArray(errors) ? [...new Set(errors.map(errorMessage))].join(', ') : message;
}
