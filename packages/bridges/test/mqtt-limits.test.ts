import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { PRESETS } from '../src/contract/cloud-broker-limits.js';
import { type BridgeSettings, TopicRoutes } from '../src/index.js';
import { checkConnection } from '../src/mqtt/check-connection.js';
import { DisconnectDiagnosis } from '../src/mqtt/disconnect-diagnosis.js';
import { LimitedService, type Request } from './limited-service.js';
import { TwoBrokers } from './two-brokers.js';

const qos1 = ({ qos }: Request) => qos > 0;
const retained = ({ retain }: Request) => retain;
const system = ({ topic }: Request) => topic.startsWith('$SYS/');
const published = (refuses: LimitedService['refuses']) => (one: Request) => one.kind === 'publish' && refuses(one);

/** Queues a message, and then lets the bridge connect. */
async function startWithBacklog(
  two: TwoBrokers,
  service: LimitedService,
  settings: Partial<BridgeSettings>,
  message: { readonly retain?: boolean } = {},
) {
  const dial = () => (two.isLineUp ? service.dial() : Promise.reject(new Error('the network is down')));
  two.isLineUp = false;
  await two.startBridge({ out: ['a/#'], ...settings }, { dial });
  await two.edge.broker.publish({ topicName: 'a/1', payload: '1', qos: 1, ...message });
  two.isLineUp = true;
}

async function publishAll(two: TwoBrokers, topics: readonly string[]) {
  await Promise.all(topics.map((topicName) => two.edge.broker.publish({ topicName, payload: '1', qos: 1 })));
  await two.idle();
}

const whyOf = ({ bridge }: TwoBrokers) => (bridge.state as { why?: string }).why ?? '';

async function likelyCause(two: TwoBrokers) {
  const cause = () => /likely cause is (.*)/.exec(whyOf(two))?.[1];
  await until(() => cause() !== undefined, { step: () => two.advance(500) });
  return cause();
}

describe('a service that supports only part of MQTT', () => {
  it.each<[Partial<BridgeSettings>, LimitedService['refuses']]>([
    [{ max_qos: 0 }, qos1],
    [{ retain: false }, retained],
    [{ notify_topic: 'link' }, system],
  ])('accepts the will, the state, the subscription and a message with %j', async (settings, refuses) => {
    await using two = await TwoBrokers.start();
    const service = new LimitedService(refuses);
    await startWithBacklog(two, service, { in: ['b'], notify: true, ...settings }, { retain: true });
    await two.advance(3000);
    expect(service.accepted.map(({ kind }) => kind)).toEqual(['will', 'subscribe', 'publish', 'publish']);
    await two.advance(60_000);
    expect(service.accepted.filter(({ kind, topic }) => kind === 'will' || topic === 'a/1')).toHaveLength(2);
    expect(two.bridge.state.kind).toBe('connected');
  });

  it('accepts the messages that were in flight before max_qos was set', async () => {
    await using two = await TwoBrokers.start();
    const service = new LimitedService(qos1);
    await startWithBacklog(two, service, {});
    await likelyCause(two);
    await two.bridge.close();
    await two.startBridge({ out: ['a/#'], max_qos: 0 }, { dial: service.dial });
    await two.advance(3000);
    expect(service.published).toEqual(['a/1']);
  });

  it.each([4, 5] as const)('gets at QoS 0 what it had not read when the bridge stopped (level %i)', async (version) => {
    await using two = await TwoBrokers.start();
    const service = Object.assign(new LimitedService(qos1), { version });
    const settings = { out: ['a/#'], ...(version === 4 && { max_qos: 0 }) };
    await two.startBridge(settings, { dial: service.dial });
    await publishAll(two, ['a/1']);
    service.isStalled = true;
    await publishAll(two, ['a/2', 'a/3']);
    await two.bridge.close();
    service.isStalled = false;
    await two.startBridge(settings, { dial: service.dial });
    await two.advance(3000);
    expect(service.published).toEqual(['a/1', 'a/2', 'a/3']);
  });

  it('gets several windows at QoS 0 with few pings, and none again after a change of the bridge', async () => {
    await using two = await TwoBrokers.start();
    const service = new LimitedService(qos1);
    const topics = Array.from({ length: 2100 }, (_, index) => `a/${index}`);
    await two.startBridge({ out: ['a/#'], max_qos: 0 }, { dial: service.dial });
    await publishAll(two, topics);
    await until(() => service.published.length === topics.length, { step: () => two.idle() });
    await Promise.all([two.bridge.finish(), two.advance(1500)]);
    await two.startBridge({ out: ['a/#'], max_qos: 0 }, { dial: service.dial });
    await two.advance(3000);
    expect(service.published).toEqual(topics);
    expect(service.pings).toBeLessThan(20);
  });

  it('gets more than a window at QoS 0 if it answers no ping', async () => {
    await using two = await TwoBrokers.start();
    const service = Object.assign(new LimitedService(qos1), { version: 5, answersPings: false });
    const topics = Array.from({ length: 2100 }, (_, index) => `a/${index}`);
    await two.startBridge({ out: ['a/#'] }, { dial: service.dial });
    await publishAll(two, topics);
    await two.advance(302_000);
    await until(() => service.published.length >= topics.length, { step: () => two.idle() });
    expect(service.published).toEqual(topics);
  });

  it('is not sent a message again that it has rejected at QoS 0', async () => {
    await using two = await TwoBrokers.start();
    const service = new LimitedService(({ topic }) => topic === 'a/1');
    await startWithBacklog(two, service, { max_qos: 0 });
    await two.advance(30_000);
    await publishAll(two, ['a/2']);
    expect([service.published, two.bridge.stats.repeated]).toEqual([['a/2'], 0]);
  });

  it('gets QoS 1 and the retain flag by default', async () => {
    await using two = await TwoBrokers.start();
    const service = new LimitedService(() => false);
    await startWithBacklog(two, service, { in: ['b'], notify: true }, { retain: true });
    await two.advance(3000);
    const state = '$SYS/broker/connection/edge-cloud/state';
    expect(service.accepted).toEqual([
      { kind: 'will', topic: state, qos: 1, retain: true },
      { kind: 'subscribe', topic: 'b', qos: 1, retain: false },
      { kind: 'publish', topic: state, qos: 0, retain: true },
      { kind: 'publish', topic: 'a/1', qos: 1, retain: true },
    ]);
  });

  it('needs no setting for the will and the state with MQTT 5', async () => {
    await using two = await TwoBrokers.start();
    const service = Object.assign(new LimitedService((one) => qos1(one) || retained(one)), { version: 5 as const });
    await startWithBacklog(two, service, { notify: true, notify_topic: 'link' }, { retain: true });
    await two.advance(3000);
    expect([two.bridge.state.kind, service.published]).toEqual(['connected', ['link', 'a/1']]);
  });
});

