// A broker crashes, and all its clients connect to its peers at once, each with a session to adopt.

import { expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

const CROWD = 1_000;
/** The round trip to the disks. */
const CALL_MS = 5;

/** Serializes metadata writes, as a single leader does, with a fixed time per operation. */
function slowDown(brokers: readonly Life[], clock: Clock, operationMs: number): { transactions: number } {
  const done = { transactions: 0 };
  let last: Promise<unknown> = Promise.resolve();
  for (const { meta } of brokers) {
    const { transact } = meta;
    meta.transact = (...given) => {
      if (given[0].when.length === 0 && given[0].then.every((one) => 'get' in one)) return transact(...given);
      done.transactions++;
      const takesMs = CALL_MS + given[0].then.length * operationMs;
      const turn = last.then(() => new Promise<void>((resolve) => clock.setTimer(takesMs, resolve)));
      last = turn;
      return turn.then(() => transact(...given));
    };
  }
  return done;
}

it('Many clients of a crashed broker are accepted within a second, with few writes in total', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const { clock } = cluster;
  const connect = async (options: ReturnType<typeof durable>, { engine }: Life) => {
    const client = await new ScriptedClient(clock, options).connect(engine);
    return { client, atMs: clock.now() };
  };
  const fleet = Array.from({ length: CROWD }, (_, i) => durable(`dev${i}`, { expirySeconds: 3600 }));
  const before = await cluster.during(Promise.all(fleet.map((options) => connect(options, a))));
  for (const { client } of before) client.subscribe(`to/${client.options.clientId}`);
  (await cluster.connect(b, durable('recorder', { expirySeconds: 3600 }))).subscribe('others');
  const publisher = await cluster.connect(b, { clientId: 'p' });
  for (let i = 0; i < 300; i++) publisher.publish('others', 'x');
  await cluster.pass(125_000); // the peers no longer need the log after these sessions' cursors
  cluster.kill(a);
  await cluster.pass(1_500);
  const done = slowDown([b, c], clock, 0.1);
  const sinceMs = clock.now();
  const back = await cluster.during(Promise.all(fleet.map((options, i) => connect(options, i % 2 === 0 ? b : c))));
  expect(back.filter(({ client }) => client.sessionPresent)).toHaveLength(CROWD);
  expect(Math.max(...back.map(({ atMs }) => atMs)) - sinceMs).toBeLessThan(1_000);
  expect(done.transactions).toBeLessThan(50);
  await cluster.close();
});

/** A common client timeout. */
const PATIENCE_MS = 10_000;

/** Reconnects after each timeout until the client is accepted. */
async function comeUntilLetIn(options: ReturnType<typeof durable>, brokers: readonly Life[], clock: Clock) {
  for (let i = 0; ; i++) {
    const client = new ScriptedClient(clock, options);
    const isIn = await new Promise<boolean>((resolve) => {
      const patience = clock.setTimer(PATIENCE_MS, () => {
        client.breakOff();
        resolve(false);
      });
      const onAnswer = async (answer: 'let in' | 'refused') => {
        patience.cancel();
        // as connect-steps.ts does
        if (client.isDetached && answer === 'let in') await client.link.detach({ kind: 'lost', cause: 'gone' });
        resolve(answer === 'let in');
      };
      client.connect(at(brokers, i % brokers.length).engine).then(
        () => onAnswer('let in'),
        () => onAnswer('refused'),
      );
    });
    if (isIn) return client;
    await pause(clock, 1_000);
  }
}

it.each(['to the same broker', 'to another broker each time'])(
  'All clients that keep retrying are accepted, %s, although the metadata is slower than their timeout',
  async (to) => {
    const [cluster, a, b, c] = await threeBrokers();
    const { clock } = cluster;
    const fleet = Array.from({ length: CROWD }, (_, i) => durable(`dev${i}`, { expirySeconds: 3600 }));
    const before = fleet.map((options) => new ScriptedClient(clock, options).connect(a.engine));
    for (const client of await cluster.during(Promise.all(before))) client.subscribe(`to/${client.options.clientId}`);
    await cluster.pass(1_000);
    cluster.kill(a);
    await cluster.pass(1_500);
    slowDown([b, c], clock, 20); // 20 s of work for all
    const sinceMs = clock.now();
    const back = fleet.map((options, i) => {
      const [first, other] = i % 2 === 0 ? [b, c] : [c, b];
      return comeUntilLetIn(options, to === 'to the same broker' ? [first] : [first, other], clock);
    });
    const clients = await cluster.during(Promise.all(back), 100);
    expect(clients.filter(({ sessionPresent }) => sessionPresent)).toHaveLength(CROWD);
    expect(clock.now() - sinceMs).toBeLessThan(60_000);
    await cluster.close();
  },
);
