// HAProxy in front of three nodes, with the configuration that docs/load-balancers.md prints. `.ci/run` installs
// HAProxy; without it, this test is skipped with a notice.

import { spawn, spawnSync } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, expect, it } from '@jest/globals';
import { MqttClient } from 'mqtt';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { blocksIn, Typed } from '../src/manual.js';
import { freePort, repositoryRoot, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

/** The nodes use the same ports on different addresses, as they would on separate machines. */
const isPossible = process.platform === 'linux' && spawnSync('haproxy', ['-v']).error === undefined;
if (!isPossible) process.stderr.write('skipped: it needs Linux, and HAProxy (apt-get install haproxy)\n');

afterEach(cleanUp);

/** Debian's defaults, except that the idle timeout is a few seconds instead of 50. */
const DEFAULTS = `
defaults
  mode http
  timeout connect 5000
  timeout client 2000
  timeout server 2000
`;

/** Replaces the host names and ports of the page. */
interface Addresses {
  readonly front: string;
  readonly mqttPort: number;
  readonly httpPort: number;
}

async function startBalancer({ front, mqttPort, httpPort }: Addresses): Promise<Typed> {
  const page = blocksIn(repositoryRoot, 'docs/load-balancers.md').find(({ text }) => text.includes('option httpchk'));
  const own = (page?.text ?? '')
    .replace('bind :1883', `bind ${front}`)
    .replace(/node(\d)\.example\.net:1883/g, `127.0.0.$1:${mqttPort}`)
    .replace('port 8080', `port ${httpPort}`);
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-balancer-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  await writeFile(join(directory, 'haproxy.cfg'), DEFAULTS + own);
  const balancer = new Typed(spawn('haproxy', ['-db', '-f', directory], { detached: true }));
  cleanups.push(() => balancer.end());
  return balancer;
}

/** Resolves when the first connection closes, with the broker's reason code if it sent one. */
function firstEnd(clients: readonly MqttClient[]): Promise<number | 'cut'> {
  const ends = clients.map(
    (client) =>
      new Promise<number | 'cut'>((resolve) => {
        client.once('disconnect', ({ reasonCode = 0 }) => resolve(reasonCode)).once('close', () => resolve('cut'));
      }),
  );
  return Promise.race(ends);
}

/** Connects a client from this address, without automatic reconnects. */
async function connectFrom(localAddress: string, front: string): Promise<MqttClient> {
  const [host, port] = front.split(':');
  const open = () => createConnection({ host, port: Number(port), localAddress });
  const client = new MqttClient(open, { protocolVersion: 5, reconnectPeriod: 0 });
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  await new Promise<void>((resolve) => client.once('connect', () => resolve()));
  return client;
}

(isPossible ? it : it.skip)(
  'HAProxy spreads clients over three nodes, moves them off a stopped or paused node, and no message is lost',
  async () => {
    const [front, mqttPort, httpPort] = [`127.0.0.1:${await freePort()}`, await freePort(), await freePort()];
    const settings = (node: number) => ({
      'mqtt.listeners.tcp.bind': `127.0.0.${node}:${mqttPort}`,
      'mqtt.listeners.tcp.proxy_protocol': '127.0.0.1',
      'http.bind': `127.0.0.${node}:${httpPort}`,
    });
    await using cluster = await ServingTogether.start([1, 2, 3], settings);
    const balancer = await startBalancer({ front, mqttPort, httpPort });

    const silent: MqttClient[] = [];
    const nodes = async () => (await runCommand(['nodes', 'list', '--json', '--data-path', cluster.pathOf(3)])).stdout;
    while (/"connectedClients": ?0\b/.test(await nodes())) silent.push(await connectFrom('127.0.0.9', front));
    expect((await runCommand(['clients', 'list', '--data-path', cluster.pathOf(3)])).stdout).toContain('127.0.0.9');
    await using load = await CheckedLoad.start([front], 1, LIGHT);
    await load.allGoOn();

    const left = firstEnd(silent);
    const stopped = cluster.end(1, 'SIGTERM');
    expect(await left).toBe(0x8b);
    expect(balancer.output).toContain('node1 is stopping'); // seconds before
    expect(await stopped).toBe(0);
    await load.allGoOn();
    expect(Math.max(...load.reconnects.values())).toBe(1);
    await cluster.run(1, settings(1));
    await balancer.until(/node1 is UP/);
    expect(await load.end()).toMatchObject({ refused: 0, faults: [] });

    const cut = firstEnd(silent.filter(({ connected }) => connected));
    cluster.serverOf(2).signal('SIGSTOP');
    expect(await cut).toBe('cut');
    await connect(`mqtt://${front}`, { reconnectPeriod: 0 });
  },
  180_000,
);

(isPossible ? it : it.skip)(
  'HAProxy sends no clients to a new node until it is ready',
  async () => {
    const [front, mqttPort, httpPort] = [`127.0.0.1:${await freePort()}`, await freePort(), await freePort()];
    const status = [0, 503, 200, 503];
    for (const node of [1, 2, 3]) {
      const health = createHttpServer((_, response) => response.writeHead(status[node] ?? 0).end());
      const broker = createServer((socket) => socket.end(`node ${node}`).on('error', () => {}));
      for (const [server, port] of [[health, httpPort] as const, [broker, mqttPort] as const]) {
        server.listen(port, `127.0.0.${node}`);
        cleanups.push(async () => server.close());
      }
    }
    const balancer = await startBalancer({ front, mqttPort, httpPort });
    await balancer.until(/node1 is stopping[\s\S]*node3 is stopping/);
    const visit = async () => {
      const [host, port] = front.split(':');
      return await text(createConnection({ host, port: Number(port) }));
    };
    for (let visits = 0; visits < 4; visits++) expect(await visit()).toBe('node 2');
    status[1] = 200;
    while ((await visit()) !== 'node 1');
  },
  30_000,
);
