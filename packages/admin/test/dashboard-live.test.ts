import { tmpdir } from 'node:os';
import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

it('a live stream sends only changes', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const there = api.brokers[1];
  const sensor = await there?.connect({ clientId: 'sensor' });
  const seen: string[] = [];
  for await (const [name, data] of api.live('include=overview&include=topics&expand=garden')) {
    if (name === 'overview') {
      expect(data).toMatchObject({ metrics: { connectedClients: 1 }, nodes: [{ nodeId: 1 }, { nodeId: 2 }] });
      if (!seen.includes('overview')) sensor?.publish({ topicName: 'garden/valve', payload: 'open' });
      seen.push(name);
    }
    if (name !== 'topics' || data.items.length === 0) continue;
    expect(data.items.map(({ topic }: { topic: string }) => topic)).toEqual(['garden', 'garden/valve']);
    expect(data.items[1].lastPayload.data).toBe('open');
    seen.push(name);
    break;
  }
  expect(seen).toEqual(['overview', 'topics']);
});

it('sends the rows of many topics in batches, and reports how many it omits', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/topic-tree'); // counting starts
  const sensor = await api.broker.connect();
  const name = (i: number) => `plant/${String(i).padStart(4, '0')}`;
  for (let i = 0; i < 1_100; i++) sensor.publish({ topicName: name(i), payload: `${i}` });
  await api.broker.idle();
  const rows = new Map<string, string>();
  for await (const [part, { items, omittedSubtopicCounts }] of api.live('include=topics&expand=plant')) {
    expect([part, items.length <= 250]).toEqual(['topics', true]);
    for (const { topic, lastPayload } of items) rows.set(topic, lastPayload?.data);
    expect(omittedSubtopicCounts).toEqual({ plant: 100 });
    if (rows.size === 1_001) break;
  }
  expect(rows.get(name(999))).toBe('999');
  expect(rows.has(name(1_000))).toBe(false);
});

it('sends each message of a topic, from any node, and reports unknown stream parts', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const [here, there] = api.brokers;
  const sensors = [await here?.connect({ clientId: 'near' }), await there?.connect({ clientId: 'far' })];
  const publish = (payload: string) => {
    for (const sensor of sensors) sensor?.publish({ topicName: 'garden/valve', payload });
  };
  const seen: string[] = [];
  let told = 0;
  for await (const [name, data] of api.live('include=messages&include=weather&include=overview&topic=garden/valve')) {
    if (told++ === 0) expect([name, data.detail]).toEqual(['failure', 'The stream part "weather" does not exist.']);
    if (name === 'overview' && seen.length === 0) publish('open');
    if (name !== 'messages') continue;
    expect(data.skippedMessageCount).toBe(0);
    for (const { publisherClientId, payload } of data.items) seen.push(`${publisherClientId} ${payload.data}`);
    if (seen.length === 2) publish('closed');
    if (seen.length === 4) break;
  }
  expect(seen.slice(0, 2).sort()).toEqual(['far open', 'near open']);
  expect(seen.slice(2).sort()).toEqual(['far closed', 'near closed']);
});

it('an unresponsive node is named, and blocks no other node', async () => {
  await using api = await DashboardFixture.start({ nodes: 3 });
  await api.logIn();
  api.silence(2);
  for await (const [name, data] of api.live('include=overview')) {
    expect(name).toBe('overview');
    expect(data.unreachableNodes).toEqual([{ nodeId: 2, reason: 'no answer' }]);
    expect(data.alarms).toMatchObject([
      { id: 'node-2-unreachable', severity: 'critical', message: 'Node 2 is unreachable' },
    ]);
    break;
  }
  api.silence(3);
  expect((await api.ask('/overview')).body.alarms).toMatchObject([{ message: 'Nodes 2 and 3 are unreachable' }]);
});

it('ends when the login ends', async () => {
  await using api = await DashboardFixture.start();
  expect((await api.ask('/events/stream?include=overview')).status).toBe(401);
  await api.logIn();
  expect(await api.ask('/events/stream?include=weather')).toMatchObject({
    status: 400,
    body: { code: 'INVALID_REQUEST' },
  });
  api.broker.clock.advance('11h');
  const names: string[] = [];
  for await (const [name] of api.live('include=overview')) {
    if (names.length === 0) api.broker.clock.advance('2h');
    names.push(name);
  }
  expect(names.at(-1)).toBe('end');
});

