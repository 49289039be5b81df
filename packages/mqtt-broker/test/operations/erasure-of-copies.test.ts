// Erasure of the copies of a message: in memory, and as dead letters.

import { describe, expect, it } from '@jest/globals';
import { PermanentJobError } from '../../src/api/workers/permanent-job-error.js';
import type { AskBrokers } from '../../src/operations/erasure/erasure-types.js';
import { PacketType } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import type { TestClient } from '../../src/testing/test-client.js';
import { countsOf, ErasureFixture, PERSISTENT, shardsWith } from '../support/erasure-fixture.js';

const fixture = new ErasureFixture();
const ONE_AT_A_TIME = { properties: { receiveMaximum: 1 } };

/** A client's messages have no time unless they are stored or have to wait. */
async function publishFrom(client: TestClient, topicName: string, payload: string): Promise<void> {
  client.publish({ topicName, payload, qos: 1 });
  await fixture.test.idle();
  await fixture.test.advance(10);
}

const lettersOf = async (queue: string) =>
  (await fixture.test.broker.queues.deadLetters(queue)).items.map(({ payload }) => String(payload));

describe('a queue in memory', () => {
  it.each(['cmd/#', '$share/g/cmd/#'])(
    'of %s loses the matches, and keeps earlier and later messages',
    async (filter) => {
      const test = await fixture.start();
      const slow = await test.connect({ clientId: 'slow', ...ONE_AT_A_TIME });
      await slow.subscribe(filter, { qos: 1 });
      const publisher = await test.connect();
      await publishFrom(publisher, 'cmd/other', 'in flight');
      await publishFrom(publisher, 'cmd/acme', 'earlier');
      const afterMs = test.clock.wallTime();
      await publishFrom(publisher, 'cmd/acme', 'secret');
      const plan = await fixture.plan('cmd/acme');
      await publishFrom(publisher, 'cmd/acme', 'later');
      await fixture.run({ ...plan, afterMs });
      expect(await fixture.drain(slow)).toEqual(['in flight', 'earlier', 'later']);
      expect(fixture.discards).toMatchObject([
        { queue: filter === 'cmd/#' ? 'slow' : filter, cause: 'operator', messages: 1 },
      ]);
    },
  );

  it('does not pass on what a member returns, unless it arrived after the plan', async () => {
    const test = await fixture.start();
    const [first, second, publisher] = [await test.connect(), await test.connect(), await test.connect()];
    await first.subscribe('$share/g/cmd/#', { qos: 1 });
    await publishFrom(publisher, 'cmd/acme', 'secret');
    const plan = await fixture.plan('cmd/acme');
    await publishFrom(publisher, 'cmd/acme', 'later');
    await second.subscribe('$share/g/cmd/#', { qos: 1 });
    await fixture.run(plan);
    first.link.cut();
    expect(await fixture.drain(second)).toEqual(['later']);
    expect(fixture.discards.map(({ cause }) => cause)).toEqual(['operator']);
  });

  it('that a group has stored is erased in its shard, and not stored again', async () => {
    const test = await fixture.start();
    const slow = await test.connect(ONE_AT_A_TIME);
    await slow.subscribe('$share/g/cmd/#', { qos: 1 });
    for (const payload of ['secret 1', 'secret 2']) await fixture.publish('cmd/acme', payload);
    await fixture.publish('cmd/other', 'keep');
    const member = await test.connect({
      clientId: 'member',
      cleanStart: false,
      properties: { sessionExpiryInterval: 3600, receiveMaximum: 1 },
    });
    await member.subscribe('$share/g/cmd/#', { qos: 1 });
    expect(await shardsWith(test.storage, 'secret 2')).toEqual(['mqtt/default/group-backlogs']);
    expect(countsOf(await fixture.erase('cmd/acme'))).toEqual({ groupBacklogs: 2 });
    await test.restart();
    expect(await shardsWith(test.storage, 'secret')).toEqual([]);
    expect(await fixture.queueOf('member')).toEqual(['keep']);
  });

  it('that a group stores after the plan is erased too, unlike a later one', async () => {
    const test = await fixture.start();
    const slow = await test.connect(ONE_AT_A_TIME);
    await slow.subscribe('$share/g/cmd/#', { qos: 1 });
    for (const payload of ['secret 1', 'secret 2']) await fixture.publish('cmd/acme', payload);
    const plan = await fixture.plan('cmd/acme');
    await fixture.publish('cmd/acme', 'later');
    const member = await test.connect({
      clientId: 'member',
      cleanStart: false,
      properties: { sessionExpiryInterval: 3600, receiveMaximum: 1 },
    });
    await member.subscribe('$share/g/cmd/#', { qos: 1 });
    await fixture.run(plan);
    expect(await shardsWith(test.storage, 'secret')).toEqual([]);
    expect(await shardsWith(test.storage, 'later')).toEqual(['mqtt/default/group-backlogs']);
  });
});

