// A fleet with wills disconnects. Its session writes are slow at first, and then hang.

import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { BanStore } from '../../src/access/index.js';
import { HUNG_MS, SLOW_MS } from '../../src/limits/recent-work.js';
import { WRITES_MAX } from '../../src/limits/time-sliced-queue.js';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { TestBroker } from '../../src/testing/index.js';
import { starter } from '../../src/testing/test-broker.js';

/** The first writes start at once, as many again when those are no longer recent, and the rest wait. */
const SIZE = 2 * WRITES_MAX + 100;
const ADDRESS = '192.0.2.7';
/** After this time, a write no longer counts as recent. */
const RECENT_MS = 2000;

afterEach(() => void jest.restoreAllMocks());

async function startFleet(store: string) {
  const clock = new ManualClock();
  const separate = store === 'a separate store' && { sessions: createMemoryMeta({ clock }) };
  const { start } = starter;
  jest.spyOn(starter, 'start').mockImplementation((options, deps) => start(options, { ...deps, ...separate }));
  const broker = await TestBroker.start({ clock });
  const login = { cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
  await Promise.all(
    Array.from({ length: SIZE }, (_, device) => {
      const will = { topicName: `status/${device}`, payload: Buffer.from('offline'), qos: 0, retain: false } as const;
      const client = broker.open({ peer: { address: ADDRESS, port: 1, scope: 'loopback' } });
      return client.connect({ ...login, clientId: `device-${device}`, will: { ...will, properties: {} } });
    }),
  );
  const wills = new Set<string>();
  broker.broker.subscribe('status/#', ({ topicName }) => void wills.add(topicName));

  const held: (() => void)[] = [];
  const { write } = SessionStore.prototype;
  const spy = jest.spyOn(SessionStore.prototype, 'write');
  spy.mockImplementation(async function (this: SessionStore, ...args) {
    await new Promise<void>((resolve) => held.push(resolve));
    return await write.apply(this, args);
  });
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 250) await broker.advance(250);
  };
  await new BanStore(broker.meta, clock).add({ kind: 'address', value: ADDRESS, untilMs: undefined, reason: 'spam' });
  await broker.idle();
  await pass(SLOW_MS);
  held.shift()?.(); // a slow write completes, so the others count although they are not recent
  await pass(RECENT_MS + 250);
  expect(held).toHaveLength(2 * WRITES_MAX - 1);
  const release = async () => {
    spy.mockRestore();
    for (const resume of held) resume();
    await broker.close();
  };
  return { broker, wills, held, pass, [Symbol.asyncDispose]: release };
}

describe.each(['the metadata', 'a separate store'])('With sessions in %s, hung writes', (store) => {
  it('admit clean sessions, and delay the cleanup after a ban only briefly [alone: counts writes]', async () => {
    await using fleet = await startFleet(store);
    const client = await fleet.broker.connect({ clientId: 'clean' });
    expect(client.connack.reasonCode).toBe(0);
    await fleet.pass(HUNG_MS - RECENT_MS);
    expect(fleet.wills.size).toBe(SIZE);
  });

  it('do not delay close() [alone: counts writes]', async () => {
    await using fleet = await startFleet(store);
    void fleet.broker.broker.close();
    await fleet.pass(500);
    expect([fleet.broker.broker.connectionCount, fleet.wills.size > 2 * WRITES_MAX]).toEqual([0, true]);
  });
});
