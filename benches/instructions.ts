// Counts the instructions per message.
//
// Callgrind counts the instructions, because virtual machines rarely expose hardware counters. A server that is slowed
// that much spends most of its time on timers, and its counts do not repeat. The traffic of `single1` and `pair1` is
// therefore replayed to a broker with in-memory connections and a manual clock. That omits the cost of sockets, so the
// percentage is an upper bound.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { ManualClock } from '@robustmq/stdx/clock';
import {
  type Broker,
  type BrokerOptions,
  startBroker,
  type TransportReceiver,
} from '../packages/mqtt-broker/src/index.js';
import { MEMORY_PEER } from '../packages/mqtt-broker/src/testing/memory-transport.js';
import { MemoryShardStorage } from '../packages/storage-adapter/src/index.js';
import { connectPacket, subscribePacket } from './raw-clients.js';
import { attempt } from './section.js';

/** As in workloads.ts. Both have QoS 1, payloads of 64 bytes and a topic per pair. */
const TRAFFIC = { single1: { pairs: 200, batch: 1 }, pair1: { pairs: 10, batch: 100 } } as const;
/** Lower than the real rates, which overstates the work that is done once a second. */
const MESSAGES_PER_SECOND = 20_000;
/** Messages per phase. The first two let V8 compile the code. The cheapest of the others has no compilation in it. */
const PHASES = [100_000, 200_000, 40_000, 40_000, 40_000] as const;
const WARMUPS = 2;
const TIMEOUT_MS = 600_000;

interface Replay {
  readonly traffic: keyof typeof TRAFFIC;
  readonly options: BrokerOptions;
}

/** Returns a table that compares two configurations. A section must call it first, because it runs the section again. */
export async function compareInstructions(
  configurations: Readonly<Record<string, BrokerOptions>>,
  scratch: string,
): Promise<string> {
  const replayed = process.env['BENCH_REPLAY'];
  if (replayed !== undefined) return await replay(JSON.parse(replayed));
  const rowOf = async (traffic: Replay['traffic']) => {
    const both = () =>
      Promise.all(Object.values(configurations).map((options) => countInstructions({ traffic, options }, scratch)));
    const [off = 0, on = 0] = (await attempt(traffic, both, TIMEOUT_MS)) ?? [];
    return `| \`${traffic}\` | ${off.toFixed(0)} | ${on.toFixed(0)} | ${(100 * (on / off - 1)).toFixed(1)}% |`;
  };
  const rows = await Promise.all([rowOf('single1'), rowOf('pair1')]);
  return [
    `| Instructions per message | ${Object.keys(configurations).join(' | ')} | Cost |`,
    '|---|--:|--:|--:|',
    ...rows,
  ].join('\n');
}

/** Runs this section again under Callgrind, where it calls replay(). */
async function countInstructions(what: Replay, scratch: string): Promise<number> {
  const out = join(mkdtempSync(join(scratch, what.traffic)), 'counts');
  const callgrind = ['-q', '--tool=callgrind', '--instr-atstart=no', `--callgrind-out-file=${out}`];
  const node = [process.execPath, '--predictable', '--min-semi-space-size=16', ...process.argv.slice(1)];
  const env = { ...process.env, BENCH_REPLAY: JSON.stringify(what) };
  const child = spawn('valgrind', [...callgrind, ...node], { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(child, 'exit');
  for (const phase of PHASES.keys()) {
    await Promise.race([once(child.stdout, 'data'), ended]);
    const command = phase < WARMUPS ? ['instrumentation', phase === WARMUPS - 1 ? 'on' : 'off'] : ['dump'];
    execFileSync('vgdb', [`--pid=${child.pid}`, ...command], { stdio: 'ignore' });
    child.stdin.write('\n');
  }
  await ended;
  const counts = PHASES.slice(WARMUPS).map(
    (messages, i) => Number(/^totals: (\d+)/m.exec(readFileSync(`${out}.${i + 1}`, 'utf8'))?.[1]) / messages,
  );
  console.error(`${JSON.stringify(what)}: ${counts.map(Math.round).join(', ')}`);
  return Math.min(...counts);
}

async function replay({ traffic, options }: Replay): Promise<never> {
  const { pairs, batch } = TRAFFIC[traffic];
  const clock = new ManualClock();
  const stores = { clock, storage: new MemoryShardStorage({ clock }), meta: createMemoryMeta({ clock }) };
  const broker = await startBroker({ listeners: [], sysIntervalMs: 0, ...options }, stores);
  const clients = Array.from({ length: pairs }, (_, i) => connectPair(broker, `${traffic}/${i}`, batch));
  await clock.advanceAndSettle('2s');
  for (const [phase, messages] of PHASES.entries()) {
    for (let sent = 0; sent < messages; sent += pairs * batch) {
      for (const { publish } of clients) publish();
      while (!clients.every(({ isDone }) => isDone())) await nextTurn();
      // In the first phase, the code that runs once a second becomes hot too.
      clock.advance(phase === 0 ? 1000 : (1000 * pairs * batch) / MESSAGES_PER_SECOND);
    }
    if (broker.admin.silence.report().learning !== (options.engine?.watch?.length === 0 ? 0 : pairs))
      throw new Error('the topics were not recorded');
    if (broker.limits.countOf('quota_message_rate') + broker.limits.countOf('quota_byte_rate') > 0)
      throw new Error('a quota was reached');
    process.stdout.write('\n');
    await once(process.stdin, 'data');
  }
  process.exit(0);
}

/** Connects a publisher, and a subscriber that acknowledges its messages when isDone() is called. */
function connectPair(broker: Broker, topic: string, batch: number) {
  const idAt = 4 + topic.length;
  const frame = Buffer.concat([Buffer.of(0x32, idAt + 64, 0, topic.length), Buffer.from(topic), Buffer.alloc(66)]);
  const frames = Buffer.concat(Array.from({ length: batch }, () => frame));
  for (let i = 0; i < batch; i++) frames.writeUInt16BE(i + 1, i * frame.length + idAt);
  const acks = Buffer.alloc(4 * batch, Buffer.of(0x40, 2, 0, 0));
  let [received, acknowledged] = [0, 0];
  const subscriber = connect(broker, [connectPacket(`s${topic}`, 'clean'), subscribePacket(topic)], (bytes) => {
    for (let at = 0; bytes[at] === 0x32; at += frame.length)
      acks.writeUInt16BE(bytes.readUInt16BE(at + idAt), 4 * received++ + 2);
  });
  const publisher = connect(broker, [connectPacket(`p${topic}`, 'clean')], () => {});
  return {
    publish: () => {
      [received, acknowledged] = [0, 0];
      publisher(frames);
    },
    isDone: () => {
      const from = acknowledged;
      acknowledged = received;
      if (from < received) subscriber(acks.subarray(4 * from, 4 * received));
      return acknowledged === batch;
    },
  };
}

function connect(broker: Broker, packets: readonly Buffer[], write: (bytes: Buffer) => void): (bytes: Buffer) => void {
  let receiver: TransportReceiver | undefined;
  const nothing = () => {};
  broker.accept({
    kind: 'memory',
    peer: MEMORY_PEER,
    pendingBytes: 0,
    unsentBytes: 0,
    pause: nothing,
    resume: nothing,
    end: nothing,
    destroy: nothing,
    write,
    writeAll: (chunks) => write(Buffer.concat(chunks)),
    open: (given) => {
      receiver = given;
    },
  });
  receiver?.onBytes(Buffer.concat(packets));
  return (bytes) => receiver?.onBytes(bytes);
}
