// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of rules are plain text

// Rewritten topics and automatic subscriptions, as clients see them.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { resolveBrokerOptions } from '../../src/api/options/options.js';
import { parseAutoSubscription } from '../../src/connection/auto-subscribe.js';
import { TopicRewrite } from '../../src/connection/topic-rewrite.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const start = (options: Partial<Parameters<typeof TestBroker.start>[0]> = {}) =>
  TestBroker.start({ meta: createMemoryMeta(), ...options });

const seenBy = (client: TestClient) =>
  client.pending.map((packet) => (packet.type === 'publish' ? `${packet.topicName} ${packet.payload}` : packet.type));

const ann = { clientId: 'c1', username: 'ann' };

describe('A rewrite rule', () => {
  it.each([
    ['publish y/+/z/# -> y/z/${2}', 'y/a/z/b/c', 'y/z/b/c'],
    ['publish y/+/z/# -> y/z/${2}', 'y/a/z', 'y/z'],
    ['publish y/+/z/# -> y/z/${2}', 'y/a/x', 'y/a/x'],
    ['publish +/+ -> ${2}/${1}', 'a/b', 'b/a'],
    ['publish +/+ -> ${2}/${1}/', '/b', 'b//'],
    ['publish # -> all/${1}', 'a/b', 'all/a/b'],
    ['publish # -> all/${1}', '$SYS/x', '$SYS/x'],
    ['publish a -> ${username}/${clientid}/a', 'a', 'ann/c1/a'],
    ['both a/+ -> b/${1}', 'a/é✓', 'b/é✓'],
    ['subscribe a -> b', 'a', 'a'],
  ])('%s rewrites %s to %s', (rule, from, to) => {
    expect(TopicRewrite.of([rule])?.topicName(from, ann)).toBe(to);
  });

  it.each([
    ['subscribe old/# -> new/${1}', 'old/a/+/#', 'new/a/+/#'],
    ['subscribe old/# -> new/${1}', 'old/#', 'new/#'],
    ['subscribe old/+ -> new/${1}', 'old/#', 'old/#'], // wider than the rule
    ['subscribe old/+ -> new/${1}', 'old/+', 'new/+'],
    ['subscribe old/# -> new/${1}', '$share/g/old/+', '$share/g/new/+'],
    ['subscribe old/# -> new/${1}', '$exclusive/old/x', '$exclusive/new/x'],
    ['subscribe old/# -> new/${1}', '#', '#'],
    ['publish old/# -> new/${1}', 'old/a', 'old/a'],
  ])('%s rewrites the filter %s to %s', (rule, from, to) => {
    expect(TopicRewrite.of([rule])?.topicFilter(from, ann)).toBe(to);
  });

  it.each(['old', 'old/'])('rejects %s if the result is empty', (topic) => {
    const rules = TopicRewrite.of(['both old/# -> ${1}']);
    expect(rules?.topicName('old/a', ann)).toBe('a');
    expect(rules?.topicName(topic, ann)).toBeUndefined();
    expect(rules?.topicFilter(topic, ann)).toBeUndefined();
  });

  it('applies alone: the first match wins, and nothing is rewritten twice', () => {
    const rules = TopicRewrite.of(['publish a/b -> first', 'publish a/+ -> second', 'publish first -> third']);
    expect(rules?.topicName('a/b', ann)).toBe('first');
    expect(rules?.topicName('a/c', ann)).toBe('second');
  });

  it.each(['a/b', 'a+', '#', '', '$x'])('rejects a client id %j that is not a plain topic level', (clientId) => {
    const rules = TopicRewrite.of(['both a -> ${clientid}/a']);
    expect(rules?.topicName('a', { clientId, username: undefined })).toBeUndefined();
    expect(rules?.topicFilter('a', { clientId, username: undefined })).toBeUndefined();
  });

  it.each([
    'publish a',
    'sometimes a -> b',
    'publish a# -> b',
    'publish a/+ -> b/${2}',
    'publish a/+ -> b/x${1}',
    'publish a/# -> ${1}/b',
    'publish a/# -> b/#',
    'publish a -> ${password}',
    'publish $share/g/a -> b',
  ])('%j is rejected at startup', (rule) => {
    expect(() => resolveBrokerOptions({ rewrite: [rule] })).toThrow(/rewrite rule/);
  });

  // [attack 33]
  it('takes time linear in the topic length (attack 33)', () => {
    const rules = TopicRewrite.of(['publish +/+/+/+/+/+/+/+/# -> x/${9}']);
    const topic = 'a/'.repeat(30_000);
    expect(rules?.topicName(topic, ann)).toHaveLength(topic.length - 14);
  });
});

