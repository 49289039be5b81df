// Measures `messages delete` for one of 100 customers that share a stream, and what it costs a publisher meanwhile.

import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Broker, LAUNCHER, robustmq } from '../brokers.js';
import { elapsedMs, pinToClientCore, residentMib } from '../processes.js';
import { type Device, openDevice, publishAll } from '../raw-clients.js';
import { Samples } from '../samples.js';
import { attempt, type BenchContext, type Report } from '../section.js';
import { median } from '../statistics.js';

const CUSTOMERS = 100;
const PAYLOAD = Buffer.alloc(1024, 'x');
const PUBLISH_INTERVAL_MS = 5;
/** The server writes to its final files after it has acknowledged. */
const SETTLE_MS = 12_000;
const BASELINE_MS = 3_000;
const TIMEOUT_MS = 600_000;

const ROWS = {
  wall: { title: 'Duration, s' },
  memoryBefore: { title: 'Memory before, MiB' },
  memory: { title: 'Peak memory, MiB' },
  before: { title: 'Median PUBACK before, ms' },
  during: { title: 'Median PUBACK meanwhile, ms' },
} as const;

export async function run({ quick, rounds }: BenchContext): Promise<Report> {
  pinToClientCore();
  const samples = new Samples(ROWS, rounds);
  const sizes = quick ? { '10 MiB': 10 } : { '100 MiB': 100, '1 GiB': 1024 };
  for (let round = 0; round < rounds; round++)
    for (const [name, mib] of Object.entries(sizes)) {
      const record = samples.recorder(name, round);
      const measure = async () => {
        const broker = await Broker.start(robustmq(['streams.data.filter=data/#', 'streams.data.max_size=4GiB']));
        const count = (mib * 2 ** 20) / PAYLOAD.length;
        await publishAll(broker.port, { count, topic: (n) => `data/${n % CUSTOMERS}/x`, payload: () => PAYLOAD });
        await sleep(quick ? 0 : SETTLE_MS);
        const device = await openDevice(broker.port, 'device', [], () => {});
        const before = await observe(broker, device, sleep(BASELINE_MS));
        const erasing = elapsedMs(() => erase(broker, Math.ceil(count / CUSTOMERS)));
        const during = await observe(broker, device, erasing);
        record('wall', (await erasing) / 1000);
        record('memoryBefore', before.peakMib);
        record('memory', during.peakMib);
        record('before', before.medianMs);
        record('during', during.medianMs);
        device.close();
        await broker.remove();
      };
      await attempt(`erasure of ${name}`, measure, TIMEOUT_MS);
    }
  const about =
    '`messages delete` for one of 100 customers of a stream, whose messages have 1 KiB. A device publishes to that stream 200 times a second.';
  return { markdown: `### Erasure\n\n${about}\n\n${samples.byContender('Stream')}` };
}

async function erase({ directory }: Broker, expected: number): Promise<void> {
  const args = ['messages', 'delete', 'data/0/#', '--yes', '--json', '--data-path', directory];
  const { places } = JSON.parse((await promisify(execFile)(LAUNCHER, args)).stdout);
  const erased = places.find(({ stream }: { stream?: string }) => stream === 'data')?.messageCount;
  if (erased !== expected) throw new Error(`${erased} messages were erased instead of ${expected}`);
}

/** Publishes at a fixed rate. Waiting for each PUBACK would count a long delay only once. */
async function observe(broker: Broker, device: Device, work: Promise<unknown>) {
  const latencies: Promise<number>[] = [];
  let peakMib = 0;
  const timer = setInterval(() => {
    latencies.push(elapsedMs(() => device.publish('data/1/x', latencies.length)));
    peakMib = Math.max(peakMib, residentMib(broker.process));
  }, PUBLISH_INTERVAL_MS);
  await work.finally(() => clearInterval(timer));
  return { medianMs: median(await Promise.all(latencies)), peakMib };
}
