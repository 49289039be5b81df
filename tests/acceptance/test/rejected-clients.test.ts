// How a misbehaving client is reported, on the wire and in the log at the default level.

import { once } from 'node:events';
import { request } from 'node:http';
import { connect } from 'node:net';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { type Deployment, deploy } from '../src/deployment.js';
import { MqttJsClient } from '../src/mqttjs-client.js';

const client = new MqttJsClient('3.1.1');
let deployment: Deployment;

beforeAll(async () => {
  deployment = await deploy('one node');
});

afterAll(async () => {
  await client.close();
  await deployment.stop();
});

const logNames = (clientId: string) => deployment.process.waitFor((line) => JSON.stringify(line).includes(clientId));

it('the log names a client id that two devices share', async () => {
  const first = await client.listen(deployment.broker, { clientId: 'kitchen', filters: ['a'] });
  const second = await client.listen(deployment.broker, { clientId: 'kitchen', filters: ['a'] });
  await first.closed;
  expect(await logNames('kitchen')).toBeDefined();
  await second.leave();
});

it('the log names a client that is disconnected for an invalid packet', async () => {
  const publishing = client.publish(deployment.broker, { clientId: 'pump', topic: 'not/a/+/name', payloads: ['1'] });
  await expect(publishing).rejects.toThrow();
  expect(await logNames('pump')).toBeDefined();
});

it('an MQTT 3.1.1 CONNECT with trailing bytes is closed without a response', async () => {
  const [host, port] = deployment.broker.tcp.split(':');
  const socket = connect(Number(port), host);
  const body = Buffer.from('\0\x04MQTT\x04\x02\0\x3c\0\x05board\0\0', 'latin1'); // two trailing bytes
  socket.write(Buffer.concat([Buffer.from([0x10, body.length]), body]));
  const answer: Buffer[] = [];
  socket.on('data', (chunk) => answer.push(chunk));
  socket.on('error', () => {}); // it may be closed with bytes unread
  await once(socket, 'close');
  expect(Buffer.concat(answer).toString('hex')).toBe('');
});

it.each([
  ['another path', '/mqtt/', 'mqtt'],
  ['the root', '/', 'mqtt'],
  ['no subprotocol', '/mqtt', ''],
])('a WebSocket client that requests %s is accepted, or receives an explanation', async (_title, path, protocol) => {
  const [host, port] = deployment.broker.ws.split(':');
  const headers = {
    connection: 'Upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': Buffer.alloc(16, 7).toString('base64'),
    ...(protocol === '' ? {} : { 'sec-websocket-protocol': protocol }),
  };
  const asked = request({ host, port, path, headers }).end();
  const outcome = await new Promise<string>((resolve, reject) => {
    asked.on('error', reject);
    asked.on('upgrade', (_response, socket) => {
      socket.destroy();
      resolve('let in');
    });
    asked.on('response', async (response) => {
      let said = '';
      for await (const chunk of response) said += chunk;
      resolve(said);
    });
  });
  expect(outcome).toMatch(/let in|\w+ \w+ \w+/); // at least a sentence
});
