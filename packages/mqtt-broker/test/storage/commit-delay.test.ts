import { expect, it } from '@jest/globals';
import { durable, settle, useEngine } from '../support/engine-fixture.js';

const run = useEngine();

it('holds the messages of a fleet until the delay ends or a frequent publisher sends', async () => {
  await run.killAndRestart({ commitDelayMs: 4 });
  const backend = await run.connect(durable('backend'));
  backend.subscribe('t');
  await settle();
  const publishOnce = async (name: string) => {
    const device = await run.connect(durable(name));
    device.publish('t', name);
    await settle();
    return device;
  };
  for (let i = 0; i < 18; i++) await publishOnce(`device-${i}`);
  expect(backend.payloads).toHaveLength(11);
  await run.clock.advanceAndSettle(3);
  const frequent = await publishOnce('frequent');
  await run.clock.advanceAndSettle(1);
  await settle();
  expect(backend.payloads).toHaveLength(19);
  await publishOnce('held');
  expect(backend.payloads).toHaveLength(19);
  frequent.publish('t', 'urgent');
  await settle();
  expect(backend.payloads.slice(19)).toEqual(['held', 'urgent']);
});

it('does not hold a frequent publisher after a message that needs no storage', async () => {
  await run.killAndRestart({ commitDelayMs: 4 });
  const backend = await run.connect(durable('backend'));
  backend.subscribe('t');
  await settle();
  for (let i = 0; i < 18; i++) (await run.connect(durable(`device-${i}`))).publish('t', 'fleet');
  const frequent = await run.connect(durable('frequent'));
  frequent.publish('t', 'first');
  frequent.publish('unsubscribed', 'second');
  await settle();
  expect(backend.payloads.at(-1)).toBe('first');
  frequent.publish('t', 'third');
  await settle();
  expect(backend.payloads.at(-1)).toBe('third');
});
