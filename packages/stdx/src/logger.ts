// The logger interface, compatible with pino. Libraries take a logger as an argument and never write to stdout.

export interface LogMethod {
  (message: string): void;
  (fields: object, message: string): void;
}

export interface Logger {
  readonly trace: LogMethod;
  readonly debug: LogMethod;
  readonly info: LogMethod;
  readonly warn: LogMethod;
  readonly error: LogMethod;
  /** Returns a logger that adds these fields to every line. */
  child(fields: object): Logger;
}

const nothing: LogMethod = () => {};

/** Discards all lines. The default in every library. */
export const nullLogger: Logger = {
  trace: nothing,
  debug: nothing,
  info: nothing,
  warn: nothing,
  error: nothing,
  child: () => nullLogger,
};
