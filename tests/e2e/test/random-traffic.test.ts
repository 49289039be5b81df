// Random clients, operator commands and restarts against built servers with random limits. No assertion may fail, even
// if it is caught. No server may exit, log a programming error, respond with status 500 or send a malformed packet.
//
// FIRST_SEED and SEEDS choose the seeds. A seed fixes the inputs but not their timing, so a failure may need several
// runs to recur.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { RandomClient } from '../src/random-client.js';
import {
  CLIENT_IDS,
  RELOADED_SETTINGS,
  randomCommand,
  randomSettings,
  STARTUP_SETTINGS,
} from '../src/random-inputs.js';
import { repositoryRoot, runCommand, type ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const FIRST_SEED = Number(process.env['FIRST_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 1) }, (_, index) => FIRST_SEED + index);
/** In one step, all clients and up to three operators act at the same time. */
const STEPS = 400;
const NODE_OPTIONS = `--import=${join(repositoryRoot, 'tests/e2e/observed-server.mjs')}`;
const PROGRAMMING_ERROR =
  /AssertionFailure|TypeError|RangeError|ReferenceError|unhandled error|Cannot read prop|is not a function|is not iterable/;

describe.each([
  { name: 'one node', nodes: [1] },
  { name: 'three nodes with skewed clocks', nodes: [1, 2, 3] },
])('$name', ({ nodes }) => {
  it.each(SEEDS)('no assertion fails under random traffic: seed %i', (seed) => run(seed, nodes), 300_000);
});

async function run(seed: number, nodes: readonly number[]): Promise<void> {
  const seeded = createPrng(`${seed} on ${nodes.length}`);
  await using cluster = await ServingTogether.prepare(nodes);
  const faults: string[] = [];
  const servers: ServerProcess[] = [];
  const connections: RandomClient[] = [];
  const clients = new Map<string, RandomClient>();
  let succeededCommands = 0;

  const file = join(cluster.directory, 'server.toml');
  const fixed = ['streams.s.filter = "s/#"', 'mqtt.limits.max_connect_packet_size = "1MiB"'];
  fixed.push(...randomSettings(seeded, STARTUP_SETTINGS));
  const configure = (prng: Prng) => writeFile(file, [...fixed, ...randomSettings(prng, RELOADED_SETTINGS)].join('\n'));
  const skewMs = seeded.pick([50, 500, 2000]);

  async function start(node: number): Promise<void> {
    const env = { NODE_OPTIONS, CLOCK_OFFSET_MS: String((node - 1) * skewMs) };
    await cluster.run(node, {}, { env, args: ['--config', file] });
    const server = cluster.serverOf(node);
    servers.push(server);
    void server.exited.then(({ code, signal }) => {
      if (cluster.running.get(node) === server) faults.push(`node ${node} exited with ${signal ?? code}`);
    });
  }

  async function stop(node: number, signal: NodeJS.Signals): Promise<void> {
    const code = await cluster.end(node, signal);
    if (signal === 'SIGTERM' && code !== 0) faults.push(`node ${node} stopped with ${code}`);
  }

  async function act(prng: Prng, id: string): Promise<void> {
    let client = clients.get(id);
    if (!client?.isOpen || prng.chance(0.02)) {
      client = new RandomClient(prng, prng.pick(cluster.addresses), id, prng.pick([[], client?.owed ?? []]));
      clients.set(id, client);
      connections.push(client);
    }
    await client.step(prng);
  }

  async function operate(prng: Prng, token: string): Promise<void> {
    if (!prng.chance(0.2)) return;
    const [method, route, body] = randomCommand(prng);
    const request = `${method} ${route} ${JSON.stringify(body)}`.slice(0, 200);
    try {
      const response = await fetch(`http://${cluster.http.get(prng.pick(nodes))}/api/v2${route}`, {
        method,
        headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
        body: body === undefined ? null : JSON.stringify(body),
      });
      const text = await response.text();
      if (response.ok) succeededCommands++;
      if (response.status === 500) faults.push(`status 500 for ${request}: ${text}`);
    } catch (error) {
      faults.push(`no response to ${request}: ${error}`);
    }
  }

  await configure(seeded);
  await Promise.all(nodes.map(start));
  const created = await runCommand(['tokens', 'add', 'test', '--role', 'admin', '--data-path', cluster.pathOf(1)]);
  const restartStep = seeded.between(STEPS / 4, (3 * STEPS) / 4);
  for (let step = 0; step < STEPS && faults.length === 0; step++) {
    // Each actor has its own generator in each step, so that the responses of the server do not shift later inputs.
    const prng = seeded.fork(`step ${step}`);
    if (prng.chance(0.05)) await configure(prng);
    if (step === restartStep) {
      const node = prng.pick(nodes);
      await stop(node, prng.pick(['SIGTERM', 'SIGKILL']));
      await start(node);
    }
    await Promise.all([
      ...CLIENT_IDS.map((id) => act(prng.fork(id), id)),
      ...['ann', 'bob', 'eve'].map((operator) => operate(prng.fork(operator), created.stdout.trim())),
    ]);
  }
  for (const client of connections) client.close();
  await Promise.all(nodes.map((node) => stop(node, 'SIGTERM')));

  const logged = servers.flatMap((server) => server.transcript().split('\n'));
  faults.push(...logged.filter((line) => PROGRAMMING_ERROR.test(line)).map((line) => line.slice(0, 2000)));
  faults.push(...connections.flatMap(({ decodeError }) => (decodeError ? [`a client got: ${decodeError}`] : [])));
  expect([...new Set(faults)]).toEqual([]);
  // A run in which the server refuses everything shows nothing.
  expect(connections.reduce((sum, { received }) => sum + received, 0)).toBeGreaterThan(STEPS);
  expect(succeededCommands).toBeGreaterThan(STEPS / 10);
}
