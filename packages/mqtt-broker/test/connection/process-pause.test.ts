// After a process pause, the broker reads packets late that clients sent in time.

import { expect, it } from '@jest/globals';
import { durable, settle, useEngine, will } from '../support/engine-fixture.js';

const run = useEngine();
const HOUR_MS = 3_600_000;

it.each([
  ['its will', 600, 60, 90_000],
  ['its session', 60, 600, 90_000],
  ['both', 60, 60, 90_000],
  ['its session, of which nobody had to think yet', 10_000, 20_000, 3 * HOUR_MS],
])('A client reconnects in time if %s became due during a process pause', async (_, expirySeconds, delay, pausedMs) => {
  const watcher = await run.connect(durable('watcher', { expirySeconds: 1e6 }));
  watcher.subscribe('wills');
  const options = durable('c', { expirySeconds, will: will('gone', { willDelayInterval: delay }) });
  const first = await run.connect(options);
  first.subscribe('t');
  await settle();
  await first.drop();
  await run.publish('x');
  run.clock.standStill(pausedMs);
  const again = await run.connect(options);
  await run.clock.advanceAndSettle(10_000);
  await settle();
  expect([again.sessionPresent, again.payloads, watcher.payloads]).toEqual([true, ['x'], []]);
});

it('The session of a client that does not reconnect soon after a process pause ends, after its will', async () => {
  const watcher = await run.connect(durable('watcher'));
  watcher.subscribe('wills');
  const properties = { willDelayInterval: 30 };
  const client = await run.connect(durable('c', { expirySeconds: 60, will: will('gone', properties) }));
  await client.drop();
  run.clock.standStill(90_000);
  await run.clock.advanceAndSettle(1_900);
  await settle();
  expect([watcher.payloads, run.engine.stats.sessions]).toEqual([[], 2]);
  await run.clock.advanceAndSettle(200);
  await settle();
  expect([watcher.payloads, run.engine.stats.sessions]).toEqual([['gone'], 1]);
});
