// Measures three nodes under a fleet's random arrivals, far below saturation, beside three NATS nodes.

import { setTimeout as sleep } from 'node:timers/promises';
import { at } from '@robustmq/stdx/at';
import { createPrng } from '@robustmq/stdx/prng';
import { atRandomTimes } from './arrivals.js';
import { expectGrpcLinks } from './broker-links.js';
import { Broker, type BrokerKind, natsNode, robustmq } from './brokers.js';
import { findNats } from './peers.js';
import { compile, cpuMicroseconds, elapsedMs, freePort } from './processes.js';
import { concurrently, type Device, openDevice } from './raw-clients.js';
import { EARLIER, OURS, type Row, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { median } from './statistics.js';

/** Most code runs once per batch, so V8 needs a long warm-up. `settleMs` covers deferred writes and collections. */
const FULL = { devices: 900, warmUpMs: 60_000, windowMs: 2000, settleMs: 15_000 };
const QUICK = { devices: 9, warmUpMs: 300, windowMs: 100, settleMs: 0 };
const PAYLOAD_BYTES = 256;
const DELAYS_US = { sync: 2000, oneWay: 500 };
/** slow-io.c forwards from this address. */
const DELAYED_HOST = '127.0.0.2';
const NODES = [0, 1, 2];
const LOADS = [100, 300, 1000, 'lone'] as const;

type Load = (typeof LOADS)[number];

const ROWS: Record<string, Row> = { idle: { title: 'Connected devices without messages, CPU ms per second' } };
for (const [figure, unit] of Object.entries({ cpu: 'CPU µs', ack: 'median ms to PUBACK' }))
  for (const load of LOADS)
    ROWS[`${figure} ${load}`] = { title: `${load === 'lone' ? 'Lone publisher' : `${load} messages/s`}, ${unit}` };

interface NodeAddress {
  readonly index: number;
  /** The nodes reach each other at this host, on `ports`. */
  readonly host: string;
  readonly ports: readonly number[];
  readonly brokerPort: number;
  readonly httpPort: number;
}

interface Contender {
  readonly name: string;
  node(address: NodeAddress): BrokerKind;
}

export async function run(context: BenchContext): Promise<Report> {
  const contenders = [build(OURS), ...(context.earlier ? [build(EARLIER, context.earlier)] : nats())];
  const local = await measure(contenders, context);
  const delayed = await measure(contenders, context, compile('slow-io', context.scratch));
  const caption = '\n\nWith 2 ms syncs and 1 ms round trips:\n\n';
  return {
    markdown: local.byRow() + caption + delayed.byRow(),
    comparison: context.earlier ? local.comparison() + caption + delayed.comparison() : '',
  };
}

async function measure(
  contenders: readonly Contender[],
  { quick, rounds }: BenchContext,
  slowIo?: string,
): Promise<Samples<string>> {
  const { devices, warmUpMs, windowMs, settleMs } = quick ? QUICK : FULL;
  const samples = new Samples(ROWS, rounds);
  const fleets: Fleet[] = [];
  for (const contender of contenders)
    await attempt(`${contender.name}, startup`, async () => {
      const fleet = await Fleet.connect(contender.name, await startNodes(contender, slowIo), devices);
      const eachMs = [OURS, EARLIER].includes(contender.name) ? warmUpMs / 6 : windowMs / 8;
      for (const consumer of NODES)
        for (const load of [1000, 'lone'] as const) await fleet.publish(load, eachMs, consumer);
      fleets.push(fleet);
    });
  for (const load of LOADS)
    for (const [fleet, round] of interleave(fleets, rounds))
      await attempt(`${fleet.name}, ${load}`, async () => {
        await fleet.publish(load, windowMs / 8, round); // lets the batching adapt
        const acksMs: number[] = [];
        const cpuUs = await fleet.cpuUs(async () => acksMs.push(...(await fleet.publish(load, windowMs, round))));
        const record = samples.recorder(fleet.name, round);
        record(`cpu ${load}`, cpuUs / acksMs.length);
        record(`ack ${load}`, median(acksMs));
      });
  if (slowIo === undefined) {
    await sleep(settleMs);
    const idleMs = 2 * windowMs;
    for (let round = 0; round < rounds; round++) {
      const usedUs = await Promise.all(fleets.map((fleet) => fleet.cpuUs(() => sleep(idleMs))));
      for (const [i, { name }] of fleets.entries()) samples.recorder(name, round)('idle', at(usedUs, i) / idleMs);
    }
  }
  await Promise.all(fleets.flatMap(({ nodes }) => nodes.map((node) => node.remove())));
  return samples;
}

function build(name: string, launcher?: string): Contender {
  const settingsOf = ({ index, host, ports, brokerPort, httpPort }: NodeAddress) => [
    `node_id=${index + 1}`,
    `advertise_host=${host}`,
    `grpc.bind=127.0.0.1:${ports[index]}`,
    `http.bind=127.0.0.1:${httpPort}`,
    // An earlier release may lack the gRPC link, and only known ports can be delayed.
    ...(launcher ? [`mqtt.cluster.bind=127.0.0.1:${brokerPort}`] : []),
    ...ports.map((port, i) => `meta.peers.${i + 1}=${host}:${port}`),
  ];
  return {
    name,
    node: (address) => ({
      ...robustmq(settingsOf(address), launcher),
      ...(!launcher && { check: () => expectGrpcLinks(address.httpPort) }),
    }),
  };
}

const nats = (): Contender[] =>
  findNats().map((peer) => ({
    name: peer.name,
    node: ({ index, host, ports, brokerPort }) => natsNode(peer, ports, index, brokerPort, host),
  }));

async function startNodes({ node }: Contender, slowIo: string | undefined): Promise<Broker[]> {
  const ports = await Promise.all(NODES.map(freePort));
  const start = async (index: number) => {
    const brokerPort = await freePort();
    const kind = node({
      index,
      host: slowIo ? DELAYED_HOST : '127.0.0.1',
      ports,
      brokerPort,
      httpPort: await freePort(),
    });
    const syncs = kind.isNative ? 'fsync' : 'dsync';
    const prefix = slowIo ? [slowIo, syncs, DELAYS_US.sync, DELAYS_US.oneWay, `${ports[index]},${brokerPort}`] : [];
    const command: BrokerKind['command'] = async (...args) => [...prefix.map(String), ...(await kind.command(...args))];
    return await Broker.start({ ...kind, usesAllCores: true, command });
  };
  return await Promise.all(NODES.map(start));
}

class Fleet {
  readonly name: string;
  readonly nodes: readonly Broker[];
  /** The first on each node is its lone publisher. */
  readonly #devices: Device[] = [];
  readonly #undelivered = new Map<number, () => void>();
  #published = 0;

  private constructor(name: string, nodes: readonly Broker[]) {
    this.name = name;
    this.nodes = nodes;
  }

  static async connect(name: string, nodes: readonly Broker[], devices: number): Promise<Fleet> {
    const fleet = new Fleet(name, nodes);
    const open = (i: number, role: string, filters: readonly string[]) =>
      openDevice(at(nodes, i % nodes.length).port, role + i, filters, (n) => fleet.#undelivered.get(n)?.());
    for (const i of NODES) await open(i, 'consumer', [`to${i}/#`]);
    await concurrently(NODES.length + devices, 16, async (i) => {
      fleet.#devices[i] = await open(i, 'device', []);
    });
    return fleet;
  }

  cpuUs(work: () => Promise<unknown>): Promise<number> {
    const processes = this.nodes.map(({ process }) => process);
    return cpuMicroseconds(processes, work);
  }

  /** Returns the time to each PUBACK, once all messages are delivered. `round` selects the schedule and the consumer. */
  async publish(load: Load, durationMs: number, round: number): Promise<number[]> {
    const acksMs: number[] = [];
    const deliveries: Promise<unknown>[] = [];
    const send = async (device: number) => {
      const n = this.#published++;
      deliveries.push(new Promise<void>((resolve) => this.#undelivered.set(n, resolve)));
      const topic = `to${round % NODES.length}/${device}`;
      acksMs.push(await elapsedMs(() => at(this.#devices, device).publish(topic, n, PAYLOAD_BYTES)));
    };
    if (load === 'lone') {
      for (const endMs = performance.now() + durationMs; performance.now() < endMs; )
        await send((round + 1) % NODES.length);
    } else {
      const prng = createPrng(`${load} ${durationMs} ${round}`);
      const schedule = { count: Math.ceil((load * durationMs) / 1000), durationMs };
      await atRandomTimes(schedule, prng, () => send(prng.between(NODES.length, this.#devices.length - 1)));
    }
    await Promise.all(deliveries);
    this.#undelivered.clear();
    return acksMs;
  }
}