it('any node has a day of cluster metrics, and names the nodes that have started since', async () => {
  await using api = await DashboardFixture.start({ nodes: 2, set: [`data_path=${tmpdir()}`] });
  await api.logIn();
  const startedAt = new Date(api.broker.clock.wallTime()).toISOString();
  for (const broker of api.brokers) {
    await broker.connect({ clientId: 'sensor' });
    await broker.clock.advanceAndSettle('12m');
  }
  for (const [range, seconds] of [
    ['15m', 5],
    ['24h', 300],
  ] as const) {
    const history = (await api.ask(`/metrics/history?range=${range}`, {}, 2)).body;
    expect(history.intervalSeconds).toBe(seconds);
    expect(history.points.length).toBeGreaterThanOrEqual(Math.floor(720 / seconds));
    expect(history.points.at(-1)).toMatchObject({ connectedClients: 2, publishedPerSecond: 0 });
    expect(history.recentlyStartedNodes).toEqual([1, 2].map((nodeId) => ({ nodeId, startedAt })));
  }
});

it('stops showing payloads to a user who has lost the required role', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  const admin = api.cookie;
  const ann = { username: 'ann', password: 'x' };
  await api.ask('/users', { body: { ...ann, role: 'operate' } });
  api.cookie = (await api.ask('/login', { body: ann })).headers.get('set-cookie')?.split(';')[0];
  const seen: string[] = [];
  for await (const [name] of api.live('include=messages&topic=garden')) {
    seen.push(name);
    await api.ask('/users/ann', { method: 'PUT', body: { role: 'view' }, cookie: admin });
  }
  expect(seen).toEqual(['messages']); // no `end` event, so the page reopens the stream
  expect((await api.ask('/events/stream?include=messages&topic=garden')).status).toBe(403);
});

it('ends the stream of an application whose user was removed', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.ask('/users', { body: { username: 'ann', password: 'x', role: 'view' } });
  const stream = await fetch(api.url('/events/stream?include=events'), {
    headers: { authorization: `Basic ${btoa('ann:x')}` },
  });
  await api.ask('/users/ann', { method: 'DELETE' });
  expect(await api.whileTimePasses(stream.text())).toMatch(/event: end\n.*\n\n$/);
});

it('limits the streams of a user and of a node, and releases those that do not answer a ping', async () => {
  await using api = await DashboardFixture.start();
  const { clock } = api.broker;
  await api.logIn();
  await api.ask('/users', { body: { username: 'ann', password: 'x', role: 'view' } });
  const ann = (await api.ask('/login', { body: { username: 'ann', password: 'x' } })).headers
    .get('set-cookie')
    ?.split(';')[0];
  const open = (count: number, cookie = '') =>
    Promise.all(
      Array.from({ length: count }, () => fetch(api.url('/events/stream?include=events'), { headers: { cookie } })),
    );
  const [reader, ...stopped] = await open(24, ann);
  expect(await api.ask('/events/stream?include=events', { cookie: ann })).toMatchObject({
    status: 429,
    body: { detail: 'ann has reached the per-user limit of 24 event streams on this node.' },
  });
  stopped.push(...(await open(8, api.cookie)));
  expect(stopped.filter(({ ok }) => ok)).toHaveLength(31);
  expect((await api.ask('/events/stream?include=events')).body.detail).toBe(
    'This node has reached its limit of 32 event streams.',
  );

  const read = reader?.body?.pipeThrough(new TextDecoderStream()).getReader();
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 4) await clock.advanceAndSettle('4s');
  };
  await pass(20);
  let text = '';
  while (!text.includes('event: ping')) text += (await read?.read())?.value;
  await api.ask('/events/stream/pong', { body: { streamId: /"streamId":"([\w-]{36})"/.exec(text)?.[1] }, cookie: ann });
  await pass(16);
  for (const one of stopped) await expect(one.text()).rejects.toThrow();
  expect((await open(24, ann)).filter(({ ok }) => ok)).toHaveLength(23); // the reader still has its stream
});

it('reports that many clients disconnected at once, until they are back', async () => {
  await using api = await DashboardFixture.start({ nodes: 2, set: [`data_path=${tmpdir()}`] });
  await api.logIn();
  const fleet = (node: number) =>
    Promise.all(Array.from({ length: 30 }, (_, i) => api.brokers[node]?.connect({ clientId: `device-${i}` })));
  const problems = async () => {
    for (const broker of api.brokers) await broker.advance('6s');
    return (await api.ask('/overview')).body.alarms;
  };
  const devices = await fleet(1);
  expect(await problems()).toEqual([]);
  for (const device of devices) device?.disconnect();
  await api.brokers[1]?.idle();
  expect(await problems()).toMatchObject([
    {
      severity: 'critical',
      message: '30 clients disconnected within 5 s',
      details: expect.stringMatching(
        /^All from .*\. Reason for all: it disconnected\. Connected before: 30, now: 0\.$/,
      ),
    },
  ]);
  await fleet(0);
  expect(await problems()).toEqual([]);
});
