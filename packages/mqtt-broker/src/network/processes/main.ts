// Entry point of a listener process (mqtt.processes). It is bundled separately because it needs none of the broker.

import { Socket } from 'node:net';
import { systemClock } from '@robustmq/stdx/clock';
import { unreclaimableBytes } from '@robustmq/stdx/process-memory';
import { ListenerProcess } from './listener-process.js';

/** The file descriptor of the IPC channel to the parent server. */
const SERVER = 3;
const MICROSECONDS = 1e6;

// Shutdown signals reach all of the server's processes. Ignore them, so that the server can disconnect its clients
// gracefully first. Without listeners, SIGUSR1 opens the Node.js inspector to all local users, and SIGUSR2 kills the
// process.
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const) process.on(signal, () => {});

new ListenerProcess({
  server: new Socket({ fd: SERVER }),
  clock: systemClock,
  residentBytes: unreclaimableBytes,
  cpuSeconds: () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / MICROSECONDS;
  },
});
