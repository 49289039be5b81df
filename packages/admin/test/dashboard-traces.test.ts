import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

it('a trace has each packet of a client, on any node, and the recipients of its messages', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const there = api.brokers[1];
  const begun = await api.ask('/traces', { body: { of: 'client', value: 'sensor', payloads: true } });
  expect((await api.ask('/traces')).body.items).toMatchObject([{ id: begun.body.id, of: 'client', value: 'sensor' }]);
  const hub = await there?.connect({ clientId: 'hub' });
  await hub?.subscribe('garden/#');
  const sensor = await there?.connect({ clientId: 'sensor', keepAlive: 60 });
  await sensor?.subscribe('orders', { qos: 1 });
  sensor?.publish({ topicName: 'garden/valve', payload: 'open', qos: 1 });
  await there?.idle();
  hub?.publish({ topicName: 'orders', payload: 'close' });
  await there?.idle();

  const { body } = await api.ask(`/trace?id=${begun.body.id}`);
  expect(body.items.map(({ way, say }: { way: string; say: string }) => `${way}: ${say}`)).toEqual([
    'in: CONNECT, version 5, clean start true, keep alive 60 s',
    'out: CONNACK',
    'broker: connected: its session is new',
    'in: SUBSCRIBE, packet 1, orders at QoS 1',
    'out: SUBACK',
    'in: PUBLISH garden/valve, QoS 1, 4 bytes',
    'broker: for hub (got)',
    'out: PUBACK, packet 2',
    'out: PUBLISH orders, QoS 0, 5 bytes',
  ]);
  expect(body.items[5]).toMatchObject({ node: 2, client: 'sensor', payload: { text: 'open' } });
  expect((await api.ask(`/trace?id=${begun.body.id}&after=${body.next}`)).body.items).toEqual([]);

  const seen: string[][] = [];
  for await (const [name, { items }] of api.live(`of=trace&id=${begun.body.id}`)) {
    if (name !== 'trace') continue;
    seen.push(items.map(({ say }: { say: string }) => say));
    if (seen.length === 2) break;
    sensor?.publish({ topicName: 'garden/pump', payload: 'on' });
  }
  expect(seen[0]).toHaveLength(9);
  expect(seen[1]?.[0]).toBe('PUBLISH garden/pump, QoS 0, 2 bytes');

  const { length } = (await api.ask(`/trace?id=${begun.body.id}`)).body.items;
  await api.ask(`/traces?id=${begun.body.id}`, { method: 'DELETE' });
  sensor?.publish({ topicName: 'garden/valve', payload: 'open' });
  await there?.idle();
  expect((await api.ask(`/trace?id=${begun.body.id}`)).body.items).toHaveLength(length);
  expect((await api.ask('/trace?id=x&after=y')).status).toBe(400);
});
