import { expect, it } from '@jest/globals';
import type { TestBroker } from '@robustmq/mqtt-broker/testing';
import { LimitedService } from './limited-service.js';
import { TwoBrokers, texts } from './two-brokers.js';

const BOTH = { out: ['s/#'], in: ['s/#'] };
const retain = ({ broker }: TestBroker, topicName: string, payload: string, qos: 0 | 1 = 0) =>
  broker.publish({ topicName, payload, qos, retain: true });
const statesAt = ({ running }: TestBroker) =>
  ['s/here', 's/there', 's/gone'].map((topic) => String(running.admin.topic(topic).retained?.payload ?? 'none'));

it.each(['stays up', 'restarts'])('retained state converges after an outage, while this broker %s', async (how) => {
  await using two = await TwoBrokers.start();
  await two.startBridge(BOTH);
  // Each side later overwrites the other side's value.
  await Promise.all([
    retain(two.cloud, 's/here', 'ON'),
    retain(two.edge, 's/there', 'ON'),
    retain(two.edge, 's/gone', 'ON'),
  ]);
  await two.advance(5_000);
  two.isLineUp = false;
  two.cut();
  await two.advance(1_000);
  for (let n = 0; n < 1500; n++) await retain(two.edge, 's/here', 'queued', 1);
  await Promise.all([
    retain(two.edge, 's/here', 'OFF'),
    retain(two.cloud, 's/there', 'OFF'),
    retain(two.edge, 's/gone', ''),
  ]);
  if (how === 'restarts') {
    await two.bridge.close();
    await two.edge.restart();
    await two.startBridge(BOTH);
  }
  two.isLineUp = true;
  for (let round = 0; round < 4; round++) await two.advance(5_000);
  expect([statesAt(two.edge), statesAt(two.cloud)]).toEqual([
    ['OFF', 'OFF', 'none'],
    ['OFF', 'OFF', 'none'],
  ]);
});

it('retained messages are resent only if the remote session was lost', async () => {
  await using two = await TwoBrokers.start();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('s/#');
  await retain(two.edge, 's/here', 'ON');
  await two.startBridge({ out: ['s/#'] });
  await two.advance(5_000);
  expect(texts(reader)).toEqual(['ON']);
  two.cut();
  await two.advance(10_000);
  expect(texts(reader)).toEqual([]);
  await two.cloud.broker.admin.disconnectClient('edge-cloud', 'session');
  await two.advance(20_000);
  expect(texts(reader)).toEqual(['ON']);
});

it.each([
  ['persistent', 'nothing', ['ON', 'ON', 'none']],
  ['persistent', 'a newer value', ['ON', 'OFF', 'none']],
  ['clean', 'nothing', ['ON', 'none', 'none']],
])(
  'MQTT 3.1.1 with a %s session sends its values to a remote broker that restarts with %s',
  async (session, kept, expected) => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ ...BOTH, protocol_version: '3.1.1', clean_session: session === 'clean' });
    await Promise.all([retain(two.edge, 's/here', 'ON'), retain(two.cloud, 's/there', 'ON')]);
    await two.advance(5_000);
    two.cut();
    await two.advance(15_000);
    await two.cloud.broker.admin.disconnectClient('edge-cloud', 'session');
    await Promise.all([retain(two.cloud, 's/here', ''), retain(two.cloud, 's/there', kept === 'nothing' ? '' : 'OFF')]);
    await two.advance(20_000);
    expect(statesAt(two.cloud)).toEqual(expected);
    expect(statesAt(two.edge)).toEqual(['ON', kept === 'nothing' ? 'ON' : 'OFF', 'none']);
  },
);

const OUTAGES = (['5', '3.1.1'] as const).flatMap((version) =>
  ['persistent', 'clean', 'lost'].flatMap((session) => [0, 20].map((queued) => [version, session, queued] as const)),
);

