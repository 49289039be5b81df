// Runs the StatefulSet of the Helm chart as local processes. A pod's name resolves only while it runs, and its address
// changes on every start.

import { execFileSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { repositoryRoot, runCommand, ServerProcess } from './server-process.js';

interface Port {
  readonly name: string;
  readonly port: number;
}

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
}

interface Container {
  readonly args: readonly string[];
  readonly env: readonly { readonly name: string; readonly value?: string }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly lifecycle?: { readonly preStop: { readonly exec: { readonly command: readonly string[] } } };
  readonly readinessProbe: Probe;
  readonly livenessProbe: Probe;
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

interface Labels {
  readonly matchLabels: Readonly<Record<string, string>>;
}

/** The manifest fields that the tests read. */
export interface Manifest {
  /** Without the Secret, which is random. */
  readonly objects: readonly { readonly kind: string; readonly metadata: { readonly name: string } }[];
  readonly service: {
    readonly metadata: { readonly name: string };
    readonly spec: {
      readonly clusterIP?: string;
      readonly publishNotReadyAddresses?: boolean;
      readonly selector: Readonly<Record<string, string>>;
      readonly ports: readonly Port[];
    };
  };
  readonly clients: Manifest['service'];
  readonly budget: { readonly spec: { readonly maxUnavailable: number; readonly selector: Labels } };
  readonly settings: { readonly metadata: { readonly name: string }; readonly data: Readonly<Record<string, string>> };
  readonly backup: Manifest['set']['spec']['template'] | undefined;
  readonly backupClaim: object | undefined;
  readonly set: {
    readonly metadata: { readonly name: string };
    readonly spec: {
      readonly serviceName: string;
      readonly replicas: number;
      readonly podManagementPolicy: string;
      readonly selector: Labels;
      readonly template: {
        readonly metadata: { readonly labels: Readonly<Record<string, string>> };
        readonly spec: {
          readonly terminationGracePeriodSeconds: number;
          readonly securityContext: Readonly<Record<string, number>>;
          readonly containers: readonly [Container];
        };
      };
      readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string } }[];
    };
  };
}

export const helm = (args: readonly string[], input = ''): string =>
  execFileSync('helm', args, { cwd: repositoryRoot, encoding: 'utf8', input, stdio: 'pipe' });

export const CHART = './packaging/helm/robustmq';

/** Renders the chart with a values file, given as text. With split roles, `setName` selects the StatefulSet. */
export function renderChart(values = '', setName = 'robustmq'): Manifest {
  const rendered = helm(['template', 'robustmq', CHART, '--namespace', 'iot', '--values', '-'], values);
  const objects = parseAllDocuments(rendered).map((one) => one.toJS());
  const find = (kind: string, name = 'robustmq') =>
    objects.find((one) => one?.kind === kind && one.metadata.name === name);
  return {
    objects: objects.filter(({ kind }) => kind !== 'Secret'),
    service: find('Service', 'robustmq-nodes'),
    clients: find('Service'),
    budget: find('PodDisruptionBudget', setName),
    settings: find('ConfigMap'),
    set: find('StatefulSet', setName),
    backup: find('CronJob', 'robustmq-backup')?.spec.jobTemplate.spec.template,
    backupClaim: find('PersistentVolumeClaim', 'robustmq-backup'),
  };
}

const POD_SECRET = 'a long random text';

/** Private loopback addresses. On Linux, all of 127.0.0.0/8 is local. */
const LOOPBACK = `127.${100 + (process.pid % 100)}.${Math.floor(process.pid / 100) % 250}.`;

/**
 * Overrides name resolution in a process: pod names are read from a file, and other names go to the system resolver.
 */
const namesFrom = (file: string, domain: string) => `import dns from 'node:dns';
  import { readFileSync } from 'node:fs';
  import { syncBuiltinESMExports } from 'node:module';
  const { lookup } = dns;
  const find = (host) => {
    const address = JSON.parse(readFileSync('${file}', 'utf8'))[host];
    if (address) return address;
    throw Object.assign(new Error('getaddrinfo ENOTFOUND ' + host), { code: 'ENOTFOUND', syscall: 'getaddrinfo', hostname: host });
  };
  dns.lookup = (host, ...rest) => {
    if (!String(host).endsWith('.${domain}')) return lookup(host, ...rest);
    const [options, done] = rest.length > 1 ? rest : [{}, rest[0]];
    let address;
    try { address = find(host); } catch (error) { return void process.nextTick(done, error); }
    if (options.all) process.nextTick(done, null, [{ address, family: 4 }]);
    else process.nextTick(done, null, address, 4);
  };
  dns.promises.lookup = (host, options = {}) => new Promise((resolve, reject) =>
    dns.lookup(host, { ...options, all: true }, (error, found) => (error ? reject(error) : resolve(options.all ? found : found[0]))));
  syncBuiltinESMExports();`;

export interface Pod {
  readonly address: string;
  readonly server: ServerProcess;
}

