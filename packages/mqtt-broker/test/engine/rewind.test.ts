// What a rewind delivers and reports. rewind-failures.test.ts covers crashes, migrations and failed writes.

import { describe, expect, it, jest } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { pause } from '@robustmq/stdx/pause';
import { Acl } from '../../src/access/acl.js';
import { parseAclRule } from '../../src/access/acl-rule.js';
import { PolicyPermissions } from '../../src/access/policy-permissions.js';
import { planKey } from '../../src/cluster/stream-plan.js';
import type { RewindOptions } from '../../src/index.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { will } from '../support/engine-fixture.js';
import { numbered, OPTIONS, useRewind } from '../support/rewind-fixture.js';

const saying = (text: string) => expect.stringContaining(text);

describe.each([1, 3])('A rewind on %i broker(s)', (brokers) => {
  const run = useRewind(brokers);

  it.each([1, 2] as const)(
    'delivers the messages since a time once, in order and without DUP at QoS %i',
    async (qos) => {
      const client = await run.subscribe(['orders/#'], qos);
      await run.publish(numbered(0, 5));
      const from = run.now();
      await run.publish(numbered(5, 20));
      expect(await run.rewind({ from })).toMatchObject({ outcome: 'rewound', messages: 15 });
      expect(client.closedWith).toBe(ReasonCode.administrativeAction);
      await run.publish(numbered(20, 25));
      const again = await run.connect();
      await run.publish(['25']);
      expect(again.payloads).toEqual(numbered(5, 26));
      expect(again.received.filter(({ dup }) => dup)).toEqual([]);
      expect((await run.connect()).payloads).toEqual([]);
      expect(run.home.engine.admin.events({ kind: 'rewound', limit: 9 })).toMatchObject([
        { client: 'billing', reason: `rewound to ${from}` },
      ]);
    },
  );

  it.each([
    [2, numbered(2, 60)],
    [50, numbered(5, 60)],
  ])('to offset %i neither doubles nor drops the queue of an offline client', async (offset, expected) => {
    const client = await run.subscribe(['orders/#', 'plain']);
    await run.publish(numbered(0, 5));
    await run.cluster.during(client.disconnect());
    await run.publish(numbered(5, 60));
    await run.publish(['queued'], { topicName: 'plain' });
    const from = `offset-${offset}`;
    expect(await run.rewind({ from })).toMatchObject({ outcome: 'rewound' });
    await run.rewind({ from });
    expect((await run.connect()).payloads).toEqual(['queued', ...expected]);
  });

  it('resends an unacknowledged message with DUP only if it precedes the start', async () => {
    await run.subscribe(['orders/#'], 1, { acks: 'manual' });
    await run.publish(numbered(0, 3));
    await run.rewind({ from: 'offset-1' });
    const { received } = await run.connect();
    expect(received.map(({ payload, dup }) => `${payload} ${dup}`)).toEqual(['0 true', '1 false', '2 false']);
  });

  it('is not undone by a rewind to a later start, even at the same moment', async () => {
    await run.subscribe(['orders/#'], 2, { version: 4 });
    await run.publish(numbered(0, 9));
    const { admin } = run.home.engine;
    const rewinds = [4, 2, 7].map((offset) => admin.rewindClient('billing', { from: `offset-${offset}` }));
    const outcomes = (await run.cluster.during(Promise.all(rewinds), 1)).map(({ outcome }) => outcome);
    expect(outcomes).toEqual(['rewound', 'rewound', 'rewound']);
    await run.kill();
    expect((await run.connect({ version: 4 })).payloads).toEqual(numbered(2, 9));
  });

  it('honors No Local, and delivers a message of overlapping subscriptions once', async () => {
    const client = await run.subscribe(['orders/both'], 2);
    client.subscribe('orders/#', { noLocal: true });
    await run.cluster.pass(50);
    for (const name of ['own', 'both']) client.publish(`orders/${name}`, name, { qos: 2 });
    await run.cluster.pass(50);
    await run.publish(['other'], { topicName: 'orders/both' });
    await run.publish(['one']);
    expect(await run.rewind()).toMatchObject({ messages: 3 });
    const { received } = await run.connect();
    expect(received.map(({ payload, qos }) => `${payload} ${qos}`)).toEqual(['both 2', 'other 2', 'one 1']);
  });

  it('is completed in order if its stream is replaced before the client returns', async () => {
    await run.subscribe(['orders/#'], 2);
    await run.publish(numbered(0, 3));
    await run.rewind();
    for (const { engine } of run.brokers) void engine.streams.set(['renamed orders/#']);
    await until(() => run.brokers.every(({ engine }) => engine.streams.status.active.length <= 1), {
      step: () => run.cluster.pass(100),
    });
    await run.publish(['3']);
    await run.cluster.pass(60_000); // trims what no session needs
    await run.kill();
    expect((await run.connect()).payloads).toEqual(numbered(0, 4));
  });

  it('does not publish the will', async () => {
    const watcher = await run.cluster.connect(run.home, { clientId: 'watcher' });
    watcher.subscribe('wills');
    await run.subscribe(['orders/#'], 1, { will: will('gone') });
    await run.publish(['0']);
    await run.rewind();
    await run.cluster.pass(1000);
    expect(watcher.payloads).toEqual([]);
  });

  it('starts each subscription where it began, even if the client subscribes again on every connect', async () => {
    await run.publish(['before the session'], { topicName: 'orders/a' });
    const client = await run.subscribe(['orders/a']);
    await run.publish(['a'], { topicName: 'orders/a' });
    await run.publish(['before the subscription'], { topicName: 'orders/b' });
    await run.publish(['a2'], { topicName: 'orders/a' });
    await run.cluster.pass(1000); // the cursor is committed at the end of the stream
    client.subscribe('orders/b');
    await run.cluster.pass(50);
    await run.publish(['b'], { topicName: 'orders/b' });
    await run.subscribe(['orders/a', 'orders/b'], 2);
    const warnings = ['a', 'b'].map((name) => `"orders/${name}" is rewound only to the start of the subscription.`);
    expect(await run.rewind()).toMatchObject({ messages: 3, warnings });
    const stalled = await run.subscribe(['orders/a', 'orders/b'], 1, { acks: 'manual', receiveMaximum: 1 });
    await run.cluster.during(stalled.drop());
    expect([stalled.payloads, (await run.connect()).payloads]).toEqual([['a'], ['a2', 'b']]);
  });

  /** Stops the brokers, and removes what earlier versions did not store. */
  async function downgradeRecords(): Promise<void> {
    for (const broker of run.brokers) await run.cluster.stop(broker);
    const { meta } = run.cluster;
    const { kvs } = await meta.range({ prefix: 'mqtt/default/subs/' });
    expect(kvs).toHaveLength(1);
    for (const { key, value } of kvs)
      await meta.put(key, Buffer.from(JSON.stringify({ ...JSON.parse(`${value}`), since: undefined })));
  }

  it('assumes that a subscription without a recorded start is as old as its session', async () => {
    await run.publish(['before the session']);
    await run.subscribe(['orders/#']);
    await run.publish(['0']);
    await downgradeRecords();
    run.brokers = [await run.cluster.start(1)];
    await run.connect();
    expect(await run.rewind()).toMatchObject({ messages: 1, warnings: [saying('has no recorded start')] });
    expect((await run.connect()).payloads).toEqual(['0']);
  });

  it('warns of a missing start in a stream of an earlier version, even if the session is older', async () => {
    await run.connect();
    const streams = [...(OPTIONS.streams ?? []), 'late late/#'];
    for (const { engine } of run.brokers) void engine.streams.set(streams);
    await until(() => run.brokers.every(({ engine }) => engine.streams.status.active.length >= 3), {
      step: () => run.cluster.pass(100),
    });
    await run.publish(['before the subscription'], { topicName: 'late/1' });
    await run.subscribe(['late/#']);
    await downgradeRecords();
    await run.cluster.meta.delete({ key: brokers > 1 ? planKey('default') : 'mqtt/default/own-streams' });
    run.brokers = [await run.cluster.start(1, { streams })];
    await run.connect();
    expect(await run.rewind({ dryRun: true })).toMatchObject({ warnings: [saying('has no recorded start')] });
  });

  it('omits expired messages, QoS 0 messages and those that the current rules deny', async () => {
    const acl = new Acl([], {});
    run.cluster.permissions = new PolicyPermissions(acl, undefined);
    await run.cluster.stop(run.home);
    run.brokers[0] = await run.cluster.start(1);
    await run.subscribe(['orders/#', 'audit/#']);
    await run.publish(['expired'], { properties: { messageExpiryInterval: 1 } });
    await run.publish(['at most once'], { qos: 0 });
    await run.publish(['partly denied'], { topicName: 'orders/secret' });
    await run.publish(['denied'], { topicName: 'audit/1' });
    await run.publish(['0']);
    await run.cluster.pass(1000);
    acl.update(
      new Map([
        ['stored', ['deny subscribe orders/secret', 'deny subscribe audit/#', 'allow all #'].map(parseAclRule)],
      ]),
    );
    expect(await run.rewind()).toMatchObject({ messages: 1, warnings: [saying('the access rules: 4.')] });
    expect((await run.connect()).payloads).toEqual(['0']);
  });

  it('reports every subscription in a dry run, and changes nothing', async () => {
    const filters = ['orders/1', '+/1', 'plain', '$share/g/orders/#', '$replay/latest/orders/#'];
    const client = await run.subscribe(filters);
    client.subscribe('orders/2', { qos: 0 });
    await run.publish(numbered(0, 3));
    await run.publish(['entry'], { topicName: 'audit/1' });
    expect(await run.rewind({ dryRun: true })).toMatchObject({
      outcome: 'dry-run',
      messages: 4,
      isCountComplete: true,
      filters: ['orders/1', '+/1'],
      warnings: [
        saying('"+/1" also matches topics without a stream'),
        saying(
          '"plain" is not rewound: no stream stores its topics. To store them from now on, set streams.NAME.filter = "plain"',
        ),
        saying('"$share/g/orders/#" is not rewound: a shared subscription'),
        saying('"$replay/latest/orders/#" is not rewound: a replay subscription'),
        saying('"orders/2" is not rewound: nothing is queued at QoS 0'),
      ],
    });
    expect(client.state).toBe('open');
    expect((await run.connect()).payloads).toEqual([]);
    await run.rewind({ stream: 'orders' });
    expect((await run.connect()).payloads).toEqual(numbered(0, 3));
  });

  it('covers a stream that was added at run time, and warns that it is new', async () => {
    await run.subscribe(['late/#'], 2);
    const from = run.now();
    await run.publish(['before the stream'], { topicName: 'late/1' });
    for (const { engine } of run.brokers) void engine.streams.set([...(OPTIONS.streams ?? []), 'late late/#']);
    await until(() => run.brokers.every(({ engine }) => engine.streams.status.active.length >= 3), {
      step: () => run.cluster.pass(100),
    });
    await run.publish(numbered(0, 3), { topicName: 'late/1' });
    const warnings = [saying('The stream late was added or changed after that time')];
    expect(await run.rewind({ from })).toMatchObject({ messages: 3, warnings });
    await run.kill();
    expect((await run.connect()).payloads).toEqual(numbered(0, 3));
  });

  it('leaves the open handshakes of a share group and a replay alone', async () => {
    const client = await run.subscribe(['orders/a', '$share/g/orders/b', '$replay/latest/orders/c'], 2, {
      acks: 'manual',
    });
    for (const name of ['a', 'b', 'c']) await run.publish([name], { topicName: `orders/${name}` });
    expect(client.payloads).toEqual(['a', 'b', 'c']);
    run.heldIds.clear(); // as if nothing had arrived
    await run.rewind();
    expect((await run.connect()).payloads).toEqual(['b', 'c', 'a']);
  });

  it('shares its time syntax with replays', async () => {
    await run.publish(['old']);
    await run.cluster.pass(3000);
    await run.publish(['recent']);
    expect((await run.subscribe(['$replay/2s/orders/#'])).payloads).toEqual(['recent']);
  });

  it('reports history that retention has deleted', async () => {
    await run.subscribe(['orders/#']);
    const from = run.now();
    await run.publish(numbered(0, 5));
    for (const shard of await run.home.storage.listShards('mqtt/default/streams/')) {
      const { end } = await run.home.storage.describeShard(shard);
      if (end === 5) await run.home.storage.trim(shard, (end - 2) as typeof end); // an offset
    }
    const warnings = ['The stream orders has deleted its older messages.'];
    expect(await run.rewind({ from })).toMatchObject({ messages: 2, warnings });
    expect((await run.connect()).payloads).toEqual(['3', '4']);
  });

  it('leaves the client connected if it refuses or has nothing to rewind', async () => {
    const client = await run.subscribe(['orders/#', 'audit/#']);
    await run.cluster.connect(run.home, { clientId: 'clean' });
    await run.connect({ clientId: '$bridge/cloud' });
    await run.publish(['0']);
    const refused = (reason: string, text = '') => ({
      outcome: 'refused',
      reason,
      message: saying(text),
    });
    expect(await run.rewind({}, 'biling')).toEqual(refused('unknown', '"biling"'));
    expect(await run.rewind({}, 'clean')).toEqual(refused('not-persistent'));
    expect(await run.rewind({}, '$bridge/cloud')).toEqual(refused('bridge'));
    const from = 'offset-2';
    expect(await run.rewind({ from })).toEqual(
      refused('invalid-start', 'one of the streams that the client reads (orders, audit)'),
    );
    expect(await run.rewind({ from, stream: 'orders' })).toEqual(refused('invalid-start', 'at offset 1'));
    expect(await run.rewind({ stream: 'order' })).toEqual(refused('invalid-start', '(orders, audit)'));
    expect(await run.rewind({ from: run.now() })).toMatchObject({ outcome: 'unchanged', messages: 0 });
    const beforeQoS0 = run.now();
    await run.publish(['at most once'], { qos: 0 });
    expect(await run.rewind({ from: beforeQoS0 })).toMatchObject({ outcome: 'unchanged', warnings: [saying('QoS 0')] });
    for (const invalid of ['soon', '2999-01-01', undefined, { kind: 'earliest' }])
      expect(await run.rewind({ from: invalid } as RewindOptions)).toEqual(refused('invalid-start'));
    expect(client.state).toBe('open');
  });

  it.each([
    ['slow', 400, 16],
    ['stalled', 60_000, 0],
  ])('stops counting at its time limit if reads are %s, and still rewinds everything', async (_, readMs, messages) => {
    await run.subscribe(['orders/#']);
    await run.publish(numbered(0, 99), { qos: 1 });
    await run.publish(['99']); // replaces the cached page
    const { storage } = run.home;
    const read = storage.read.bind(storage);
    const stalled = new AbortController();
    const slow = jest.spyOn(storage, 'read').mockImplementation(async (id, range) => {
      if (id.includes('orders')) await pause(run.cluster.clock, readMs, stalled.signal);
      return read(id, range);
    });
    expect(await run.rewind()).toMatchObject({ outcome: 'rewound', messages, isCountComplete: false });
    slow.mockRestore();
    stalled.abort();
    expect((await run.connect()).payloads).toEqual(numbered(0, 100));
  });
});
