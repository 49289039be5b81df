// A whole fleet loses its access at once. Its connections close without delay, and the cleanup is bounded.

import { afterEach, expect, it, jest } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { until } from '@robustmq/stdx/internal/waits';
import { BanStore } from '../../src/access/index.js';
import { type Authenticator, ReasonCode } from '../../src/index.js';
import { TimeSlicedQueue, WRITES_MAX } from '../../src/limits/time-sliced-queue.js';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const SIZE = WRITES_MAX + 20;
const LOGIN_MS = 5000;
const login = {
  username: 'fleet',
  password: 'x',
  cleanStart: false,
  properties: { sessionExpiryInterval: 3600 },
} as const;
const nameOf = (device: number) => `device-${device}`;
const statusOf = (device: number) => `status/${device}`;
const nextPayload = async (client: TestClient) => `${(await client.receive('publish')).payload}`;

afterEach(() => void jest.restoreAllMocks());

/** Counts the session writes, none of which completes until the result is disposed or released. */
function holdWrites() {
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const writes = { begun: 0, ended: 0, release, [Symbol.dispose]: release };
  const { write } = SessionStore.prototype;
  jest.spyOn(SessionStore.prototype, 'write').mockImplementation(async function (this: SessionStore, ...args) {
    writes.begun++;
    await released;
    return await write.apply(this, args).finally(() => writes.ended++);
  });
  return writes;
}

const ban = (broker: TestBroker) =>
  new BanStore(broker.meta, broker.clock).add({
    kind: 'address',
    value: '192.0.2.7',
    untilMs: undefined,
    reason: 'spam',
  });
const redirect = ({ broker }: TestBroker) =>
  broker.redirectClients(({ username }) => (username === 'fleet' ? { kind: 'now', serverReference: 'b' } : undefined));
const expire = (broker: TestBroker) => broker.clock.advance(LOGIN_MS);

it.each([
  ['A ban', ban, ReasonCode.administrativeAction],
  ['The expiry of its logins', expire, ReasonCode.maximumConnectTime],
  ['A redirect', redirect, ReasonCode.useAnotherServer],
])(
  '%s disconnects a whole fleet at once, and the cleanup is bounded [alone: counts writes]',
  async (_, cut, reasonCode) => {
    const authenticate: Authenticator['authenticate'] = ({ username }) =>
      username === 'fleet'
        ? { kind: 'accepted', username, expiresAtMs: broker.clock.wallTime() + LOGIN_MS }
        : { kind: 'accepted', username: 'other' };
    await using broker = await TestBroker.start({ hooks: { authenticators: [{ authenticate }] } });
    const fleet = await Promise.all(
      Array.from({ length: SIZE }, async (_, device) => {
        const client = broker.open({ peer: { address: '192.0.2.7', port: 1, scope: 'loopback' } });
        const will = {
          topicName: statusOf(device),
          payload: Buffer.from('offline'),
          qos: 0,
          retain: true,
          properties: {},
        } as const;
        await client.connect({ ...login, clientId: nameOf(device), will });
        return client;
      }),
    );
    // The cleanup of the last devices has to wait.
    const [working, replaced, returning] = [SIZE - 1, SIZE - 2, SIZE - 3];
    const [watcher, worker] = [await broker.connect(), await broker.connect()];
    await watcher.subscribe('status/#');
    await at(fleet, working).subscribe('$share/workers/jobs', { qos: 1 });
    await broker.broker.publish({ topicName: 'jobs', payload: 'in flight', qos: 1 });
    await at(fleet, working).receive('publish');
    await worker.subscribe('$share/workers/jobs', { qos: 1 });
    const wills = () =>
      watcher.pending.flatMap((one) =>
        one.type === 'publish' && `${one.payload}` === 'offline' ? [one.topicName] : [],
      );

    using writes = holdWrites();
    await cut(broker);
    await broker.idle();
    const disconnect = { type: 'disconnect', reasonCode };
    expect(fleet.map((device) => device.take())).toMatchObject(fleet.map(() => [disconnect]));
    expect(writes.begun).toBe(WRITES_MAX);
    for (const payload of ['first', 'second']) {
      await broker.broker.publish({ topicName: 'jobs', payload, qos: 1 });
      expect(await nextPayload(worker)).toBe(payload);
    }

    await broker.advance(10);
    await broker.broker.publish({ topicName: statusOf(replaced), payload: 'newer', retain: true, qos: 0 });
    const returned = broker.connect({ ...login, clientId: nameOf(returning) });
    await until(() => wills().includes(statusOf(returning))); // before its CONNACK
    writes.release();
    expect((await returned).connack.sessionPresent).toBe(true);
    await until(() => wills().length >= SIZE && writes.ended === writes.begun);
    await broker.idle();
    expect(wills().sort()).toEqual(fleet.map((_, device) => statusOf(device)).sort());
    expect((await returned).isOpen).toBe(true);
    expect(broker.running.admin.events({ kind: 'taken over', limit: 1 })).toEqual([]);
    expect(await nextPayload(worker)).toBe('in flight');
    await worker.subscribe(statusOf(replaced));
    expect(await nextPayload(worker)).toBe('newer');
  },
);

it('The wills of expired logins are authorized before the program forgets their clients', async () => {
  const known = new Set<string>();
  const authenticate: Authenticator['authenticate'] = ({ clientId }) => {
    known.add(clientId);
    return { kind: 'accepted', username: 'fleet', expiresAtMs: broker.clock.wallTime() + LOGIN_MS };
  };
  const decide = ({ clientId }: { readonly clientId: string }) => (known.has(clientId) ? 'allow' : 'deny');
  await using broker: TestBroker = await TestBroker.start({
    hooks: {
      authenticators: [{ authenticate }],
      authorizer: { mayPublish: decide, maySubscribe: decide },
      onDisconnected: ({ clientId }) => void known.delete(clientId),
    },
  });
  const wills: string[] = [];
  broker.broker.subscribe('status/#', ({ topicName }) => void wills.push(topicName));
  for (const device of [0, 1, 2]) {
    const will = { topicName: statusOf(device), payload: Buffer.from('offline'), qos: 0, retain: false } as const;
    await broker.connect({ clientId: nameOf(device), username: 'fleet', will: { ...will, properties: {} } });
  }
  const busy = jest.spyOn(TimeSlicedQueue.prototype, 'isCongested', 'get').mockReturnValue(true);
  expire(broker);
  busy.mockRestore();
  await broker.advance(1000);
  expect(wills.sort()).toEqual([0, 1, 2].map(statusOf));
});
