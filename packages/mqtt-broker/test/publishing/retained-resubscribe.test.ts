// A client that subscribes again without asking for retained messages, while the first ones are still being sent.

import { describe, expect, it } from '@jest/globals';
import { threeBrokers } from '../support/cluster-fixture.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const VALUES = Array.from({ length: 10 }, (_, i) => `value ${i}`);
const SLOW = durable('gateway', { acks: 'manual', receiveMaximum: 2 });

function retainAll(publisher: ScriptedClient) {
  for (const [i, value] of VALUES.entries()) publisher.publish(`config/${i}`, value, { qos: 1, retain: true });
}

describe.each([1, 2] as const)('After a SUBSCRIBE with Retain Handling %i during their delivery', (retainHandling) => {
  const fixture = useEngine();

  async function interrupt() {
    retainAll(await fixture.connect({ clientId: 'publisher' }));
    await settle();
    const client = await fixture.connect(SLOW);
    for (const handling of [1, retainHandling, retainHandling] as const) {
      client.subscribe('config/#', { qos: 1, retainHandling: handling });
      await settle();
    }
    expect(client.payloads).toEqual(VALUES.slice(0, 2));
    await client.drop();
  }

  async function receivedAfterRestart() {
    await fixture.killAndRestart(ENGINE_OPTIONS);
    const client = await fixture.connect(durable('gateway'));
    client.subscribe('config/#', { qos: 1, retainHandling });
    await settle();
    await settle();
    return client.payloads;
  }

  it('retained messages that were all acknowledged do not return after a restart', async () => {
    await interrupt();
    const client = await fixture.connect(durable('gateway'));
    await settle();
    expect(client.payloads).toEqual(VALUES);
    expect(await receivedAfterRestart()).toEqual([]);
  });

  it('a client that is behind gets the rest after a restart, and nothing after the next', async () => {
    await interrupt();
    expect(await receivedAfterRestart()).toEqual(VALUES);
    expect(await receivedAfterRestart()).toEqual([]);
  });
});

it('A client that is behind gets the rest of its retained messages after a move, and nothing after the next', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  retainAll(await cluster.connect(a, { clientId: 'publisher' }));
  await cluster.pass(100);
  const visit = async (broker: typeof a, options = durable('gateway')) => {
    const client = await cluster.connect(broker, options);
    for (let times = 0; times < 2; times++) {
      client.subscribe('config/#', { qos: 1, retainHandling: 1 });
      await cluster.pass(100);
    }
    return client;
  };
  expect((await visit(a, SLOW)).payloads).toEqual(VALUES.slice(0, 2));

  const slow = await visit(b, SLOW);
  for (let acknowledged = 0; acknowledged < slow.received.length; acknowledged++) {
    slow.link.onPuback(slow.received[acknowledged]?.packetId ?? 0, 0);
    await cluster.pass(10);
  }
  expect(new Set(slow.payloads)).toEqual(new Set(VALUES));
  expect((await visit(c)).payloads).toEqual([]);
  await cluster.close();
});
