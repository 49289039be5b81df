import { describe, expect, it } from '@jest/globals';
import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { until } from '@robustmq/stdx/internal/waits';
import { ScriptedBroker } from './scripted-broker.js';
import { TwoBrokers, taken, texts } from './two-brokers.js';

const ORIGIN = ['bridge-origin', expect.any(String)];

describe('an outbound message', () => {
  it('arrives renamed, with its properties and without a publish time', async () => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect();
    await reader.subscribe('#', { qos: 1 });
    await two.startBridge({ out: ['-sensors/debug', `sensors/# -> plant7/\${1}`] });
    const device = await two.edge.connect();
    const properties = { contentType: 'text/plain', userProperties: [['unit', 'C']] as const };
    device.publish({ topicName: 'sensors/debug', payload: 'no', qos: 1 });
    device.publish({ topicName: 'sensors/a', payload: '21', qos: 1, properties });
    device.publish({ topicName: 'sensors/b', payload: '22' });
    await two.idle();
    const [a, b] = taken(reader);
    expect([a?.topicName, String(a?.payload), a?.qos]).toEqual(['plant7/a', '21', 1]);
    expect(a?.properties).toMatchObject({
      contentType: 'text/plain',
      userProperties: [['unit', 'C'], ORIGIN, ['bridge-path', 'edge'], ['bridge-check', expect.any(String)]],
    });
    expect([b?.topicName, b?.qos]).toEqual(['plant7/b', 0]);
  });

  it('carries its original publish time if published_at is set', async () => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect();
    await reader.subscribe('#', { qos: 1 });
    two.isLineUp = false;
    await two.startBridge({ out: ['x'], published_at: true, path: false });
    const publishedAt = String(two.clock.wallTime());
    const earlier = { userProperties: [['published-at', '1']] as const };
    await two.edge.broker.publish({ topicName: 'x', payload: 'late', qos: 1 });
    await two.edge.broker.publish({ topicName: 'x', payload: 'from a bridge', qos: 1, properties: earlier });
    two.isLineUp = true;
    await two.advance(60_000);
    expect(taken(reader).map(({ properties }) => properties?.userProperties)).toEqual([
      [['published-at', publishedAt], ORIGIN],
      [['published-at', '1'], ORIGIN],
    ]);
  });

  it("keeps a publisher's stored-at, and takes the properties of a delivery hook", async () => {
    const own = ['stored-at', '0-7'] as const;
    const onDeliver = () => ({ properties: { userProperties: [['region', 'eu'], own] as const } });
    await using two = await TwoBrokers.start({ edge: { hooks: { onDeliver } } });
    const reader = await two.cloud.connect();
    await reader.subscribe('#');
    await two.startBridge({ out: ['x'], max_age: '1h', path: false });
    await two.edge.broker.publish({
      topicName: 'x',
      payload: 'unstored',
      qos: 0,
      properties: { userProperties: [own] },
    });
    await two.idle();
    expect(taken(reader).map(({ properties }) => properties?.userProperties)).toEqual([
      [['region', 'eu'], own, ORIGIN],
    ]);
  });

  it('is dropped after max_age, which a clock step does not count toward', async () => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect({ keepAlive: 0 });
    await reader.subscribe('#', { qos: 1 });
    two.isLineUp = false;
    await two.startBridge({ out: ['x'], max_age: '1h' });
    await two.edge.broker.publish({ topicName: 'x', payload: 'old', qos: 1 });
    two.clock.suspend('2h');
    await two.edge.broker.publish({ topicName: 'x', payload: 'young', qos: 1 });
    two.clock.setWallTime(two.clock.wallTime() + 864_000_000);
    two.isLineUp = true;
    await two.advance(5_000);
    expect(texts(reader)).toEqual(['young']);
    expect(two.edge.broker.stats.messagesDiscarded.expired).toBe(1);
  });

  it('is queued even before the first connection', async () => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect();
    await reader.subscribe('#', { qos: 1 });
    two.isLineUp = false;
    await two.startBridge({ out: ['sensors/#'] });
    await two.edge.broker.publish({ topicName: 'sensors/a', payload: 'early', qos: 1 });
    two.isLineUp = true;
    await two.advance(5_000);
    expect(texts(reader)).toEqual(['early']);
  });

  it('is queued at QoS 0 if its topic is in a stream', async () => {
    const streams = ['edge keep=1d sensors/#'];
    await using two = await TwoBrokers.start({ edge: { engine: { streams } } });
    const reader = await two.cloud.connect();
    await reader.subscribe('#', { qos: 1 });
    await two.startBridge({ out: ['sensors/#', 'other'] });
    two.isLineUp = false;
    two.cut();
    const device = await two.edge.connect();
    for (const topicName of ['sensors/a', 'other', 'sensors/b']) device.publish({ topicName, payload: topicName });
    await two.idle();
    two.isLineUp = true;
    await two.advance(5_000);
    expect(texts(reader)).toEqual(['sensors/a', 'sensors/b']);
  });

  it('is queued in order while the connection is down, even if the broker is killed', async () => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect();
    await reader.subscribe('#', { qos: 1 });
    await two.startBridge({ out: ['sensors/#'] });
    const device = await two.edge.connect();
    two.isLineUp = false;
    two.cut();
    await two.idle();
    const all = Array.from({ length: 50 }, (_, number) => String(number));
    for (const payload of all) device.publish({ topicName: `sensors/${payload}`, payload, qos: 1 });
    await two.idle();
    expect(two.bridge.state.kind).toBe('waiting');
    await two.edge.kill();
    await two.advance(600_000);
    two.isLineUp = true;
    await two.advance(60_000);
    expect(texts(reader)).toEqual(all);
    expect(two.logged).toContainEqual(expect.stringMatching(/^a bridge is not connected: .*; retrying in \d+ s/));
    expect(two.logged.at(-1)).toMatch(/^a bridge is connected again, after 6\d\d s/);
  });

  it('becomes a dead letter if the remote broker rejects it, without blocking others', async () => {
    const authorizer = {
      mayPublish: (_: unknown, topicName: string) => (topicName === 'x/secret' ? 'deny' : 'allow') as 'deny' | 'allow',
      maySubscribe: () => 'allow' as const,
    };
    await using two = await TwoBrokers.start({ cloud: { hooks: { authorizer }, limits: { packetBytesMax: 2000 } } });
    const [here, there] = [await two.edge.connect(), await two.cloud.connect()];
    await here.subscribe('$refused/#', { qos: 1 });
    await there.subscribe('x/#', { qos: 1 });
    await two.startBridge({ out: ['x/#'] });
    for (const [topicName, payload] of Object.entries({ 'x/secret': '1', 'x/large': 'l'.repeat(3000), 'x/fine': '2' }))
      await two.edge.broker.publish({ topicName, payload, qos: 1 });
    await two.idle();
    expect(texts(there)).toEqual(['2']);
    const letters = taken(here).map(({ topicName, properties }) => [topicName, properties?.userProperties?.at(-2)]);
    expect(letters.sort()).toEqual([
      ['$refused/cloud/x/large', ['reason', 'it is too large for the remote broker']],
      ['$refused/cloud/x/secret', ['reason', 'the remote broker does not authorize it (reason code 0x87)']],
    ]);
    expect(two.bridge.stats).toMatchObject({ sent: 1, refused: 2 });
  });

  it('is not rejected because of the errors of an earlier message with the same packet id', async () => {
    await using two = await TwoBrokers.start();
    const other = new ScriptedBroker();
    let errorsLeft = 0;
    other.puback = () => (errorsLeft-- > 0 ? ReasonCode.unspecifiedError : ReasonCode.success);
    const { stats } = await two.startBridge({ out: ['x'] }, { dial: other.dial });
    // Packet ids repeat after 16 messages, and the fifth error rejects a message.
    for (let count = 1; count <= 20; count++) {
      errorsLeft = count === 1 ? 4 : 1;
      await two.edge.broker.publish({ topicName: 'x', payload: '', qos: 1 });
      await until(() => stats.sent + stats.refused >= count, { step: () => two.advance(10_000) });
    }
    expect(stats).toMatchObject({ sent: 20, refused: 0 });
  });

  it('respects the limits of a cloud service', async () => {
    await using two = await TwoBrokers.start();
    const there = await two.cloud.connect();
    await there.subscribe('#', { qos: 1 });
    await two.startBridge({ out: ['#'], preset: 'aws-iot' });
    for (const topicName of ['1/2/3/4/5/6/7/8', '1/2/3/4/5/6/7/8/9'])
      await two.edge.broker.publish({ topicName, payload: '', qos: 1 });
    await two.idle();
    expect(taken(there).map(({ topicName }) => topicName)).toEqual(['1/2/3/4/5/6/7/8']);
    await two.advance(1000);
    for (let n = 0; n < 150; n++) await two.edge.broker.publish({ topicName: 'x', payload: '', qos: 1 });
    await two.idle();
    expect(taken(there)).toHaveLength(100); // per second
    await two.advance(1000);
    expect(taken(there)).toHaveLength(50);
    await expect(two.startBridge({ out: ['#'], preset: 'azure-event-grid' })).rejects.toThrow(/requires a username/);
  });

  it('is delayed for a minute if another client repeatedly takes over the client id', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: ['x'] });
    for (let time = 0; time < 3; time++) {
      expect(two.bridge.state).toEqual({ kind: 'connected' });
      await two.cloud.connect({ clientId: 'edge-cloud' });
      await two.advance(time === 2 ? 0 : 10_000);
    }
    expect(two.bridge.state).toMatchObject({
      untilMs: two.clock.now() + 60_000,
      why: expect.stringMatching(/another client took over the client id.*repeatedly: give each/),
    });
  });

  it('stays queued if the remote broker rejects everything', async () => {
    let verdict: 'deny' | 'allow' = 'deny';
    const authorizer = { mayPublish: () => verdict, maySubscribe: () => 'allow' as const };
    await using two = await TwoBrokers.start({ cloud: { hooks: { authorizer } } });
    const there = await two.cloud.connect();
    await there.subscribe('x', { qos: 1 });
    await two.startBridge({ out: ['x'] });
    const all = Array.from({ length: 30 }, (_, n) => String(n));
    for (const payload of all) await two.edge.broker.publish({ topicName: 'x', payload, qos: 1 });
    await two.idle();
    expect(two.bridge.state).toMatchObject({ kind: 'held', why: expect.stringMatching(/rejects every message/) });
    verdict = 'allow';
    await two.advance(601_000);
    expect(texts(there)).toEqual(all.slice(20));
  });

  it('stays queued if the URL points to this server', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: ['x'], path: false }, { clusterId: await two.cloud.running.clusterId() });
    expect(two.bridge.state).toMatchObject({
      kind: 'held',
      why: expect.stringMatching(/^mqtt:.* is this server itself/),
    });
  });

  it('causes one log line for the outage and one for its cause, even if every reconnect fails on the first message', async () => {
    await using two = await TwoBrokers.start();
    const dial = async () => {
      const line = two.cloud.openStream();
      const write = line.write.bind(line);
      line.write = (bytes: Buffer) => (bytes.includes('sensors') ? !line.destroy() : write(bytes));
      return line;
    };
    await two.startBridge({ out: ['sensors/#'] }, { dial });
    await two.edge.broker.publish({ topicName: 'sensors/a', payload: '1', qos: 1 });
    for (let second = 0; second < 12; second++) await two.advance(1000);
    expect(two.bridge.stats.repeated).toBeGreaterThan(1);
    expect(two.logged).toEqual([
      'a bridge is connected',
      expect.stringMatching(/^a bridge is not connected: /),
      expect.stringMatching(/likely cause is the QoS 1 message on sensors\/a/),
    ]);
  });

  it.each([
    [9, 50],
    [20, 50],
    [9, 1],
  ])('is not a dead letter after %i connections that broke when one of %i messages was sent', async (breaks, count) => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect({ keepAlive: 0 });
    await reader.subscribe('#');
    let left = breaks;
    const dial = async () => {
      const line = two.cloud.openStream();
      const write = line.write.bind(line);
      line.write = (bytes: Buffer) => (bytes.includes('sensors') && left-- > 0 ? !line.destroy() : write(bytes));
      return line;
    };
    await two.startBridge({ out: ['sensors/#'] }, { dial });
    const all = Array.from({ length: count }, (_, n) => String(n));
    for (const payload of all) await two.edge.broker.publish({ topicName: 'sensors/a', payload, qos: 1, retain: true });
    for (let minute = 0; minute < 25; minute++) await two.advance(60_000);
    expect([new Set(texts(reader)), two.bridge.stats.refused]).toEqual([new Set(all), 0]);
    expect(String(two.cloud.running.admin.topic('sensors/a').retained?.payload)).toBe(all.at(-1));
  });

  it('is stored as a dead letter although the prefix takes its topic beyond the limit of levels', async () => {
    await using two = await TwoBrokers.start({
      edge: { engine: { topicLevelsMax: 6 } },
      cloud: { engine: { topicLevelsMax: 5 } },
    });
    const reader = await two.edge.connect();
    await reader.subscribe('$refused/#', { qos: 1 });
    await two.startBridge({ out: ['a/#'] });
    await two.edge.broker.publish({ topicName: 'a/b/c/d/e/f', payload: 'deep', qos: 1 });
    await two.idle();
    expect(taken(reader).map(({ topicName }) => topicName)).toEqual(['$refused/cloud/a/b/c/d/e/f']);
  });

  it('is a dead letter if its route produces an invalid topic', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: [`bar/# -> \${1}`] });
    await two.edge.broker.publish({ topicName: 'bar', payload: 'x', qos: 1 });
    await two.idle();
    expect([two.bridge.stats.refused, two.logged.at(-1)]).toEqual([1, expect.stringMatching(/invalid topic name/)]);
  });

  it('is not blocked by poison messages', async () => {
    await using two = await TwoBrokers.start();
    const reader = await two.cloud.connect();
    await reader.subscribe('#', { qos: 1 });
    let isBroken = true;
    const dial = async () => {
      const line = two.cloud.openStream();
      const write = line.write.bind(line);
      const ends = (bytes: Buffer) => bytes.includes('bad') || (isBroken && bytes.includes('sensors'));
      line.write = (bytes: Buffer) => (ends(bytes) ? !line.destroy() : write(bytes));
      return line;
    };
    await two.startBridge({ out: ['sensors/#'] }, { dial });
    const refused = await two.edge.connect();
    await refused.subscribe('$refused/#', { qos: 1 });
    const device = await two.edge.connect();
    const all = ['1', 'bad', 'bad too', ...Array.from({ length: 30 }, (_, n) => String(n + 2))];
    for (const payload of all) device.publish({ topicName: 'sensors/a', payload, qos: 1 });
    await two.idle();
    await until(() => two.bridge.state.kind === 'held', { step: () => two.advance(60_000) });
    expect(two.bridge.state).toMatchObject({ why: expect.stringMatching(/on every message; the likely cause/) });
    expect(texts(refused)).toEqual([]); // unrelated to the messages
    isBroken = false;
    for (let minute = 0; minute < 40; minute++) await two.advance(60_000);
    expect(texts(reader)).toEqual(all.filter((payload) => !payload.startsWith('bad')));
    expect(texts(refused)).toEqual(['bad', 'bad too']);
  });
});
