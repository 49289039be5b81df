// Exactly-once delivery at QoS 2 when a broker sees its own messages later than its peers do, or theirs later than its
// own.

import { expect, it } from '@jest/globals';
import { threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

const OFTEN_MS = 1000;
const ways = {
  'everybody has read it, and it is trimmed': { trimIntervalMs: OFTEN_MS },
  'a snapshot of the session log is due': { sessionLogEntriesMax: 100, cursorCommitIntervalMs: OFTEN_MS },
};
/** Enough messages to trigger a snapshot. */
const BEHIND = Array.from({ length: 450 }, (_, n) => `${n}`);

it.each(
  Object.entries(ways).flatMap(([meanwhile, options]) =>
    ['late', 'never'].map((answered) => ({ answered, meanwhile, options })),
  ),
)(
  'A QoS 2 packet whose append is answered $answered is recognized after its broker crashed: $meanwhile',
  async ({ answered, options }) => {
    const [cluster, a, b, c] = await threeBrokers(options);
    const kept = await cluster.connect(b, durable('kept'));
    kept.subscribe('t', { qos: 2 });
    const publisher = await cluster.connect(c, durable('p', { acks: 'manual' }));
    const others = await cluster.connect(b, durable('o'));
    await cluster.pass(50);

    let answer = () => {};
    c.storage.answersWaitFor = new Promise((resolve) => {
      answer = resolve;
    });
    const packetId = publisher.publish('t', 'once', { qos: 2 });
    await cluster.pass(50);
    for (const payload of BEHIND) others.publish('t', payload);
    await cluster.pass(200);
    await cluster.connect(c, durable('o')); // its cursors are after the message, so its new broker reads up to them
    await cluster.pass(2 * OFTEN_MS);
    expect(publisher.log).toEqual([]);
    if (answered === 'late') {
      answer();
      await cluster.pass(2 * OFTEN_MS);
      expect(publisher.log).toEqual([`pubrec ${packetId} 0x00`]);
    }
    cluster.kill(c);

    const again = await cluster.connect(a, durable('p'));
    again.publish('t', 'once', { qos: 2, packetId, dup: true });
    await cluster.pass(200);
    expect(again.log).toEqual([`pubrec ${packetId} 0x00`, `pubcomp ${packetId} 0x00`]);
    again.publish('t', 'next', { qos: 2, packetId });
    await cluster.pass(200);
    expect(kept.payloads).toEqual(['once', ...BEHIND, 'next']);
    await cluster.close();
  },
);

it('A released QoS 2 packet is forgotten, even if its broker lagged in reading the messages of its peers', async () => {
  const [cluster, a, b, c] = await threeBrokers({ sessionLogEntriesMax: 100, cursorCommitIntervalMs: OFTEN_MS });
  const kept = await cluster.connect(b, durable('kept'));
  kept.subscribe('t', { qos: 2 });
  const publisher = await cluster.connect(c, durable('p'));
  const other = await cluster.connect(b, { clientId: 'o' });
  await cluster.pass(50);
  c.storage.readsWaitFor = new Promise(() => {});
  other.publish('t', 'before');
  await cluster.pass(50);
  const packetId = publisher.publish('t', 'first', { qos: 2 });
  for (const payload of BEHIND) publisher.publish('t', payload, { qos: 2 });
  await cluster.pass(2 * OFTEN_MS); // and a snapshot of the session log is taken
  expect(publisher.log).toContain(`pubcomp ${packetId} 0x00`);
  cluster.kill(c);

  const again = await cluster.connect(a, durable('p'));
  again.publish('t', 'next', { qos: 2, packetId }); // not a duplicate
  await cluster.pass(200);
  expect(kept.payloads).toEqual(['before', 'first', ...BEHIND, 'next']);
  await cluster.close();
});

it('A new QoS 2 packet is published after two brokers crashed that knew an earlier packet with its id', async () => {
  const [cluster, a, b, c] = await threeBrokers();
  const kept = await cluster.connect(c, durable('kept'));
  kept.subscribe('t', { qos: 2 });
  await cluster.during((await cluster.connect(a, durable('p'))).drop());
  const publisher = await cluster.connect(a, durable('p')); // so soon that no record is written
  const packetId = publisher.publish('t', 'first', { qos: 2 });
  await cluster.pass(50);
  expect(publisher.log).toContain(`pubcomp ${packetId} 0x00`);
  cluster.kill(a);
  await cluster.connect(b, durable('p'));
  cluster.kill(b);
  const again = await cluster.connect(c, durable('p'));
  again.publish('t', 'next', { qos: 2, packetId });
  await cluster.pass(200);
  expect([again.sessionPresent, kept.payloads]).toEqual([true, ['first', 'next']]);
  await cluster.close();
});

it.each([0, 1])(
  'A QoS 2 message is delivered once, even if the last broker of its session lost an earlier race to adopt it: %i',
  async (first) => {
    const [cluster, a, b, c] = await threeBrokers();
    const before = await cluster.connect(c, durable('dev', { acks: 'manual' }));
    before.subscribe('t', { qos: 2 });
    const publisher = await cluster.connect(a, { clientId: 'p' });
    publisher.publish('t', 'once', { qos: 2 });
    await cluster.pass(50);
    expect(before.payloads).toEqual(['once']);

    const write = [a, b].map(({ meta }) => {
      const { transact } = meta;
      let begin = () => {};
      const begun = new Promise<void>((resolve) => {
        begin = resolve;
      });
      meta.transact = async (transaction) => {
        if (JSON.stringify(transaction).includes('sessions/dev')) await begun;
        return await transact(transaction);
      };
      return begin;
    });
    cluster.kill(c);
    for (let second = 0; second < 20; second++) await cluster.pass(1_000); // both have prepared to adopt it
    const [taker, late] = first === 0 ? [a, b] : [b, a];
    write[first]?.();
    await cluster.pass(50);
    write[1 - first]?.();
    const client = await cluster.connect(taker, durable('dev'));
    await cluster.pass(50);
    expect(client.received).toMatchObject([{ payload: 'once', dup: true }]);
    await cluster.connect(late, durable('dev'));
    cluster.kill(late);
    const again = await cluster.connect(taker, durable('dev'));
    await cluster.pass(50);
    expect([again.sessionPresent, again.payloads]).toEqual([true, []]);
    await cluster.close();
  },
);
