// Two nodes that are only brokers, with a proxy or a firewall before their gRPC ports.

import { constants } from 'node:http2';
import { afterEach, expect, it } from '@jest/globals';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, connect, received } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE } from '../src/earlier-server.js';
import { eventually, until } from '../src/eventually.js';
import { Http2Proxy } from '../src/http2-proxy.js';
import { fetchAsAdmin } from '../src/node-report.js';
import { freePort, PLAINTEXT, runCommand } from '../src/server-process.js';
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
  // Nothing listens at the advertised host, so the direct ports are closed.
  const behind = ({ address }: Http2Proxy) => ({
    ...SETTINGS,
    roles: 'broker',
    advertise_host: '127.0.0.9',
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

(launcher ? it : it.skip)(
  'brokers whose gRPC ports are closed are upgraded under load, and `status` names the fallback',
  async () => {
    await using cluster = await ServingTogether.prepare([1, ...BROKERS]);
    const settings = new Map<number, Record<string, string>>([[1, STORE]]);
    for (const node of BROKERS)
      settings.set(node, {
        ...SETTINGS,
        roles: 'broker',
        'grpc.advertise': `127.0.0.9:${await freePort()}`,
        advertise_host: '127.0.0.1',
      });
    await Promise.all(
      Array.from(settings, ([node, set]) => cluster.run(node, set, { peers, ...(node !== 1 && { launcher }) })),
    );
    await using load = await CheckedLoad.start(cluster.addresses.slice(1), 1, LIGHT);
    for (const [node, fallback] of [
      [2, [3]],
      [3, [2]],
    ] as const) {
      expect(await cluster.end(node, 'SIGTERM')).toBe(0);
      await cluster.run(node, settings.get(node), { peers });
      await load.allGoOn();
      await eventually(async () => {
        const { brokers } = JSON.parse(
          await (await fetchAsAdmin(cluster.pathOf(node), `http://${cluster.http.get(node)}/status`)).text(),
        );
        expect(brokers).toEqual({ here: node, nodes: BROKERS, silent: [], drained: [], fallback });
      });
    }
    await cluster.expectLinks('direct', BROKERS);
    await eventually(async () => {
      const { stdout } = await runCommand(['status', '--no-json', '--data-path', cluster.pathOf(2)]);
      expect(stdout.replaceAll(/\s+/g, ' ')).toContain('fallback from gRPC to the direct link with node 3');
    });
    expect((await load.end()).faults).toEqual([]);
  },
  240_000,
);
