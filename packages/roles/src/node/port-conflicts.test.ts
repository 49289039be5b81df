import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { afterEach, expect, it } from '@jest/globals';
import { loadConfig, RuntimeError } from '@robustmq/node-runtime';
import { withAllTakenPorts } from './port-conflicts.js';

const others: Server[] = [];
afterEach(() => {
  for (const one of others.splice(0)) one.close();
});

async function takenPort(): Promise<number> {
  const other = createServer().listen(0, '127.0.0.1');
  others.push(other);
  await once(other, 'listening');
  return (other.address() as { port: number }).port; // it listens
}

const found = new RuntimeError('PORT_IN_USE', 'the port is in use');

it('All ports in use are reported together, with a command that sets a free port for each', async () => {
  const [grpc, tcp] = [await takenPort(), await takenPort()];
  const set = [
    `grpc.bind=127.0.0.1:${grpc}`,
    `mqtt.listeners.tcp.bind=127.0.0.1:${tcp}`,
    'mqtt.listeners.ws.bind=off',
    'http.bind=off',
  ];
  const error = await withAllTakenPorts(found, loadConfig({ set }).config);
  const [, flags = ''] = /on other ports: (.*)$/.exec(String(error)) ?? [];
  expect(error).toMatchObject({
    code: 'PORT_IN_USE',
    message: expect.stringContaining(`${grpc}, 127.0.0.1:${tcp} are`),
  });
  const { config } = loadConfig({
    set: [
      ...set,
      ...flags
        .split('--set ')
        .filter(Boolean)
        .map((one) => one.trim()),
    ],
  });
  for (const bind of [config.grpc.bind, config.mqtt.listeners.tcp.bind]) {
    if (bind === 'off') throw new Error('a listener was turned off');
    const server = createServer().listen(bind.port, bind.host);
    others.push(server);
    await once(server, 'listening');
  }
});

it('A single port gets a free replacement, and ports of this process are not reported', async () => {
  const [own, http] = [await takenPort(), await takenPort()];
  const set = [`grpc.bind=127.0.0.1:${own}`, `http.bind=127.0.0.1:${http}`];
  const { config } = loadConfig({ set: [...set, 'mqtt.listeners.tcp.bind=off', 'mqtt.listeners.ws.bind=off'] });
  const guessed = new RuntimeError('PORT_IN_USE', `choose another port: --set http.bind=127.0.0.1:${own}`);
  const error = await withAllTakenPorts(guessed, config, [`127.0.0.1:${own}`]);
  const [, port] = /another port: --set http.bind=127.0.0.1:(\d+)$/.exec(String(error)) ?? [];
  const server = createServer().listen(Number(port), '127.0.0.1');
  others.push(server);
  await once(server, 'listening');
  expect(await withAllTakenPorts('another', config)).toBe('another');
});
