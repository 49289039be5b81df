// More clients connect or disconnect at once than the metadata service accepts writes from one client.
// [alone: thousands of clients; cluster-mass-failover.test.ts does that in a cluster]

import { describe, expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { SessionStore } from '../../src/sessions/state/session-store.js';
import { durable, settle, useEngine, will } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

const run = useEngine();

const CROWD = 2000;

/** Connects clients with a will, `together` in each iteration. */
async function arrive(together: number): Promise<ScriptedClient[]> {
  const clients = Array.from(
    { length: CROWD },
    (_, i) => new ScriptedClient(run.clock, durable(`c${i}`, { will: will('gone') })),
  );
  for (let i = 0; i < CROWD; i += together)
    await Promise.all(clients.slice(i, i + together).map((client) => client.connect(run.engine)));
  return clients;
}

async function connectedByRecord(): Promise<number> {
  let connected = 0;
  for await (const page of new SessionStore(run.meta, 'default', { clock: run.clock, logger: nullLogger }).load())
    for (const { record } of page) if (record.offlineSinceMs === undefined) connected++;
  return connected;
}

describe('A large number of clients', () => {
  it('is accepted when all connect at once, and recorded as offline when all are lost at once', async () => {
    const clients = await arrive(CROWD);
    expect(await connectedByRecord()).toBe(CROWD);
    await Promise.all(clients.map((client) => client.drop()));
    expect(await connectedByRecord()).toBe(0);
  });

  it('that times out during the metadata write causes no further writes, and is accepted when it reconnects', async () => {
    const { transact } = run.metaClient;
    let go = () => {};
    const held = new Promise<void>((resolve) => {
      go = resolve;
    });
    const written = new Set<string>();
    run.metaClient.transact = async (...given) => {
      for (const operation of given[0].then) if ('put' in operation) written.add(operation.put.key);
      await held;
      return await transact(...given);
    };
    const crowd = () => Array.from({ length: 300 }, (_, i) => durable(`c${i}`, { will: will('gone') }));
    const first = crowd().map((options) => new ScriptedClient(run.clock, options));
    const answers = Promise.allSettled(first.map((client) => client.connect(run.engine)));
    await settle();
    for (const client of first) client.breakOff();
    go();
    await answers;
    expect(written.size).toBeLessThan(150); // the writes in flight
    const second = await Promise.all(
      crowd().map((options) => new ScriptedClient(run.clock, options).connect(run.engine)),
    );
    expect(second.some(({ sessionPresent }) => sessionPresent)).toBe(false);
    expect(await connectedByRecord()).toBe(300);
  });

  it('that sends DISCONNECT at once leaves no will for the next start [MQTT-3.14.4-3]', async () => {
    const clients = await arrive(500);
    await Promise.all(clients.map((client) => client.disconnect()));
    const watcher = await run.connect(durable('watcher'));
    watcher.subscribe('wills');
    await settle();
    await run.killAndRestart();
    const back = await run.connect(durable('watcher'));
    await settle();
    expect(back.payloads).toEqual([]);
  });
});