describe('a persistent session', () => {
  it.each([
    ['retained', 'data/#'],
    ['replayed', '$replay/earliest/data/#'],
  ])('does not resend a %s message from memory', async (_, filter) => {
    const test = await fixture.start({ engine: { streams: [{ name: 'data', topicFilter: 'data/#' }] } });
    await fixture.publish('data/acme', 'secret', { retain: true });
    await fixture.publish('data/other', 'keep', { retain: true });
    const first = await test.connect({ clientId: 'device', ...PERSISTENT });
    await first.subscribe(filter, { qos: 1 });
    await test.idle();
    expect(first.pending).toHaveLength(2);
    first.link.cut();
    await test.idle();
    await fixture.erase('data/acme');
    const queue = await test.running.admin.queue('device', { limit: 10, payloadBytesMax: 10 });
    expect(queue?.messages.map(({ payload }) => String(payload))).toEqual(['keep']);
    expect(new Set(await fixture.queueOf('device'))).toEqual(new Set(['keep']));
  });
});

it('drops a live message that waits behind retained ones', async () => {
  const test = await fixture.start();
  for (const n of [1, 2]) await fixture.publish(`state/other/${n}`, `value ${n}`, { retain: true });
  const slow = await test.connect(ONE_AT_A_TIME);
  await slow.subscribe('state/#', { qos: 1 });
  await fixture.publish('state/acme', 'secret', { qos: 0 });
  await fixture.publish('state/other/3', 'keep', { qos: 0 });
  await fixture.erase('state/acme');
  expect(await fixture.drain(slow)).toEqual(['value 1', 'value 2', 'keep']);
});

describe('a job', () => {
  /** Starts a worker whose jobs fail when the returned function is called. */
  async function workUntilFailure(options: { deliveriesMax: number }): Promise<{ runs: string[]; fail: () => void }> {
    const runs: string[] = [];
    let fail = () => {};
    const failure = new Promise<never>((_, reject) => (fail = () => reject(new Error('the job has failed'))));
    const handler = ({ payload }: { payload: Buffer }) => {
      runs.push(String(payload));
      return failure;
    };
    await fixture.test.broker.work('q', 'jobs/#', handler, { ...options, concurrency: 2 });
    await fixture.publish('jobs/acme', 'secret');
    await fixture.publish('jobs/other', 'keep');
    return { runs, fail };
  }

  it.each([1, 2])(
    'that is running and then fails has no retry and no dead letter, with %i deliveries',
    async (deliveriesMax) => {
      const test = await fixture.start();
      const { runs, fail } = await workUntilFailure({ deliveriesMax });
      await fixture.erase('jobs/acme');
      fail();
      await test.advance('5m');
      expect(runs).toEqual(['secret', ...Array(deliveriesMax).fill('keep')]);
      expect(await lettersOf('q')).toEqual(['keep']);
      expect(await shardsWith(test.storage, 'secret')).toEqual([]);
      expect(await test.broker.queues.get('q')).toMatchObject({ jobs: { waiting: 0, running: 0, retrying: 0 } });
    },
  );

  it('that fails during the run loses its dead letter in another round', async () => {
    const test = await fixture.start();
    const { fail } = await workUntilFailure({ deliveriesMax: 1 });
    const failingFirst: AskBrokers = async (step) => {
      if (step.kind === 'forget') fail();
      await test.idle();
      return await fixture.askBrokers(step);
    };
    expect(countsOf(await fixture.run(await fixture.plan('jobs/acme'), failingFirst))).toEqual({
      log: 1,
      refused: 1,
      deadLetters: 1,
    });
    expect(await lettersOf('q')).toEqual(['keep']);
    expect(await shardsWith(test.storage, 'secret')).toEqual([]);
  });

  it('that waits for a retry frees its key at once', async () => {
    const test = await fixture.start();
    const runs: string[] = [];
    const handler = async ({ payload }: { payload: Buffer }) => {
      if (runs.push(String(payload)) === 1) throw new Error('the job has failed');
    };
    await test.broker.work('q', 'jobs/#', handler, { strategy: 'hash_topic', retryDelayMs: 600_000 });
    await fixture.publish('jobs/acme', 'secret');
    const plan = await fixture.plan('jobs/acme');
    await fixture.publish('jobs/acme', 'later');
    expect(runs).toEqual(['secret']);
    await fixture.run(plan);
    await test.advance('1s');
    expect(runs).toEqual(['secret', 'later']);
    expect((await test.running.queues.retrying('q', { limit: 10 })).items).toEqual([]);
  });

  it('that a session owns at QoS 2 gets no dead letter when it is rejected', async () => {
    const test = await fixture.start({
      engine: { queues: { g: { filter: 'other/#', deliveriesMax: 1, retryDelayMs: null } } },
    });
    const member = await test.connect({ clientId: 'member', ...PERSISTENT });
    await member.subscribe('$share/g/jobs/#', { qos: 2 });
    await fixture.publish('jobs/acme', 'secret', { qos: 2 });
    await fixture.publish('jobs/other', 'keep', { qos: 2 });
    await fixture.erase('jobs/acme');
    for (const packet of member.take())
      if (packet.type === 'publish') member.ack(PacketType.pubrec, packet.packetId, ReasonCode.unspecifiedError);
    await test.advance('1s');
    expect(await fixture.stream('$refused/#')).toEqual(['0 keep']);
  });
});

