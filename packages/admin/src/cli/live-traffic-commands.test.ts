import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import type { Api } from './api-client.js';
import { watchCommands } from './live-traffic-commands.js';

/** Runs a command whose stream delivers one message and then ends. */
function run(name: string, endedBy: 'server' | 'user', flags: object = {}) {
  const stop = new AbortController();
  const api: Api = {
    ask: async <Answer>() => ({ id: 't', untilMs: systemClock.wallTime() + 3_600_000 }) as Answer, // a new trace
    async *live() {
      yield ['messages', { items: [{ topic: 'a', payload: { text: 'hi' } }], more: 0 }];
      if (endedBy === 'user') stop.abort();
    },
  };
  const terminal = { print: () => {}, remark: () => {}, stop: stop.signal, logIn: async () => api };
  const commands = watchCommands((work) => (given) => work(loadConfig({}), given, terminal as never)); // it reads no input
  return commands.find(({ typed }) => typed.startsWith(name))?.run({ filter: 'a', value: 'a', ...flags });
}

it.each(['subscribe', 'trace'])('%s fails if the server ends the stream, but not after Ctrl-C', async (name) => {
  await expect(run(name, 'server')).rejects.toMatchObject({ code: 'NO_ANSWER' });
  expect(await run(name, 'user')).toBe(0);
});

it('subscribe --count succeeds only with that many messages', async () => {
  expect(await run('subscribe', 'server', { count: 1 })).toBe(0);
  await expect(run('subscribe', 'user', { count: 2 })).rejects.toThrow('interrupted; 1 of 2 messages were received');
});
