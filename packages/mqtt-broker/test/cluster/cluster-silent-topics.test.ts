// Silent topics in a cluster: the oldest broker watches the topics of all nodes.

import { deflateSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { FrameType } from '../../src/cluster/inter-broker-wire-format.js';
import type { Engine } from '../../src/engine.js';
import { DAY, LEARNED } from '../../src/publishing/silence/topic-history.js';
import { TopicTable } from '../../src/publishing/silence/topic-table.js';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;
let phone: ScriptedClient;

const watchOf = ({ engine }: Life) => (engine as Engine).admin.silence;
const report = (life: Life) => watchOf(life).report();
const seconds = (count: number) => cluster.pass(count * 1000);
const alarms = () => phone.received.map(({ topic, payload }) => `${payload === '' ? 'cleared' : 'raised'} ${topic}`);
const RAISED = 'raised $silent/freezer/1';
const CLEARED = 'cleared $silent/freezer/1';

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers({ watch: ['#', 'freezer/# silent=20s'] });
  phone = await cluster.connect(b, { clientId: 'phone' });
  phone.subscribe('$silent/#', { qos: 1 });
  await seconds(3);
});

afterEach(() => cluster.close());

async function publish(life: Life, topic = 'freezer/1', clientId = 'gateway'): Promise<void> {
  const client = await cluster.connect(life, { clientId });
  client.publish(topic, '1');
  await client.disconnect();
  await seconds(2);
}

/** Discards the polls and responses that a broker sends to a peer. Returns a function that ends this. */
function dropPolls(from: Life, to: Life): () => void {
  const peer = from.cluster.peerOf(to.cluster.epoch);
  if (peer === undefined) throw new Error('the brokers are not peers');
  const send = peer.sendVolatile.bind(peer);
  peer.sendVolatile = (frame) => (frame[4] === FrameType.activity ? undefined : send(frame));
  return () => {
    peer.sendVolatile = send;
  };
}

it('a device that moves between nodes is reported once when it stops, and any node clears the alarm', async () => {
  for (const life of [a, b, c, b, a, c]) {
    await publish(life);
    await seconds(12);
  }
  expect(alarms()).toEqual([]);
  await seconds(15);
  expect(alarms()).toEqual([RAISED]);
  expect([a, b, c].map((life) => [report(life).state, life.engine.stats.silence.silent])).toEqual([
    ['watching', 1],
    ['standby', 0],
    ['standby', 0],
  ]);
  await publish(b);
  expect(alarms()).toEqual([RAISED, CLEARED]);
});

it('topics of one client on different nodes are one alarm, and can be forgotten', async () => {
  await publish(b, 'freezer/1');
  await publish(c, 'freezer/2');
  await seconds(30);
  expect([alarms(), report(a).silent]).toEqual([[RAISED], 2]);
  const forgotten = await cluster.during(Promise.all([a, b, c].map((life) => watchOf(life).forget('freezer/#'))));
  expect([forgotten, alarms()]).toEqual([
    [2, 0, 0],
    [RAISED, CLEARED],
  ]);
});

it('the clients of a dead node have ten minutes to return; other topics are reported on time', async () => {
  await publish(c, 'freezer/1');
  await publish(b, 'freezer/2', 'other');
  cluster.kill(c);
  await seconds(76);
  expect(alarms()).toEqual(['raised $silent/freezer/2']);
  await seconds(520);
  expect(alarms()).toHaveLength(1);
  await seconds(40);
  expect(alarms()).toEqual(['raised $silent/freezer/2', RAISED]);
});

describe.each(['kill', 'stop'] as const)('after a %s of the watching broker', (end) => {
  it('a forgotten topic stays unwatched until it is resumed, unless it has a configured limit', async () => {
    const publishBoth = async () => {
      for (const topic of ['press', 'freezer/1']) await publish(c, topic);
      await seconds(12);
    };
    await publishBoth();
    expect(await cluster.during(watchOf(a).forget('#'))).toBe(2);
    await cluster[end](a);
    await seconds(30);
    await publishBoth();
    expect(report(b)).toMatchObject({ watched: 1, learning: 0, dismissed: ['press'] });
    expect(await cluster.during(watchOf(b).resume('+'))).toBe(1);
    await publishBoth();
    expect(report(b)).toMatchObject({ watched: 1, learning: 1, dismissed: [] });
  });

  it('its successor keeps the alarms without repeating them, and watches the topics', async () => {
    await publish(a);
    await seconds(30);
    await publish(a, 'freezer/2', 'other');
    await cluster[end](a);
    await seconds(30);
    expect(report(b)).toMatchObject({ state: 'watching', watched: 2, silent: 1 });
    await publish(c);
    expect(alarms()).toEqual([RAISED, CLEARED]);
    await cluster.during(watchOf(b).forget('freezer/1'));
    await seconds(550);
    expect(alarms()).toHaveLength(2);
    await seconds(50);
    expect(alarms()).toEqual([RAISED, CLEARED, 'raised $silent/freezer/2']);
  });
});

it('no alarm is raised while a partitioned peer may have the device', async () => {
  await publish(a);
  await seconds(12);
  const device = await cluster.connect(c, { clientId: 'gateway' });
  cluster.part(c);
  device.publish('freezer/1', '1');
  await seconds(12);
  expect(report(a)).toMatchObject({ state: 'paused', waitingFor: [{ node: 3 }] });
  cluster.join(c);
  await seconds(15);
  expect([alarms(), report(a).state]).toEqual([[], 'watching']);
  await seconds(15);
  expect(alarms()).toEqual([RAISED]);
});

