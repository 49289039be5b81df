// A broker shuts down with more wills than it can publish at once, while its peers keep serving.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { WILLS_PER_BATCH } from '../../src/engine/session-lifecycle/shutdown-wills.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { Cluster, type Life } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';
import { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let stopping: Life;
let peer: Life;
let watcher: ScriptedClient;
let others: ScriptedClient[];

beforeEach(async () => {
  cluster = new Cluster();
  peer = await cluster.start(1); // the first broker coordinates the share groups
  stopping = await cluster.start(2);
  watcher = await cluster.connect(peer, durable('watcher'));
  watcher.subscribe('wills', { qos: 1 });
  const otherWill = { ...will('other'), topicName: 'others' };
  const connect = (i: number) =>
    new ScriptedClient(cluster.clock, { clientId: `other${i}`, will: otherWill }).connect(stopping.engine);
  others = await cluster.during(Promise.all(Array.from({ length: WILLS_PER_BATCH }, (_, i) => connect(i))));
});

afterEach(() => cluster.close());

/** Disconnects `last` after a whole batch of other clients. Its will gets no turn until `meanwhile` has ended. */
function shutDown(last: ScriptedClient, untilMs: number, meanwhile = async () => {}): Promise<void> {
  return stopping.engine.disconnectForShutdown(() => {
    last.congested = true; // as a closed connection is
    for (const client of [...others, last]) client.port.disconnect(ReasonCode.serverShuttingDown, 'operator');
    return meanwhile();
  }, untilMs);
}

describe.each([
  ['clean', { clientId: 'device' }],
  ['persistent', durable('device')],
])('When a %s session reconnects to a peer, its will', (_, options) => {
  const connect = () => cluster.connect(stopping, { ...options, will: { ...will('offline'), retain: true } });
  const replace = async () => {
    await cluster.pass(50);
    watcher.publish('wills', 'newer', { qos: 1, retain: true });
    await cluster.pass(50);
  };
  const replaceAndReconnect = async () => {
    await replace();
    await cluster.connect(peer, options);
  };
  const outcome = async () => {
    await cluster.stop(stopping);
    const reader = await cluster.connect(peer, { clientId: 'reader' });
    reader.subscribe('wills');
    await cluster.pass(1000);
    return { published: watcher.payloads, retained: reader.payloads };
  };

  it('is published by the peer if the shutdown has left it, and does not replace a newer retained message', async () => {
    await cluster.during(shutDown(await connect(), 0));
    await replace();
    const reconnected = new ScriptedClient(cluster.clock, options).connect(peer.engine);
    await cluster.pass(500);
    expect(watcher.payloads).toEqual(['newer']);
    await cluster.stop(stopping);
    await cluster.during(reconnected);
    expect(await outcome()).toEqual({ published: ['newer', 'offline'], retained: ['newer'] });
  });

  it('is published before its turn, and does not replace a newer retained message', async () => {
    await shutDown(await connect(), Number.POSITIVE_INFINITY, replaceAndReconnect);
    expect(await outcome()).toEqual({ published: ['newer', 'offline'], retained: ['newer'] });
  });
});

describe.each([
  ['clean', { clientId: 'device' }],
  ['persistent', durable('device')],
])('When a peer adopts a %s session, the will that the shutdown left', (_, options) => {
  it.each([
    ['replaces an earlier retained message', 'before', 'offline'],
    ['does not replace a birth under a new client id', 'after', 'online'],
  ])('%s', async (_, birth, retained) => {
    const device = await cluster.connect(stopping, { ...options, will: { ...will('offline'), retain: true } });
    const publishBirth = async () => {
      await cluster.pass(50);
      watcher.publish('wills', 'online', { qos: 1, retain: true });
      await cluster.pass(50);
    };
    if (birth === 'before') await publishBirth();
    await cluster.during(shutDown(device, 0));
    if (birth === 'after') await publishBirth();
    await cluster.stop(stopping);
    await cluster.pass(20_000);
    const reader = await cluster.connect(peer, { clientId: 'reader' });
    reader.subscribe('wills');
    await cluster.pass(1000);
    expect([watcher.payloads, reader.payloads]).toEqual([['online', 'offline'], [retained]]);
  });
});

it.each([0, 1] as const)('A share group passes over a member whose will waits, at QoS %i', async (qos) => {
  const closed = await cluster.connect(stopping, { clientId: 'closed', will: will('offline') });
  const open = await cluster.connect(peer, { clientId: 'open' });
  for (const member of [closed, open]) member.subscribe('$share/group/jobs', { qos });
  await cluster.pass(500);
  let received: string[] = [];
  await shutDown(closed, Number.POSITIVE_INFINITY, async () => {
    await cluster.pass(50);
    for (const job of 'abcd') watcher.publish('jobs', job, { qos });
    await cluster.pass(200);
    received = open.payloads;
  });
  expect(received).toEqual([...'abcd']);
});
