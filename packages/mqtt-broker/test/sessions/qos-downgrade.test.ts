// A client requests QoS 0 while messages are queued for it at QoS 1: "Application Messages MUST NOT be lost due to
// replacing the Subscription". [MQTT-3.8.4-4]

import { describe, expect, it } from '@jest/globals';
import { durable, settle, useEngine } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

describe('A subscription that is downgraded to QoS 0 while messages are queued', () => {
  const fixture = useEngine();
  const publish = (...payloads: string[]) => fixture.publish(...payloads);

  /** Connects a client that accepts one message at a time and has received `a`. */
  async function slowClient(): Promise<ScriptedClient> {
    const client = await fixture.connect(durable('one', { receiveMaximum: 1, acks: 'manual' }));
    client.subscribe('t');
    await publish('a', 'b', 'c');
    return client;
  }

  async function subscribe(client: ScriptedClient, qos: 0 | 1): Promise<void> {
    client.subscribe('t', { qos });
    await settle();
  }

  async function acknowledgeAll(client: ScriptedClient): Promise<void> {
    for (let i = 0; i < client.received.length; i++) {
      const { qos, packetId } = client.received[i] ?? { qos: 0, packetId: 0 };
      if (qos > 0) client.link.onPuback(packetId, 0);
      await settle();
    }
  }

  const got = ({ received }: ScriptedClient) => received.map(({ payload, qos }) => `${payload}${qos}`);

  it('delivers them at QoS 1, and later messages once at QoS 0', async () => {
    const client = await slowClient();
    await subscribe(client, 0);
    await publish('d');
    await acknowledgeAll(client);
    expect(got(client)).toEqual(['a1', 'd0', 'b1', 'c1']);
  });

  it('delivers them even if it is upgraded again, any number of times', async () => {
    const client = await slowClient();
    for (const [low, high] of ['de', 'fg', 'hi']) {
      await subscribe(client, 0);
      await publish(String(low));
      await subscribe(client, 1);
      await publish(String(high));
    }
    await acknowledgeAll(client);
    expect(got(client)).toEqual(['a1', 'd0', 'f0', 'h0', 'b1', 'c1', 'e1', 'g1', 'i1']);
  });

  it('loses no message over many changes', async () => {
    const client = await slowClient();
    const stored: string[] = [];
    for (let i = 0; i < 20; i++) {
      await subscribe(client, 0);
      await subscribe(client, 1);
      await publish(`m${i}-`);
      stored.push(`m${i}-1`);
    }
    await subscribe(client, 0);
    await acknowledgeAll(client);
    expect(got(client)).toEqual(['a1', 'b1', 'c1', ...stored]);
  });

  it.each(['leaves', 'is there when the broker is killed'])('delivers them to a client that %s', async (how) => {
    const client = await slowClient();
    await subscribe(client, 0);
    if (how === 'leaves') await client.disconnect();
    else {
      client.breakOff();
      await fixture.killAndRestart();
    }
    await publish('away');
    const back = await fixture.connect(durable('one', { acks: 'manual' }));
    await publish('d');
    await acknowledgeAll(back);
    expect(got(back).sort()).toEqual(['a1', 'b1', 'c1', 'd0']);
  });

  it('delivers them to a client that waits for the log scan of a restarted broker', async () => {
    const one = await fixture.connect(durable('one'));
    one.subscribe('t');
    await one.disconnect();
    const payloads = Array.from({ length: 3000 }, (_, i) => String(i));
    await publish(...payloads);
    await fixture.killAndRestart();
    const back = await new ScriptedClient(fixture.clock, durable('one')).connect(fixture.engine);
    expect(back.received).toEqual([]); // more than a session scans by itself
    await subscribe(back, 0);
    for (let i = 0; i < 20; i++) await fixture.clock.advanceAndSettle(10);
    expect(back.payloads).toEqual(payloads);
  });

  it('keeps no state of the earlier QoS if nothing is queued', async () => {
    const client = await fixture.connect(durable('one'));
    client.subscribe('t');
    await publish('a');
    await subscribe(client, 0);
    const { kvs } = await fixture.meta.range({ prefix: 'mqtt/default/subs/one/' });
    expect(kvs.map(({ value }) => value.toString())).toEqual([expect.not.stringContaining('earlier')]);
  });

  it.each([
    [1, 0],
    [0, 1],
  ] as const)('delivers a message that is being stored when it changes from %i to %i', async (before, then) => {
    const other = await fixture.connect(durable('other'));
    other.subscribe('t');
    const client = await fixture.connect(durable('one'));
    await subscribe(client, before);
    let store = () => {};
    fixture.storage.appendsWaitFor = new Promise((resolve) => {
      store = resolve;
    });
    const publisher = await fixture.connect({ clientId: 'p' });
    publisher.publish('t', 'a');
    await subscribe(client, then);
    expect(client.received).toEqual([]);
    store();
    await settle();
    expect(got(client)).toEqual([`a${then}`]);
  });
});
