// [alone: counts the writes of a broker without peers]

import { expect, it } from '@jest/globals';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';

const run = useEngine();
const SESSIONS = 300;

it('A restart of a cluster of one writes only its uptime, and every session continues', async () => {
  const clients = await Promise.all(Array.from({ length: SESSIONS }, (_, n) => run.connect(durable(`device-${n}`))));
  for (const [n, client] of clients.entries())
    client.subscribe(['t', `$share/g${n}/t`, `$exclusive/own/${n}`][n % 3] ?? '');
  await settle();
  await run.publish('before');
  await run.engine.close();
  const { revision } = run.meta;

  await run.start(ENGINE_OPTIONS);
  await run.clock.advanceAndSettle(120_000); // includes trimming the log
  expect(run.engine.stats).toMatchObject({ sessions: SESSIONS, subscriptions: SESSIONS });
  await run.engine.close();
  await run.start(ENGINE_OPTIONS);
  expect(run.meta.revision).toBe(revision + 2); // after a minute, and at shutdown

  await run.publish('after');
  for (const clientId of ['device-0', 'device-1'])
    expect((await run.connect(durable(clientId))).payloads).toEqual(['after']);
});

it('A cluster of one keeps serving after a pause longer than any lease', async () => {
  const client = await run.connect(durable('device'));
  client.subscribe('t');
  await settle();
  run.clock.suspend(600_000);
  await run.clock.advanceAndSettle(1_000);
  await run.publish('later');
  expect(client.payloads).toEqual(['later']);
});
