import { describe, expect, it } from '@jest/globals';
import { decodeResponse, ErrorCode, encodeRequest } from '@robustmq/kafka-wire';
import {
  ApiVersions,
  DescribeConfigs,
  DescribeGroups,
  Fetch,
  ListOffsets,
  Metadata,
  OffsetCommit,
  OffsetFetch,
  SaslAuthenticate,
  SaslHandshake,
} from '@robustmq/kafka-wire/apis';
import type { Authentication, BrokerHooks } from '@robustmq/mqtt-broker';
import { AccessStore, BanStore } from '@robustmq/mqtt-broker/access';
import { createPrng } from '@robustmq/stdx/prng';
import { type MemoryClient, REMOTE, startMemoryServer } from './memory-server.js';

const list = async (client: MemoryClient) =>
  (await client.request(Metadata, { topics: null })).topics.map(({ name }) => name);
const header = { version: 1, correlationId: 1, clientId: 'test' };
const framed = (bytes: Buffer) => Buffer.concat([Buffer.from([0, 0, 0, bytes.length]), bytes]);
/** Accepts every user whose password is `right`, without the cost of hashing. */
const users = (accepted: Partial<Authentication> = {}): BrokerHooks => ({
  authenticators: [
    {
      authenticate: ({ username, password }) =>
        String(password) === 'right'
          ? ({ kind: 'accepted', username, ...accepted } as Authentication)
          : { kind: 'unknown' },
    },
  ],
});

describe('authentication', () => {
  it.each([
    ['loopback', true, false],
    ['everywhere', true, true],
    ['nowhere', false, false],
  ] as const)('admits anonymous clients from %s', async (anonymous, ...expected) => {
    await using server = await startMemoryServer({ auth: { anonymous } });
    const admits = (client: MemoryClient) =>
      list(client).then(
        () => true,
        () => false,
      );
    expect([await admits(server.connect()), await admits(server.connect(REMOTE))]).toEqual(expected);
  });

  it('closes the connection after a wrong password, a reserved client id, or a request during SASL', async () => {
    await using server = await startMemoryServer({ hooks: users(), auth: { clientIds: { bound: 'only-this' } } });
    const [right, wrong, bridge, bound, early] = Array.from({ length: 5 }, () => server.connect()) as [
      MemoryClient,
      MemoryClient,
      MemoryClient,
      MemoryClient,
      MemoryClient,
    ];
    bridge.clientId = '$bridge/cloud';
    const codes = [
      await right.logIn('a', 'right'),
      await wrong.logIn('a', 'wrong'),
      await bridge.logIn('a', 'right'),
      await bound.logIn('bound', 'right'),
    ];
    expect(codes).toEqual([0, 58, 58, 58]);
    await early.request(SaslHandshake, { mechanism: 'PLAIN' });
    for (const client of [wrong, bridge, bound, early]) await expect(list(client)).rejects.toThrow('closed');
    expect(await list(right)).toHaveLength(2);
    expect((await right.request(SaslHandshake, { mechanism: 'PLAIN' })).errorCode).toBe(ErrorCode.ILLEGAL_SASL_STATE);
  });

  it('names the mechanisms, and accepts tokens without headers after handshake version 0', async () => {
    await using server = await startMemoryServer({ hooks: users() });
    const client = server.connect(REMOTE);
    expect(await client.request(SaslHandshake, { mechanism: 'GSSAPI' }, 0)).toEqual({
      errorCode: ErrorCode.UNSUPPORTED_SASL_MECHANISM,
      mechanisms: ['PLAIN'],
    });
    await client.request(SaslHandshake, { mechanism: 'PLAIN' }, 0);
    client.send(framed(Buffer.from('a\0a\0right')));
    expect([(await client.nextFrame()).length, await list(client)]).toEqual([0, ['secret', 'sensors']]);
  });

  it.each(['', 'a\0right', 'admin\0a\0right'])('refuses the PLAIN message %j', async (message) => {
    await using server = await startMemoryServer({ hooks: users() });
    const client = server.connect();
    await client.request(SaslHandshake, { mechanism: 'PLAIN' });
    expect((await client.request(SaslAuthenticate, { authBytes: Buffer.from(message) })).errorCode).toBe(58);
  });

  it('sends no failure while the credentials cannot be checked, so that clients retry', async () => {
    await using server = await startMemoryServer({ hooks: users({ kind: 'refused', reasonCode: 0x88, why: 'down' }) });
    await expect(server.connect().logIn('a', 'right')).rejects.toThrow('closed');
  });

  it('closes a connection when a step of the clock passes the expiry of its credentials', async () => {
    await using server = await startMemoryServer({ hooks: users({ expiresAtMs: 2e12 }) });
    const client = server.connect();
    expect(await client.logIn('a', 'right')).toBe(0);
    server.mqtt.clock.setWallTime(2e12);
    await server.mqtt.advance(1);
    expect(client.isClosed).toBe(true);
  });

  it('closes connections after a ban, the removal of the user, and the expiry of the credentials', async () => {
    await using server = await startMemoryServer({ hooks: users({ expiresAtMs: 2e12 }) });
    const { meta, clock } = server.mqtt;
    const store = new AccessStore(meta);
    await store.setUser('removed', 'password');
    await server.mqtt.idle();
    const [banned, removed, expiring] = [server.connect(), server.connect(), server.connect()];
    clock.setWallTime(2e12 - 1000);
    expect([
      await banned.logIn('banned', 'right'),
      await removed.logIn('removed', 'password'),
      await expiring.logIn('a', 'right'),
    ]).toEqual([0, 0, 0]);
    const closed = () => server.mqtt.idle().then(() => [banned, removed, expiring].map(({ isClosed }) => isClosed));
    await new BanStore(meta, clock).add({ kind: 'user', value: 'banned', untilMs: undefined, reason: '' });
    expect(await closed()).toEqual([true, false, false]);
    expect(await server.connect().logIn('banned', 'right')).toBe(58);
    await store.removeUser('removed');
    expect(await closed()).toEqual([true, true, false]);
    await server.mqtt.advance(1000);
    expect(await closed()).toEqual([true, true, true]);
  });

  it('does not take over the MQTT session with the same client id', async () => {
    await using server = await startMemoryServer();
    await server.mqtt.connect({ clientId: 'test' });
    const device = server.mqtt.broker.aedes.clients['test'];
    await list(server.connect());
    expect([server.mqtt.broker.connectionCount, server.mqtt.broker.aedes.clients['test'] === device]).toEqual([
      1,
      true,
    ]);
  });
});

