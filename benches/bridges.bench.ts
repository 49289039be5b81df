// Measures how a bridge sends the backlog that was queued while its target was unreachable, and how it reads payloads.

import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { measurePayloadJobs } from './bridge-payloads.js';
import { installWithPg, startDatabase, startKafka, type Target } from './bridge-targets.js';
import { Broker, type BrokerKind, LAUNCHER, mosquitto, robustmq } from './brokers.js';
import { CountingBroker } from './counting-broker.js';
import { cpuMicroseconds, elapsedMs, freePort, pinToClientCore } from './processes.js';
import { publishAll } from './raw-clients.js';
import { EARLIER, format, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

const ROUND_TRIP_MS = 100;
const FULL = { warmup: 20_000, fast: 60_000, slow: 20_000, target: 100_000 };
const QUICK = { warmup: 100, fast: 5000, slow: 3000, target: 20_000 };

const ROWS = {
  cpu: { title: 'Backlog to a broker, CPU µs' },
  slow: { title: `Backlog to a broker with a ${ROUND_TRIP_MS} ms round trip, messages/s`, better: 'higher' },
} as const;

const topic = (index: number) => `b/${index % 1000}`;

export async function run(context: BenchContext): Promise<Report> {
  const { scenarios = context.earlier ? ['backlog'] : ['backlog', 'payloads'] } = context;
  pinToClientCore();
  const backlog = scenarios.includes('backlog') ? await measureBacklogs(context) : undefined;
  const payloads = scenarios.includes('payloads') ? await measurePayloadJobs(context) : undefined;
  return { ...backlog, markdown: [backlog?.markdown, payloads].filter(Boolean).join('\n\n') };
}

async function measureBacklogs({ quick, rounds, scratch, earlier }: BenchContext): Promise<Report> {
  const sizes = quick ? QUICK : FULL;
  const samples = new Samples(ROWS, rounds);
  const remotePort = await freePort();
  for (const [kind, round] of interleave(senders(remotePort, earlier), rounds)) {
    const remote = new CountingBroker(remotePort);
    await attempt(kind.name, async () => {
      const { cpuUs, slowPerSecond } = await sendToBroker(kind, remote, sizes);
      const record = samples.recorder(kind.name, round);
      record('cpu', cpuUs);
      record('slow', slowPerSecond);
    });
    await remote.close();
  }
  const lines: string[] = [];
  for (const start of [startDatabase, startKafka]) {
    const target = await attempt(start.name, start);
    if (target === undefined) {
      console.error(`SKIPPED ${start.name}: the target is not available`);
      continue;
    }
    const rate = await attempt(target.name, () => sendToTarget(target, sizes.target, scratch));
    if (rate !== undefined) lines.push(`- Backlog to ${target.name}, one run: ${format(rate)} messages/s`);
    await attempt(`stopping ${target.name}`, () => target.stop());
  }
  return { markdown: `${samples.byRow()}\n\n${lines.join('\n')}`, comparison: samples.comparison() };
}

function senders(remotePort: number, earlier: string | undefined): BrokerKind[] {
  const bridge = [`bridges.remote.url=mqtt://127.0.0.1:${remotePort}`, 'bridges.remote.out=b/#'];
  if (earlier) return [robustmq(bridge), { ...robustmq(bridge, earlier), name: EARLIER }];
  return [
    robustmq(bridge),
    ...mosquitto([
      'max_inflight_messages 1024',
      'connection remote',
      `address 127.0.0.1:${remotePort}`,
      'topic b/# out 1',
      'cleansession false',
      'restart_timeout 1',
      'notifications false',
    ]),
  ];
}

async function sendToBroker(kind: BrokerKind, remote: CountingBroker, sizes: typeof FULL) {
  await remote.open();
  const broker = await Broker.start(kind);
  await remote.connected(); // a broker queues messages only for a bridge that has connected once
  /** Queues messages while the remote broker is down. Resolves with the total count when the first one arrives. */
  const queue = async (count: number) => {
    const first = remote.arrived;
    await remote.close();
    await publishAll(broker.port, { count, topic, payload: (index) => numberedPayload(first + index) });
    await remote.open();
    await remote.until(first + 1);
    return first + count;
  };
  await remote.until(await queue(sizes.warmup));
  const total = await queue(sizes.fast);
  const remaining = total - remote.arrived;
  const cpuUs = (await cpuMicroseconds([broker.process], () => remote.until(total))) / remaining;
  remote.roundTripMs = ROUND_TRIP_MS;
  const slowTotal = await queue(sizes.slow);
  const slowMs = (await elapsedMs(() => remote.until(slowTotal))) + ROUND_TRIP_MS; // until the last PUBACK
  const slowPerSecond = (sizes.slow / slowMs) * 1000;
  await broker.remove();
  return { cpuUs, slowPerSecond };
}

function numberedPayload(number: number): Buffer {
  const payload = Buffer.alloc(50);
  payload.writeUInt32BE(number, payload.length - 4);
  return payload;
}

async function sendToTarget(target: Target, count: number, scratch: string): Promise<number> {
  const broker = await Broker.start(
    robustmq(target.settings, installWithPg(LAUNCHER, mkdtempSync(join(scratch, 'server-')))),
  );
  await publishAll(broker.port, { count, topic, payload: (index) => Buffer.from(`{"celsius": ${index}.5}`) });
  await target.open();
  const rate = await target.rate(count);
  await broker.remove();
  return rate;
}
