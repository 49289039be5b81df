import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { ListenerProcesses } from './listener-processes.js';

/** Creates processes that send no heartbeats, as if hung. */
function silentProcesses() {
  const clock = new ManualClock();
  const lines: string[] = [];
  const startedAtMs: number[] = [];
  let kill = () => {};
  const start = () => {
    startedAtMs.push(clock.now());
    const stream = new Duplex({ read: () => {}, write: (_chunk, _encoding, written) => written() });
    const ended = new Promise<string>((resolve) => {
      kill = () => resolve('killed by SIGKILL');
    });
    return { stream, pid: startedAtMs.length, ended, kill: () => kill() };
  };
  const warn = (_fields: object | string, message = '') => void lines.push(message);
  const logger = { ...nullLogger, warn };
  const processes = new ListenerProcesses({ count: 1, socketsMax: 1, here: 'serves only', start, clock, logger });
  const advance = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 100) {
      clock.advance(100);
      await nextTurn();
    }
  };
  const close = async () => {
    const closed = processes.close();
    kill();
    await closed;
  };
  return { lines, startedAtMs, advance, crash: () => kill(), close };
}

it('kills a process that hangs, and starts another one', async () => {
  const { lines, startedAtMs, advance, close } = silentProcesses();
  await advance(4900);
  expect(lines).toEqual([]);
  await advance(1500);
  expect(lines).toEqual([
    'listener process 1 has exited: it did not respond for 5 s, and was killed. Its clients must reconnect, and it is restarted in 0.1 s',
  ]);
  expect(startedAtMs).toHaveLength(2);
  await close();
});

it('backs off when processes exit repeatedly', async () => {
  const { startedAtMs, advance, crash, close } = silentProcesses();
  for (const pauseMs of [100, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]) {
    const before = startedAtMs.length;
    crash();
    await nextTurn();
    await advance(pauseMs - 100);
    expect(startedAtMs).toHaveLength(before);
    await advance(200);
    expect(startedAtMs).toHaveLength(before + 1);
  }
  await close();
});