describe('a bridge that is disconnected again and again', () => {
  const NOTIFY = { notify: true };

  it.each<[string, Partial<BridgeSettings>, LimitedService['refuses'], RegExp]>([
    ['its will', NOTIFY, system, /^the will on \$SYS.*: set notify_topic .* or notify = false$/],
    ['its state message', NOTIFY, published(system), /^the state message .*: set notify_topic .* or notify = false$/],
    ['a retained state message', NOTIFY, published(retained), /^the state message .*retain = false/],
    ['QoS 1', {}, qos1, /^the QoS 1 message on a\/1: .*set max_qos = 0, which can lose messages\. A message on a\/1 /],
    ['QoS 1, and not its state message', NOTIFY, published(qos1), /^the QoS 1 message on a\/1: .*max_qos = 0/],
    ['a subscription', { in: ['b', 'c'] }, ({ topic }) => topic === 'c', /^the subscription to c: /],
  ])('names %s', async (_, settings, refuses, cause) => {
    await using two = await TwoBrokers.start();
    await startWithBacklog(two, new LimitedService(refuses), settings);
    expect(await likelyCause(two)).toMatch(cause);
    expect(two.logged.at(-1)).toMatch(/^a bridge is not connected: .*likely cause/);
  });

  it('names the retain flag before QoS 1 if it has not seen either accepted', async () => {
    await using two = await TwoBrokers.start();
    await startWithBacklog(two, new LimitedService(retained), {}, { retain: true });
    expect(await likelyCause(two)).toMatch(/^the retain flag of the message on a\/1: set retain = false\. .*max_qos/);
  });

  it.each<[string, LimitedService['refuses'], 0 | 1, boolean, RegExp]>([
    ['the retain flag', retained, 1, true, /^the retain flag of the message on a\/2: set retain = false$/],
    ['the retain flag at QoS 0', retained, 0, true, /^the retain flag of the message on a\/2: set retain = false$/],
    [
      'a forbidden topic',
      ({ topic }) => topic === 'a/2',
      1,
      false,
      /^the QoS 1 message on a\/2: .* topic and size\. .*"-a\/2" first in "out"$/,
    ],
  ])('names %s, and not max_qos, once a message was acknowledged', async (_, refuses, qos, retain, cause) => {
    await using two = await TwoBrokers.start();
    await startWithBacklog(two, new LimitedService(refuses), {});
    await two.advance(10_000);
    await two.edge.broker.publish({ topicName: 'a/2', payload: '2', qos, retain });
    expect(await likelyCause(two)).toMatch(cause);
  });

  it('names a forbidden message, and not its state message, if the message before it was acknowledged', async () => {
    await using two = await TwoBrokers.start();
    await startWithBacklog(two, new LimitedService(({ topic }) => topic === 'a/2'), NOTIFY);
    await two.edge.broker.publish({ topicName: 'a/2', payload: '2', qos: 1 });
    expect(await likelyCause(two)).toMatch(/^the QoS 1 message on a\/2: /);
  });

  it('keeps naming the cause while it is connected and skips the message', async () => {
    await using two = await TwoBrokers.start();
    await startWithBacklog(two, new LimitedService(qos1), {});
    await until(() => whyOf(two).startsWith('a message is skipped'), { step: () => two.advance(5000) });
    expect(whyOf(two)).toMatch(/likely cause is the QoS 1 message .*max_qos = 0/);
  });

  it('names the will if CONNACK refuses it', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: ['a'], notify: true, notify_topic: '$SYS/link' });
    expect(await likelyCause(two)).toMatch(/^the will on \$SYS\/link: set notify_topic [^,]*, or notify = false$/);
  });

  it('names the will if the connection ends right after CONNACK', () => {
    const diagnosis = new DisconnectDiagnosis(new ManualClock(), { isStateRetained: false });
    const explanations = [1, 2].map(() => {
      diagnosis.onConnecting();
      diagnosis.onUsed('will', 'link');
      diagnosis.onDisconnect();
      return diagnosis.explain('closed');
    });
    expect(explanations).toEqual(['closed', expect.stringMatching(/^closed; the likely cause is the will on link/)]);
  });

  it('names no cause if its connections worked before they broke', async () => {
    await using two = await TwoBrokers.start();
    await two.startBridge({ out: ['a/#'], in: ['b'], notify: true });
    for (let count = 0; count < 3; count++) {
      await two.advance(40_000);
      await two.edge.broker.publish({ topicName: 'a/1', payload: '1', qos: 1, retain: true });
      await two.idle();
      two.cut();
      await two.idle();
      expect(two.bridge.state).toMatchObject({ kind: 'waiting', why: expect.not.stringContaining('likely') });
    }
  });
});

