// A session downgrades its subscription to QoS 0 while a message is in flight from another broker, directly or through
// the log. "Application Messages MUST NOT be lost due to replacing the Subscription". [MQTT-3.8.4-4]

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { type Cluster, hold, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;
let device: ScriptedClient;
let publisher: ScriptedClient;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
  device = await cluster.connect(b, durable('dev'));
  publisher = await cluster.connect(a, { clientId: 'p' });
  await subscribe(1);
});

afterEach(() => cluster.close());

async function subscribe(...levels: readonly (0 | 1)[]): Promise<void> {
  for (const qos of levels) {
    device.subscribe('t', { qos });
    await cluster.pass(50);
  }
}

describe('A message is delivered once', () => {
  it('if it is published at that moment', async () => {
    device.subscribe('t', { qos: 0 });
    publisher.publish('t', 'one');
    await cluster.pass(50);
    expect(device.payloads).toEqual(['one']);
  });

  const moments = {
    'by way of the log alone': () => hold(a, 'answersWaitFor'),
    'from its broker alone': () => hold(b, 'endsWaitFor'),
    'from its broker, and is being read': () => hold(b, 'readsWaitFor'),
  };

  it.each(Object.entries(moments))('if it has arrived %s', async (_, begin) => {
    const live = await cluster.connect(b, { clientId: 'live' }); // so it is sent to the broker of the device, too
    live.subscribe('t');
    await cluster.pass(50);
    const end = begin();
    publisher.publish('t', 'one');
    await cluster.pass(50);
    await subscribe(0);
    end();
    await cluster.pass(50);
    publisher.publish('t', 'two');
    await cluster.pass(50);
    expect(device.payloads).toEqual(['one', 'two']);
  });

  it('if it is still unread when the QoS is raised again', async () => {
    await subscribe(0);
    const end = hold(b, 'readsWaitFor');
    publisher.publish('t', 'one');
    await cluster.pass(50);
    await subscribe(1);
    end();
    await cluster.pass(50);
    expect(device.payloads).toEqual(['one']);
  });
});

it.each(['there', 'elsewhere', 'there, and a second connection was as short'])(
  'A message that is read after the client has left is queued for it: the client reconnects %s',
  async (where) => {
    const end = hold(b, 'readsWaitFor');
    publisher.publish('t', 'one');
    await cluster.pass(50);
    await subscribe(0);
    await cluster.during(device.disconnect());
    if (where.endsWith('short')) await cluster.during((await cluster.connect(b, durable('dev'))).disconnect());
    end();
    for (let i = 0; i < 5; i++) await cluster.pass(1_000); // its cursor is committed, and the log trimmed
    const back = await cluster.connect(where === 'elsewhere' ? c : b, durable('dev'));
    await cluster.pass(50);
    expect(back.received).toMatchObject([{ payload: 'one', qos: 1 }]);
  },
);

describe('A subscription that was downgraded to QoS 0', () => {
  const wanted = () => a.cluster.subscribedPeers('t', false);

  beforeEach(() => subscribe(0));

  it('has its messages stored until its client has left', async () => {
    expect(wanted()).toMatchObject({ isStored: true, live: [] });
    await cluster.during(device.disconnect());
    await cluster.pass(50);
    expect(wanted()).toMatchObject({ isStored: false, live: [{ node: 2 }] });
    publisher.publish('t', 'away');
    await cluster.pass(50);
    const back = await cluster.connect(b, durable('dev'));
    publisher.publish('t', 'one');
    await cluster.pass(50);
    expect(back.payloads).toEqual(['one']);
  });

  it('misses nothing if its client reconnects before the peers learn that it left', async () => {
    cluster.part(b, a);
    await cluster.during(device.disconnect(), 1);
    const back = await cluster.connect(b, durable('dev'));
    publisher.publish('t', 'one');
    await cluster.pass(50);
    expect(back.payloads).toEqual(['one']);
    cluster.join(b, a);
    for (let i = 0; i < 5; i++) await cluster.pass(1_000);
    publisher.publish('t', 'two');
    await cluster.pass(50);
    expect(back.payloads).toEqual(['one', 'two']);
    expect(wanted()).toMatchObject({ isStored: true, live: [] });
  });

  it.each(['goes on', 'is taken over'])('gets QoS 0 when its session %s elsewhere', async (how) => {
    if (how === 'is taken over') {
      device.breakOff();
      cluster.kill(b);
      for (let i = 0; i < 15; i++) await cluster.pass(1_000);
    }
    const moved = await cluster.connect(c, durable('dev'));
    publisher.publish('t', 'one');
    await cluster.pass(50);
    expect([moved.sessionPresent, moved.received]).toMatchObject([true, [{ payload: 'one', qos: 0 }]]);
  });

  it('is not counted twice when the same filter is shared', async () => {
    for (let i = 0; i < 2; i++) {
      device.subscribe('$share/group/t');
      await cluster.pass(50);
    }
    for (const filter of ['$share/group/t', 't']) device.unsubscribe(filter);
    await cluster.pass(50);
    expect(wanted()).toBeUndefined();
  });

  it('ends like any other subscription', async () => {
    device.unsubscribe('t');
    await cluster.pass(50);
    publisher.publish('t', 'one');
    await cluster.pass(50);
    expect([wanted(), device.payloads]).toEqual([undefined, []]);
  });
});
