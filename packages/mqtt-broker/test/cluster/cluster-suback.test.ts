// Every SUBSCRIBE gets a SUBACK or a close, also while storage refuses writes or a peer is silent.

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { StorageError } from '@robustmq/storage-adapter';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

let cluster: Cluster;
let first: Life;
let second: Life;

beforeEach(async () => {
  cluster = new Cluster();
  first = await cluster.start(1);
  second = await cluster.start(2);
});
afterEach(() => cluster.close());

function subscribe(life: Life, topicFilter: string, withinMs: number) {
  return async () => {
    const client = await cluster.connect(life, durable('worker'));
    client.subscribe(topicFilter);
    await cluster.pass(1);
    for (let ms = 0; ms < withinMs; ms += 1000) await cluster.pass(1000);
    return client.closedWith ?? client.log.findLast((line) => line.startsWith('suback'))?.split(' ')[2];
  };
}

it.each([
  ['the broker that dispatches its messages', () => first, 0, '0x80'],
  ['another broker', () => second, 26_000, 0x83],
])('a shared subscription at %s fails while its cursor cannot be stored', async (_, life, withinMs, failure) => {
  const attempt = subscribe(life(), '$share/g/jobs', withinMs);
  const commit = jest.spyOn(first.storage, 'commitOffsets');
  commit.mockRejectedValue(new StorageError('UNAVAILABLE', 'failure injected by a test'));
  expect(await attempt()).toBe(failure);
  expect(life().engine.stats.sharedSubscriptions).toBe(0);
  commit.mockRestore();
  await cluster.pass(1000);
  expect(await attempt()).toBe('0x01');
});

describe('While a peer is silent, a clean session', () => {
  async function seconds(count: number) {
    for (let step = 0; step < 4 * count; step++) await cluster.pass(250);
  }

  async function partitioned(known: { readonly filter: string; readonly qos: 0 | 1 }[] = []) {
    const earlier = await cluster.connect(second, { clientId: 'earlier' });
    for (const { filter, qos } of known) earlier.subscribe(filter, { qos });
    const publisher = await cluster.connect(first, { clientId: 'publisher' });
    const reader = await cluster.connect(second, { clientId: 'reader' });
    await cluster.pass(50);
    cluster.part(first, second);
    await seconds(3);
    return { publisher, reader };
  }

  it.each([
    ['a new filter', 't', []],
    ['a filter that is known only at QoS 0', 't', [{ filter: 't', qos: 0 as const }]],
    ['a share group', '$share/g/t', []],
  ])('gets the SUBACK of %s when the peer returns, and every later message', async (_, filter, known) => {
    const { publisher, reader } = await partitioned(known);
    reader.subscribe(filter);
    await seconds(3);
    expect(reader.log).toEqual([]);
    cluster.join(first, second);
    await seconds(2);
    publisher.publish('t', 'after SUBACK');
    await seconds(1);
    expect([reader.log[0], reader.payloads]).toEqual(['suback 1 0x01', ['after SUBACK']]);
  });

  it('waits neither for a known filter nor at QoS 0, even beside a SUBACK that waits', async () => {
    const { reader } = await partitioned([{ filter: 'known', qos: 1 }]);
    reader.subscribe('new');
    reader.subscribe('known');
    reader.subscribe('other', { qos: 0 });
    await cluster.pass(10);
    expect(reader.log.toSorted()).toEqual(['suback 2 0x01', 'suback 3 0x00']);
    cluster.join(first, second);
  });

  it('is still read, for its PINGREQ, while hundreds of its SUBACK packets wait', async () => {
    const { reader } = await partitioned();
    for (let n = 0; n < 500; n++) reader.subscribe(`t/${n}`);
    await seconds(1);
    expect([reader.log.length, reader.paused]).toEqual([0, 0]);
    cluster.join(first, second);
  });

  it.each([
    ['t', {}],
    ['$share/g/t', {}],
    ['t', { cleanStart: false, expirySeconds: 3600 }],
  ])('is closed after 25 seconds without an eviction, like a persistent one: %s %j', async (filter, options) => {
    const reader = await cluster.connect(second, { clientId: 'reader', ...options });
    cluster.part(first, second);
    reader.subscribe(filter);
    await cluster.pass(10);
    for (const { meta } of [first, second]) meta.answers = 'refused'; // so nobody can be evicted
    await seconds(24);
    expect([reader.log, reader.state]).toEqual([[], 'open']);
    await seconds(2);
    for (const { meta } of [first, second]) meta.answers = 'given';
    expect([reader.log, reader.closedWith]).toEqual([[], 0x83]);
    cluster.join(first, second);
  });
});
