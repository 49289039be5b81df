// A web application with an embedded MQTT broker. Devices speak MQTT, and the application speaks HTTP.

import { createServer } from 'node:http';
import { createBroker } from 'robustmq';

const HTTP_PORT = 3000;
const MQTT_PORT = 1883;

// With a directory, sessions and their queued messages survive a crash.
const broker = await createBroker({ port: MQTT_PORT, directory: './data' });

const temperatures = new Map();
broker.subscribe('rooms/+/temperature', ({ topicName, payload }) => {
  temperatures.set(topicName.split('/')[1], payload.toString());
});

async function handle({ method, url }) {
  if (method === 'GET' && url === '/rooms') return { status: 200, body: Object.fromEntries(temperatures) };

  const [, room, state] = /^\/rooms\/(\w+)\/heating\/(on|off)$/.exec(url) ?? [];
  if (method !== 'POST' || room === undefined) return { status: 404, body: { error: 'not found' } };
  // Resolves when the message is on disk, so a device that is offline receives it later.
  await broker.publish({ topicName: `rooms/${room}/heating`, payload: state, qos: 1, retain: true });
  return { status: 200, body: { room, heating: state } };
}

const server = createServer(async (request, response) => {
  const { status, body } = await handle(request).catch((error) => ({ status: 503, body: { error: error.message } }));
  response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`);
});
broker.attachWebSocket(server, { path: '/mqtt' });
server.listen(HTTP_PORT, '127.0.0.1', () => {
  console.log(`HTTP  http://127.0.0.1:${HTTP_PORT}/rooms`);
  console.log(`MQTT  mqtt://127.0.0.1:${MQTT_PORT}  ws://127.0.0.1:${HTTP_PORT}/mqtt`);
});

async function shutDown() {
  await broker.close(); // first, because the server waits for its WebSocket connections
  server.close();
}
process.on('SIGINT', shutDown).on('SIGTERM', shutDown);
