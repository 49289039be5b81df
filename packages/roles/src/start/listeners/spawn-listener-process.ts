// Spawns a listener process.

import { type ChildProcess, spawn } from 'node:child_process';
import { Duplex, PassThrough } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { StartedProcess } from '@robustmq/mqtt-broker/processes';
import { withNodeOptions } from '@robustmq/node-runtime/internal';
import { errorMessage } from '@robustmq/stdx/coded-error';

/** A listener process stores no messages, so a larger young generation would only waste memory. */
const NODE_OPTIONS = ['--max-semi-space-size=4', '--v8-pool-size=1'];
/** Until the program has set its handlers, SIGUSR1 would open the inspector. Node.js has this option since 22.14. */
const NO_INSPECTOR = ['--disable-sigusr1'].filter((option) => process.allowedNodeEnvironmentFlags.has(option));
/** The file descriptor of the IPC channel in the listener process. */
const IPC_FD = 3;
/** The maximum number of stderr characters logged when a process fails. */
const QUOTED_CHARACTERS = 300;

/** Reports a spawn failure, such as a lack of memory or file descriptors, as an exited process with the reason. */
export function startProcess(): StartedProcess {
  try {
    return spawnProcess();
  } catch (error) {
    const stream = new PassThrough().destroy();
    return { stream, pid: undefined, ended: Promise.resolve(errorMessage(error)), kill: () => {} };
  }
}

function spawnProcess(): StartedProcess {
  const program = fileURLToPath(new URL('./listener-process.mjs', import.meta.url));
  const child = spawn(process.execPath, [program], {
    env: withNodeOptions([...NODE_OPTIONS, ...NO_INSPECTOR]),
    stdio: ['ignore', 'ignore', 'pipe', 'pipe'],
  });
  const stream = pipeTo(child);
  let stderrText = '';
  child.stderr?.on('data', (chunk: Buffer) => {
    stderrText = (stderrText + String(chunk)).slice(0, QUOTED_CHARACTERS);
  });
  const ended = new Promise<string>((resolve) => {
    child.on('error', (error) => resolve(error.message));
    child.on('close', (code, signal) => {
      const how = signal === null ? `exit code ${code}` : `killed by ${signal}`;
      resolve(stderrText === '' ? how : `${how}, ${stderrText.trim()}`);
    });
  });
  return { stream, pid: child.pid, ended, kill: () => void child.kill('SIGKILL') };
}

/** Without a free file descriptor, Node.js creates no pipes and emits an `error` event. */
function pipeTo({ stdio }: Partial<Pick<ChildProcess, 'stdio'>>): Duplex {
  const pipe = stdio?.[IPC_FD];
  return pipe instanceof Duplex ? pipe : new PassThrough().destroy();
}
