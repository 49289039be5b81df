// A share group as a work queue, on built servers with MQTT.js.

import { appendFile, writeFile } from 'node:fs/promises';
import { afterEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const GROUP = '$share/workers/jobs/#';
const DEAD_LETTERS = '$replay/earliest/$refused/$share/workers/#';

let startedClients = 0;

afterEach(cleanUp);

async function command(cluster: ServingTogether, node: number, line: string): Promise<string> {
  const { code, stdout, stderr } = await runCommand([...line.split(' '), '--data-path', cluster.pathOf(node)]);
  if (code !== 0) throw new Error(`${line} exited with ${code}: ${stderr}`);
  return stdout + stderr;
}

/** Returns the payloads, as they arrive. */
async function collect(url: string, filter: string): Promise<string[]> {
  const payloads: string[] = [];
  const client = await connect(url, { reconnectPeriod: 0 });
  client.on('error', () => {}).on('message', (_, payload) => payloads.push(String(payload)));
  await client.subscribeAsync(filter, { qos: 1 });
  return payloads;
}

/** Starts a new client on the next node whenever the connection ends, like a process that is restarted. */
function keepRunning(cluster: ServingTogether, options: IClientOptions, onStart: (client: MqttClient) => void) {
  const state: { isOn: boolean; client?: MqttClient } = { isOn: true };
  const start = (turn: number): void => {
    if (!state.isOn) return;
    const client = mqtt.connect(cluster.urlOf((turn % NODES.length) + 1), { ...options, reconnectPeriod: 0 });
    client.on('error', () => client.stream.destroy());
    state.client = client.once('close', () => systemClock.setTimer(100, () => start(turn + 1)));
    onStart(client);
  };
  cleanups.push(async () => {
    state.isOn = false;
    state.client?.stream.destroy();
  });
  start(startedClients++);
  return state;
}

/** A job is `<device> <sequence number> <ok | crash | hang>`. */
class Workload {
  readonly acknowledged: string[] = [];
  readonly handled = new Set<string>();
  readonly outOfOrder: string[] = [];
  /** The kinds of the next jobs. */
  readonly faults: string[] = [];
  /** The devices stay this far ahead of the workers at most. */
  window = 100;
  /** The pause of a device between two jobs. */
  intervalMs = 0;
  isFixed = false;
  subscribed = 0;
  readonly #delivered = new Set<string>();
  readonly #latest = new Map<string, number>();

  startWorker(cluster: ServingTogether, index: number, session: 'clean' | 'persistent' = 'persistent') {
    const properties = { sessionExpiryInterval: 3600, receiveMaximum: 10 };
    // By default, MQTT.js has a clean session and a random client id.
    const options = session === 'clean' ? {} : { clientId: `worker-${index}`, clean: false, properties };
    return keepRunning(cluster, { ...options, protocolVersion: index % 2 === 0 ? 5 : 4 }, (client) => {
      client.on('connect', ({ sessionPresent }) => {
        if (!sessionPresent) client.subscribe(GROUP, { qos: 1 }, () => this.subscribed++);
      });
      client.handleMessage = ({ payload }, acknowledge) => {
        if (client.stream.destroyed) return;
        const outcome = this.#handle(String(payload));
        if (outcome === 'ok') systemClock.setTimer(5, () => acknowledge());
        else if (outcome === 'crash') client.stream.destroy();
        else client.stream.unpipe().resume(); // hangs, but notices when the broker closes the connection
      };
    });
  }

  startDevice(cluster: ServingTogether, device: number): void {
    let sequence = 0;
    let job: string | undefined;
    keepRunning(cluster, { clientId: `device-${device}`, protocolVersion: 5 }, (client) => {
      const publish = (): unknown => {
        if (!client.connected) return;
        const isAhead = this.acknowledged.length - this.handled.size >= this.window;
        if (job === undefined && isAhead) return systemClock.setTimer(50, publish);
        job ??= `${device} ${sequence++} ${this.faults.shift() ?? 'ok'}`;
        return client.publish(`jobs/${device}`, job, { qos: 1 }, (error) => {
          if (error || job === undefined || !client.connected) return void client.stream.destroy();
          this.acknowledged.push(job);
          job = undefined;
          systemClock.setTimer(this.intervalMs, publish);
        });
      };
      client.on('connect', publish);
    });
  }

  #handle(job: string): string {
    const [device = '', sequence, kind = ''] = job.split(' ');
    if (!this.#delivered.has(job)) {
      const latest = this.#latest.get(device) ?? -1;
      if (Number(sequence) < latest) this.outOfOrder.push(`${job} after ${latest}`);
      this.#latest.set(device, Math.max(latest, Number(sequence)));
      this.#delivered.add(job);
    }
    if (kind !== 'ok' && !this.isFixed) return kind;
    this.handled.add(job);
    return 'ok';
  }
}

