// The entry point wrapper of every executable: handles signals and errors, and exits the process.
//
// An error thrown by main is printed once, with its causes, and determines the exit code.

import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { AddedMember } from '@robustmq/stdx/optional-member-type';
import { applyTimeZone, type Environment, readEnvironment } from './config/environment.js';
import { RuntimeError } from './errors.js';
import { EXIT_CODES, type ExitCode } from './exit-codes.js';
import { type ErrorReport, reportError } from './fatal-error-report.js';
import type { RuntimeLogger } from './logger.js';
import { type ProcessHost, thisProcess } from './process-interface.js';
import { exitCodeOfSignal, ShutdownRequest, type StopReason } from './shutdown-signals.js';

/** The shutdown deadline of a command, and of a server before its configuration is loaded. */
const DEADLINE_MS_BEFORE_CONFIG = 10_000;

export interface RunContext {
  readonly environment: Environment;
  /** Aborts when shutdown is requested. */
  readonly stopSignal: AbortSignal;
  /** Resolves when shutdown is requested by SIGTERM, SIGINT or fail(). */
  shutdownRequested(): Promise<StopReason>;
  /**
   * Sets the SIGHUP listener, replacing any earlier one. With a listener, SIGHUP no longer terminates the process, even
   * if it comes from a closed terminal.
   */
  onHangUp?: AddedMember;
  /** Starts a graceful shutdown after a fatal component failure. The error determines the exit code. */
  fail(error: unknown): void;
  /** Supplies the logger and the shutdown settings once the configuration is loaded. */
  adopt(running: RunningParts): void;
}

export interface RunningParts {
  readonly log?: RuntimeLogger;
  /**
   * Whether the log is JSON. Process warnings are then logged instead of printed, and a fatal error is written as JSON
   * if standard error goes to the same place as the log.
   */
  readonly isJsonLog?: boolean | undefined;
  /** The deadline for graceful shutdown, in milliseconds. */
  readonly shutdownDeadlineMs?: number;
  /** Describes the component that is being closed; see StartupShutdownSequence.activity. */
  readonly activity?: () => string | undefined;
  /** Called with each unhandled error. If it returns true, the process continues. */
  readonly handlesFault?: (fault: unknown) => boolean;
}

/** The return value is the exit code. Default: 0. */
// biome-ignore lint/suspicious/noConfusingVoidType: TypeScript 5 takes no function that returns nothing for one that may return undefined
export type Main = (context: Required<RunContext>) => Promise<ExitCode | undefined | void>;

export interface RunMainOptions {
  /** The prefix of error messages, such as `robust-server`. */
  readonly program: string;
  readonly host?: ProcessHost;
  readonly clock?: Clock;
}

/** Runs `main` to completion and exits the process. */
export async function runMain(main: Main, options: RunMainOptions): Promise<void> {
  const run = new Run(options);
  await run.execute(main);
}

class Run {
  readonly #program: string;
  /** The process, or a fake in tests. */
  readonly #host: ProcessHost;
  readonly #clock: Clock;
  readonly #environment: Environment;
  readonly #stop: ShutdownRequest;
  #parts: RunningParts = {};
  #onHangUp: (() => void) | undefined;

  constructor({ program, host = thisProcess(), clock = systemClock }: RunMainOptions) {
    this.#program = program;
    this.#host = host;
    this.#clock = clock;
    const { zoneProblem } = applyTimeZone(clock.wallTime(), host.variables);
    this.#environment = { ...readEnvironment(host.variables), ...(zoneProblem && { zoneProblem }) };
    if (zoneProblem) host.writeError(`${program}: ${zoneProblem}. Times are shown in UTC\n`);
    this.#stop = new ShutdownRequest(host, clock);
  }

