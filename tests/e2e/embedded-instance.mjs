// One instance of an application with an embedded cluster. Its parent calls `methods` over IPC, and disconnects to make
// it close the broker.

import { once } from 'node:events';
import { createServer } from 'node:http';
import { createClusterBroker } from '@robustmq/cluster';
import { AccessStore } from '../../packages/mqtt-broker/dist/index.js';

const authorize = async (_client, topic) => (topic === 'denied/by-hook' ? 'deny' : 'allow');
const log = [];
const record = (line) => log.push(line);
const broker = await createClusterBroker({
  engine: { streams: ['orders orders/#'] },
  ...JSON.parse(process.argv[2]),
  port: 0,
  auth: { anonymous: 'everywhere' },
  hooks: { authorizer: { mayPublish: authorize, maySubscribe: authorize } },
  logger: { info: record, warn: record, error: record },
});
const server = createServer().listen(0, '127.0.0.1');
broker.attachWebSocket(server);
await once(server, 'listening');

const [received, consumed, worked] = [[], [], []];
broker.subscribe('orders/#', ({ payload }) => received.push(String(payload)));

const work = () => broker.work('jobs', 'jobs', ({ payload }) => worked.push(String(payload)));

const methods = {
  work: async () => void (await work()),
  declare: async () => (await work()).close(),
  addUser: ({ username, password }) => new AccessStore(broker.meta).setUser(username, password),
  closeWhenSafe: (options) => broker.closeWhenSafe(options),
  metrics: () => broker.metrics(),
  publish: (message) => broker.publish(message),
  reconfigure: (changes) => broker.reconfigure(changes),
  state: async () => ({
    ...(await broker.health()),
    brokers: broker.cluster.nodes.length,
    received,
    consumed,
    worked,
    log,
  }),
};
process.on('message', async ({ id, method, argument }) => {
  const result = await methods[method](argument).catch((error) => ({ error: error.code }));
  if (process.connected) process.send({ id, result });
});
process.on('disconnect', () => broker.close().then(() => server.close()));
process.send({
  tcp: broker.addresses[0].url,
  ws: `ws://127.0.0.1:${server.address().port}/mqtt`,
  handlers: process.eventNames().filter((name) => /^(SIG|uncaught|unhandled)/.test(String(name))),
});

for await (const { payload } of broker.consume('orders/#')) consumed.push(String(payload));