it.each(OUTAGES)(
  'MQTT %s with a %s session undoes no remote change or deletion, behind %i messages for a queue of 10',
  async (protocol_version, session, queued) => {
    await using two = await TwoBrokers.start({ cloud: { engine: { queuedMessagesMax: 10 } } });
    await two.startBridge({ ...BOTH, protocol_version, clean_session: session === 'clean' });
    await retain(two.edge, 's/here', 'ON', 1);
    for (const topic of ['s/there', 's/gone']) await retain(two.cloud, topic, 'ON', 1);
    await two.advance(5_000);
    two.isLineUp = false;
    two.cut();
    await two.advance(1_000);
    if (session === 'lost') await two.cloud.broker.admin.disconnectClient('edge-cloud', 'session');
    for (let n = 0; n < queued; n++) await two.cloud.broker.publish({ topicName: 's/meter', payload: '1', qos: 1 });
    await retain(two.cloud, 's/there', 'OFF', 1);
    await retain(two.cloud, 's/gone', '', 1);
    two.isLineUp = true;
    for (let round = 0; round < 4; round++) await two.advance(5_000);
    expect([statesAt(two.edge).slice(0, 2), statesAt(two.cloud)]).toEqual([
      ['ON', 'OFF'],
      ['ON', 'OFF', 'none'],
    ]);
  },
);

it.each([false, true])('MQTT 3.1.1 discards its own fetched values, with clean_session = %s', async (clean_session) => {
  await using two = await TwoBrokers.start();
  let subscribes = 0;
  const service = new LimitedService(({ kind }) => {
    if (kind === 'subscribe') subscribes++;
    return false;
  });
  const settings = { ...BOTH, protocol_version: '3.1.1', clean_session } as const;
  for (const topic of ['s/here', 's/there', 's/gone']) await retain(two.edge, topic, 'ON');
  await two.startBridge(settings, { dial: service.dial });
  await two.advance(10_000);
  await two.bridge.close();
  service.hasSession = !clean_session;
  await two.startBridge(settings, { dial: service.dial });
  for (let step = 0; step < 50 && subscribes < 2; step++) await two.advance(100);
  await retain(two.edge, 's/here', 'OFF', 1);
  await two.idle();
  service.sendRetained('s/here', 'ON');
  service.sendRetained('s/there', 'remote');
  await two.idle();
  expect(statesAt(two.edge)).toEqual(['OFF', 'remote', 'ON']);
  // Neither a second message nor one after the fetch is an echo.
  service.sendRetained('s/here', 'ON');
  await two.advance(5_000);
  service.sendRetained('s/gone', 'ON');
  await two.idle();
  expect(two.bridge.stats).toMatchObject({ looped: 1, received: 3 });
});

it.each([
  [true, { looped: 1, received: 3 }],
  [false, { looped: 2, received: 1 }],
])('MQTT 3.1.1 delivers an equal value at QoS 1 only if there is a remote backlog: %s', async (hasBacklog, stats) => {
  await using two = await TwoBrokers.start();
  const service = new LimitedService(() => false);
  const start = () => two.startBridge({ ...BOTH, protocol_version: '3.1.1' }, { dial: service.dial });
  const isFetching = () => service.accepted.filter(({ kind }) => kind === 'subscribe').length === 2;
  for (const topic of ['s/here', 's/there']) await retain(two.edge, topic, 'ON', 1);
  await start();
  await two.advance(10_000);
  await two.bridge.close();
  service.hasSession = true;
  await start();
  if (hasBacklog) service.sendRetained('s/queued', 'first', 1);
  for (let step = 0; step < 50 && !isFetching(); step++) await two.advance(100);
  await retain(two.edge, 's/here', 'OFF', 1);
  await two.idle();
  service.sendRetained('s/there', 'ON', 2);
  service.sendRetained('s/there', 'OFF', 3);
  service.sendRetained('s/here', 'ON', 4);
  await two.idle();
  expect(two.bridge.stats).toMatchObject(stats);
  expect(statesAt(two.edge)).toEqual(['OFF', 'OFF', 'none']);
});