describe('authorization', () => {
  it('hides a forbidden stream from every API, and applies changed rules to an open connection', async () => {
    await using server = await startMemoryServer({ hooks: users() });
    const store = new AccessStore(server.mqtt.meta);
    await server.publish(['sensors/a', 'sensors/b', 'secret/a']);
    await store.setRules('all', ['allow subscribe user=b sensors/b']);
    await server.mqtt.idle();
    const client = server.connect();
    await client.logIn('b', 'right');
    expect([await list(client), (await client.fetch(0)).offsets]).toEqual([['sensors'], [1]]);
    const denied = { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED };
    expect(await client.fetch(0, { topic: 'secret' })).toMatchObject({ ...denied, highWatermark: -1, records: [] });
    expect((await client.request(Metadata, { topics: [{ name: 'secret' }] })).topics).toMatchObject([denied]);
    expect(
      (
        await client.request(ListOffsets, {
          topics: [{ name: 'secret', partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
        })
      ).topics,
    ).toMatchObject([{ partitions: [{ ...denied, offset: -1 }] }]);
    expect(
      (
        await client.request(DescribeConfigs, {
          resources: [{ resourceType: 2, resourceName: 'secret', configurationKeys: null }],
        })
      ).results,
    ).toMatchObject([{ ...denied, configs: [] }]);
    const waiting = client.fetch(2, { maxWaitMs: 500 });
    await store.setRules('all', ['allow subscribe secret/#']);
    await server.mqtt.idle();
    await server.publish(['sensors/b']);
    await server.mqtt.advance(500);
    expect(await waiting).toMatchObject({ ...denied, records: [] });
    expect(await list(client)).toEqual(['secret']);
  });

  it('asks the authorizer about each filter that the stream has had, and retries while it is unavailable', async () => {
    let isDown = true;
    const maySubscribe = async (_: unknown, filter: string) => {
      if (isDown) throw new Error('down');
      return filter === 'sensors/#' ? 'deny' : 'allow';
    };
    await using server = await startMemoryServer({
      hooks: { authorizer: { mayPublish: () => 'allow', maySubscribe } },
    });
    await server.publish(['sensors/a']);
    await server.mqtt.broker.streams.set(['sensors public/#']);
    await server.publish(['public/a']);
    const client = server.connect();
    expect((await client.fetch(0)).errorCode).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER);
    isDown = false;
    expect((await client.fetch(0)).offsets).toEqual([1]);
  });

  it('passes each record through onDeliver and authorizeForward, and closes the connection if one throws', async () => {
    await using server = await startMemoryServer({
      hooks: { onDeliver: ({ topicName }) => (topicName === 'sensors/a' ? 'drop' : { payload: Buffer.from('hook') }) },
    });
    const { aedes } = server.mqtt.broker;
    aedes.authorizeSubscribe = (_, subscription, done) =>
      done(null, subscription.topic === 'secret/#' ? null : subscription);
    aedes.authorizeForward = ({ id }, packet) => {
      if (packet.topic === 'sensors/d') throw new Error('a bug');
      return packet.topic === 'sensors/b' ? null : { ...packet, topic: 'renamed', payload: `${packet.payload} ${id}` };
    };
    await server.publish(['sensors/a', 'sensors/b', 'sensors/c']);
    const client = server.connect();
    expect(await list(client)).toEqual(['sensors']);
    expect((await client.fetch(0)).records).toMatchObject([{ offset: 2, key: 'renamed', value: 'hook test' }]);
    await server.publish(['sensors/d']);
    await expect(client.fetch(2)).rejects.toThrow('closed');
    await server.mqtt.idle();
    expect(server.metric('kafka_buffered_bytes')).toBe(0);
  });

  it('applies the share rules to a group, whose name is one topic level', async () => {
    await using server = await startMemoryServer({ auth: { acl: { shareRules: ['allow subscribe lake/#'] } } });
    const { running: broker } = server.mqtt;
    const reader = broker.readers.open({ ...REMOTE, scope: 'loopback' });
    await reader.logIn({ clientId: '' });
    const [stream] = broker.readers.streams.streams();
    const decisions = ['lake', 'other', 'lake/x', '#'].map((group) => stream && reader.mayJoin(group, stream));
    expect(await Promise.all(decisions)).toEqual(['allow', 'deny', 'deny', 'deny']);
  });
});

describe('a connection', () => {
  it('answers a newer ApiVersions in version 0, and closes for another unsupported request', async () => {
    await using server = await startMemoryServer();
    const client = server.connect(REMOTE);
    client.send(encodeRequest(ApiVersions, { ...header, version: 4 }, {}));
    const { errorCode, apiKeys } = decodeResponse(ApiVersions, 0, await client.nextFrame());
    expect(errorCode).toBe(ErrorCode.UNSUPPORTED_VERSION);
    for (const [apiKey, minVersion, maxVersion] of [
      [18, 0, 3],
      [3, 0, 12],
      [1, 4, 13],
      [0, 3, 9],
    ])
      expect(apiKeys).toContainEqual({ apiKey, minVersion, maxVersion });
    await expect(server.connect().request(Metadata, { topics: null }, 13)).rejects.toThrow('closed');
    await expect(server.connect().request({ ...Metadata, key: 19 }, { topics: null })).rejects.toThrow('closed');
  });

  it('limits the size of a request, more strictly before authentication', async () => {
    await using server = await startMemoryServer();
    const large = { topics: [{ name: 'x'.repeat(17_000) }] };
    await expect(server.connect().request(Metadata, large)).rejects.toThrow('closed');
    const client = server.connect();
    await list(client);
    expect((await client.request(Metadata, large)).topics).toHaveLength(1);
    client.send(Buffer.from([0, 0x10, 0, 1]));
    await expect(client.nextFrame()).rejects.toThrow('closed');
  });

  it('handles the next request only when the response has been read', async () => {
    await using server = await startMemoryServer();
    const client = server.connect();
    client.isReading = false;
    const request = encodeRequest(Metadata, header, { topics: null });
    for (const byte of Buffer.concat([request, request, request])) client.send(Buffer.from([byte]));
    for (const value of [1, 2]) {
      await server.mqtt.idle();
      expect(server.metric('kafka_requests_total')).toMatchObject([{ value }]);
      client.drain();
    }
  });

  it('closes after 10 s without authentication, and after 10 minutes without progress', async () => {
    await using server = await startMemoryServer();
    const clients = [
      server.connect(),
      server.connect(REMOTE),
      server.connect(),
      server.connect(),
      server.connect(),
    ] as const;
    const [, remote, local, stalled, active] = clients;
    stalled.isReading = false;
    for (const client of [remote, local]) await client.request(ApiVersions, {});
    for (const client of [stalled, active]) await list(client);
    await server.mqtt.advance(10_000);
    expect(clients.map(({ isClosed }) => isClosed)).toEqual([true, true, false, false, false]);
    await list(active);
    await server.mqtt.advance(590_000);
    expect(clients.map(({ isClosed }) => isClosed)).toEqual([true, true, true, true, false]);
    expect(server.metric('kafka_connections')).toBe(1);
  });

  it('is closed until the partition counts are known', async () => {
    await using server = await startMemoryServer({ partitions: 2, hasMetadata: false });
    await expect(list(server.connect())).rejects.toThrow('closed');
    server.meta.setReachability('reachable');
    await server.mqtt.advance(1000);
    const { topics } = await server.connect().request(Metadata, { topics: [{ name: 'sensors' }] });
    expect(topics[0]?.partitions).toHaveLength(2);
  });

  it('is answered or closed after a damaged request, which disturbs no other client', async () => {
    await using server = await startMemoryServer({ partitions: 2 });
    const device = await server.mqtt.connect();
    await server.publish(['sensors/1', 'sensors/2']);
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 100, partitionIndex: 0, timestamp: 0 }];
    const topics = [{ topic: 'sensors', name: 'sensors', partitions }];
    const prng = createPrng('requests');
    for (let round = 0; round < 1000; round++) {
      const api = prng.pick([Fetch, ListOffsets, Metadata]);
      const request = encodeRequest(
        api,
        { ...header, version: prng.between(...api.versions) },
        { maxWaitMs: 0, minBytes: 0, maxBytes: 100, topics },
      );
      for (let left = prng.between(1, 3); left > 0; left--)
        request[prng.between(4, request.length - 1)] = prng.pick([0, 1, 0x7f, 0x80, 0xff]);
      const client = server.connect();
      client.send(request);
      const outcome = client.nextFrame().then(
        () => true,
        () => true,
      );
      if (!(await Promise.race([outcome, server.mqtt.idle()]))) await server.mqtt.advance(30_000); // a long poll
      await outcome;
    }
    // `failed` counts the exceptions that are not about the format.
    expect(server.metric('kafka_connections_closed_total')).not.toContainEqual({
      labels: { reason: 'failed' },
      value: expect.anything(),
    });
    expect(server.metric('kafka_buffered_bytes')).toBe(0);
    device.ping();
    await device.receive('pingresp');
  });
});