export class Pods {
  readonly #manifest: Manifest;
  readonly #directory: string;
  /** By pod name. */
  readonly #running = new Map<string, Pod>();
  #addresses = 0;

  constructor(manifest: Manifest, directory: string) {
    this.#manifest = manifest;
    this.#directory = directory;
  }

  /** `text` overrides the settings of the manifest, and `set` its StatefulSet. */
  async start(ordinal: number, text?: string, set = this.#manifest.set): Promise<Pod> {
    const { service, settings } = this.#manifest;
    const { args, env, volumeMounts } = set.spec.template.spec.containers[0];
    const name = `${set.metadata.name}-${ordinal}`;
    const address = LOOPBACK + ++this.#addresses;
    const path = args.at(-1)?.replace('$(POD_NAME)', name) ?? '';
    const mounted = volumeMounts.find(({ mountPath }) => path.startsWith(`${mountPath}/`))?.mountPath ?? '';
    const file = join(this.#directory, `${name}.toml`);
    await writeFile(file, text ?? settings.data[path.slice(mounted.length + 1)] ?? '');
    // A real pod binds to all addresses, but here each pod has its own address.
    const binds = {
      'grpc.bind': 1228,
      'http.bind': 8080,
      'mqtt.listeners.tcp.bind': 1883,
      'mqtt.listeners.ws.bind': 8083,
    };
    const set_ = Object.fromEntries(Object.entries(binds).map(([key, port]) => [key, `${address}:${port}`]));
    this.#publish([name, address]);
    const zone = env.some((one) => one.name === 'ROBUSTMQ_ZONE') && { ROBUSTMQ_ZONE: `zone-${ordinal}` };
    const server = new ServerProcess({
      dataPath: join(this.#directory, name),
      args: ['--config', file],
      set: { ...set_, advertise_host: `${name}.${service.metadata.name}` },
      env: { ...zone, ...this.#environment(), ...ofServices(this.#manifest.clients) },
    });
    const pod = { address, server };
    this.#running.set(name, pod);
    return pod;
  }

  /** Runs a command as `kubectl exec` does. */
  exec(ordinal: number, args: readonly string[]): ReturnType<typeof runCommand> {
    const dataPath = join(this.#directory, `${this.#manifest.set.metadata.name}-${ordinal}`);
    return runCommand(args, { env: { ROBUSTMQ_DATA_PATH: dataPath, ...this.#environment() } });
  }

  /** Runs the CronJob's pod, with its volumes in the test's directory. */
  backUp(): ReturnType<typeof runCommand> {
    const args = this.#manifest.backup?.spec.containers[0].args ?? [];
    const local = args.map((arg) => arg.replace(/=(\/etc\/robustmq)?\//, `=${this.#directory}/`));
    return runCommand(local, { env: { ROBUSTMQ_DATA_PATH: join(this.#directory, 'empty'), ...this.#environment() } });
  }

  #environment(): Record<string, string> {
    const names = namesFrom(join(this.#directory, 'names.json'), this.#manifest.service.metadata.name);
    return {
      ROBUSTMQ_GRPC__SECRET: POD_SECRET,
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(names)}`,
    };
  }

  /** Deletes the pod and its volume. */
  async lose(ordinal: number): Promise<void> {
    await this.end(ordinal, 'SIGKILL');
    await rm(join(this.#directory, `${this.#manifest.set.metadata.name}-${ordinal}`), { recursive: true });
  }

  async end(ordinal: number, signal: NodeJS.Signals): Promise<void> {
    const name = `${this.#manifest.set.metadata.name}-${ordinal}`;
    await this.#running.get(name)?.server.end(signal);
    this.#running.delete(name);
    this.#publish();
  }

  #publish(...starting: (readonly [name: string, address: string])[]): void {
    const all = [...[...this.#running].map(([name, { address }]) => [name, address]), ...starting];
    const names = all.map(([name, address]) => [`${name}.${this.#manifest.service.metadata.name}`, address]);
    const file = join(this.#directory, 'names.json');
    writeFileSync(`${file}.new`, JSON.stringify(Object.fromEntries(names)));
    renameSync(`${file}.new`, file); // running pods must not read a partial file
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map(({ server }) => server.end('SIGKILL')));
  }
}

/** The variables that Kubernetes sets for a Service unless a pod opts out. They have the prefix of our settings. */
function ofServices({ metadata: { name }, spec: { ports } }: Manifest['service']): Record<string, string> {
  const prefix = name.toUpperCase();
  const [first] = ports;
  return {
    [`${prefix}_SERVICE_HOST`]: '192.0.2.1',
    [`${prefix}_SERVICE_PORT`]: `${first?.port}`,
    [`${prefix}_PORT`]: `tcp://192.0.2.1:${first?.port}`,
    ...Object.fromEntries(ports.map((port) => [`${prefix}_SERVICE_PORT_${port.name.toUpperCase()}`, `${port.port}`])),
  };
}

/** Returns the Dockerfile, which defines the settings of the image. */
export const dockerfile = (): string => readFileSync(join(repositoryRoot, 'docker/Dockerfile'), 'utf8');