it.each(['retry', 'restart'])('rejected topics are reported, block no others, and are sent after a %s', async (how) => {
  await using two = await TwoBrokers.start();
  const service = new LimitedService(({ topic }) => topic.includes(' '));
  const start = () => two.startBridge({ out: ['s/#'] }, { dial: service.dial });
  for (let n = 0; n < 100; n++) await retain(two.edge, n % 50 === 3 ? `s/hall ${n}` : `s/n${n}`, 'ON');
  await start();
  await two.advance(60_000);
  expect([new Set(service.published).size, two.bridge.state.kind]).toEqual([98, 'connected']);
  expect(two.bridge.shortfall?.skippedRetainedTopics.toSorted()).toEqual(['s/hall 3', 's/hall 53']);
  expect(two.logged).toContainEqual(expect.stringContaining('skips the retained messages of s/hall'));
  service.refuses = () => false;
  if (how === 'retry') two.bridge.retryNow();
  else await two.bridge.close().then(start);
  await two.advance(10_000);
  expect([new Set(service.published).size, two.bridge.shortfall?.skippedRetainedTopics]).toEqual([100, []]);
});

it('a bridge stays connected once it has found that all retained topics are rejected', async () => {
  await using two = await TwoBrokers.start();
  for (let n = 0; n < 100; n++) await retain(two.edge, `s/${n}`, 'ON');
  const bridge = await two.startBridge({ out: ['s/#'] }, { dial: new LimitedService(() => true).dial });
  await two.advance(30_000); // live messages at QoS 0 are lost until then
  expect([bridge.state.kind, bridge.shortfall?.skippedRetainedTopics.length]).toEqual(['connected', 100]);
});

it.each(['ends', 'continues', 'is interrupted'])(
  'retained state converges while an overload at QoS 0 %s',
  async (how) => {
    await using two = await TwoBrokers.start();
    const bridge = await two.startBridge({ out: ['s/#'], preset: 'aws-iot' });
    const payload = Buffer.alloc(64 * 1024);
    const flood = async (count: number) => {
      for (let n = 1; n <= count; n++) {
        await two.edge.broker.publish({ topicName: 's/flood', payload, qos: 0 });
        if (n % 10 === 0) await two.idle();
      }
    };
    await retain(two.edge, 's/gone', 'ON');
    await two.advance(5_000);
    await flood(350);
    expect(bridge.shortfall).toMatchObject({ waitingQos0Messages: 250, droppedQos0Messages: 0 });
    await retain(two.edge, 's/here', 'ON');
    await retain(two.edge, 's/there', 'ON');
    await flood(50);
    expect(bridge.shortfall).toMatchObject({ waitingQos0Messages: 256, droppedQos0Messages: 46 });
    if (how === 'is interrupted') {
      await two.advance(2_500);
      two.cut();
    }
    await retain(two.edge, 's/here', 'OFF');
    await retain(two.edge, 's/gone', '');
    for (let second = 0; second < 8; second++) {
      await two.advance(1_000);
      if (how === 'continues') await flood(110);
    }
    expect(statesAt(two.cloud)).toEqual(['OFF', 'ON', 'none']);
    expect(bridge.shortfall?.waitingQos0Messages === 0).toBe(how !== 'continues');
  },
);

it('MQTT 3.1.1 follows a remote value that changed and changed back during an outage, among many', async () => {
  await using two = await TwoBrokers.start();
  const topics = Array.from({ length: 1000 }, (_, n) => `s/${n}`);
  const watched = topics.filter((_, n) => n % 50 === 49);
  await Promise.all(topics.map((topic) => retain(two.edge, topic, 'ON')));
  await two.startBridge({ ...BOTH, protocol_version: '3.1.1' });
  await two.advance(5_000);
  two.isLineUp = false;
  two.cut();
  await two.advance(1_000);
  for (const topic of watched) await retain(two.cloud, topic, 'OFF', 1);
  for (const topic of watched) await retain(two.cloud, topic, 'ON'); // not queued, so only the fetch brings it
  two.isLineUp = true;
  for (let round = 0; round < 4; round++) await two.advance(5_000);
  expect(watched.filter((topic) => String(two.edge.running.admin.topic(topic).retained?.payload) !== 'ON')).toEqual([]);
});
