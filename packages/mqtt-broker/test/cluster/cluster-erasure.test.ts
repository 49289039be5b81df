// Erasure on several brokers.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { parseOffset } from '@robustmq/storage-adapter';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';
import { shardsWith } from '../support/erasure-fixture.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
});

afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.close();
});

const erase = (life: Life, topicFilter: string) => cluster.during(life.engine.admin.deleteMessages(topicFilter));

async function publish(life: Life, topicName: string, payload: string, retain = false): Promise<void> {
  await cluster.during(life.engine.publish({ topicName, payload: Buffer.from(payload), qos: 1, retain }, 'broker'));
}

async function subscribe(life: Life, options: Parameters<Cluster['connect']>[1], topicFilter: string) {
  const client = await cluster.connect(life, options);
  client.subscribe(topicFilter);
  await cluster.pass(100);
  return client;
}

it('reaches the page cache, the queues and the retained messages of every broker', async () => {
  await (await subscribe(b, durable('offline'), 'cmd/#')).disconnect();
  const slow = await subscribe(c, { clientId: 'slow', receiveMaximum: 1, acks: 'manual' }, 'cmd/#');
  await publish(a, 'cmd/other', 'keep', true);
  await publish(a, 'cmd/acme', 'secret', true);
  await erase(a, 'cmd/acme');
  const offline = await cluster.connect(b, durable('offline'));
  slow.link.onPuback(slow.received[0]?.packetId ?? 0, ReasonCode.success);
  const fresh = await subscribe(c, { clientId: 'fresh' }, 'cmd/#');
  expect([offline.payloads, slow.payloads, fresh.payloads]).toEqual([['keep'], ['keep'], ['keep']]);
  expect(await shardsWith(b.storage, 'secret')).toEqual([]);
});

it.each(['stays', 'crashes'])(
  'stores no dead letter for a job that fails on a peer, if the coordinator %s',
  async (fate) => {
    await cluster.during(a.engine.admin.queues.add('q', { filter: 'jobs/#', deliveriesMax: 1 }));
    const member = await subscribe(c, { clientId: 'member', acks: 'manual' }, '$share/q/jobs/#');
    await publish(b, 'jobs/acme', 'secret');
    await publish(b, 'jobs/other', 'keep');
    await erase(b, 'jobs/acme');
    if (fate === 'crashes') cluster.kill(a);
    for (let i = 0; i < 20; i++) await cluster.pass(500);
    for (const { packetId } of member.received) member.link.onPuback(packetId, ReasonCode.unspecifiedError);
    await cluster.pass(2000);
    const { items } = await cluster.during(b.engine.admin.queues.deadLetters('q'));
    expect(items.map(({ payload }) => String(payload))).toEqual(['keep']);
    expect(await shardsWith(b.storage, 'secret')).toEqual([]);
  },
);

it('keeps a retained message that a peer stores just before the tombstone', async () => {
  await publish(a, 'state/acme', 'secret', true);
  const append = a.storage.append.bind(a.storage);
  jest.spyOn(a.storage, 'append').mockImplementationOnce(async (shard, tombstone) => {
    await b.engine.publish({ topicName: 'state/acme', payload: Buffer.from('later'), qos: 1, retain: true }, 'broker');
    const replaced = await b.storage.read(shard, { from: parseOffset(1) });
    const result = await append(shard, tombstone);
    // Unlike memory, the journal keeps a replaced record until it merges its file.
    const read = a.storage.read.bind(a.storage);
    jest
      .spyOn(a.storage, 'read')
      .mockImplementation(async (id, options) =>
        id === shard && options?.from === 1 ? replaced : await read(id, options),
      );
    return result;
  });
  await erase(a, 'state/acme');
  expect((await subscribe(c, { clientId: 'fresh' }, 'state/#')).payloads).toEqual(['later']);
});

it('is refused while a listed broker is unreachable', async () => {
  await publish(a, 'state/acme', 'secret', true);
  const ask = async (step: Parameters<typeof a.engine.admin.erasure.takeStep>[0]) => ({
    answers: await Promise.all(
      [a, b].map(async ({ engine }) => ({ response: await engine.admin.erasure.takeStep(step) })),
    ),
    missing: [{ node: 3, reason: 'no response' }],
  });
  await expect(cluster.during(a.engine.admin.erasure.plan({ topicFilter: '#' }, ask))).rejects.toMatchObject({
    code: 'ERASURE_REFUSED',
    message: expect.stringContaining('node 3 has not taken part: no response'),
  });
});

it('is refused while a broker runs an earlier release', async () => {
  const listed = a.cluster.listed.map((one) => (one.node === 2 ? { ...one, featureLevel: 7 } : one));
  jest.spyOn(a.cluster, 'listed', 'get').mockReturnValue(listed);
  await expect(erase(a, '#')).rejects.toMatchObject({
    code: 'ERASURE_REFUSED',
    message: expect.stringMatching(/node 2.*Finish the upgrade/),
  });
});

it('is refused while a clock is so wrong that later messages could be taken for matches', async () => {
  jest
    .spyOn(c.engine.admin.erasure, 'takeStep')
    .mockResolvedValue(JSON.stringify({ epoch: c.cluster.epoch, nowMs: 1000 }));
  await expect(erase(a, '#')).rejects.toMatchObject({
    code: 'ERASURE_REFUSED',
    message: expect.stringContaining('clock of node 3'),
  });
});
