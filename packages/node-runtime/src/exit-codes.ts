// The exit codes of all RobustMQ executables, documented in docs/reference/errors.md. Codes above 63 follow sysexits.h,
// which init systems and scripts already understand.

export const EXIT_CODES = {
  /** The command succeeded, or the server shut down on request. */
  ok: 0,
  /** A runtime failure, or a shutdown that timed out. */
  runtime: 1,
  /** The command line is invalid (EX_USAGE). */
  usage: 64,
  /** A required port, peer or directory is unavailable or in use (EX_UNAVAILABLE). */
  unavailable: 69,
  /** A bug (EX_SOFTWARE). */
  internal: 70,
  /** The configuration, or a file that it refers to, must be corrected (EX_CONFIG). */
  config: 78,
  /** SIGINT interrupted startup or shutdown (128 + 2). */
  interrupted: 130,
  /** SIGTERM interrupted startup or shutdown (128 + 15). */
  terminated: 143,
} as const;

export type ExitCode = (typeof EXIT_CODES)[keyof typeof EXIT_CODES];
