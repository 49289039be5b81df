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
  readonly mqtt: {
    readonly listeners: { readonly tcp: { readonly bind: string }; readonly ws: { readonly bind: string } };
    readonly cluster: { readonly brokers: string };
  };
  readonly http: { readonly bind: string };
  readonly grpc: { readonly bind: string };
}

const withDefaults = (toml: string) => toml.replace(/^# (?=.* # default$)/gm, '');
const printed = (toml: string) => parseToml(withDefaults(toml)) as unknown as PrintedConfig; // the settings that this file checks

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

for (const path of ['', '.cluster', '.split-roles', '.scale-out'].map((kind) => `docker/compose${kind}.yaml`)) {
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

it.each([
  ['cluster', { node1: 'data1', node2: 'data2', node3: 'data3' }],
  ['split-roles', { meta1: 'meta1', meta2: 'meta2', meta3: 'meta3', broker4: 'broker4', broker5: 'broker5' }],
])('compose.%s.yaml keeps the volumes of 0.6.0, so that an upgrade finds its data', (kind, released) => {
  const { services } = compose(`docker/compose.${kind}.yaml`);
  for (const [name, volume] of Object.entries(released)) expect(services[name]?.volumes).toEqual([`${volume}:/data`]);
});

it('the cluster nodes have the same environment, which lists them', () => {
  const { services } = compose('docker/compose.cluster.yaml');
  for (const { environment } of Object.values(services)) {
    expect(environment).toEqual(services['node1']?.environment);
    expect(environment['ROBUSTMQ_JOIN']).toBe(Object.keys(services).join());
  }
});

it('the split-role nodes serve clients on local addresses, with a scaled broker', async () => {
  const { broker, ...stateful } = compose('docker/compose.scale-out.yaml').services;
  expect(broker?.volumes).toBeUndefined();
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-compose-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  const grpc = new Map<string, string>();
  for (const name of Object.keys(stateful)) grpc.set(name, `127.0.0.1:${await freePort()}`);
  const start = async ([name, service]: [string, Service]) => {
    const { ROBUSTMQ_JOIN: list = '', ROBUSTMQ_ADVERTISE_HOST: host = name, ...rest } = environmentOf(service);
    expect(host).toBe(name);
    const env = { ...rest, ROBUSTMQ_JOIN: list.replace(/\w+/g, (listed) => `${grpc.get(listed)}`) };
    const dataPath = join(directory, name);
    const set = { 'grpc.bind': grpc.get(name) ?? '0.0.0.0:0' };
    const server = new ServerProcess({ app: appOf(service), dataPath, env, set });
    cleanups.push(() => server.end('SIGKILL'));
    const { mqtt } = await server.ready();
    if (name.endsWith('1')) {
      const healthCheck = await runCommand(['status', '--data-path', dataPath], { env }); // as in the Dockerfile
      expect([name, healthCheck.code]).toEqual([name, 0]);
    }
    return mqtt;
  };
  const services = Object.entries({ ...stateful, ...(broker && { broker1: broker, broker2: broker }) });
  const [first, second] = (await Promise.all(services.map(start))).filter((address) => address !== undefined);
  const press = await connect(`mqtt://${first}`, { reconnectPeriod: 0 });
  const display = await connect(`mqtt://${second}`, { reconnectPeriod: 0 });
  const onDisplay = received(display);
  await display.subscribeAsync('plant/#', { qos: 1 });
  await press.publishAsync('plant/press', 'on', { qos: 1 });
  await onDisplay.until((payloads) => payloads.includes('on'));
}, 300_000);
