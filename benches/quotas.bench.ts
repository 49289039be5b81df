// Measures how much one user's flood delays another user's PUBACK, with and without a quota.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Broker, LAUNCHER, robustmq } from './brokers.js';
import { pinToClientCore } from './processes.js';
import { connectPacket, createSession, openDevice, publishPacket, subscribePacket } from './raw-clients.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { median } from './statistics.js';

const ROWS = {
  idle: { title: 'The other user is idle, ms', clients: 0, inFlight: 0, subscribers: 0 },
  one: { title: 'has one client, with 1,000 messages in flight, ms', clients: 1, inFlight: 1000, subscribers: 0 },
  many: { title: 'has 200 clients, with 20 in flight each, ms', clients: 200, inFlight: 20, subscribers: 0 },
  deep: { title: 'has 200 clients, with 1,000 in flight each, ms', clients: 200, inFlight: 1000, subscribers: 0 },
  wide: { title: 'has one QoS 0 publisher and 200 subscribers, ms', clients: 1, inFlight: 0, subscribers: 200 },
} as const;
type Row = keyof typeof ROWS;

const CONTENDERS = { 'No quota': [], '2,000 messages a second per user': ['quotas.users.messages_per_second=2000'] };
const PAYLOAD = Buffer.alloc(256);
const QUIET_INTERVAL_MS = 50;
/** Outlasts the burst that a quota allows. */
const WARMUP_MS = 1500;

interface Flood {
  readonly row: Row;
  readonly port: number;
  readonly password: string;
}

export async function run({ quick, rounds }: BenchContext): Promise<Report> {
  const asked = process.env['BENCH_FLOOD'];
  if (asked !== undefined) return await flood(JSON.parse(asked));
  const samples = new Samples(ROWS, rounds);
  pinToClientCore();
  for (const [[name, settings], round] of interleave(Object.entries(CONTENDERS), rounds))
    for (const row of Object.keys(ROWS) as Row[])
      await attempt(`${name}: ${row}`, async () => {
        const broker = await Broker.start(robustmq(settings));
        samples.recorder(name, round)(row, await measure(broker, row, quick ? 10 : 60));
        await broker.remove();
      });
  return { markdown: samples.byContender('Limit') };
}

/** Returns the median time to the PUBACK of a stored message. The flood has a process of its own. */
async function measure({ port, directory }: Broker, row: Row, messages: number): Promise<number> {
  const command = ['users', 'add', 'loud', '--generate', '--data-path', directory];
  const password = execFileSync(LAUNCHER, command, { encoding: 'utf8', stdio: 'pipe' }).trim();
  await createSession(port, 'archive', 'stored/#');
  const quiet = await openDevice(port, 'quiet', [], () => {});
  const env = { ...process.env, BENCH_FLOOD: JSON.stringify({ row, port, password }) };
  const child = spawn(process.execPath, process.argv.slice(1), { env, stdio: ['pipe', 'pipe', 'inherit'] });
  try {
    await once(child.stdout, 'data');
    await sleep(WARMUP_MS);
    const times: Promise<number>[] = [];
    for (let i = 0; i < messages; i++, await sleep(QUIET_INTERVAL_MS)) {
      const sentMs = performance.now();
      times.push(quiet.publish('stored/quiet', i).then(() => performance.now() - sentMs));
    }
    const result = median(await Promise.all(times));
    if (child.exitCode !== null) throw new Error('the broker disconnected a client of the flood');
    return result;
  } finally {
    child.kill('SIGKILL');
    quiet.close();
  }
}

/** Runs until it is killed. */
async function flood({ row, port, password }: Flood): Promise<never> {
  const { clients, inFlight, subscribers } = ROWS[row];
  const open = async (clientId: string, ...requests: Buffer[]): Promise<Socket> => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('close', () => process.exit(1));
    for (const request of [connectPacket(clientId, 'clean', password, 'loud'), ...requests]) {
      socket.write(request);
      await once(socket, 'data');
    }
    return socket.resume();
  };
  for (let i = 0; i < subscribers; i++) await open(`reader-${i}`, subscribePacket('live'));
  const sockets: Socket[] = [];
  for (let i = 0; i < clients; i++) sockets.push(await open(`loud-${i}`));
  const frames = Array.from({ length: inFlight || 200 }, (_, i) =>
    inFlight === 0 ? publishPacket('live', undefined, PAYLOAD) : publishPacket('stored/loud', i + 1, PAYLOAD),
  );
  const [window, twice] = [Buffer.concat(frames), Buffer.concat([...frames, ...frames])];
  const frameBytes = window.length / frames.length;
  for (const socket of sockets) {
    let [ackBytes, sent] = [0, 0];
    // Each PUBACK frees the oldest packet id.
    socket.on('data', ({ length }) => {
      ackBytes += length;
      const [from, count] = [sent % inFlight, Math.floor(ackBytes / 4) - sent];
      socket.write(twice.subarray(from * frameBytes, (from + count) * frameBytes));
      sent += count;
    });
    const write = (): void => void socket.write(window, () => inFlight === 0 && setImmediate(write));
    write();
  }
  process.stdout.write('\n');
  await once(process.stdin.resume(), 'end');
  process.exit(0);
}
