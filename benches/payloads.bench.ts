// Measures the memory that firmware images and pictures take, and how long a small message takes meanwhile.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type MessagePort, parentPort, Worker, workerData } from 'node:worker_threads';
import { at } from '@robustmq/stdx/at';
import { MiB } from '@robustmq/stdx/byte-size';
import { deviceOf, type Fleet, startFleet, stopAll } from './fleet-setup.js';
import { elapsedMs, freePort, poll } from './processes.js';
import { concurrently, type Device, openDevice } from './raw-clients.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { createCertificate } from './tls-servers.js';

interface Scenario {
  /** `firmware`: one image goes to all devices. `pictures`: each device sends one to an archive. */
  readonly kind: 'firmware' | 'pictures';
  readonly devices: number;
  readonly bytes: number;
  readonly nodes: 1 | 3;
  readonly limitMib: number;
  readonly growthMibMax?: number;
}

const FIRMWARE = { kind: 'firmware', devices: 600, bytes: 2 * MiB, nodes: 1, limitMib: 1024 } as const;
const PICTURES = { kind: 'pictures', devices: 300, bytes: 1_000_000, nodes: 1, limitMib: 256 } as const;
const SCENARIOS: Readonly<Record<string, Scenario>> = {
  firmware: { ...FIRMWARE, growthMibMax: 128 },
  'firmware-cluster': { ...FIRMWARE, nodes: 3, growthMibMax: 128 },
  'firmware-x10': { ...FIRMWARE, bytes: 20 * MiB },
  pictures: PICTURES,
  'pictures-cluster': { ...PICTURES, nodes: 3 },
  'pictures-x10': { ...PICTURES, bytes: 10_000_000 },
  'pictures-cluster-x10': { ...PICTURES, nodes: 3, devices: 40, bytes: 10_000_000 },
};
const ROWS = {
  peak: { title: 'Peak, MiB' },
  growth: { title: 'Above the idle fleet, MiB' },
  time: { title: 'Duration, s' },
  small: { title: 'Slowest small message, ms' },
};
const QUICK_DEVICES = 12;
const ROUNDS_MAX = 3;
const SMALL_MS_MAX = 1000;
const SAMPLE_MS = 10;
const PROBE_MS = 100;
const TIMEOUT_MS = 240_000;

type Recorder = (row: keyof typeof ROWS, value: number) => void;

export async function run({ quick, scratch, scenarios, ...context }: BenchContext): Promise<Report> {
  const rounds = Math.min(context.rounds, ROUNDS_MAX);
  const samples = new Samples(ROWS, 1); // a missing round is reported as a failure
  const selected = Object.entries(SCENARIOS).filter(([name]) => scenarios?.includes(name) ?? true);
  for (const [[name, full], round] of interleave(selected, rounds)) {
    if (round > 0 && name.endsWith('-x10')) continue; // one round takes as long as all rounds of the others
    const scenario = quick ? { ...full, devices: QUICK_DEVICES } : full;
    const record = samples.recorder(`\`${name}\`, ${full.limitMib} MiB`, round);
    await attempt(name, () => measure(scenario, scratch, record, quick ? TIMEOUT_MS : SMALL_MS_MAX), TIMEOUT_MS);
  }
  return { markdown: samples.byContender('Scenario and limit') };
}

async function measure(scenario: Scenario, scratch: string, record: Recorder, smallMsMax: number): Promise<void> {
  const { kind, bytes, limitMib, growthMibMax = limitMib } = scenario;
  const { cert, key, secureContext } = createCertificate(scratch);
  const ports = await Promise.all(Array.from({ length: scenario.nodes }, freePort));
  process.env['ROBUSTMQ_MEMORY_LIMIT_MIB'] = String(limitMib);
  const nodes = await startFleet(scenario.nodes, (i) =>
    [`bind=127.0.0.1:${ports[i]}`, `cert=${cert}`, `key=${key}`].map((setting) => `mqtt.listeners.tls.${setting}`),
  );
  let received = 0;
  const devices: Device[] = [];
  await concurrently(scenario.devices, 20, async (i) => {
    const login = { port: at(ports, i % ports.length), secureContext, timeoutMs: TIMEOUT_MS };
    devices.push(await openDevice(login, deviceOf(i), ['firmware'], () => received++));
  });
  const backend = await openDevice(nodes[0].ports.mqtt, 'backend', ['pictures'], () => received++);
  const probe = new Worker(new URL(import.meta.url), { workerData: nodes.map((node) => node.ports.mqtt) });
  await once(probe, 'message');

  const idle = anonymousMib(nodes);
  let peaks = idle;
  let isRunning = true;
  const sample = async () => {
    for (; isRunning; await sleep(SAMPLE_MS)) peaks = anonymousMib(nodes).map((mib, i) => Math.max(mib, at(peaks, i)));
  };
  const transfer = async () => {
    const payload = Buffer.alloc(bytes);
    await Promise.all((kind === 'firmware' ? [backend] : devices).map((client) => client.upload(kind, payload)));
    await poll('all downloads', async () => received >= devices.length, PROBE_MS, TIMEOUT_MS);
  };
  const transferred = elapsedMs(transfer).finally(() => {
    isRunning = false;
    probe.postMessage('stop');
  });
  const [durationMs, [slowestMs]] = await Promise.all([transferred, once(probe, 'message'), sample()]);
  await stopAll(nodes);

  const [peak, growth] = [Math.max(...peaks), Math.max(...peaks.map((mib, i) => mib - at(idle, i)))];
  record('peak', peak);
  record('growth', growth);
  record('time', durationMs / 1000);
  record('small', slowestMs);
  if (peak > limitMib) throw new Error(`a node exceeded its limit of ${limitMib} MiB`);
  if (growth > growthMibMax) throw new Error(`a node grew by more than ${growthMibMax} MiB`);
  if (slowestMs > smallMsMax) throw new Error(`a small message took more than ${smallMsMax} ms`);
}

/**
 * Sends stored messages from the first node to a client of the last one, and reports the slowest. It has its own thread,
 * because one event-loop iteration of the fleet can decrypt for seconds.
 */
async function runProbe(parent: MessagePort, ports: readonly number[]): Promise<never> {
  let onMessage = (): void => {};
  await openDevice(at(ports, ports.length - 1), 'valve', ['commands'], () => onMessage());
  const controller = await openDevice(at(ports, 0), 'controller', [], () => {});
  const arrival = () =>
    new Promise<void>((resolve) => {
      onMessage = resolve;
    });
  const send = () => Promise.all([arrival(), controller.publish('commands', 0)]);
  let slowestMs = 0;
  let isRunning = true;
  parent.once('message', () => {
    isRunning = false;
  });
  parent.postMessage('ready');
  for (; isRunning; await sleep(PROBE_MS)) slowestMs = Math.max(slowestMs, await elapsedMs(send));
  parent.postMessage(slowestMs);
  process.exit(0); // ends only this thread, before it would run the section
}

const anonymousMib = (nodes: Fleet): number[] =>
  nodes.map(
    ({ process }) => Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${process.pid}/status`, 'utf8'))?.[1]) / 1024,
  );

if (parentPort !== null) await runProbe(parentPort, workerData);
