// Measures a fleet with TLS and a login per device: a reconnect storm, its messages, its memory, and a failover.

import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { at } from '@robustmq/stdx/at';
import { createPrng } from '@robustmq/stdx/prng';
import { atRandomTimes } from './arrivals.js';
import { mosquitto } from './brokers.js';
import { deviceOf } from './fleet-setup.js';
import { cpuMicroseconds, elapsedMs, residentMib, stop } from './processes.js';
import { concurrently, type Device, openDevice } from './raw-clients.js';
import { EARLIER, OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { BACKEND_FILTER, BACKENDS, startMosquitto, startRobustmq, type TlsServers } from './tls-servers.js';

const FULL = { devices: 10_000, chosen: 3000, cluster: 9000, saturated: 50_000, paced: 5000 };
const QUICK = { devices: 50, chosen: 20, cluster: 30, saturated: 500, paced: 200 };
const CONNECTING = 500;
const CONNECT_TIMEOUT_MS = 10_000;
const RETRY = { pauseMs: 1500, attemptsMax: 40 };
const IN_FLIGHT = 1000;
const PAYLOAD_BYTES = 1000;
const ROUNDS_MAX = 3;
const TIMEOUT_MS = 300_000;

const ROWS = {
  generatedCpu: { title: 'Storm of 10,000, generated passwords: CPU ms per device' },
  generatedTime: { title: 'Storm of 10,000, generated passwords: s' },
  generatedRefused: { title: 'Storm of 10,000, generated passwords: turned away' },
  chosenCpu: { title: 'Storm of 3,000, chosen passwords: CPU ms per device' },
  chosenTime: { title: 'Storm of 3,000, chosen passwords: s' },
  chosenRefused: { title: 'Storm of 3,000, chosen passwords: turned away' },
  paced: { title: 'Message at 1,000/s, CPU µs' },
  saturated: { title: 'Message at saturation, CPU µs' },
  offline: { title: '10,000 devices offline, MiB' },
  connected: { title: '10,000 devices connected, MiB' },
  used: { title: '10,000 devices after traffic and a reconnect, MiB' },
  clusterPaced: { title: 'Three nodes: message at 1,000/s, CPU µs of all nodes' },
  failover: { title: 'Three nodes: failover of 3,000 of 9,000 devices, s' },
};

type Recorder = (row: keyof typeof ROWS, value: number) => void;

export async function run({ quick, scratch, earlier, ...context }: BenchContext): Promise<Report> {
  const sizes = quick ? QUICK : FULL;
  const rounds = Math.min(context.rounds, ROUNDS_MAX);
  const samples = new Samples(ROWS, rounds);
  const node = process.env['BENCH_CORES_NODE'] ?? process.execPath;
  process.env['ROBUSTMQ_NODE'] = node;
  const builds = [{ name: OURS, launcher: undefined }, ...(earlier ? [{ name: EARLIER, launcher: earlier }] : [])];
  const trialsOf = (devices: number, passwords: 'generated' | 'chosen', size: 1 | 3, measure: typeof measureNode) =>
    builds.map(({ name, launcher }) => {
      const start = () => startRobustmq({ scratch, devices, launcher }, passwords, size);
      return { name, devices, start, measure };
    });
  const { devices } = sizes;
  const trials = [
    ...trialsOf(devices, 'generated', 1, measureNode),
    ...(earlier ? [] : mosquitto(['persistence true', 'max_inflight_messages 1000'])).map((kind) => ({
      name: kind.name,
      devices,
      start: () => startMosquitto({ scratch, devices }, kind),
      measure: measureNode,
    })),
    ...trialsOf(sizes.chosen, 'chosen', 1, measureChosen),
    ...(earlier ? [] : trialsOf(sizes.cluster, 'generated', 3, measureCluster)),
  ];
  for (const [trial, round] of interleave(trials, rounds)) {
    const work = async () => {
      const servers = await trial.start();
      await trial.measure(new TlsFleet(servers, trial.devices), samples.recorder(trial.name, round), sizes);
      await Promise.all(servers.nodes.map(({ process }) => stop(process)));
    };
    await attempt(`${trial.name}, ${trial.devices} devices`, work, TIMEOUT_MS);
  }
  const markdown = `${samples.byRow()}\n\nRobustMQ ran on Node ${String(execFileSync(node, ['-v'])).trim()}.`;
  return { markdown, comparison: samples.comparison() };
}

async function measureStorm(fleet: TlsFleet, record: Recorder, passwords: 'generated' | 'chosen'): Promise<void> {
  const storm = async () => record(`${passwords}Cpu`, (await fleet.cpuUs(() => fleet.connect())) / fleet.size / 1000);
  record(`${passwords}Time`, (await elapsedMs(storm)) / 1000);
  record(`${passwords}Refused`, fleet.turnedAway);
}

const measureChosen = (fleet: TlsFleet, record: Recorder): Promise<void> => measureStorm(fleet, record, 'chosen');

async function measureNode(fleet: TlsFleet, record: Recorder, sizes: typeof FULL): Promise<void> {
  const { process } = at(fleet.nodes, 0);
  record('offline', residentMib(process));
  await measureStorm(fleet, record, 'generated');
  record('connected', residentMib(process));
  await fleet.publish(sizes.saturated, 0); // warm-up
  record('saturated', (await fleet.cpuUs(() => fleet.publish(sizes.saturated, 0))) / sizes.saturated);
  record('paced', await pacedUs(fleet, sizes.paced));
  await fleet.connect();
  record('used', residentMib(process));
}

async function measureCluster(fleet: TlsFleet, record: Recorder, sizes: typeof FULL): Promise<void> {
  await fleet.connect();
  await fleet.publish(2 * fleet.size, 0); // warm-up
  record('clusterPaced', await pacedUs(fleet, sizes.paced));
  const failOver = async () => {
    await stop(at(fleet.nodes.splice(0, 1), 0).process);
    await fleet.connect((i) => i % 3 === 0);
  };
  record('failover', (await elapsedMs(failOver)) / 1000);
  await fleet.publish(fleet.size, 0); // fails if any device is disconnected
}

/** Small batches run other code than large ones, so they get their own warm-up. */
async function pacedUs(fleet: TlsFleet, count: number): Promise<number> {
  await fleet.publish(count, 1);
  return (await fleet.cpuUs(() => fleet.publish(count, 1))) / count;
}

class TlsFleet {
  readonly size: number;
  /** The running nodes. Devices use them in turn. */
  readonly nodes: TlsServers['nodes'][number][];
  turnedAway = 0;
  readonly #login: Omit<TlsServers, 'nodes'>;
  readonly #devices: Device[] = [];
  readonly #undelivered = new Map<number, () => void>();
  #published = 0;

  constructor({ nodes, ...login }: TlsServers, size: number) {
    this.nodes = [...nodes];
    this.#login = login;
    this.size = size;
  }

  cpuUs(work: () => Promise<unknown>): Promise<number> {
    const processes = this.nodes.map(({ process }) => process);
    return cpuMicroseconds(processes, work);
  }

  /** Closes the connections of the selected devices, and resolves when all have resumed their sessions. */
  async connect(isSelected: (index: number) => boolean = () => true): Promise<void> {
    for (const [i, device] of this.#devices.entries()) if (isSelected(i)) device.close();
    await concurrently(this.size, CONNECTING, async (i) => {
      if (!isSelected(i)) return;
      this.#devices[i] = await this.#open(i);
      if (!this.#devices[i].isResumed) throw new Error(`${deviceOf(i)} has lost its session`);
    });
  }

  /** Publishes from each device in turn, `gapMs` apart on average. Resolves when all are acknowledged and delivered. */
  publish(count: number, gapMs: number): Promise<void> {
    const send = async () => {
      const n = this.#published++;
      const topic = `devices/${deviceOf(n % this.size)}/telemetry`;
      const delivered = new Promise<void>((resolve) => this.#undelivered.set(n, resolve));
      await Promise.all([at(this.#devices, n % this.size).publish(topic, n, PAYLOAD_BYTES), delivered]);
      this.#undelivered.delete(n);
    };
    if (gapMs === 0) return concurrently(count, IN_FLIGHT, send);
    return atRandomTimes({ count, durationMs: count * gapMs }, createPrng(this.#published), send);
  }

  async #open(i: number): Promise<Device> {
    const login = { ...this.#login, port: at(this.nodes, i % this.nodes.length).port, timeoutMs: CONNECT_TIMEOUT_MS };
    const filters = i < BACKENDS ? [BACKEND_FILTER] : [];
    for (let attempts = 1; ; attempts++) {
      try {
        return await openDevice(login, deviceOf(i), filters, (n) => this.#undelivered.get(n)?.());
      } catch (error) {
        if (attempts === RETRY.attemptsMax) throw error;
        this.turnedAway++;
        await sleep(RETRY.pauseMs);
      }
    }
  }
}
