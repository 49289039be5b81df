// The process operations that runMain uses. Tests substitute a fake.

import { fstatSync } from 'node:fs';
import { MessageChannel } from 'node:worker_threads';
import { exitProcess } from './exit-process.js';
import type { SignalSource } from './shutdown-signals.js';
import { listenForStopRequests } from './stop-channel.js';

export interface ProcessHost extends SignalSource {
  /** The environment variables. Undefined selects process.env. */
  readonly variables: NodeJS.ProcessEnv | undefined;
  /** Registers a listener for uncaught exceptions and unhandled rejections. */
  onFault(listener: (fault: unknown) => void): void;
  /** Passes the warnings of Node.js to the listener, instead of printing them. */
  onWarning?(listener: (warning: Error) => void): void;
  /** Whether standard output and standard error go to the same file, pipe or terminal. */
  hasMergedOutput?(): boolean;
  /** Keeps the process running while promises are pending, until the returned function is called. */
  stayAlive(): () => void;
  /** Writes to standard error immediately. */
  writeError(text: string): void;
  /** `now` exits immediately. `read` first waits until the output has been flushed, or its reader has closed. */
  exit(code: number, when?: 'now' | 'read'): void;
}

export function thisProcess(): ProcessHost {
  for (const stream of outputStreams()) stream.on('error', onWriteError);
  listenForStopRequests();
  return {
    variables: undefined, // readEnvironment() defaults to process.env
    on: (signal, listener) => process.on(signal, listener),
    off: (signal, listener) => process.off(signal, listener),
    onFault: (listener) => {
      process.on('uncaughtException', listener);
      process.on('unhandledRejection', listener);
    },
    onWarning: (listener) => {
      // With --no-warnings, Node.js has no listener of its own.
      if (process.listenerCount('warning') > 0) process.removeAllListeners('warning').on('warning', listener);
    },
    hasMergedOutput,
    stayAlive: openHandle,
    writeError: (text) => {
      process.stderr.write(text);
    },
    exit: (code, when = 'now') => {
      if (when === 'now') exitProcess(code);
      else whenFlushed(() => exitProcess(code));
    },
  };
}

const outputStreams = () => [process.stdout, process.stderr] as const;

function hasMergedOutput(): boolean {
  try {
    const out = fstatSync(1);
    const error = fstatSync(2);
    return out.ino !== 0 && out.ino === error.ino && out.dev === error.dev;
  } catch {
    return false; // one of them is closed
  }
}

/** Ignores EPIPE, because a reader such as `head` may close early. Other errors must affect the exit code. */
function onWriteError(error: Error): void {
  if (!('code' in error) || error.code !== 'EPIPE') throw error;
}

/**
 * Calls back when all output has been flushed. Node.js buffers writes to a full pipe or socket, and discards them if
 * the process exits first.
 */
function whenFlushed(then: () => void, [next, ...others]: readonly NodeJS.WriteStream[] = outputStreams()): void {
  if (next === undefined) then();
  else if (next.writableLength === 0) whenFlushed(then, others);
  else next.write('', () => whenFlushed(then, others)); // runs after all earlier writes, or on EPIPE
}

/**
 * Opens a handle that keeps the process alive. Clock timers do not keep it alive. Without the handle, Node.js would
 * exit with code 0 while startup is waiting for a peer.
 */
function openHandle(): () => void {
  const { port1 } = new MessageChannel();
  port1.on('message', () => {}); // a port with a listener is an open handle
  return () => port1.close();
}