describe('a dead letter', () => {
  it('is selected by the topic and the time of its original, also while its retry is requested', async () => {
    const test = await fixture.start();
    await test.broker.queues.add('q', { filter: 'jobs/#', deliveriesMax: 1 });
    await fixture.publish('jobs/acme', 'earlier');
    const after = new Date(test.clock.wallTime());
    for (const payload of ['secret 1', 'secret 2']) await fixture.publish('jobs/acme', payload);
    await fixture.publish('jobs/other', 'keep');
    const worker = await test.broker.work('q', 'jobs/#', () => Promise.reject(new PermanentJobError('no')));
    await test.advance('2s');
    await worker.close();
    const { items } = await test.broker.queues.deadLetters('q');
    await test.broker.queues.retry(
      'q',
      items.flatMap(({ id, payload }) => (String(payload) === 'secret 2' ? id : [])),
    );
    await test.advance('2s');
    expect(countsOf(await fixture.erase('jobs/acme', { after }))).toMatchObject({ refused: 2, deadLetters: 2 });
    expect(await lettersOf('q')).toEqual(['earlier', 'keep']);
    expect(await shardsWith(test.storage, 'secret')).toEqual([]);
    const runs: string[] = [];
    await test.broker.work('q', 'jobs/#', async ({ payload }) => void runs.push(String(payload)));
    await test.advance('5s');
    expect(runs).toEqual([]);
  });

  it('of a bridge is selected after its prefix', async () => {
    const test = await fixture.start({ engine: { streams: [{ name: 'refused', topicFilter: '$refused/#' }] } });
    const acceptedAtMs = test.clock.wallTime();
    await test.advance('1s');
    const userProperties = [
      ['accepted-at', String(acceptedAtMs)],
      ['reason', 'too large'],
    ] as const;
    for (const who of ['acme', 'other'])
      await fixture.publish(`$refused/cloud/data/${who}`, who, { properties: { userProperties } });
    await fixture.erase('data/acme', { before: new Date(acceptedAtMs + 1) });
    expect(await fixture.stream('$refused/#')).toEqual(['1 other']);
  });
});

it('clears the values of the live view and the payloads of traces', async () => {
  const test = await fixture.start();
  const { admin } = test.running;
  admin.messages('data/#', undefined);
  admin.traces.begin({ id: 't', of: 'topic', value: 'data/#', payloads: true, forMs: 60_000 });
  const publisher = await test.connect();
  await publishFrom(publisher, 'data/acme', 'secret');
  await publishFrom(publisher, 'data/other', 'keep');
  await fixture.erase('data/acme');
  expect(['data/acme', 'data/other'].map((topic) => admin.topic(topic).last?.payload.toString())).toEqual([
    undefined,
    'keep',
  ]);
  expect(admin.messages('data/#', 0).messages.map(({ payload }) => String(payload))).toEqual(['keep']);
  expect(
    admin.traces.entriesOf('t', { behind: 0, limit: 100 }).flatMap(({ payload }) => payload?.toString() ?? []),
  ).toEqual(['keep']);
});
