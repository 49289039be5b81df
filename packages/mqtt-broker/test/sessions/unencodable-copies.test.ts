// A copy that cannot be encoded is discarded, recorded and logged. No other delivery suffers from it.

import { afterEach, expect, it, jest } from '@jest/globals';
import { PacketWriter } from '../../src/protocol/packet-writer.js';
import { Dispatcher } from '../../src/publishing/publish/dispatcher.js';
import { DeletionStore } from '../../src/storage/losses/deletion-store.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const UNENCODABLE_SECONDS = 123_456;
const UNENCODABLE = { messageExpiryInterval: UNENCODABLE_SECONDS };
const persistent = (clientId: string) => ({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 3600 } });

afterEach(() => {
  jest.restoreAllMocks();
});

async function start() {
  const error = jest.fn();
  const test = await TestBroker.start({ logger: { error } });
  const losses = async () => {
    await test.advance(2000);
    const all = await new DeletionStore(test.meta).list('all');
    return all.flatMap(({ code, queues }) => queues.map(({ name, messages }) => `${code} ${name} ${messages}`)).sort();
  };
  return Object.assign(test, { error, losses });
}

/** Stands for any fault in the encoder. The only one that a client can cause needs a packet of 256 MiB. */
function breakEncoder(): void {
  const { u32 } = PacketWriter.prototype;
  jest.spyOn(PacketWriter.prototype, 'u32').mockImplementation(function (this: PacketWriter, value) {
    return u32.call(this, value === UNENCODABLE_SECONDS ? 2 ** 32 : value);
  });
}

const payloadsOf = (client: TestClient) =>
  client.take().flatMap((packet) => (packet.type === 'publish' ? `${packet.payload}` : []));

it('Only the subscribers whose copy cannot be encoded miss it, and they get their later messages', async () => {
  await using test = await start();
  const clients = {
    persistent: await test.connect(persistent('persistent')),
    clean: await test.connect({ clientId: 'clean' }),
    member: await test.connect(persistent('member')),
    old: await test.connect({ clientId: 'old', version: 4, cleanStart: false }),
    offline: await test.connect(persistent('offline')),
  };
  for (const [name, client] of Object.entries(clients))
    await client.subscribe(name === 'member' ? '$share/g/t' : 't', { qos: 1 });
  clients.offline.disconnect();
  await test.idle();
  breakEncoder();
  await Promise.all([
    test.broker.publish({ topicName: 't', payload: 'before', qos: 1 }),
    test.broker.publish({ topicName: 't', payload: 'odd', qos: 1, ...UNENCODABLE }),
    test.broker.publish({ topicName: 't', payload: 'after', qos: 1 }),
  ]);
  clients.offline = await test.connect(persistent('offline'));
  await test.idle();

  const others = ['before', 'after'];
  expect(Object.values(clients).map(payloadsOf)).toEqual([others, others, others, ['before', 'odd', 'after'], others]);
  const queues = ['$share/g/t', 'clean', 'offline', 'persistent'];
  expect(await test.losses()).toEqual(queues.map((queue) => `tooLarge ${queue} 1`));
  expect(test.error).toHaveBeenCalledWith(
    expect.stringContaining('cannot be encoded'),
    expect.objectContaining({
      clientId: 'persistent',
      topic: 't',
      err: expect.objectContaining({ name: 'RangeError' }),
    }),
  );
});

it('A large fan-out at QoS 0 reaches the subscribers whose copy can be encoded', async () => {
  await using test = await start();
  const clients = [];
  for (let n = 0; n < 100; n++) clients.push(await test.connect({ version: n % 2 === 0 ? 5 : 4 }));
  for (const client of clients) await client.subscribe('t');
  breakEncoder();
  await test.broker.publish({ topicName: 't', payload: 'odd', ...UNENCODABLE, qos: 0 });
  await test.broker.publish({ topicName: 't', payload: 'after', qos: 0 });
  await test.idle();
  expect(clients.map(payloadsOf)).toEqual(clients.map(({ version }) => (version === 5 ? ['after'] : ['odd', 'after'])));
  expect(test.broker.stats.messagesDropped).toMatchObject({ tooLarge: 50 });
  expect(test.error).toHaveBeenCalledTimes(20); // the rate limit
});

it('A retained message or a resend that cannot be encoded is skipped', async () => {
  await using test = await start();
  const first = await test.connect(persistent('resumed'));
  await first.subscribe('t/#', { qos: 1 });
  await test.broker.publish({ topicName: 't/1', payload: 'odd', qos: 1, retain: true, ...UNENCODABLE });
  await test.broker.publish({ topicName: 't/2', payload: 'after', qos: 1, retain: true });
  await test.idle();
  expect(payloadsOf(first)).toEqual(['odd', 'after']);
  breakEncoder();
  const resumed = await test.connect(persistent('resumed'));
  const late = await test.connect({ clientId: 'late' });
  await late.subscribe('t/#', { qos: 1 });
  await test.idle();
  expect([resumed, late].map(payloadsOf)).toEqual([['after'], ['after']]);
  expect(await test.losses()).toEqual(['tooLarge late 1', 'tooLarge resumed 1']);
});

it('A Sparkplug birth whose certificate would have too long a topic is delivered, and the omission is recorded', async () => {
  await using test = await start();
  const host = await test.connect();
  await host.subscribe(['spBv1.0/#', '$sparkplug/#']);
  const node = await test.connect();
  node.publish({ topicName: 'spBv1.0/g/NBIRTH/'.padEnd(65_535, 'n'), payload: 'birth', qos: 1 });
  await node.receive('puback');
  await test.idle();
  expect(payloadsOf(host)).toEqual(['birth']);
  expect(await test.losses()).toEqual(['tooLarge $sparkplug/certificates 1']);
  expect(test.error).toHaveBeenCalledTimes(1);
});

it('A failed dispatch of a Sparkplug certificate is logged', async () => {
  await using test = await start();
  await (await test.connect()).subscribe('$sparkplug/#');
  jest.spyOn(Dispatcher.prototype, 'dispatch').mockImplementation(() => {
    throw new Error('a bug');
  });
  (await test.connect()).publish({ topicName: 'spBv1.0/g/NBIRTH/n', payload: 'birth' });
  await test.idle();
  expect(test.error.mock.calls).toEqual([['a Sparkplug certificate could not be published', expect.anything()]]);
});
