// Measures Kafka consumers: the server's CPU time per record beside an MQTT replay, and its memory.

import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { Fetch } from '../packages/kafka-wire/src/apis.js';
import { decodeResponse, encodeRequest, FrameSplitter } from '../packages/kafka-wire/src/index.js';
import { Broker, robustmq } from './brokers.js';
import { cpuMicroseconds, freePort, pinToClientCore, residentMib } from './processes.js';
import { concurrently, connectPacket, openClient, publishAll, subscribePacket } from './raw-clients.js';
import { format, OURS, Samples } from './samples.js';
import type { BenchContext, Report } from './section.js';

const FULL = { small: 200_000, large: 8000, readBytes: 5e9, stalledMs: 3000 };
const QUICK = { small: 20_000, large: 500, readBytes: 1e8, stalledMs: 500 };
const PARTITIONS = 4;
const STALLED_FETCHES = 5000;

const ROWS = {
  replay: { title: '`$replay/` at QoS 0, CPU µs per message' },
  fetch: { title: 'Kafka Fetch, CPU µs per record' },
  ratio: { title: 'Kafka Fetch relative to `$replay/`' },
  partitions: { title: `Kafka Fetch by ${PARTITIONS} consumers of one partition each, CPU µs per record` },
} as const;

export async function run({ quick, rounds }: BenchContext): Promise<Report> {
  const sizes = quick ? QUICK : FULL;
  const port = await freePort();
  pinToClientCore();
  const streams = ['streams.one.filter=a/#', 'streams.four.filter=b/#', 'streams.large.filter=c/#'];
  const broker = await Broker.start(
    robustmq([...streams, `kafka.bind=127.0.0.1:${port}`, `kafka.topics.four.partitions=${PARTITIONS}`]),
  );
  const count = sizes.small;
  for (const prefix of ['a', 'b'])
    await publishAll(broker.port, {
      count,
      topic: (index) => `${prefix}/${100 + (index % 100)}`,
      payload: () => Buffer.alloc(100),
    });
  const samples = new Samples(ROWS, rounds);
  const cost = async (work: () => Promise<unknown>) => (await cpuMicroseconds([broker.process], work)) / count;
  for (let round = -1; round < rounds; round++) {
    const record = round < 0 ? () => {} : samples.recorder(OURS, round); // the first round warms up
    const replayUs = await cost(() => replay(broker.port, count));
    const fetchUs = await cost(() => readPartition(port, 'one', 0));
    record('replay', replayUs);
    record('fetch', fetchUs);
    record('ratio', fetchUs / replayUs);
    record('partitions', await cost(() => concurrently(PARTITIONS, PARTITIONS, (n) => readPartition(port, 'four', n))));
  }
  const memory = await measureMemory(broker, port, sizes);
  await broker.remove();
  return { markdown: `${samples.byRow()}\n\n${memory.join('\n')}` };
}

async function replay(port: number, count: number): Promise<void> {
  const connection = await openClient(port, [connectPacket('replay', 'clean')]);
  const subscribe = subscribePacket('$replay/earliest/a/#');
  subscribe[subscribe.length - 1] = 0; // the QoS
  connection.socket.write(subscribe);
  const [subackBytes, publishBytes] = [5, 2 + 2 + 'a/100'.length + 100];
  for (let left = subackBytes + count * publishBytes; left > 0; ) left -= (await connection.read()).length;
  await connection.disconnect();
}

function fetchRequest(topic: string, partition: number, fetchOffset: number): Buffer {
  const topics = [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: 2 ** 20 }] }];
  return encodeRequest(
    Fetch,
    { version: 11, correlationId: 0, clientId: 'bench' },
    { maxWaitMs: 0, minBytes: 1, maxBytes: 50 * 2 ** 20, topics },
  );
}

/** Reads a partition to its end, and returns the size of its records. */
async function readPartition(port: number, topic: string, partition: number): Promise<number> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  const frames = new FrameSplitter();
  let [offset, bytes] = [0, 0];
  socket.write(fetchRequest(topic, partition, offset));
  for await (const chunk of socket) {
    frames.push(chunk);
    const frame = frames.next(Number.POSITIVE_INFINITY);
    if (frame === undefined) continue;
    const {
      errorCode,
      highWatermark = 0,
      records,
    } = decodeResponse(Fetch, 11, frame).responses[0]?.partitions[0] ?? {};
    if (errorCode !== 0 || !records) throw new Error(`Fetch failed with error ${errorCode}`);
    for (let at = 0; at < records.length; at += 12 + records.readInt32BE(at + 8))
      offset = Number(records.readBigInt64BE(at)) + records.readInt32BE(at + 23) + 1;
    bytes += records.length;
    if (offset >= highWatermark) return bytes;
    socket.write(fetchRequest(topic, partition, offset));
  }
  throw new Error('the server closed the connection');
}

async function measureMemory(broker: Broker, port: number, sizes: typeof FULL): Promise<string[]> {
  const publisher = await connectAsync({ host: '127.0.0.1', port: broker.port });
  await concurrently(sizes.large, 100, () => publisher.publishAsync('c/1', Buffer.alloc(16 * 1024), { qos: 1 }));
  await publisher.endAsync();
  const resident = () => format(residentMib(broker.process));
  const afterEachFifth = [resident()];
  for (let bytes = 0; afterEachFifth.length <= 5; ) {
    bytes += await readPartition(port, 'large', 0);
    if (bytes >= (sizes.readBytes * afterEachFifth.length) / 5) afterEachFifth.push(resident());
  }
  const stalled = connect(port, '127.0.0.1').pause();
  stalled.write(Buffer.concat(Array.from({ length: STALLED_FETCHES }, () => fetchRequest('large', 0, 0))));
  await sleep(sizes.stalledMs);
  const afterStall = resident();
  stalled.destroy();
  return [
    `- Resident memory before a consumer reads ${format(sizes.readBytes / 1e9)} GB, and after each fifth: ${afterEachFifth.join(', ')} MiB`,
    `- ${sizes.stalledMs / 1000} s after another has requested ${format(STALLED_FETCHES)} responses of 1 MiB and read none: ${afterStall} MiB`,
  ];
}
