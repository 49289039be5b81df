import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

async function withSilentTopics(clientId: string, topics: readonly string[], nodes = 1): Promise<DashboardFixture> {
  const api = await DashboardFixture.start({ nodes, broker: { engine: { watch: ['# silent=10s'] } } });
  await api.logIn();
  const gateway = await api.broker.connect({ clientId });
  for (const topicName of topics) gateway.publish({ topicName, payload: '1' });
  await api.broker.idle();
  for (let second = 0; second < 20; second++) await api.broker.advance('1s');
  return api;
}

it('the topics of a gateway are one alarm, one problem and one event each, until they are forgotten', async () => {
  await using api = await withSilentTopics('gateway', ['cellar/a', 'cellar/b', 'attic']);
  expect((await api.ask('/silent-topics')).body).toMatchObject({
    message: '3 of 3 watched topics are silent',
    state: 'watching',
    silentWatchedTopicCount: 3,
    unreachableNodes: [],
    items: [
      { publisherClientId: 'gateway', topicCount: 3, topics: [{ topic: 'cellar/a', maxSilenceSeconds: 10 }, {}, {}] },
    ],
  });
  expect((await api.ask('/overview')).body).toMatchObject({
    silentWatchedTopicCount: 3,
    alarms: [{ id: 'silent-topics', message: '3 topics are silent, including cellar/a of gateway' }],
  });
  const { items } = (await api.ask('/events?type=topicSilent')).body;
  expect(items).toHaveLength(3);
  expect(items[0].message).toBe('attic of gateway is silent: no message for 10 s.');

  const forget = async (filter: string) =>
    (await api.ask(`/watched-topics?topicFilter=${encodeURIComponent(filter)}`, { method: 'DELETE' })).body;
  expect((await forget('cellar/+')).message).toMatch(/^Forgot 2 topics\./);
  for (const filter of ['cellar/+', 'a/#/b', '', '$silent/attic', '$SYS/#'])
    expect([filter, (await forget(filter)).code]).toEqual([
      filter,
      ['a/#/b', ''].includes(filter) ? 'INVALID_REQUEST' : 'NOT_FOUND',
    ]);
  expect((await api.ask('/silent-topics')).body.items).toMatchObject([{ topicCount: 1, topics: [{ topic: 'attic' }] }]);
  expect((await api.ask('/audit')).body.items).toMatchObject([{ message: 'forgot the watched topics of cellar/+' }]);
});

it('a forgotten topic is listed until it is resumed', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 2);
  api.broker.running.admin.silence.configure(['#']);
  await api.ask('/watched-topics?topicFilter=attic', { method: 'DELETE' }, 2);
  expect((await api.ask('/silent-topics', {}, 2)).body.forgottenTopics).toEqual(['attic']);
  const resume = async () => (await api.ask('/watched-topics/resume', { body: { topicFilter: '#' } }, 2)).body;
  expect([(await resume()).message, (await resume()).code]).toEqual([
    expect.stringMatching(/^Resumed 1 /),
    'NOT_FOUND',
  ]);
  expect((await api.ask('/silent-topics', {}, 2)).body.forgottenTopics).toEqual([]);
});

it('names are unchanged in fields, escaped in sentences, and never part of a command', async () => {
  const [client, topic] = ["<b>'; reboot #", 'invoice\u202efdp/$(id)'];
  await using api = await withSilentTopics(client, [topic]);
  expect((await api.ask('/silent-topics')).body.items).toMatchObject([
    { publisherClientId: client, topics: [{ topic }] },
  ]);
  const [{ message, recommendations }] = (await api.ask('/overview')).body.alarms;
  expect(message).toBe(`invoice\\u202efdp/$(id) of ${client} has been silent`);
  expect(JSON.stringify(recommendations)).not.toMatch(/reboot|invoice/);
});

it('the event of a topic without a client names none', async () => {
  await using api = await withSilentTopics('gateway', []);
  await api.broker.broker.publish({ topicName: 'own', payload: '1', qos: 0 });
  for (let second = 0; second < 20; second++) await api.broker.advance('1s');
  expect((await api.ask('/events?type=topicSilent')).body.items).toMatchObject([
    { message: 'own is silent: no message for 10 s.' },
  ]);
});

it('the list needs the role view, and forgetting the role operate', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 3);
  const statuses = [(await api.ask('/silent-topics', { cookie: '' })).status];
  for (const role of ['view', 'operate']) {
    await api.ask('/users', { body: { username: role, password: 'x', role } });
    const login = { cookie: '', headers: { authorization: `Basic ${btoa(`${role}:x`)}` } };
    statuses.push((await api.ask('/silent-topics', login, 3)).status);
    statuses.push((await api.ask('/watched-topics?topicFilter=attic', { ...login, method: 'DELETE' }, 3)).status);
  }
  expect(statuses).toEqual([401, 200, 403, 200, 200]);
});

it('a node that does not respond is named, and forgetting its topics can be retried', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 2);
  api.silence(1);
  expect((await api.ask('/silent-topics', {}, 2)).body).toMatchObject({ items: [], unreachableNodes: [{ nodeId: 1 }] });
  expect(await api.ask('/watched-topics?topicFilter=attic', { method: 'DELETE' }, 2)).toMatchObject({
    status: 503,
    body: { detail: expect.stringContaining('Node 1 did not respond') },
  });
});

it('a node on which the feature is off is named', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 2);
  api.brokers[1]?.running.admin.silence.configure([]);
  expect((await api.ask('/silent-topics')).body.notes).toContain('Node 2 has mqtt.topics.watch = [].');
});
