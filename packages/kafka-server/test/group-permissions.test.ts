// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { createHmac } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join as joinPath } from 'node:path';
import { expect, test } from '@jest/globals';
import { ErrorCode } from '@robustmq/kafka-wire';
import { DeleteGroups, JoinGroup, ListGroups, OffsetCommit } from '@robustmq/kafka-wire/apis';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { AccessStore, type BrokerHooks, type BrokerOptions } from '@robustmq/mqtt-broker';
import { startMemoryServer } from './memory-server.js';

const RULES = [
  'user=lake sensors/#',
  'user=ann sensors/7/#',
  'user=amy sensors/7/#',
  'user=bob sensors/8/#',
  'user=fleet sensors/${clientid}/#',
  'user=tenant sensors/#',
].map((rule) => `allow subscribe ${rule}`);
const { GROUP_AUTHORIZATION_FAILED: GROUP_DENIED, TOPIC_AUTHORIZATION_FAILED: TOPIC_DENIED } = ErrorCode;
/** Version 0 of a subscription to `sensors`. */
const SUBSCRIPTION = Buffer.from('000000000001000773656e736f7273ffffffff', 'hex');

async function start(auth: BrokerOptions['auth'] = {}) {
  const hooks: BrokerHooks = {
    authenticators: [{ authenticate: ({ username }) => ({ kind: 'accepted', username }) }],
    onSubscribe: (_, { username }) => (username === 'tenant' ? { topicFilter: 'sensors/9/#' } : 'allow'),
  };
  const server = await startMemoryServer({ auth: { ...auth, acl: { rules: RULES } }, hooks });
  const finish = async <Result>(work: Promise<Result>): Promise<Result> => {
    while ((await Promise.race([work, server.mqtt.advance('100ms').then(() => 'pending')])) === 'pending');
    return await work;
  };
  /** `who` is a user name, and optionally `@` and a client id. */
  const as = async (who: string, password = 'secret') => {
    const [username = '', clientId = 'app'] = who.split('@');
    const client = Object.assign(server.connect(), { clientId });
    await client.logIn(username, password);
    const member = { groupId: 'g', generationId: -1, memberId: '', groupInstanceId: null };
    const topicsAt = (committedOffset: number) => [
      { name: 'sensors', partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: '' }] },
    ];
    const protocols = [{ name: 'range', metadata: SUBSCRIPTION }];
    const join = {
      ...member,
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 30_000,
      protocolType: 'consumer',
      protocols,
    };
    return {
      commit: async (offset = 0) =>
        (await finish(client.request(OffsetCommit, { ...member, topics: topicsAt(offset) }))).topics[0]?.partitions[0]
          ?.errorCode,
      keys: async () => (await finish(client.fetch(0))).records.map(({ key }) => key),
      join: async () => (await finish(client.request(JoinGroup, join, 3))).errorCode,
      delete: async () => (await finish(client.request(DeleteGroups, { groupsNames: ['g'] }))).results[0]?.errorCode,
      count: async () => (await finish(client.request(ListGroups, {}))).groups.length,
    };
  };
  return { ...server, as };
}

test.each([
  ['ann', 'lake'],
  ['ann', 'bob'],
  ['fleet@7', 'fleet@8'],
  ['tenant', 'lake'],
])('%s cannot advance, join, delete or list the group of %s', async (user, owner) => {
  await using server = await start();
  expect(await (await server.as(owner)).commit()).toBe(0);
  await server.mqtt.advance('2m'); // the coordinator releases the group, and must load it again
  const other = await server.as(user);
  expect([await other.commit(), await other.join(), await other.delete(), await other.count()]).toEqual([
    TOPIC_DENIED,
    GROUP_DENIED,
    GROUP_DENIED,
    0,
  ]);
});

test.each([
  ['ann@other', 'ann'],
  ['amy', 'ann'],
  ['tenant@other', 'tenant'],
])('%s can use the group of %s', async (user, owner) => {
  await using server = await start();
  await (await server.as(owner)).commit();
  const other = await server.as(user);
  expect([await other.commit(), await other.count(), await other.delete(), await other.join()]).toEqual([0, 1, 0, 0]);
});

