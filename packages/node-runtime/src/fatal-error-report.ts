// Turns a fatal error into a message for the operator and an exit code.

import { AssertionFailure } from '@robustmq/stdx/assert';
import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { maskUrlsIn } from '@robustmq/stdx/url-secrets';
import { RUNTIME_ERRORS, RuntimeError } from './errors.js';
import { EXIT_CODES, type ExitCode } from './exit-codes.js';

/** A longer chain of causes indicates a cycle or a bug. */
const CAUSES_MAX = 8;

export interface ErrorReport {
  readonly exitCode: ExitCode;
  /** One line for a coded error. Other errors, and all errors in debug mode, add a line for each distinct cause. */
  readonly lines: readonly string[];
}

export function reportError(thrown: unknown, options: { readonly debug: boolean }): ErrorReport {
  const { first, later } = unwrapSuppressed(thrown);
  const error = translateKnownError(first);
  const lines: string[] = [errorMessage(error) || String(error)];
  // The message of a coded error is self-contained, so its causes are printed only in debug mode.
  const causes = error instanceof CodedError && !options.debug ? [] : causesOf(error);
  for (const cause of causes) {
    const text = errorMessage(cause).split('\n')[0] ?? '';
    if (text !== '' && !lines.some((line) => line.includes(text))) lines.push(`  because: ${text}`);
  }
  for (const failure of later) lines.push(`  and then: ${errorMessage(failure)}`);
  const exitCode = exitCodeOf(error);
  if (exitCode === EXIT_CODES.internal) {
    lines.push('  This is a bug. Please report it, and include the output of a run with ROBUSTMQ_DEBUG=1.');
  }
  if (options.debug) lines.push(...stacksOf(error));
  return { exitCode, lines: lines.map(maskUrlsIn) };
}

/**
 * Unwraps the SuppressedError that `await using` throws if disposal fails after another error. The original error is
 * reported first and determines the exit code.
 */
function unwrapSuppressed(thrown: unknown): { readonly first: unknown; readonly later: readonly unknown[] } {
  const later: unknown[] = [];
  let first = thrown;
  while (later.length < CAUSES_MAX && first instanceof Error && 'suppressed' in first) {
    if ('error' in first) later.unshift(first.error);
    first = first.suppressed;
  }
  return { first, later };
}

/** Returns the exit code for an error. A startup failure uses the exit code of its cause. */
export function exitCodeOf(thrown: unknown): ExitCode {
  if (thrown instanceof RuntimeError) {
    if (thrown.code === 'START_FAILED' && thrown.cause !== undefined) return exitCodeOf(thrown.cause);
    return RUNTIME_ERRORS[thrown.code].exitCode;
  }
  if (thrown instanceof AssertionFailure) return EXIT_CODES.internal;
  if (thrown instanceof CodedError) return FOREIGN_EXIT_CODES[thrown.code] ?? EXIT_CODES.runtime;
  return isSystemError(thrown) ? EXIT_CODES.runtime : EXIT_CODES.internal;
}

/** Exit codes for errors from other packages, whose error catalogues do not define any. */
const FOREIGN_EXIT_CODES: Readonly<Record<string, ExitCode>> = {
  UNAVAILABLE: EXIT_CODES.unavailable,
  DEADLINE: EXIT_CODES.unavailable,
  OVERLOADED: EXIT_CODES.unavailable,
  ADDRESS_IN_USE: EXIT_CODES.unavailable,
  DIRECTORY_IN_USE: EXIT_CODES.unavailable,
  INVALID_OPTION: EXIT_CODES.config,
  CLIENT_MISSING: EXIT_CODES.config,
  ENGINE_UNFIT: EXIT_CODES.config,
  PACKAGE_MISSING: EXIT_CODES.config,
  DIRECTORY_MISMATCH: EXIT_CODES.config,
  DIRECTORY_FOREIGN: EXIT_CODES.config,
  FORMAT_VERSION: EXIT_CODES.config,
  FORMAT_UNSUPPORTED: EXIT_CODES.config,
  DISK_REPLACED: EXIT_CODES.config,
  DISK_MISSING: EXIT_CODES.config,
  DISK_UNREGISTERED: EXIT_CODES.config,
  DISK_GIVEN_UP: EXIT_CODES.config,
  UNAUTHENTICATED: EXIT_CODES.config,
  WRONG_CLUSTER: EXIT_CODES.config,
};

/** Replaces known third-party errors with an actionable RuntimeError. */
export function translateKnownError(thrown: unknown): unknown {
  for (const error of [thrown, ...causesOf(thrown)]) {
    const message = errorMessage(error);
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    // The loader in a bundle knows the supported platforms.
    if (code === 'NATIVE_BINDING') return new RuntimeError('NATIVE_BINDING_MISSING', message, { cause: thrown });
    const isDlopen = code === 'ERR_DLOPEN_FAILED';
    if (!isDlopen && !/No native build was found|Cannot find module .*classic-level/.test(message)) continue;
    return new RuntimeError(
      'NATIVE_BINDING_MISSING',
      `the LevelDB native module cannot be loaded on ${process.platform}-${process.arch}: ${message.split('\n')[0]}. ` +
        'Use the package for this platform, and unpack it completely, including native/',
      { cause: thrown },
    );
  }
  return thrown;
}

/** Returns the causes of an error, outermost first. */
function causesOf(thrown: unknown): readonly unknown[] {
  const causes: unknown[] = [];
  let current = thrown;
  while (current instanceof Error && causes.length < CAUSES_MAX) {
    // For an AggregateError (from closing, or from dialing two addresses), follow only the first error.
    const next = current.cause ?? (current instanceof AggregateError ? current.errors[0] : undefined);
    if (next === undefined) break;
    causes.push(next);
    current = next;
  }
  return causes;
}

function isSystemError(thrown: unknown): boolean {
  return thrown instanceof Error && 'syscall' in thrown;
}

function stacksOf(error: unknown): readonly string[] {
  return [error, ...causesOf(error)].flatMap((one) => (one instanceof Error ? (one.stack ?? '').split('\n') : []));
}

/** Converts an error to log fields. The stack becomes an array, so that it stays readable on one line. */
export function flattenError(error: unknown): object {
  if (!(error instanceof Error)) return { message: String(error) };
  return {
    type: error.name,
    ...('code' in error ? { code: error.code } : {}),
    message: errorMessage(error),
    ...(error.cause === undefined ? {} : { cause: errorMessage(error.cause) }),
    stack: (error.stack ?? '')
      .split('\n')
      .slice(1, 12)
      .map((line) => line.trim()),
  };
}
