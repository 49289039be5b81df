// Runs a simulation in a child process (run-row.ts). One process takes any number of jobs, because V8 needs longer to
// optimize the code than to run a seed.

import { fork } from 'node:child_process';
import { on } from 'node:events';

/** Run the garbage collector less often and on the main thread, because helper threads would add CPU time. */
const RUNTIME = [
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
  '--single-threaded-gc',
];

/**
 * Each simulated process of a whole node has its own classes, which invalidates optimized code again and again. Without
 * V8's most expensive compiler, such runs need a fifth less CPU time.
 */
const WHOLE_NODES = ['--max-opt=2'];

/** A process that has grown beyond this is replaced after its job. Runs of whole nodes leave memory behind. */
const RESIDENT_BYTES_MAX = 1.5 * 2 ** 30;

/** Seconds of chaos per seed. Journal faults are short, so more seeds find more bugs than longer runs do. */
export const secondsOf = (simulation) =>
  ({ meta: 60, cluster: 60, journal: 5, bridges: 1, ledger: 20, order: 15 })[simulation] ?? 30;

/** `program` is a bundle. Its errors record a stack trace only with `stacks`. */
export function startSimulator(program, { simulation, stacks = false }) {
  let child;
  let messages;
  const execArgv = [
    ...RUNTIME,
    ...(simulation === 'cluster' ? WHOLE_NODES : []),
    ...(stacks ? [] : ['--stack-trace-limit=0']),
  ];
  const start = () => {
    child = fork(program, { execArgv });
    messages = on(child, 'message', { close: ['close'] });
  };
  start();
  return {
    async *run(job) {
      child.send(job);
      for (;;) {
        const { done, value } = await messages.next();
        if (done) throw new Error(`the simulation exited with ${child.exitCode ?? child.signalCode}`);
        const [message] = value;
        if (message.residentBytes > RESIDENT_BYTES_MAX && !child.killed && child.kill()) start();
        if (message.isDone) return;
        yield message;
      }
    },
    stop: () => void child.kill(),
  };
}