describe('the response budget', () => {
  const names = Array.from({ length: 40 }, (_, n) => String(n).padEnd(900, 'x'));
  const topics = [{ name: 'sensors', partitionIndexes: [...Array(2000).keys()] }];

  it.each([
    ['OffsetFetch', (client: MemoryClient) => client.request(OffsetFetch, { groups: [{ groupId: 'lake', topics }] })],
    ['DescribeGroups', (client: MemoryClient) => client.request(DescribeGroups, { groups: names })],
    ['Metadata', (client: MemoryClient) => client.request(Metadata, { topics: names.map((name) => ({ name })) })],
  ])('counts an unread %s response, and then admits only small ones', async (_, ask) => {
    await using server = await startMemoryServer({ kafkaLimits: { bufferedBytesMax: 30_000 } });
    const [stalled, other] = [server.connect(), server.connect()];
    for (const client of [stalled, other]) await list(client);
    stalled.isReading = false;
    await ask(stalled);
    await server.mqtt.idle();
    expect(server.metric('kafka_buffered_bytes')).toBe(stalled.pendingBytes);
    expect(await list(other)).toHaveLength(2);
    await expect(ask(other)).rejects.toThrow('closed');
    await server.mqtt.advance(10_000);
    expect([stalled.isClosed, server.metric('kafka_buffered_bytes')]).toEqual([true, 0]);
  });

  it('stops a response for many groups while it is collected', async () => {
    await using server = await startMemoryServer({ kafkaLimits: { bufferedBytesMax: 20_000 } });
    const client = server.connect();
    const groups = Array.from({ length: 10 }, (_, n) => ({ groupId: `group${n}`, topics: null }));
    const partitions = [{ partitionIndex: 0, committedOffset: 0, committedMetadata: 'x'.repeat(4000) }];
    const commit = { generationId: -1, memberId: '', topics: [{ name: 'sensors', partitions }] };
    for (const { groupId } of groups) await client.request(OffsetCommit, { ...commit, groupId });
    await expect(client.request(OffsetFetch, { groups })).rejects.toThrow('closed');
  });

  it('has room for other responses while unread records make fetches wait', async () => {
    await using server = await startMemoryServer({ kafkaLimits: { bufferedBytesMax: 8_000_000 } });
    await server.publish(Array(4).fill('sensors/1'), 'x'.repeat(300_000));
    const clients = Array.from({ length: 20 }, () => Object.assign(server.connect(), { isReading: false }));
    const counts = [];
    for (const client of clients) counts.push((await client.fetch(0)).offsets.length);
    expect([counts[0], counts.at(-1)]).toEqual([3, 0]);
    const other = server.connect();
    await list(other);
    expect((await other.request(DescribeGroups, { groups: names })).groups).toHaveLength(40);
    expect(server.metric('kafka_buffered_bytes')).toBeLessThan(8_000_000);
  });

  it('answers a consumer at once while a hundred others read nothing', async () => {
    await using server = await startMemoryServer({ kafkaLimits: { bufferedBytesMax: 4_000_000 } });
    await server.publish(Array(100).fill('sensors/1'), 'x'.repeat(2000));
    const stalled = Array.from({ length: 100 }, () => Object.assign(server.connect(), { isReading: false }));
    for (const client of stalled) await client.fetch(0);
    const healthy = server.connect();
    const offsets: number[] = [];
    for (let round = 0; round < 100; round++) offsets.push(...(await healthy.fetch(offsets.length)).offsets);
    expect(offsets).toEqual([...Array(100).keys()]);
    await server.mqtt.advance(10_000);
    expect((await healthy.fetch(0)).offsets).toHaveLength(100);
  });
});

it('large incomplete requests share a limit, and small ones are still answered', async () => {
  await using server = await startMemoryServer({ kafkaLimits: { bufferedBytesMax: 1_000_000 } });
  const incomplete = Buffer.alloc(600_000);
  incomplete.writeInt32BE(700_000);
  const begin = async () => {
    const client = server.connect();
    await list(client);
    await server.mqtt.idle();
    client.send(incomplete);
    return client;
  };
  const clients = [await begin(), await begin(), await begin()];
  expect(clients.map(({ isClosed }) => isClosed)).toEqual([false, false, true]);
  expect(await list(server.connect())).toHaveLength(2);
  clients[0]?.send(Buffer.alloc(1)); // closes it too, which frees its memory
  expect((await begin()).isClosed).toBe(false);
});
