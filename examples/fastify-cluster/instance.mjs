// One instance of a heating service. Devices speak MQTT, and the application speaks HTTP.

import Fastify from 'fastify';
import { hashPassword } from 'robustmq';
import { createClusterBroker } from 'robustmq/cluster';
import { authorizer } from './authorizer.mjs';
import { bill } from './billing.mjs';

const nodeId = Number(process.argv[2]);
const httpPort = { 1: 3001, 2: 3002, 3: 3003 }[nodeId];
// The timeout also applies to preClose, and the last instance to stop may wait longer than the default 10 s for its peers.
const app = Fastify({ logger: { level: 'warn' }, pluginTimeout: 60_000 });

const broker = await createClusterBroker({
  nodeId,
  peers: { 1: '127.0.0.1:7001', 2: '127.0.0.1:7002', 3: '127.0.0.1:7003' },
  secret: process.env.CLUSTER_SECRET,
  directory: `./data/${nodeId}`,
  port: { 1: 1883, 2: 1893, 3: 1903 }[nodeId],
  auth: { anonymous: 'nowhere', users: { thermostat: await hashPassword('demo') } },
  hooks: { authorizer },
  logger: app.log,
  onError: () => app.close(),
});
broker.attachWebSocket(app.server, { path: '/mqtt' });
app.addHook('preClose', () => broker.close());

// Every instance receives the readings, whichever instance the device is connected to.
const temperatures = new Map();
broker.subscribe('rooms/+/temperature', ({ topicName, payload }) => {
  temperatures.set(topicName.split('/')[1], payload.toString());
});

// One instance bills each usage report. If it fails or stops, another one does.
await broker.work('billing', 'rooms/+/usage', ({ payload }, { signal }) => bill(JSON.parse(payload), signal), {
  concurrency: 8,
  deliveriesMax: 3,
});

app.get('/billing/failed', async () => {
  const failed = [];
  for await (const letter of broker.consume('$refused/$share/billing/#', { from: 'earliest', until: 'now' }))
    failed.push({ report: String(letter.payload), ...Object.fromEntries(letter.properties.userProperties) });
  return failed;
});

app.get('/rooms', () => Object.fromEntries(temperatures));

app.post('/rooms/:room(^\\w+$)/heating/:heating(^(?:on|off)$)', async ({ params: { room, heating } }) => {
  // Resolves when two instances have the command on disk, so a device that is offline receives it later.
  await broker.publish({ topicName: `rooms/${room}/heating`, payload: heating, qos: 1 });
  return { room, heating };
});

app.get('/health', async (_request, reply) => {
  const health = await broker.health();
  return reply.code(health.ready ? 200 : 503).send(health);
});

const url = await app.listen({ host: '127.0.0.1', port: httpPort });
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => app.close());
console.log(`instance ${nodeId} is ready: ${url} ${broker.addresses[0].url} pid ${process.pid}`);