// Only hash_client is dispatched by several brokers.
it.each([
  ['hash_topic', 1],
  ['hash_client', 3],
])(
  'while workers and nodes are killed, each job is handled in order or is a dead letter (%s, %i shards)',
  async (strategy, shards) => {
    const settings = {
      'queues.workers.strategy': strategy,
      'queues.workers.ack_timeout': '2s',
      'queues.workers.max_deliveries': '3',
      'mqtt.cluster.message_shards': String(shards),
    };
    await using cluster = await ServingTogether.start(NODES, settings);
    const load = new Workload();
    const workers = [0, 1, 2, 3].map((index) => load.startWorker(cluster, index));
    await eventually(() => expect(load.subscribed).toBeGreaterThanOrEqual(workers.length));
    for (let device = 0; device < 9; device++) load.startDevice(cluster, device);
    const progress = (before = load.handled.size) =>
      eventually(() => expect(load.handled.size).toBeGreaterThan(before + 120));

    // Each node fails once, so every coordinator does.
    load.faults.push('hang');
    for (const node of NODES) {
      load.faults.push('crash');
      await progress();
      workers[node]?.client?.stream.destroy();
      await cluster.end(node, 'SIGKILL');
      await progress();
      load.intervalMs = 1000; // leaves the CPU to the starting node
      await cluster.run(node, settings);
      load.intervalMs = 0;
    }
    load.window = Number.NEGATIVE_INFINITY;
    await eventually(async () => expect(await command(cluster, 2, 'groups list')).toMatch(/jobs\/# +4 of 4 +0 +- /));

    const unhandled = () => load.acknowledged.filter((job) => !load.handled.has(job));
    const deadLetters = await collect(cluster.urlOf(3), DEAD_LETTERS);
    await eventually(() => expect(unhandled().filter((job) => !deadLetters.includes(job))).toEqual([]));
    expect(unhandled().filter((job) => !job.endsWith('ok'))).toHaveLength(4);
    expect(load.outOfOrder).toEqual([]);

    load.isFixed = true;
    const others = await collect(cluster.urlOf(1), 'jobs/#');
    expect(await command(cluster, 3, 'groups resend workers')).toMatch(/^Resending .* to workers/);
    await eventually(() => expect(unhandled()).toEqual([]));
    expect(others.filter((job) => deadLetters.includes(job))).toEqual([]);
  },
  400_000,
);

it('a declared queue keeps every job in order while stock workers scale from zero to four and back', async () => {
  await using cluster = await ServingTogether.start(NODES);
  const options = '--filter jobs/# --strategy hash_topic --ack-timeout 30s --max-deliveries 5 --retry-delay off';
  await command(cluster, 2, `queues add workers ${options}`);
  const load = new Workload();
  for (let device = 0; device < 9; device++) load.startDevice(cluster, device);
  const progress = (before = load.handled.size) =>
    eventually(() => expect(load.handled.size).toBeGreaterThan(before + 60));
  const accumulate = async () => {
    load.window += 100;
    await eventually(() => expect(load.acknowledged.length - load.handled.size).toBeGreaterThanOrEqual(load.window));
  };
  const workers: ReturnType<Workload['startWorker']>[] = [];
  const stopWorkers = (count: number): void => {
    for (const worker of workers.splice(0, count)) {
      worker.isOn = false;
      worker.client?.end();
    }
  };

  await accumulate();
  // The last four replace the first four in a rolling deploy.
  for (let index = 0; index < 8; index++) {
    const { subscribed } = load;
    workers.push(load.startWorker(cluster, index, 'clean'));
    await eventually(() => expect(load.subscribed).toBeGreaterThan(subscribed));
    stopWorkers(workers.length - 4);
    await progress();
  }
  await cluster.end(1, 'SIGKILL');
  await progress();
  stopWorkers(4);
  await cluster.run(1);
  // Whichever node is the coordinator, it fails while the queue has no worker.
  for (const node of [2, 3]) {
    await cluster.end(node, 'SIGKILL');
    await accumulate();
    await cluster.run(node);
  }
  load.window = Number.NEGATIVE_INFINITY;
  await eventually(async () => expect(await command(cluster, 3, 'groups list')).toMatch(/ 0 of 0 +~?\d{3} .* yes /));
  expect(await command(cluster, 3, 'queues delete workers --dry-run')).toMatch(/would be deleted, with .*\d{3} queued/);

  for (let index = 0; index < 4; index++) load.startWorker(cluster, index, 'clean');
  await eventually(() => expect(load.acknowledged.filter((job) => !load.handled.has(job))).toEqual([]));
  expect(load.outOfOrder).toEqual([]);
}, 400_000);

it('with split roles, every node shows the backlog, and a reload adds a delivery limit', async () => {
  await using cluster = await ServingTogether.prepare(NODES);
  const config = `${cluster.pathOf(1)}.toml`;
  const shards = 'mqtt.cluster.message_shards = 2\n';
  await writeFile(config, shards);
  const program = { peers: [1], args: ['--config', config] };
  await Promise.all(
    NODES.map((node) => cluster.run(node, { roles: node === 1 ? '["meta", "journal"]' : '["broker"]' }, program)),
  );
  const session = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 3600 } } as const;
  for (const node of [2, 3]) {
    const worker = await connect(cluster.urlOf(node), { ...session, clientId: `worker-${node}` });
    await worker.subscribeAsync(GROUP, { qos: 1 });
    await worker.endAsync();
  }
  for (let device = 0; device < 7; device++) {
    const publisher = await connect(cluster.urlOf(3), { clientId: `device-${device}`, reconnectPeriod: 0 });
    const jobs = Array.from({ length: 111 }, (_, job) => String(111 * device + job));
    await Promise.all(jobs.map((job) => publisher.publishAsync('jobs/1', job, { qos: 1 })));
    await publisher.endAsync();
  }
  for (const node of NODES)
    await eventually(async () => expect(await command(cluster, node, 'groups list')).toMatch(/ 0 of 2 +~?777 +\d/));
  const backlogAt = async (node: number) => {
    const metrics = await (await fetch(`http://${cluster.http.get(node)}/metrics`)).text();
    return Number(/^mqtt_share_group_backlog_messages\{.*group="workers".*\} (\d+)$/m.exec(metrics)?.[1]);
  };
  await eventually(async () => expect((await backlogAt(2)) + (await backlogAt(3))).toBe(777));
  await expect(command(cluster, 1, 'groups resend workers')).rejects.toThrow('has no delivery limit');

  await writeFile(config, `${shards}queues.workers.max_deliveries = 5`);
  for (const node of [2, 3]) await command(cluster, node, 'reload');
  expect(await command(cluster, 1, 'groups show workers')).toMatch(/limit +5.*worker-2 +2 +offline.*worker-3 +3/s);
  const worker = await connect(cluster.urlOf(2), {
    ...session,
    clientId: 'worker-2',
    customHandleAcks: (_topic, payload, _packet, done) => done(String(payload) === '500' ? 0x99 : 0),
  });
  await eventually(async () => expect(await command(cluster, 1, 'groups list')).toMatch(/ 1 of 2 +0 +- /));
  await worker.endAsync();
  const deadLetters = await collect(cluster.urlOf(2), DEAD_LETTERS);
  await eventually(() => expect(deadLetters).toEqual(['500']));

  // The operator's stream replaces the default one, and keeps its messages.
  await appendFile(config, '\nstreams.refused = { filter = "$refused/#", retention = "90d" }');
  for (const node of [2, 3]) await command(cluster, node, 'reload');
  expect(await command(cluster, 1, 'groups resend workers')).toContain('Resending 1 dead letter');
}, 240_000);