  async execute(main: Main): Promise<void> {
    const release = this.#host.stayAlive();
    // Without listeners, SIGUSR1 opens the Node.js inspector to all local users, and SIGUSR2 kills the process.
    for (const signal of ['SIGUSR1', 'SIGUSR2'] as const) this.#host.on(signal, () => this.#logIgnoredSignal(signal));
    this.#host.onFault((fault) => this.#parts.handlesFault?.(fault) || this.#exitOnUncaught(fault));
    this.#stop.listen((signal) =>
      this.#exit(exitCodeOfSignal[signal], [`received ${signal} again: exiting immediately`]),
    );
    this.#stop.signal.addEventListener('abort', () => this.#enforceShutdownDeadline(), { once: true });
    try {
      const code = (await main(this.#context())) as ExitCode | undefined; // void is undefined
      this.#exitAfterMain(code ?? EXIT_CODES.ok);
    } catch (error) {
      this.#exitWithError(error);
    } finally {
      this.#stop.unlisten();
      release();
    }
  }

  #context(): Required<RunContext> {
    return {
      environment: this.#environment,
      stopSignal: this.#stop.signal,
      shutdownRequested: () => this.#stop.requested(),
      onHangUp: (listener: () => void) => {
        if (!this.#onHangUp) this.#host.on('SIGHUP', () => this.#onHangUp?.());
        this.#onHangUp = listener;
      },
      fail: (error) => {
        if (!(error instanceof RuntimeError && error.code === 'DATA_PATH_IN_USE'))
          return this.#stop.request({ kind: 'failure', error });
        // Another process has taken over the data directory. Exit at once: nothing else stops LevelDB's background
        // writes.
        const { exitCode, lines } = this.#report(error);
        this.#exit(exitCode, lines);
      },
      adopt: (parts) => {
        this.#parts = { ...this.#parts, ...parts };
        if (parts.isJsonLog)
          this.#host.onWarning?.((warning) =>
            this.#parts.log?.warn({ err: warning }, `${warning.name}: ${warning.message}`),
          );
      },
    };
  }

  /** Logs that the signal is ignored. Other servers use these signals to reopen logs or to save data. */
  #logIgnoredSignal(signal: 'SIGUSR1' | 'SIGUSR2'): void {
    this.#parts.log?.info(
      `${signal} is ignored: the log goes to standard output, and stored messages are already on disk. SIGHUP reloads the configuration`,
    );
  }

  /** Exits after main() has returned, either normally or because a component failed. */
  #exitAfterMain(code: number): void {
    const reason = this.#stop.reason;
    if (reason?.kind === 'failure') this.#exitWithError(reason.error);
    else this.#exit(code, [], 'read');
  }

  #exitWithError(error: unknown): void {
    const { exitCode, lines } = this.#report(error);
    const reason = this.#stop.reason;
    const wasInterrupted = error instanceof RuntimeError && error.code === 'INTERRUPTED';
    if (wasInterrupted && reason?.kind === 'signal') this.#exit(exitCodeOfSignal[reason.signal], lines, 'read');
    else if (wasInterrupted && reason?.kind === 'failure') this.#exitWithError(reason.error);
    else this.#exit(exitCode, lines, 'read');
  }

  /**
   * Exits after an uncaught exception or unhandled rejection, because the process state is unknown. All acknowledged
   * data is on disk, and the next startup recovers it.
   */
  #exitOnUncaught(fault: unknown): void {
    const { lines } = this.#report(fault);
    this.#parts.log?.error({ err: fault }, 'unhandled error');
    this.#exit(EXIT_CODES.internal, [`exiting after an unhandled error: ${lines[0]}`, ...lines.slice(1)]);
  }

  /** Enforces the shutdown deadline, and reports the component that is still closing. */
  #enforceShutdownDeadline(): void {
    const deadlineMs = this.#parts.shutdownDeadlineMs ?? DEADLINE_MS_BEFORE_CONFIG;
    this.#clock.setTimer(deadlineMs, () => {
      const { reason } = this.#stop;
      // A server supplies these once it has loaded its configuration.
      const isCommand = this.#parts.shutdownDeadlineMs === undefined && this.#parts.activity === undefined;
      if (isCommand && reason?.kind === 'signal') {
        const text = `interrupted; the command did not end within ${deadlineMs} ms, so its work may be incomplete`;
        return this.#exit(exitCodeOfSignal[reason.signal], [text]);
      }
      const unfinishedActivity = this.#parts.activity?.() ?? 'finishing work in progress';
      this.#exit(EXIT_CODES.runtime, [
        `shutdown did not finish within ${deadlineMs} ms (still ${unfinishedActivity}): exiting. The next startup will recover; raise shutdown.deadline if more time is needed`,
      ]);
    });
  }

  #report(error: unknown): ErrorReport {
    try {
      return reportError(error, { debug: this.#environment.debug });
    } catch (failure) {
      return { exitCode: EXIT_CODES.internal, lines: [errorMessage(failure)] };
    }
  }

  /** Prints the lines to standard error, and exits. For `when`, see ProcessHost.exit(). */
  #exit(code: number, lines: readonly string[], when: 'now' | 'read' = 'now'): void {
    this.#parts.log?.flush();
    const [first, ...more] = lines;
    if (first !== undefined) {
      const msg = [`${this.#program}: ${first}`, ...more].join('\n');
      const time = new Date(this.#clock.wallTime()).toISOString();
      const isInLog = this.#parts.isJsonLog && this.#host.hasMergedOutput?.();
      this.#host.writeError(`${isInLog ? JSON.stringify({ level: 'fatal', time, msg }) : msg}\n`);
    }
    this.#host.exit(code, when);
  }
}
