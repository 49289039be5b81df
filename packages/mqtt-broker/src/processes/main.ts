// Entry point of a listener process (mqtt.processes). It is bundled separately because it needs none of the broker.

import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { KiB } from '@robustmq/stdx/byte-size';
import { systemClock } from '@robustmq/stdx/clock';
import { ListenerProcess } from './listener-process.js';

/** The file descriptor of the IPC channel to the parent server. */
const SERVER = 3;
const MICROSECONDS = 1e6;

// Shutdown signals reach all of the server's processes. Ignore them, so that the server can disconnect its clients
// gracefully first.
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) process.on(signal, () => {});

/** Leaves out the code of Node.js, which the server has counted. */
function residentBytes(): number {
  try {
    const status = readFileSync('/proc/self/status', 'latin1');
    return Number((/^RssAnon:\s+(\d+)/m.exec(status) ?? /^VmRSS:\s+(\d+)/m.exec(status))?.[1] ?? 0) * KiB;
  } catch {
    return 0; // without /proc
  }
}

new ListenerProcess({
  server: new Socket({ fd: SERVER }),
  clock: systemClock,
  residentBytes,
  cpuSeconds: () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / MICROSECONDS;
  },
});