describe('Rewritten topics', () => {
  const rewrite = ['publish old/# -> new/${1}', 'subscribe old/# -> new/${1}', 'publish soon/# -> $delayed/5/${1}'];

  it('are what subscribers see, and UNSUBSCRIBE finds them', async () => {
    await using broker = await start({ rewrite });
    const plain = await broker.connect();
    await plain.subscribe('#');
    const old = await broker.connect();
    await old.subscribe('old/+');
    const device = await broker.connect();
    device.publish({ topicName: 'old/1', payload: 'x' });
    device.publish({ topicName: 'soon/2', payload: 'y' });
    await broker.idle();
    expect(seenBy(plain)).toEqual(['new/1 x']);
    expect(seenBy(old)).toEqual(['new/1 x']);
    await broker.advance('5s');
    expect(seenBy(plain)).toEqual(['new/1 x', '2 y']);
    await old.receive('publish');
    expect((await old.unsubscribe(['old/+', 'old/#'])).reasonCodes).toEqual([0, 0x11]);
  });

  // [attack 18]
  it('are checked by access rules instead of the original topics (attack 18)', async () => {
    const acl = { rules: ['deny all new/secret/#', 'allow all new/#', 'allow all elsewhere/#'] };
    await using broker = await start({ rewrite, auth: { acl } });
    const device = await broker.connect();
    const reasons: number[] = [];
    for (const topicName of ['old/1', 'old/secret/1', 'other']) {
      device.publish({ topicName, qos: 1 });
      reasons.push((await device.receive('puback')).reasonCode);
    }
    expect(reasons).toEqual([0x10, 0x87, 0x87]);
    expect((await device.subscribe(['old/1', 'old/secret/1', 'old/#', 'elsewhere/1'])).reasonCodes).toEqual([
      0, 0x87, 0, 0,
    ]);
    for (const topicName of ['new/2', 'new/secret/2']) await broker.broker.publish({ topicName, payload: '', qos: 0 });
    await broker.idle();
    expect(seenBy(device)).toEqual(['new/2 ']); // the readable part of old/#
  });

  it('work with topic aliases, which refer to the original topic', async () => {
    await using broker = await start({ rewrite });
    const watcher = await broker.connect();
    await watcher.subscribe('new/#');
    const device = await broker.connect();
    device.publish({ topicName: 'old/1', payload: '1', properties: { topicAlias: 1 } });
    device.publish({ topicName: '', payload: '2', properties: { topicAlias: 1 } });
    await broker.idle();
    expect(seenBy(watcher)).toEqual(['new/1 1', 'new/1 2']);
  });

  it('that are invalid are rejected: 0x90 and 0x8F', async () => {
    await using broker = await start({ rewrite: ['both a -> ${clientid}/a'] });
    const odd = await broker.connect({ clientId: 'x/+' });
    odd.publish({ topicName: 'a', qos: 1 });
    expect((await odd.receive('puback')).reasonCode).toBe(0x90);
    expect((await odd.subscribe(['a', 'b'])).reasonCodes).toEqual([0x8f, 0]);
  });
});

