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
  expect((await api.ask('/silent')).body).toMatchObject({
    say: '3 of 3 watched topics are silent',
    state: 'watching',
    silent: 3,
    missing: [],
    items: [{ clientId: 'gateway', topicCount: 3, topics: [{ topic: 'cellar/a', limitMs: 10_000 }, {}, {}] }],
  });
  expect((await api.ask('/overview')).body).toMatchObject({
    silentTopics: 3,
    problems: [{ id: 'silent-topics', say: '3 topics are silent, including cellar/a of gateway' }],
  });
  const { items } = (await api.ask('/events?kind=silent')).body;
  expect(items).toHaveLength(3);
  expect(items[0].say).toBe('attic of gateway is silent: no message for 10 s.');

  const forget = async (filter: string) => (await api.ask('/silent/forget', { body: { filter } })).body;
  expect((await forget('cellar/+')).say).toMatch(/^Forgot 2 topics\./);
  for (const filter of ['cellar/+', 'a/#/b', '', '$silent/attic', '$SYS/#'])
    expect([filter, (await forget(filter)).code]).toEqual([filter, 'WRONG_INPUT']);
  expect((await api.ask('/silent')).body.items).toMatchObject([{ topicCount: 1, topics: [{ topic: 'attic' }] }]);
  expect((await api.ask('/changes')).body.items).toMatchObject([{ what: 'forgot the watched topics of cellar/+' }]);
});

it('a forgotten topic is listed until it is resumed', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 2);
  api.broker.broker.admin.silence.configure(['#']);
  await api.ask('/silent/forget', { body: { filter: 'attic' } }, 2);
  expect((await api.ask('/silent', {}, 2)).body.dismissed).toEqual(['attic']);
  const resume = async () => (await api.ask('/silent/resume', { body: { filter: '#' } }, 2)).body;
  expect([(await resume()).say, (await resume()).code]).toEqual([expect.stringMatching(/^Resumed 1 /), 'WRONG_INPUT']);
  expect((await api.ask('/silent', {}, 2)).body.dismissed).toEqual([]);
});

it('names are unchanged in fields, escaped in sentences, and never part of a command', async () => {
  const [client, topic] = ["<b>'; reboot #", 'invoice\u202efdp/$(id)'];
  await using api = await withSilentTopics(client, [topic]);
  expect((await api.ask('/silent')).body.items).toMatchObject([{ clientId: client, topics: [{ topic }] }]);
  const [{ say, todo }] = (await api.ask('/overview')).body.problems;
  expect(say).toBe(`invoice\\u202efdp/$(id) of ${client} has been silent`);
  expect(JSON.stringify(todo)).not.toMatch(/reboot|invoice/);
});

it('the event of a topic without a client names none', async () => {
  await using api = await withSilentTopics('gateway', []);
  await api.broker.broker.publish({ topicName: 'own', payload: '1' });
  for (let second = 0; second < 20; second++) await api.broker.advance('1s');
  expect((await api.ask('/events?kind=silent')).body.items).toMatchObject([
    { say: 'own is silent: no message for 10 s.' },
  ]);
});

it('the list needs the role view, and forgetting the role operate', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 3);
  const statuses = [(await api.ask('/silent', { cookie: '' })).status];
  for (const role of ['view', 'operate']) {
    await api.ask('/users', { body: { name: role, password: 'x', role } });
    const login = { cookie: '', headers: { authorization: `Basic ${btoa(`${role}:x`)}` } };
    statuses.push((await api.ask('/silent', login, 3)).status);
    statuses.push((await api.ask('/silent/forget', { ...login, body: { filter: 'attic' } }, 3)).status);
  }
  expect(statuses).toEqual([401, 200, 403, 200, 200]);
});

it('a node that does not respond is named, and forgetting its topics can be retried', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 2);
  api.silence(1);
  expect((await api.ask('/silent', {}, 2)).body).toMatchObject({ items: [], missing: [{ node: 1 }] });
  expect(await api.ask('/silent/forget', { body: { filter: 'attic' } }, 2)).toMatchObject({
    status: 503,
    body: { detail: expect.stringContaining('Node 1 did not respond') },
  });
});

it('a node on which the feature is off is named', async () => {
  await using api = await withSilentTopics('gateway', ['attic'], 2);
  api.brokers[1]?.broker.admin.silence.configure([]);
  expect((await api.ask('/silent')).body.notes).toContain('Node 2 has mqtt.topics.watch = [].');
});

it('a node of an earlier version gets no events of the kind silent, which it would reject', async () => {
  await using api = await withSilentTopics('gateway', ['a', 'b']);
  expect(await api.askAsPeer?.('events', { limit: 1 })).toMatchObject({ events: [{ kind: 'connected' }] });
});
