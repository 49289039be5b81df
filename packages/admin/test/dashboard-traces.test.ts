import { expect, it } from '@jest/globals';
import type { TraceEntry } from '../src/api-schemas/index.js';
import { DashboardFixture } from './dashboard-fixture.js';

it('a trace has each packet of a client, on any node, and the recipients of its messages', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  const there = api.brokers[1];
  const begun = await api.ask('/traces', { body: { type: 'client', value: 'sensor', includePayloads: true } });
  expect((await api.ask('/traces')).body.items).toMatchObject([{ id: begun.body.id, type: 'client', value: 'sensor' }]);
  const hub = await there?.connect({ clientId: 'hub' });
  await hub?.subscribe('garden/#');
  const sensor = await there?.connect({ clientId: 'sensor', keepAlive: 60 });
  await sensor?.subscribe('orders', { qos: 1 });
  sensor?.publish({ topicName: 'garden/valve', payload: 'open', qos: 1 });
  await there?.idle();
  hub?.publish({ topicName: 'orders', payload: 'close' });
  await there?.idle();

  const { body } = await api.ask(`/traces/${begun.body.id}/log`);
  expect(body.items.map(({ direction, message }: TraceEntry) => `${direction}: ${message}`)).toEqual([
    'inbound: CONNECT, version 5, clean start true, keep alive 60 s',
    'outbound: CONNACK',
    'internal: connected: its session is new',
    'inbound: SUBSCRIBE, packet 1, orders at QoS 1',
    'outbound: SUBACK',
    'inbound: PUBLISH garden/valve, QoS 1, 4 bytes',
    'internal: for hub (delivered)',
    'outbound: PUBACK, packet 2',
    'outbound: PUBLISH orders, QoS 0, 5 bytes',
  ]);
  expect(body.items[5]).toMatchObject({ nodeId: 2, clientId: 'sensor', payload: { data: 'open' } });
  expect((await api.ask(`/traces/${begun.body.id}/log?cursor=${body.nextCursor}`)).body.items).toEqual([]);

  const seen: string[][] = [];
  for await (const [name, { items }] of api.live(`include=trace&traceId=${begun.body.id}`)) {
    if (name !== 'trace') continue;
    seen.push(items.map(({ message }: { message: string }) => message));
    if (seen.length === 2) break;
    sensor?.publish({ topicName: 'garden/pump', payload: 'on' });
  }
  expect(seen[0]).toHaveLength(9);
  expect(seen[1]?.[0]).toBe('PUBLISH garden/pump, QoS 0, 2 bytes');

  const { length } = (await api.ask(`/traces/${begun.body.id}/log`)).body.items;
  await api.ask(`/traces/${begun.body.id}/stop`, { method: 'PUT', body: {} });
  sensor?.publish({ topicName: 'garden/valve', payload: 'open' });
  await there?.idle();
  expect((await api.ask(`/traces/${begun.body.id}/log`)).body.items).toHaveLength(length);
  expect((await api.ask('/traces/x/log?cursor=y')).status).toBe(400);
});