describe('An automatic subscription', () => {
  it('is created for every client, with its options, and without a SUBACK', async () => {
    await using broker = await start({
      autoSubscribe: [
        { topicFilter: 'inbox/${clientid}', qos: 1 },
        { topicFilter: 'user/${username}/#' },
        { topicFilter: 'all', noLocal: true, retainAsPublished: true, retainHandling: 2 },
      ],
    });
    await broker.broker.publish({ topicName: 'all', payload: Buffer.from('kept'), qos: 1, retain: true });
    await broker.broker.publish({ topicName: 'inbox/one', payload: Buffer.from('kept'), qos: 1, retain: true });
    const one = await broker.connect({ clientId: 'one' });
    const two = await broker.connect({ clientId: 'two', version: 4 });
    await broker.idle();
    expect(seenBy(one)).toEqual(['inbox/one kept']);
    one.publish({ topicName: 'inbox/two', payload: 'hello', qos: 1 });
    one.publish({ topicName: 'all', payload: 'mine', retain: true });
    two.publish({ topicName: 'user/ann/x', payload: 'nobody' });
    await broker.idle();
    expect(seenBy(one).slice(1)).toEqual(['puback']);
    expect(seenBy(two)).toEqual(['inbox/two hello', 'all mine']);
    const [hello, mine] = two.pending;
    expect(hello).toMatchObject({ qos: 1 });
    expect(mine).toMatchObject({ retain: true });
  });

  it('is subject to permissions and limits like a SUBSCRIBE', async () => {
    const auth = { acl: { rules: ['allow subscribe ok/#', 'allow publish #'] } };
    const autoSubscribe = ['no', 'ok/1', 'ok/2'].map((topicFilter) => ({ topicFilter }));
    await using broker = await start({ auth, autoSubscribe, engine: { subscriptionsMax: 1 } });
    const client = await broker.connect();
    await broker.idle();
    expect(broker.broker.stats.subscriptions).toBe(1);
    for (const topicName of ['no', 'ok/1', 'ok/2']) client.publish({ topicName, payload: 'x' });
    await broker.idle();
    expect(seenBy(client)).toEqual(['ok/1 x']);
  });

  // [attack 11]
  it.each(['a/b', '+', '#', '$SYS'])(
    'is skipped for a client id %j, which is treated as a literal (attack 11)',
    async (clientId) => {
      await using broker = await start({ autoSubscribe: [{ topicFilter: '${clientid}/x' }, { topicFilter: 'y' }] });
      const client = await broker.connect({ clientId });
      client.publish({ topicName: 'a/x' });
      client.publish({ topicName: 'y', payload: '1' });
      await broker.idle();
      expect(seenBy(client)).toEqual(['y 1']);
    },
  );

  it('is also created for a resumed session, and is persisted with it', async () => {
    await using broker = await start({ autoSubscribe: [{ topicFilter: 'a', qos: 1, retainHandling: 1 }] });
    const stays = { clientId: 'c', cleanStart: false, properties: { sessionExpiryInterval: 600 } };
    const first = await broker.connect(stays);
    await broker.idle();
    first.disconnect();
    await first.closed;
    await broker.broker.publish({ topicName: 'a', payload: Buffer.from('1'), qos: 1, retain: true });
    await broker.restart();
    const second = await broker.connect(stays);
    expect(second.connack.sessionPresent).toBe(true);
    await broker.idle();
    expect(seenBy(second)).toEqual(['a 1']); // from the queue, not a second retained delivery
    const { packetId } = await second.receive('publish');
    second.puback(packetId);
    expect((await second.unsubscribe('a')).reasonCodes).toEqual([0]);
    second.disconnect();
    await second.closed;
    const third = await broker.connect(stays);
    await broker.idle();
    expect(seenBy(third)).toEqual(['a 1']); // a new subscription again, so it gets the retained message
  });

  it('can be configured in one line', () => {
    expect(parseAutoSubscription('qos=1 nl rap rh=2 a/${clientid}')).toEqual({
      topicFilter: 'a/${clientid}',
      qos: 1,
      noLocal: true,
      retainAsPublished: true,
      retainHandling: 2,
    });
    expect(parseAutoSubscription('nl')).toEqual({ topicFilter: 'nl' });
    for (const line of ['', 'qos=3 a', 'qos=1']) expect(() => parseAutoSubscription(line)).toThrow(/cannot be read/);
    for (const topicFilter of ['a#', '${who}/x', 'x${clientid}'])
      expect(() => resolveBrokerOptions({ autoSubscribe: [{ topicFilter }] })).toThrow(/automatic subscription/);
    expect(() => resolveBrokerOptions({ autoSubscribe: [{ topicFilter: '$share/g/a', noLocal: true }] })).toThrow(
      /no local/,
    );
  });
});

describe('$exclusive/', () => {
  it('needs permission for the filter after the prefix', async () => {
    await using broker = await start({ auth: { acl: { rules: ['allow subscribe ok/#'] } } });
    const client = await broker.connect();
    expect(
      (await client.subscribe(['$exclusive/ok/1', '$exclusive/no', '$exclusive/$share/g/ok/1'])).reasonCodes,
    ).toEqual([0, 0x87, 0x87]);
  });
});
