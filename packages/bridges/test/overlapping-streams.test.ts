import { describe, expect, it } from '@jest/globals';
import { ChangingEdge } from './changing-edge.js';

const STREAMS = ['acme t/acme/#', 'globex t/globex/#'];
const TOPICS = ['t/acme/1', 't/globex/1', 't/other/1'];

/** Publishes one message on each topic, and returns those that the bridge must queue. */
async function publishAll(edge: ChangingEdge, label: string, qos: 0 | 1): Promise<string[]> {
  for (const topic of TOPICS) await edge.publish(topic, label, qos);
  return TOPICS.map((topic) => `${topic} ${label}`);
}

async function settle({ two }: ChangingEdge): Promise<void> {
  for (let round = 0; round < 10; round++) await two.advance(1000);
}

const inStreams = (messages: readonly string[]) => messages.filter((one) => !one.includes('other'));
const byTopic = (messages: readonly string[]) =>
  TOPICS.map((topic) => messages.filter((one) => one.startsWith(`${topic} `)));

describe.each(['broker', 'sink', 'database'] as const)('a bridge to a %s', (target) => {
  describe.each([[['t/+/1']], [['t/+/1', 't/acme/#']], [['t/acme/#', 't/+/1']], [['t/+/1', '+/acme/+']]])(
    'with the filters %j',
    (out) => {
      it('queues QoS 0 of each stream, and sends every message once', async () => {
        await using edge = await ChangingEdge.start(target, { out, streams: STREAMS });
        const owed = [...inStreams(await publishAll(edge, 'a', 0)), ...(await publishAll(edge, 'b', 1))];
        await edge.drain();
        owed.push(...(await publishAll(edge, 'c', 0)), ...(await publishAll(edge, 'd', 1)));
        expect(byTopic(await edge.drain())).toEqual(byTopic(owed));
      });

      it.each(['online', 'offline'])('follows streams that come and go while it is %s', async (state) => {
        await using edge = await ChangingEdge.start(target, { out });
        if (state === 'online') await edge.drain();
        const owed = await publishAll(edge, 'before', 1);
        void edge.two.edge.broker.streams.set(STREAMS);
        await settle(edge);
        owed.push(...inStreams(await publishAll(edge, 'a', 0)), ...(await publishAll(edge, 'b', 1)));
        if (state === 'online') owed.splice(-3, 0, 't/other/1 a');
        expect(byTopic(await edge.drain())).toEqual(byTopic(owed));
        edge.setOnline(state === 'online');
        void edge.two.edge.broker.streams.set(STREAMS.slice(1));
        for (let round = 0; round < 20; round++) {
          owed.push(...(await publishAll(edge, `during-${round}`, 1)));
          await edge.two.advance(500);
        }
        expect(edge.two.edge.broker.streams.status.pending).toBeUndefined();
        expect((await edge.drain()).toSorted()).toEqual(owed.toSorted());
      });
    },
  );

  it('with a queue that 0.14.0 stored reads its streams after its backlog', async () => {
    await using edge = await ChangingEdge.start(target, { out: ['t/+/1'], streams: STREAMS }, { hasNoParts: true });
    const owed: string[] = [];
    for (let n = 0; n < 20; n++) owed.push(...(await publishAll(edge, `backlog-${n}`, 1)));
    await settle(edge);
    expect(await edge.subscriptionsOf()).toEqual(['t/+/1 active']);
    edge.two.hasNoParts = false;
    await edge.restartWith({ out: ['t/+/1'], streams: STREAMS });
    await settle(edge);
    owed.push(...inStreams(await publishAll(edge, 'new', 0)));
    expect(byTopic(await edge.drain())).toEqual(byTopic(owed));
  });

  it('reads the largest number of streams', async () => {
    const names = Array.from({ length: 64 }, (_, n) => `c${n}`);
    const config = { out: ['t/+/1', 't/+/2'], streams: names.map((name) => `${name} t/${name}/#`) };
    await using edge = await ChangingEdge.start(target, config);
    const owed: string[] = [];
    for (const qos of [0, 1] as const)
      for (const topic of names.flatMap((name) => [`t/${name}/1`, `t/${name}/2`])) {
        await edge.publish(topic, qos, qos);
        owed.push(`${topic} ${qos}`);
      }
    await edge.restartWith(config, 'kill');
    expect((await edge.drain()).toSorted()).toEqual(owed.toSorted());
  }, 60_000);

  it('records an expired message of a stream once', async () => {
    await using edge = await ChangingEdge.start(target, { out: ['t/+/1'], streams: STREAMS });
    const { broker } = edge.two.edge;
    await broker.publish({ topicName: 't/acme/1', payload: 'late', qos: 1, messageExpiryInterval: 2 });
    await settle(edge);
    expect([await edge.drain(), broker.stats.messagesDiscarded.expired]).toEqual([[], 1]);
  });
});

it('a database gets no row twice from a wide filter after a crash', async () => {
  await using edge = await ChangingEdge.start('database', { out: ['t/+/1'], streams: STREAMS });
  await edge.drain();
  const owed: string[] = [];
  for (let round = 0; round < 3; round++) {
    for (const topic of TOPICS.slice(0, 2)) await edge.publish(topic, round);
    owed.push(`t/acme/1 ${round}`, `t/globex/1 ${round}`);
    await edge.two.idle();
    await edge.two.edge.kill();
    await edge.drain();
  }
  expect(byTopic(await edge.drain())).toEqual(byTopic(owed));
});

it('a checkpoint that stayed behind in 0.14.0, where an older plain filter took its messages, repeats no row', async () => {
  const config = { out: ['t/+/1', 't/acme/#'], streams: STREAMS };
  await using edge = await ChangingEdge.start('database', config, { hasNoParts: true });
  await edge.publish('t/acme/2', 'first');
  await edge.drain();
  const behind = new Map(edge.checkpoints);
  await edge.publish('t/acme/1', 'second');
  await edge.drain();
  edge.setOnline(false);
  await edge.two.bridge.close();
  for (const [filter, checkpoint] of behind) edge.checkpoints.set(filter, checkpoint);
  const record = await edge.two.records.get('cloud');
  if (record)
    await edge.two.records.put('cloud', { ...record, filters: record.filters.toReversed(), isSplit: undefined });
  await edge.publish('t/acme/1', 'queued');
  edge.two.hasNoParts = false;
  await edge.restartWith(config);
  expect(await edge.drain()).toEqual(['t/acme/2 first', 't/acme/1 second', 't/acme/1 queued']);
});

it('the stored cursor of a wide filter passes the messages that it leaves to a stream', async () => {
  await using edge = await ChangingEdge.start('sink', { out: ['t/+/1'], streams: STREAMS });
  await edge.drain();
  for (let n = 0; n < 5; n++) await edge.publish('t/acme/1', n);
  await settle(edge);
  const stored = await edge.two.edge.storage.committedOffsets('mqtt/default/sessions/$bridge/cloud');
  expect(stored.map(({ offset }) => offset)).toContain(5);
});
