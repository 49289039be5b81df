import { describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage, StorageError } from '@robustmq/storage-adapter';
import { AccessStore } from '../../src/index.js';
import { encodeSubscribe, encodeUnsubscribe } from '../../src/protocol/encode.js';
import type { QoS } from '../../src/protocol/packets.js';
import { TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';

const LOGINS = {
  clean: { clientId: 'hub', properties: { receiveMaximum: 1 } },
  persistent: { clientId: 'hub', cleanStart: false, properties: { receiveMaximum: 1, sessionExpiryInterval: 600 } },
} as const;
const STATE = ['a/0 old retained', 'a/1 old retained', 'a/2 old retained'];

async function start(options?: TestBrokerOptions) {
  const test = await TestBroker.start(options);
  const publish = async (topicName: string, payload: string, qos: QoS, retain = true) => {
    await test.broker.publish({ topicName, payload, qos, retain });
    await test.idle();
  };
  /** Acknowledges messages until no more arrive. */
  const read = async (client: TestClient): Promise<string[]> => {
    await test.idle();
    const messages = client.take().filter((packet) => packet.type === 'publish');
    for (const { qos, packetId } of messages) if (qos > 0) client.puback(packetId);
    const texts = messages.map(
      ({ topicName, payload, retain }) => `${topicName} ${payload}${retain ? ' retained' : ''}`,
    );
    return texts.length === 0 ? [] : [...texts, ...(await read(client))];
  };
  for (const topicName of ['a/0', 'a/1', 'a/2']) await publish(topicName, 'old', 1);
  return Object.assign(test, { publish, read });
}

function sendSubscribe(client: TestClient, topicFilter: string, qos: QoS = 1, retainHandling: 0 | 2 = 0): void {
  const request = { topicFilter, qos, noLocal: false, retainAsPublished: false, retainHandling };
  client.send(encodeSubscribe({ packetId: client.nextPacketId(), subscriptions: [request], properties: undefined }, 5));
}

function sendUnsubscribe(client: TestClient, filter: string): void {
  client.send(encodeUnsubscribe({ packetId: client.nextPacketId(), topicFilters: [filter], properties: undefined }, 5));
}

function acknowledge(client: TestClient): void {
  for (const one of client.take()) if (one.type === 'publish' && one.qos > 0) client.puback(one.packetId);
}

const arrived = (client: TestClient) => client.pending.flatMap((one) => (one.type === 'publish' ? one.topicName : []));

describe.each(['clean', 'persistent'] as const)('The retained messages of a %s session', (kind) => {
  /** The client has not acknowledged the first retained message. */
  async function stalled(test: TestBroker): Promise<TestClient> {
    const client = await test.connect(LOGINS[kind]);
    await client.subscribe('a/#', { qos: 1 });
    await test.idle();
    return client;
  }

  it.each([0, 1] as const)('precede a marker at QoS %d', async (qos) => {
    await using test = await start();
    const client = await test.connect(LOGINS[kind]);
    for (const filter of ['a/#', 'end']) sendSubscribe(client, filter);
    client.publish({ topicName: 'end', payload: 'x', qos });
    expect(await test.read(client)).toEqual([...STATE, 'end x']);
  });

  it('precede a message for many subscribers, which the others get at once', async () => {
    await using test = await start();
    const others = await Promise.all(Array.from({ length: 70 }, () => test.connect()));
    for (const other of others) await other.subscribe('a/news');
    const client = await stalled(test);
    await test.publish('a/news', 'x', 0, false);
    expect(others.flatMap(arrived)).toHaveLength(70);
    expect(await test.read(client)).toEqual([...STATE, 'a/news x']);
  });

  it.each([0, 60_000])('follow the queue, if it takes %d ms', async (ms) => {
    await using test = await start();
    const client = await test.connect(LOGINS[kind]);
    for (const filter of ['b', 'c']) await client.subscribe(filter, { qos: 1 });
    for (const [payload, qos] of [
      ['1', 1],
      ['2', 1],
      ['3', 0],
    ] as const)
      await test.publish('b', payload, qos);
    sendSubscribe(client, 'b');
    await test.idle();
    if (ms > 0) await test.publish('c', 'live', 0, false);
    await test.advance(ms);
    expect((await test.read(client)).slice(-2)).toEqual(['b 2', 'b 3 retained']);
  });

  it.each([
    [0, 0, 0],
    [0, 0, 70],
    [1, 0, 0],
    [1, 1, 0],
  ] as const)(
    'at QoS %d precede QoS %d of their topic behind a backlog, beside %d clients',
    async (qos, live, others) => {
      await using test = await start();
      for (let n = 0; n < others; n++) await (await test.connect()).subscribe('a/#');
      const client = await test.connect(LOGINS[kind]);
      await client.subscribe('jobs', { qos: 1 });
      for (const job of ['1', '2']) await test.publish('jobs', job, 1, false);
      sendSubscribe(client, 'a/#', qos);
      await test.idle();
      await test.publish('a/0', 'new', live, false);
      await test.advance(4000);
      for (const payload of ['new', 'newer']) await test.publish('a/1', payload, live, false);
      const received = await test.read(client);
      expect(['a/0', 'a/1', 'a/2'].map((topic) => received.filter((text) => text.startsWith(topic)))).toEqual([
        [STATE[0], 'a/0 new'],
        [STATE[1], 'a/1 new', 'a/1 newer'],
        [STATE[2]],
      ]);
    },
  );

  it.each([0, 1] as const)('precede QoS %d of their topic that passes a stalled read', async (qos) => {
    await using test = await start();
    const client = await stalled(test);
    await test.publish('a/2', 'new', qos, false);
    await test.advance(2000);
    const rest = qos === 0 ? ['a/2 new', STATE[1]] : [STATE[1], 'a/2 new'];
    expect(await test.read(client)).toEqual([STATE[0], STATE[2], ...rest]);
  });

  it('end with a deletion that has overtaken a value that waited', async () => {
    await using test = await start();
    const client = await stalled(test);
    await test.publish('a/0', 'offline', 1);
    await test.publish('a/0', '', 0);
    await test.advance(3000);
    expect((await test.read(client)).findLast((text) => text.startsWith('a/0'))).toBe('a/0  retained');
  });

  it('never go back to an older value, whatever its QoS', async () => {
    await using test = await start();
    const client = await stalled(test);
    for (const [n, qos] of ([1, 0, 1, 0] as const).entries()) await test.publish('a/2', `${n}`, qos);
    const live = ['a/2 0', 'a/2 1', 'a/2 2', 'a/2 3'];
    expect(await test.read(client)).toEqual([...STATE.slice(0, 2), 'a/2 0 retained', ...live]);
  });

  it('include a topic whose replacement is being stored', async () => {
    await using test = await start();
    const client = await stalled(test);
    await test.advance(10);
    const release = test.holdAppends();
    const published = test.publish('a/2', 'new', 0);
    expect(await test.read(client)).toEqual([...STATE, 'a/2 new']);
    release();
    await published;
  });

  it('let live messages pass after two seconds', async () => {
    await using test = await start();
    const client = await stalled(test);
    await test.publish('a/live', 'x', 0, false);
    await test.advance(1999);
    expect(arrived(client)).toEqual(['a/0']);
    await test.advance(1);
    await test.publish('a/next', 'x', 0, false);
    expect(await test.read(client)).toEqual([STATE[0], 'a/live x', 'a/next x', ...STATE.slice(1)]);
  });

  it('are repeated if QoS 0 has overtaken a value that waited', async () => {
    await using test = await start();
    const client = await stalled(test);
    await test.publish('a/0', 'offline', 1);
    await test.publish('a/0', 'online', 0);
    await test.advance(3000);
    expect(arrived(client)).toEqual(['a/0', 'a/0']);
    expect((await test.read(client)).findLast((text) => text.startsWith('a/0'))).toBe('a/0 online retained');
  });

  it('are repeated if QoS 0 has also overtaken a message without the RETAIN flag', async () => {
    await using test = await start();
    const client = await stalled(test);
    for (const retain of [true, false]) await test.publish('a/0', 'offline', 1, retain);
    await test.publish('a/0', 'online', 0);
    await test.advance(3000);
    expect((await test.read(client)).findLast((text) => text.startsWith('a/0'))).toBe('a/0 online retained');
  });

  it.each(['unfinished', 'finished'])('are not repeated over a newer value of another topic, if %s', async (read) => {
    await using test = await start();
    const client = await stalled(test);
    if (read === 'finished') {
      await test.read(client);
      for (const topicName of ['b/0', 'b/1']) await test.publish(topicName, 'old', 1);
      await client.subscribe('b/#', { qos: 1 });
    }
    await test.publish('a/1', 'new', 0, false);
    for (const topicName of ['a/0', 'a/2']) {
      await test.publish(topicName, 'offline', 1);
      await test.publish(topicName, 'online', 0);
    }
    await test.advance(3000);
    const received = await test.read(client);
    const last = ['a/0', 'a/1', 'a/2'].map((topic) => received.findLast((text) => text.startsWith(topic)));
    expect(last).toEqual(['a/0 online retained', 'a/1 new', 'a/2 online retained']);
  });

  it.each([0, 3000])('are not repeated over a message of their topic that is queued after %d ms', async (ms) => {
    await using test = await start();
    const client = await stalled(test);
    await test.read(client);
    for (const topicName of ['b/0', 'b/1']) await test.publish(topicName, 'old', 1);
    await client.subscribe('b/#', { qos: 1 });
    await test.publish('a/0', 'offline', 1);
    await test.publish('a/0', 'online', 0);
    await test.advance(ms);
    await test.publish('a/0', 'new', 1, false);
    await test.advance(3000);
    expect((await test.read(client)).findLast((text) => text.startsWith('a/0'))).toBe('a/0 new');
  });

  it.each([0, 1] as const)('let QoS %d pass at the memory limit, and none is dropped', async (qos) => {
    await using test = await start({ limits: { burstBytesMax: 20_000 }, engine: { queuedMessagesMax: 40 } });
    const client = await stalled(test);
    const live = Array.from({ length: 30 }, (_, n) => `${n}`);
    for (const payload of live) await test.publish('a/live', payload, qos, false);
    const received = await test.read(client);
    expect(received.filter((text) => !STATE.includes(text))).toEqual(live.map((n) => `a/live ${n}`));
    expect(received.filter((text) => STATE.includes(text))).toEqual(STATE);
    expect(received.indexOf('a/live 0')).toBeLessThan(received.indexOf('a/2 old retained'));
  });

  /** The client has not acknowledged the first of three jobs. */
  async function behind(test: Awaited<ReturnType<typeof start>>, filter = 'jobs'): Promise<TestClient> {
    const client = await test.connect(LOGINS[kind]);
    await client.subscribe(filter, { qos: 1, retainHandling: 2 });
    for (const job of ['1', '2', '3']) await test.publish('jobs', job, 1, false);
    return client;
  }

  it('at QoS 0 pass a full send window, a queue of other topics, and reads that wait', async () => {
    await using test = await start();
    for (const topicName of ['jobs', 'config']) await test.publish(topicName, 'old', 1);
    const client = await behind(test);
    for (const filter of ['jobs', 'a/#']) sendSubscribe(client, filter, 1);
    await test.idle();
    await test.publish('jobs', '4', 1, false);
    for (let times = 0; times < 2; times++) {
      sendSubscribe(client, 'config', 0);
      await test.idle();
    }
    expect(arrived(client)).toEqual(['jobs', 'config', 'config']);
  });

  it('at QoS 1 pass a queue of other topics, within Receive Maximum', async () => {
    await using test = await start();
    const client = await behind(test);
    sendSubscribe(client, 'a/0', 1);
    await test.idle();
    expect(arrived(client)).toEqual(['jobs']);
    expect(await test.read(client)).toEqual(['jobs 1', STATE[0], 'jobs 2', 'jobs 3']);
  });

  it.each(['kept', 'ended'])('follow the queued message of another subscription that is %s', async (other) => {
    await using test = await start();
    const client = await behind(test, '#');
    await test.publish('a/0', 'offline', 1);
    await test.publish('a/0', 'online', 0);
    sendSubscribe(client, 'a/+', 1, 2);
    if (other === 'ended') sendUnsubscribe(client, '#');
    sendSubscribe(client, 'a/0', 0);
    await test.idle();
    const received = await test.read(client);
    expect(received.filter((text) => text.startsWith('a/0')).slice(-2)).toEqual(['a/0 offline', 'a/0 online retained']);
  });

  it.each([0, 1] as const)('at QoS %d are not postponed by later messages and subscriptions', async (qos) => {
    await using test = await start();
    const client = await behind(test, '#');
    await test.publish('a/1', 'queued', 1, false);
    for (const job of ['4', '5']) {
      sendSubscribe(client, 'a/#', qos);
      await test.idle();
      for (let n = 0; n < 9; n++) await test.publish('jobs', job, 1, false);
      await test.advance(3000);
    }
    const received = await test.read(client);
    expect(received.slice(0, 4)).toEqual(['jobs 1', 'jobs 2', 'jobs 3', 'a/1 queued']);
    expect(received.slice(4, 11).filter((text) => STATE.includes(text))).toEqual(STATE);
    expect(received.filter((text) => STATE.includes(text))).toEqual([...STATE, ...STATE]);
  });

  it('are finished although the client keeps subscribing again', async () => {
    await using test = await start();
    const client = await test.connect(LOGINS[kind]);
    const topics: string[] = [];
    for (let times = 0; times < 3; times++) {
      sendSubscribe(client, 'a/#', 1);
      await test.idle();
      topics.push(...arrived(client));
      acknowledge(client);
    }
    expect(topics).toEqual(['a/0', 'a/1', 'a/2']);
    expect((await test.read(client)).slice(-3)).toEqual(STATE);
  });

  it('never follow a newer message that was published long after they began', async () => {
    await using test = await start();
    const client = await stalled(test);
    await test.publish('a/live', 'x', 0, false);
    await test.advance(3000);
    await test.publish('a/2', 'new', 0, false);
    expect((await test.read(client)).filter((text) => text.startsWith('a/2'))).toEqual([STATE[2], 'a/2 new']);
  });

  it('leave the queue its part of the send window if they are cancelled', async () => {
    await using test = await start();
    const client = await behind(test);
    sendSubscribe(client, 'a/#', 1);
    await test.idle();
    acknowledge(client);
    sendUnsubscribe(client, 'a/#');
    expect((await test.read(client)).filter((text) => text.startsWith('jobs'))).toEqual(['jobs 2', 'jobs 3']);
  });

  it('leave the queue the send window while they have QoS 0 and wait for a slow connection', async () => {
    await using test = await start();
    for (let n = 0; n < 40; n++) await test.publish(`b/${n}`, 'x'.repeat(30_000), 0);
    const client = await behind(test);
    client.link.freeze();
    sendSubscribe(client, 'b/#', 1);
    await test.idle();
    const topics: string[] = [];
    for (let round = 0; round < 100 && !topics.includes('b/39'); round++) {
      topics.push(...arrived(client));
      acknowledge(client);
      await test.idle();
      client.link.thaw();
      test.clock.setImmediate(() => client.link.freeze()); // after the socket has drained once
      await test.idle();
    }
    expect(topics.filter((one) => one === 'jobs' || one === 'b/39')).toEqual(['jobs', 'jobs', 'jobs', 'b/39']);
  });

  it('let a message pass that would expire', async () => {
    await using test = await start();
    const client = await stalled(test);
    client.publish({ topicName: 'a/now', properties: { messageExpiryInterval: 0 } });
    await test.idle();
    expect(arrived(client)).toEqual(['a/0', 'a/now']);
  });

  it('keep no message beyond the end of its permission', async () => {
    const meta = createMemoryMeta();
    await using test = await start({ meta });
    const client = await stalled(test);
    for (const qos of [0, 1] as const) await test.publish('a/live', 'x', qos, false);
    for (const rule of ['deny all #', 'allow all #']) {
      await new AccessStore(meta).setRules('10', [rule]);
      await test.idle();
    }
    expect(await test.read(client)).not.toContain('a/live x');
  });
});

describe('After live messages have overtaken a blocked read', () => {
  async function overtaken(test: Awaited<ReturnType<typeof start>>): Promise<TestClient> {
    const client = await test.connect(LOGINS.clean);
    await client.subscribe('a/#', { qos: 1 });
    await test.publish('a/live', 'x', 0, false);
    await test.advance(2000);
    return client;
  }
  const ofLastTopic = (received: string[]) => received.filter((text) => text.startsWith('a/2'));

  it('the read sends the replacement of a value that it has fetched', async () => {
    await using test = await start();
    const client = await overtaken(test);
    await test.publish('a/2', 'new', 0);
    expect(ofLastTopic(await test.read(client))).toEqual(['a/2 new', 'a/2 new retained']);
  });

  it('the read postpones a value during its replacement, and sends it if that fails', async () => {
    const storage = new MemoryShardStorage({ clock: new ManualClock() });
    await using test = await start({ storage });
    const client = await overtaken(test);
    const publisher = await test.connect();
    const release = test.holdAppends();
    publisher.publish({ topicName: 'a/2', payload: 'new', qos: 1, retain: true });
    const during = ofLastTopic(await test.read(client));
    jest.spyOn(storage, 'append').mockRejectedValueOnce(new StorageError('DISK_FULL', 'the disk is full'));
    release();
    await test.advance(2000);
    expect([during, await test.read(client)]).toEqual([['a/2 new'], [STATE[2]]]);
  });
});

it.each([1, 100])(
  'With %i other filters, a value that was being stored at the SUBSCRIBE is sent after a live one',
  async (count) => {
    await using test = await start();
    const client = await test.connect(LOGINS.clean);
    await client.subscribe(Array.from({ length: count }, (_, n) => `other/${n}`));
    await test.idle();
    const release = test.holdAppends();
    const published = test.publish('a/2', 'new', 1);
    await test.idle();
    await client.subscribe('a/#', { qos: 1 });
    await test.advance(1500);
    await test.publish('a/2', 'live', 0, false);
    await test.advance(3000);
    release();
    await published;
    await test.advance(2000);
    const received = await test.read(client);
    expect(received.filter((text) => text.startsWith('a/2'))).toEqual(['a/2 live', 'a/2 new retained']);
  },
);

it.each(['reconnect', 'restart', 'kill'] as const)('After a %s, the rest follows what has waited', async (event) => {
  await using test = await start();
  const client = await test.connect(LOGINS.persistent);
  await client.subscribe('a/#', { qos: 1 });
  await test.publish('a/2', 'offline', 1);
  client.link.cut();
  await test.publish('a/2', 'online', 0);
  if (event !== 'reconnect') await test[event]();
  const received = await test.read(await test.connect(LOGINS.persistent));
  expect(received.filter((text) => text.startsWith('a/2'))).toEqual(['a/2 offline', 'a/2 online retained']);
});

it('Retained messages pass the resends of other topics, and follow those of an ended subscription', async () => {
  await using test = await start();
  const first = await test.connect({ ...LOGINS.persistent, properties: { sessionExpiryInterval: 600 } });
  await first.subscribe(['jobs', 'b'], { qos: 1 });
  await test.publish('jobs', '1', 1, false);
  await test.publish('b', 'offline', 1);
  sendUnsubscribe(first, 'b');
  await test.idle();
  await test.publish('b', 'online', 0);
  first.link.cut();
  const client = await test.connect(LOGINS.persistent);
  for (const filter of ['b', 'a/0']) sendSubscribe(client, filter, 0);
  await test.idle();
  expect(arrived(client)).toEqual(['jobs', 'a/0']);
  expect((await test.read(client)).slice(2)).toEqual(['b offline', 'b online retained']);
});

it('A retained QoS 0 message is repeated behind the resend of an older value', async () => {
  await using test = await start();
  const first = await test.connect(LOGINS.persistent);
  await first.subscribe('b', { qos: 1 });
  await test.publish('b', 'offline', 1);
  await test.publish('b', 'online', 0);
  sendSubscribe(first, 'b');
  await test.idle();
  expect(arrived(first)).toEqual(['b', 'b', 'b']);
  first.link.cut();
  expect(await test.read(await test.connect(LOGINS.persistent))).toEqual(['b offline', 'b online retained']);
});

describe('After a reconnect that resends an older value', () => {
  /** The client has the retained `b/0`, and has not acknowledged the older value. */
  async function overtaken(test: Awaited<ReturnType<typeof start>>, receiveMaximum: number): Promise<TestClient> {
    const client = await test.connect({
      ...LOGINS.persistent,
      properties: { receiveMaximum, sessionExpiryInterval: 600 },
    });
    await client.subscribe('b/#', { qos: 1, retainHandling: 2 });
    await test.publish('b/0', 'offline', 1);
    await test.publish('b/0', 'online', 0);
    sendSubscribe(client, 'b/#');
    await test.idle();
    return client;
  }
  async function reconnect(test: Awaited<ReturnType<typeof start>>, client: TestClient): Promise<string[]> {
    client.link.cut();
    return test.read(await test.connect(LOGINS.persistent));
  }

  it('an unfinished read repeats the newer value too', async () => {
    await using test = await start();
    await test.publish('b/0', 'first', 0);
    await test.publish('b/1', 'old', 1);
    const client = await overtaken(test, 1);
    expect(arrived(client)).toEqual(['b/0', 'b/0', 'b/0']);
    expect((await reconnect(test, client)).sort()).toEqual(['b/0 offline', 'b/0 online retained', 'b/1 old retained']);
  });

  it('the retained values of other topics are not repeated', async () => {
    await using test = await start();
    await test.publish('b/1', 'old', 0);
    const client = await overtaken(test, 1);
    await test.publish('b/1', 'new', 0, false);
    expect(await reconnect(test, client)).toEqual(['b/0 offline', 'b/0 online retained']);
  });

  it('the retained value does not follow a newer resend', async () => {
    await using test = await start();
    const client = await overtaken(test, 2);
    await test.publish('b/0', 'new', 1, false);
    expect((await reconnect(test, client)).at(-1)).toBe('b/0 new');
  });
});
