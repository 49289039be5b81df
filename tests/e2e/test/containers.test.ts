// Checks the Docker files without a container engine: their ports and settings, and that nodes with the cluster's
// environment serve together. debian.test.ts runs the Dockerfile's final stage.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import { parse as parseToml } from 'smol-toml';
import { parse } from 'yaml';
import { cleanUp, cleanups, connect, received } from '../src/clients.js';
import { freePort, repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

afterEach(cleanUp);

const read = (path: string) => readFileSync(join(repositoryRoot, path), 'utf8');

interface Service {
  /** Absent for robust-server. */
  readonly entrypoint?: readonly ['meta-only' | 'broker-only'];
  readonly command?: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  /** Absent for a stateless node. */
  readonly volumes?: readonly string[];
  readonly image: string;
  readonly pull_policy?: string;
  readonly build?: { readonly context: string; readonly dockerfile: string };
}

const compose = (path: string) =>
  parse(read(path), { merge: true }) as { services: Record<string, Service>; volumes: Record<string, null> };

/** The output of `config print`. */
interface PrintedConfig {
  readonly node_id: number;
  readonly advertise_host: string;
  readonly meta: { readonly peers: Readonly<Record<string, string>> };
  readonly mqtt: {
    readonly listeners: { readonly tcp: { readonly bind: string }; readonly ws: { readonly bind: string } };
    readonly cluster: { readonly brokers: string };
  };
  readonly http: { readonly bind: string };
  readonly grpc: { readonly bind: string };
}

const printed = (toml: string) => parseToml(toml) as unknown as PrintedConfig; // the settings that this file checks

function environmentOf(service: Service): Record<string, string> {
  const values = Object.entries(service.environment);
  return Object.fromEntries(
    values.map(([key, value]) => [key, value.replace(/^\$\{.*\}$/, 'a-secret-of-enough-characters')]),
  );
}

const appOf = ({ entrypoint }: Service) => entrypoint?.[0] ?? 'robust-server';

/** Returns the output of `config print` for a service's environment. */
async function configOf(service: Service) {
  const { code, stdout, stderr } = await runCommand(['config', 'print'], {
    app: appOf(service),
    env: environmentOf(service),
  });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return printed(stdout);
}

describe('Dockerfile', () => {
  const dockerfile = read('docker/Dockerfile');

  it('gets every source file in its build context', () => {
    const patterns = read('docker/Dockerfile.dockerignore').trim().split('\n');
    const matching = (pattern: string) =>
      `:(glob${pattern.startsWith('!') ? ',exclude' : ''})${pattern.replace('!', '')}/**`;
    const ignored = execFileSync('git', ['ls-files', '--', ...patterns.map(matching)], { cwd: repositoryRoot });
    expect(ignored.toString()).toBe('');
  });

  it('exposes the default ports', async () => {
    const { stdout } = await runCommand(['config', 'print']);
    const config = printed(stdout);
    const binds: string[] = [
      config.mqtt.listeners.tcp.bind,
      config.mqtt.listeners.ws.bind,
      config.http.bind,
      config.grpc.bind,
    ];
    const exposed = /^EXPOSE (.*)$/m.exec(dockerfile)?.[1]?.split(' ');
    const kafkaPort = '9092'; // off by default
    expect(exposed).toEqual([...binds.map((bind) => bind.split(':').at(-1)), kafkaPort]);
  });
});

for (const path of ['docker/compose.yaml', 'docker/compose.cluster.yaml', 'docker/compose.split-roles.yaml']) {
  describe(path, () => {
    const { services, volumes } = compose(path);

    it('one service builds the image, and the others use it without a registry', () => {
      const [first, ...others] = Object.values(services);
      expect(first?.build).toEqual({ context: '..', dockerfile: 'docker/Dockerfile' });
      for (const other of others)
        expect([other.build, other.image, other.pull_policy]).toEqual([undefined, first?.image, 'never']);
    });

    for (const [name, service] of Object.entries(services)) {
      it(`${name} persists its data, and has a valid configuration`, async () => {
        if (service.entrypoint !== undefined) expect(service.command).toEqual(['start']);
        for (const volume of service.volumes ?? []) {
          const [source = '', target] = volume.split(':');
          expect(Object.keys(volumes)).toContain(source);
          expect(target).toBe('/data');
        }
        const config = await configOf(service);
        for (const port of service.ports ?? []) {
          const [host, , inside] = port.split(':');
          expect(host).toBe('127.0.0.1');
          expect([config.mqtt.listeners.tcp.bind, config.mqtt.listeners.ws.bind]).toContain(`[::]:${inside}`);
        }
      });
    }
  });
}

it('the cluster nodes list each other as peers and have distinct ids', async () => {
  const configs = await Promise.all(Object.values(compose('docker/compose.cluster.yaml').services).map(configOf));
  expect(configs.map((config) => config.node_id)).toEqual([1, 2, 3]);
  for (const config of configs) {
    expect(config.meta.peers).toEqual({ 1: 'node1:1228', 2: 'node2:1228', 3: 'node3:1228' });
    expect(config.meta.peers[config.node_id]?.split(':')[0]).toBe(config.advertise_host);
  }
});

it('the cluster nodes all serve clients with their environment, on local addresses', async () => {
  const services = Object.values(compose('docker/compose.cluster.yaml').services);
  const nodes = services.map(({ environment }) => Number(environment['ROBUSTMQ_NODE_ID']));
  const cluster = await ServingTogether.prepare(nodes);
  cleanups.push(() => cluster[Symbol.asyncDispose]());
  const here = { advertise_host: '127.0.0.1' };
  await Promise.all(services.map((service, i) => cluster.run(nodes[i] ?? 0, here, { env: environmentOf(service) })));
  const press = await connect(cluster.urlOf(1), { reconnectPeriod: 0 });
  const display = await connect(cluster.urlOf(3), { reconnectPeriod: 0 });
  const onDisplay = received(display);
  await display.subscribeAsync('plant/#', { qos: 1 });
  await press.publishAsync('plant/press', 'on', { qos: 1 });
  await onDisplay.until((payloads) => payloads.includes('on'));
}, 60_000);

it('the split-role nodes advertise their service names, and serve clients on local addresses', async () => {
  const services = Object.entries(compose('docker/compose.split-roles.yaml').services);
  const idOf = ({ environment }: Service) => Number(environment['ROBUSTMQ_NODE_ID']);
  const voters = services.filter(([, service]) => appOf(service) === 'meta-only');
  for (const [name, { environment }] of services) {
    expect(environment['ROBUSTMQ_ADVERTISE_HOST']).toBe(name);
    expect(Object.entries(environment).filter(([key]) => key.includes('PEERS'))).toEqual(
      voters.map(([host, voter]) => [`ROBUSTMQ_META__PEERS__${idOf(voter)}`, `${host}:1228`]),
    );
  }
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-compose-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  const grpc = new Map<number, string>();
  for (const [, service] of services) grpc.set(idOf(service), `127.0.0.1:${await freePort()}`);
  const peers = Object.fromEntries(voters.map(([, one]) => [`meta.peers.${idOf(one)}`, grpc.get(idOf(one)) ?? '']));
  const start = async ([name, service]: [string, Service]) => {
    const env = environmentOf(service);
    const dataPath = join(directory, name);
    const bind = grpc.get(idOf(service)) ?? '';
    const set = { ...peers, advertise_host: '127.0.0.1', 'grpc.bind': bind, 'mqtt.cluster.bind': '127.0.0.1:0' };
    const server = new ServerProcess({ app: appOf(service), dataPath, env, set });
    cleanups.push(() => server.end('SIGKILL'));
    const { mqtt } = await server.ready();
    const healthCheck = await runCommand(['status', '--data-path', dataPath], { env }); // as in the Dockerfile
    expect([name, healthCheck.code]).toEqual([name, 0]);
    return mqtt;
  };
  const [first, second] = (await Promise.all(services.map(start))).filter((address) => address !== undefined);
  const press = await connect(`mqtt://${first}`, { reconnectPeriod: 0 });
  const display = await connect(`mqtt://${second}`, { reconnectPeriod: 0 });
  const onDisplay = received(display);
  await display.subscribeAsync('plant/#', { qos: 1 });
  await press.publishAsync('plant/press', 'on', { qos: 1 });
  await onDisplay.until((payloads) => payloads.includes('on'));
}, 120_000);
