import { expect, it } from '@jest/globals';
import { ClientRequestQueue, REQUESTS_MAX } from './client-request-queue.js';

const turn = () => new Promise((resolve) => setImmediate(resolve));

it('Clients share the limit, take turns, and keep the order of their requests, also after failures', async () => {
  const queue = new ClientRequestQueue();
  const started: string[] = [];
  const running: (() => void)[] = [];
  const submit = (client: string, length: number) =>
    Array.from({ length }, (_, n) =>
      queue.run(client, () => {
        started.push(`${client}${n}`);
        return new Promise((_, reject) => running.push(() => reject(new Error('failed'))));
      }),
    );
  const first = submit('a', 300);
  expect(started).toHaveLength(REQUESTS_MAX.client);
  const all = Promise.allSettled([...first, ...submit('b', 300), ...submit('c', 1)]);
  expect(started).toHaveLength(REQUESTS_MAX.node);
  running.shift()?.();
  await turn();
  expect(started.slice(REQUESTS_MAX.node)).toEqual(['c0']);
  while (running.length > 0) {
    expect(running.length).toBeLessThanOrEqual(REQUESTS_MAX.node);
    for (const end of running.splice(0, 50)) end();
    await turn();
  }
  expect(await all).toHaveLength(601);
  expect(started.filter((name) => name.startsWith('b'))).toEqual(Array.from({ length: 300 }, (_, n) => `b${n}`));
});
