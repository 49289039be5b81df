// Delivers a stop request as SIGTERM. Windows has no such signal: process.kill() terminates a process unconditionally.
// There a process listens on a named pipe, to which by default only its user and the administrators can write.

import { once } from 'node:events';
import { connect, createServer } from 'node:net';

const pipeOf = (pid: number): string => `\\\\.\\pipe\\robustmq-stop-${pid}`;
const raiseSigterm = (): void => void process.emit('SIGTERM', 'SIGTERM');

/** Asks a process that uses `runMain`, such as this one, to shut down gracefully. */
export async function requestStop(pid: number): Promise<void> {
  if (process.platform !== 'win32') return void process.kill(pid, 'SIGTERM');
  if (pid === process.pid) return void setImmediate(raiseSigterm);
  await once(connect(pipeOf(pid)).end('stop').resume(), 'close');
}

export function listenForStopRequests(): void {
  if (process.platform !== 'win32') return;
  // Ctrl-Break, and the closing of the console, a few seconds after which Windows ends the process.
  for (const signal of ['SIGBREAK', 'SIGHUP']) process.on(signal, raiseSigterm);
  const server = createServer((socket) => {
    socket.unref().on('error', () => {});
    // A connection alone is no request, because every user may open the pipe for reading.
    socket.once('data', () => {
      socket.destroy();
      raiseSigterm();
    });
  });
  server.maxConnections = 16;
  server.on('error', () => {}); // the request then fails, and Ctrl-C still works
  server.listen(pipeOf(process.pid)).unref();
}