test('a user that may read more does not inherit the skips of a group, but can list and delete it', async () => {
  await using server = await start();
  const [ann, lake] = [await server.as('ann'), await server.as('lake')];
  await ann.commit();
  expect([await lake.join(), await lake.commit(), await ann.commit()]).toEqual([GROUP_DENIED, TOPIC_DENIED, 0]);
  expect([await lake.count(), await lake.delete(), await lake.join()]).toEqual([1, 0, 0]);
});

test('a user succeeds one that may read nothing any more', async () => {
  await using server = await start();
  await (await server.as('ann')).commit();
  await server.mqtt.broker.reconfigure({ rules: RULES.filter((rule) => !rule.includes('user=ann')), limits: {} });
  expect(await (await server.as('amy')).commit()).toBe(0);
});

test.each([
  ['ann', 7],
  ['fleet@8', 8],
  ['tenant', 9],
])('the lag of %s counts only the device %i', async (user, device) => {
  await using server = await start();
  await (await server.as(user)).commit();
  await server.publish(['sensors/1/temp']);
  await server.mqtt.advance('5s');
  expect(server.metric('kafka_group_lag_seconds')).toMatchObject([{ value: 0 }]);
  await server.publish([`sensors/${device}/temp`]);
  await server.mqtt.advance('5s');
  expect(server.metric('kafka_group_lag_seconds')).toMatchObject([{ value: expect.closeTo(5, 0) }]);
});

test('a token limits what a consumer reads, and a narrower token of the same client cannot use its group', async () => {
  const [directory, secret] = [mkdtempSync(joinPath(tmpdir(), 'robustmq-kafka-')), 's'.repeat(32)];
  const keyFile = joinPath(directory, 'secret');
  writeFileSync(keyFile, secret);
  await using server = await start({ jwt: { keyFile, algorithms: ['HS256'], aclClaim: 'acl' } });
  const reading = (filter: string) => {
    const parts = [
      { alg: 'HS256' },
      { sub: 'eve', exp: server.mqtt.clock.wallTime() / 1000 + 600, acl: [`allow subscribe ${filter}`] },
    ];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return server.as('eve', `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`);
  };
  for (const topic of ['sensors/7', 'sensors/8'])
    await server.mqtt.broker.publish({ topicName: topic, payload: 'x', qos: 1 });
  const [wide, narrow] = [await reading('sensors/#'), await reading('sensors/7')];
  expect([await wide.keys(), await narrow.keys()]).toEqual([['sensors/7', 'sensors/8'], ['sensors/7']]);
  expect(await narrow.commit(1)).toBe(0);
  await server.mqtt.advance('5s');
  expect(server.metric('kafka_group_lag_seconds')).toMatchObject([{ value: 0 }]);
  expect(await wide.commit(1)).toBe(0);
  await server.mqtt.advance('5s');
  expect(server.metric('kafka_group_lag_seconds')).toMatchObject([{ value: expect.closeTo(10, -1) }]);
  await server.mqtt.advance('2m');
  expect([await narrow.commit(), await (await reading('#')).commit()]).toEqual([TOPIC_DENIED, 0]);
  rmSync(directory, { recursive: true });
});

test('a group is protected before its first commit', async () => {
  await using server = await start();
  expect([await (await server.as('lake')).join(), await (await server.as('ann')).join()]).toEqual([0, GROUP_DENIED]);
});

test('readers are compared under the current rules', async () => {
  await using server = await start();
  const [ann, amy] = [await server.as('ann'), await server.as('amy')];
  expect([await ann.commit(), await amy.commit()]).toEqual([0, 0]);
  const deny = (who: string) =>
    server.mqtt.broker.reconfigure({ rules: [`deny subscribe ${who}sensors/7/x`, ...RULES], limits: {} });
  await deny('');
  expect([await ann.commit(), await amy.commit()]).toEqual([0, 0]);
  await deny('user=amy ');
  expect([await amy.commit(), await ann.commit()]).toEqual([TOPIC_DENIED, 0]);
});

test('a password change closes the connection', async () => {
  const meta = createMemoryMeta();
  await new AccessStore(meta).setUser('ann', 'old');
  await using server = await startMemoryServer({ meta });
  const client = server.connect();
  expect(await client.logIn('ann', 'old')).toBe(0);
  await new AccessStore(meta).setUser('ann', 'new');
  await server.mqtt.idle();
  expect(client.isClosed).toBe(true);
});
