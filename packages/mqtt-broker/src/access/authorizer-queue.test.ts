import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { AuthorizerBusyError, AuthorizerQueue, type Caller } from './authorizer-queue.js';

it('a full queue turns away a new SUBSCRIBE, but neither the rest of a queued one nor a message', async () => {
  const deps = { clock: new ManualClock(), concurrencyMax: 1, silenceMsMax: 5000, onOverload: () => {} };
  const queue = new AuthorizerQueue(deps);
  const newCaller = (): Caller => ({ key: {}, sinceMs: deps.clock.now(), waitMsMax: () => 5000 });
  const large = newCaller();
  for (let i = 0; i <= 100_000; i++) void queue.acquire('subscribe', large);
  await expect(queue.acquire('subscribe', newCaller())).rejects.toThrow(AuthorizerBusyError);
  for (let i = 0; i < 100_000; i++) void queue.acquire('subscribe', large);
  await expect(queue.acquire('subscribe', large)).rejects.toThrow('200000 requests are queued');
  const message = queue.acquire('publish', newCaller());
  queue.release('answered');
  await expect(message).resolves.toBeUndefined();
});
