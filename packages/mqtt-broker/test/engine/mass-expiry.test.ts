// The sessions or the Will Delay Intervals of a whole fleet end at once.
// [alone: hundreds of clients]

import { afterEach, expect, it } from '@jest/globals';
import { durable, settle, useEngine, will } from '../support/engine-fixture.js';
import { type ClientOptions, ScriptedClient } from '../support/scripted-client.js';

let release = () => {};

afterEach(() => release()); // before the engine closes
const run = useEngine();

const BOUND = 256;
const NAMES = Array.from({ length: 400 }, (_, i) => `c${i}`);
const LAST = 'c399';

async function loseFleet(optionsOf: (name: string) => Partial<ClientOptions>): Promise<void> {
  const fleet = NAMES.map((name) => new ScriptedClient(run.clock, durable(name, optionsOf(name))));
  await Promise.all(fleet.map((client) => client.connect(run.engine)));
  for (const client of fleet) await client.drop();
  await run.clock.advanceAndSettle(2000);
}

/** Lets the time pass while the metadata service accepts no write. Returns what ends that. */
async function becomeDue(ms: number): Promise<() => Promise<void>> {
  const { transact } = run.metaClient;
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  run.metaClient.transact = (...given) => held.then(() => transact(...given));
  await run.clock.advanceAndSettle(ms);
  await settle();
  return async () => {
    release();
    for (let turn = 0; turn < 5; turn++) await run.clock.advanceAndSettle(10).then(settle);
  };
}

const delayedWill = (name: string) => ({
  will: { ...will('offline', { willDelayInterval: 10 }), topicName: `state/${name}`, retain: true },
});

async function watch(clientId = 'watcher') {
  const watcher = await run.connect(durable(clientId));
  watcher.subscribe('state/#');
  await settle();
  return watcher;
}

const payloadsOn = ({ received }: ScriptedClient, name: string) =>
  received.filter(({ topic }) => topic === `state/${name}`).map(({ payload }) => payload);

it('A bounded number of sessions expire at once, and a client whose expiry has not begun resumes its session', async () => {
  await loseFleet(() => ({ expirySeconds: 10 }));
  const resume = await becomeDue(8000);
  expect(run.engine.stats.sessionsExpired).toBe(BOUND);
  const returning = new ScriptedClient(run.clock, durable(LAST)).connect(run.engine);
  await settle();
  await resume();
  expect((await returning).sessionPresent).toBe(true);
  expect(run.engine.stats).toMatchObject({ sessionsExpired: NAMES.length - 1, sessions: 1 });
});

it('A bounded number of delayed wills are published at once, and a returning client does not cancel its overdue will', async () => {
  const watcher = await watch();
  await loseFleet(delayedWill);
  const resume = await becomeDue(8000);
  expect(watcher.received).toHaveLength(BOUND);
  const returning = new ScriptedClient(run.clock, durable(LAST)).connect(run.engine);
  void returning.then((client) => client.publish(`state/${LAST}`, 'online', { retain: true }));
  await settle();
  expect(payloadsOn(watcher, LAST)).toEqual(['offline']);
  await resume();
  expect(payloadsOn(watcher, LAST)).toEqual(['offline', 'online']);
  expect(watcher.received).toHaveLength(NAMES.length + 1);
});

it('All delayed wills are published although the metadata service accepts no write', async () => {
  const watcher = await watch();
  await loseFleet(delayedWill);
  await becomeDue(8000);
  for (let turn = 0; turn < 5; turn++) await run.clock.advanceAndSettle(100).then(settle);
  expect(watcher.received).toHaveLength(NAMES.length);
});

it('A delayed will that has waited for others does not replace a newer retained message', async () => {
  const watcher = await watch();
  await loseFleet(delayedWill);
  const resume = await becomeDue(8000);
  await run.clock.advanceAndSettle(100);
  (await run.connect({ clientId: 'operator' })).publish(`state/${LAST}`, 'replaced', { retain: true });
  await settle();
  await resume();
  expect(payloadsOn(watcher, LAST)).toEqual(['replaced', 'offline']);
  expect(payloadsOn(await watch('late'), LAST)).toEqual(['replaced']);
});

it('The delayed wills that wait at a crash are published after the restart', async () => {
  await (await watch()).disconnect();
  await loseFleet(delayedWill);
  await becomeDue(8000);
  await run.killAndRestart();
  const { received } = await run.connect(durable('watcher'));
  for (let turn = 0; turn < 5; turn++) await settle();
  expect(received.map(({ topic }) => topic).sort()).toEqual(NAMES.map((name) => `state/${name}`).sort());
});

it('A delayed will that waits at a crash does not replace a newer retained message either', async () => {
  await loseFleet(delayedWill);
  await becomeDue(8000);
  await run.clock.advanceAndSettle(100);
  (await run.connect({ clientId: 'operator' })).publish(`state/${LAST}`, 'replaced', { retain: true });
  await settle();
  await run.clock.advanceAndSettle(100);
  await run.killAndRestart();
  expect(payloadsOn(await watch(), LAST)).toEqual(['replaced']);
});
