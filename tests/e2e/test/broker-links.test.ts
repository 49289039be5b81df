// Two nodes that are only brokers, on each kind of link.

import { constants } from 'node:http2';
import { afterEach, expect, it } from '@jest/globals';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, connect, received } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE } from '../src/earlier-server.js';
import { until } from '../src/eventually.js';
import { Http2Proxy } from '../src/http2-proxy.js';
import { PLAINTEXT } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const BROKERS = [2, 3];
const SERVICE = 'BrokerLinkService';
const SETTINGS = {
  ...PLAINTEXT,
  'journal.replication_factor': '1',
  'mqtt.cluster.brokers': 'many',
  'mqtt.cluster.drain_delay': '0s',
};
const STORE = { ...SETTINGS, roles: 'meta,journal' };
const peers = [1];
const launcher = launcherOf(PREVIOUS_RELEASE) ?? '';

afterEach(cleanUp);

it('streams that an HTTP/2 proxy resets or refuses lose nothing, and evict no broker', async () => {
  await using cluster = await ServingTogether.prepare([1, ...BROKERS]);
  await using older = await Http2Proxy.open(cluster.grpcOf(2));
  await using younger = await Http2Proxy.open(cluster.grpcOf(3));
  const behind = ({ address }: Http2Proxy) => ({
    ...SETTINGS,
    roles: 'broker',
    'grpc.advertise': address,
  });
  await Promise.all([cluster.run(1, STORE, { peers }), cluster.run(2, behind(older), { peers })]);
  await cluster.run(3, behind(younger), { peers });
  const clients = await Promise.all(BROKERS.map((node) => connect(cluster.urlOf(node), { reconnectPeriod: 0 })));
  const inboxes = clients.map(received);
  await Promise.all(clients.map((client, index) => client.subscribeAsync(`to/${index}`, { qos: 1 })));
  const sent: string[] = [];
  const publish = () => {
    for (let n = 0; n < 100; n++) {
      const payload = labelledPayload(`${sent.length}`, 1_000);
      sent.push(payload);
      for (const [index, client] of clients.entries()) client.publish(`to/${1 - index}`, payload, { qos: 1 });
    }
  };
  const arrival = (count: number) => Promise.all(inboxes.map((inbox) => inbox.until(({ length }) => length >= count)));

  const { NGHTTP2_CANCEL, NGHTTP2_INTERNAL_ERROR, NGHTTP2_REFUSED_STREAM, NGHTTP2_NO_ERROR } = constants;
  for (const code of [NGHTTP2_CANCEL, NGHTTP2_INTERNAL_ERROR, NGHTTP2_REFUSED_STREAM, NGHTTP2_NO_ERROR]) {
    publish();
    publish();
    await arrival(sent.length - 199);
    await until(() => older.reset(SERVICE, code) > 0);
    publish();
    await arrival(sent.length);
  }
  const proxies = [older, younger];
  for (const proxy of proxies) proxy.isUnavailable = true;
  older.reset(SERVICE, NGHTTP2_CANCEL);
  publish();
  await until(() => proxies.every(({ refused }) => refused.filter((path) => path.includes(SERVICE)).length >= 3));
  for (const proxy of proxies) proxy.isUnavailable = false;

  expect(await arrival(sent.length)).toEqual([sent, sent]);
  await cluster.expectLinks('grpc', BROKERS);
  const messages = BROKERS.flatMap((node) => cluster.serverOf(node).lines.map(({ msg }) => msg));
  expect(messages.filter((message) => message.includes('taken over'))).toEqual([]);
});

const DIRECT = { 'mqtt.cluster.bind': '127.0.0.1:0' };

(launcher ? it : it.skip).each([
  ['neither', 'grpc', {}, [{}, {}]],
  ['both', 'direct', DIRECT, [DIRECT, DIRECT]],
  ['the first', 'grpc', {}, [DIRECT, {}]],
] as const)(
  'brokers of which %s selects the direct link are upgraded under load, and then use %s',
  async (_, link, before, after) => {
    await using cluster = await ServingTogether.prepare([1, ...BROKERS]);
    const broker = { ...SETTINGS, roles: 'broker' };
    await Promise.all([
      cluster.run(1, STORE, { peers }),
      ...BROKERS.map((node) => cluster.run(node, { ...broker, ...before }, { peers, launcher })),
    ]);
    await using load = await CheckedLoad.start(cluster.addresses.slice(1), 1, LIGHT);
    const restart = async (node: number, set: Record<string, string>, program: { launcher?: string } = {}) => {
      expect(await cluster.end(node, 'SIGTERM')).toBe(0);
      await cluster.run(node, { ...broker, ...set }, { peers, ...program });
      await load.allGoOn();
    };
    await restart(2, after[0]);
    await restart(3, before, { launcher }); // the younger broker connects, so each release does that once
    await restart(3, after[1]);
    await cluster.expectLinks(link, BROKERS);
    expect((await load.end()).faults).toEqual([]);
  },
  240_000,
);