it('the topics of a lost response are sent again', async () => {
  await publish(c);
  await seconds(30);
  const restore = dropPolls(c, a);
  await publish(c);
  restore();
  await seconds(1);
  expect(alarms()).toEqual([RAISED]);
  await seconds(6);
  expect(alarms()).toEqual([RAISED, CLEARED]);
});

it('a peer that never answers a poll pauses alarms and is named', async () => {
  await publish(a);
  const old = await cluster.start(4);
  dropPolls(a, old);
  Object.assign(watchOf(old), { onFrame: () => {} });
  await seconds(90);
  expect(alarms()).toEqual([]);
  expect(report(a)).toMatchObject({ state: 'paused', waitingFor: [{ node: 4 }] });
});

it('the time in which a peer that never answered may have had the device is not silence', async () => {
  watchOf(a).configure(['freezer/# silent=15m']);
  await publish(a);
  const old = await cluster.start(4);
  dropPolls(a, old);
  await seconds(1200);
  await cluster.stop(old);
  await seconds(800);
  expect(alarms()).toEqual([]);
  await seconds(100);
  expect(alarms()).toEqual([RAISED]);
});

it('an alarm is cleared while a peer of an earlier release pauses new ones', async () => {
  await publish(a);
  await seconds(30);
  dropPolls(a, await cluster.start(4));
  await seconds(120);
  await publish(b);
  expect(alarms()).toEqual([RAISED, CLEARED]);
});

it("the watching broker's rules apply to all nodes", async () => {
  watchOf(c).configure([]);
  await seconds(2);
  await publish(c);
  await seconds(30);
  expect(alarms()).toEqual([RAISED]);
  watchOf(a).configure([]);
  await seconds(2);
  expect(alarms()).toEqual([RAISED, CLEARED]);
});

it('no node records topics while the feature is off', async () => {
  for (const life of [a, b, c]) watchOf(life).configure([]);
  await seconds(2);
  await publish(c);
  for (const life of [a, b, c]) watchOf(life).configure(['freezer/# silent=20s']);
  await seconds(40);
  expect(report(a)).toMatchObject({ state: 'watching', watched: 0 });
});

it('a peer reports 40,000 topics at most; further publishers are counted, and configured topics still fit', async () => {
  const [busy, late] = [await cluster.connect(c, { clientId: 'busy' }), await cluster.connect(c, { clientId: 'late' })];
  for (let i = 0; i < 40_000; i++) busy.publish(`sensor/${i}`, '');
  late.publish('sensor/late', '');
  busy.publish('freezer/1', '');
  await seconds(40);
  expect(report(a)).toMatchObject({ learning: 40_000, omittedPublishers: 1, omitted: 0 });
  expect(alarms()).toEqual([RAISED]);

  for (let i = 0; i < 20_000; i++) busy.publish(`more/${i}`, '');
  await seconds(2);
  expect(report(a)).toMatchObject({ watched: 1, learning: 59_999, omitted: 1 }); // 20,000 for each node
});

it('alarms are not sent to subscribers of # on any node', async () => {
  const readers = [];
  for (const life of [a, b, c]) readers.push(await cluster.connect(life, { clientId: `reader-${life.node}` }));
  for (const reader of readers) reader.subscribe('#', { qos: 1 });
  await seconds(1);
  await publish(c);
  await seconds(30);
  expect(alarms()).toEqual([RAISED]);
  expect(readers.flatMap(({ received }) => received.map(({ topic }) => topic))).toEqual(Array(3).fill('freezer/1'));
});

it('the downtime of the whole cluster is not silence, and clients have ten minutes to return', async () => {
  await publish(c);
  await seconds(2);
  for (const life of [a, b, c]) cluster.kill(life);
  await seconds(3600);
  [a, b, c] = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
  await seconds(540);
  expect(report(a)).toMatchObject({ state: 'watching', watched: 1, silent: 0 });
  await seconds(90);
  expect(report(a).silent).toBe(1);
  expect(report(a).alarms[0]?.topics[0]?.silentMs).toBeLessThan(700_000);
});

it('a successor loads the history of the last five-minute save', async () => {
  await publish(c, 'saved');
  await seconds(300);
  await publish(c, 'unsaved');
  await seconds(10);
  cluster.kill(a);
  await seconds(30);
  expect(await cluster.during(Promise.all(['saved', 'unsaved'].map((one) => watchOf(b).forget(one))))).toEqual([1, 0]);
});

it('a learned limit grows with a gap between messages on different nodes', async () => {
  // The first day is learned outside the cluster, whose polls would take minutes.
  const table = new TopicTable(() => LEARNED);
  for (let now = 0; now <= DAY; now += 60) table.record('soil', { client: 'gateway', node: 1, now, wall: 0 });
  const shard = await a.storage.createShard('mqtt/default/topic-history', { cleanup: 'compact' });
  await a.storage.append(shard, [{ key: '1/0', payload: deflateSync(JSON.stringify(table.rows(DAY))) }]);
  await cluster.stop(a);
  a = await cluster.start(1);
  for (const life of [b, c, a]) {
    await seconds(98);
    await publish(life, 'soil');
  }
  await seconds(190);
  expect(alarms()).toEqual([]);
  await seconds(30);
  expect(alarms()).toEqual(['raised $silent/soil']);
});
