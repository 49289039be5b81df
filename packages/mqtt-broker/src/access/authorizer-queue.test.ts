import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { AuthorizerBusyError, AuthorizerQueue, type Caller } from './authorizer-queue.js';

const DEPS = { concurrencyMax: 1, queuedMax: 10, silenceMsMax: 5000, onOverload: () => {} };

it('a stall of the process is no outage of the service', async () => {
  const clock = new ManualClock();
  const queue = new AuthorizerQueue({ ...DEPS, clock });
  const caller: Caller = { key: {}, sinceMs: clock.now(), waitMsMax: () => 60_000 };
  await queue.acquire('subscribe', caller);
  const queued = queue.acquire('subscribe', caller);
  jest.spyOn(clock, 'now').mockReturnValue(caller.sinceMs + 8000);
  queue.release('failed');
  await expect(queued).resolves.toBeUndefined();
});

it('a full queue turns away a new SUBSCRIBE, but neither the rest of a queued one nor a message', async () => {
  const deps = { ...DEPS, clock: new ManualClock() };
  const queue = new AuthorizerQueue(deps);
  const newCaller = (): Caller => ({ key: {}, sinceMs: deps.clock.now(), waitMsMax: () => 5000 });
  const large = newCaller();
  for (let i = 0; i <= 10; i++) void queue.acquire('subscribe', large);
  await expect(queue.acquire('subscribe', newCaller())).rejects.toThrow(AuthorizerBusyError);
  for (let i = 0; i < 10; i++) void queue.acquire('subscribe', large);
  await expect(queue.acquire('subscribe', large)).rejects.toThrow('20 requests are queued');
  const message = queue.acquire('publish', newCaller());
  queue.release('answered');
  await expect(message).resolves.toBeUndefined();
});