describe('a check', () => {
  const check = (service: LimitedService, options: Partial<Parameters<typeof checkConnection>[0]> = {}) =>
    checkConnection(
      {
        ...{ urls: ['mqtt://cloud'], clientId: 'edge-cloud', username: undefined, password: undefined, tls: {} },
        ...{ keepAliveSeconds: 60, clusterId: 'edge', preset: PRESETS.none, pathId: 'edge' },
        ...{ out: TopicRoutes.of(['a']), in: TopicRoutes.of([]), stateTopic: 'link', sendsRetained: true },
        maximumQoS: 1,
        ...options,
      },
      { clock: new ManualClock(), dial: service.dial },
    );

  it('sends neither a will nor a message, and says what it has not tried', async () => {
    const service = new LimitedService(() => false);
    expect((await check(service)).slice(1)).toEqual(
      ['"out"', 'notify_topic', 'retain = false', 'max_qos = 0'].map((text) =>
        expect.stringMatching(`^not tried: .*${text}`),
      ),
    );
    expect(service.accepted).toEqual([]);
  });

  it('names its client id, whether it connects or not', async () => {
    const service = new LimitedService(() => false);
    expect((await check(service))[0]).toContain('client id edge-cloud-check');
    await expect(check(service, { protocolVersion: '5' })).rejects.toThrow('client id edge-cloud-check');
  });

  it('omits what the bridge does not use', async () => {
    const options = { stateTopic: undefined, maximumQoS: 0, sendsRetained: false, in: TopicRoutes.of(['b']) } as const;
    expect((await check(new LimitedService(qos1), options)).slice(1)).toEqual([
      'it allows the subscription to b',
      expect.stringMatching(/^not tried: publishing to the topics of "out"/),
    ]);
  });

  it('names a subscription on which the connection is closed', async () => {
    await expect(check(new LimitedService(qos1), { in: TopicRoutes.of(['b']) })).rejects.toThrow(/to b: .*max_qos = 0/);
  });
});
