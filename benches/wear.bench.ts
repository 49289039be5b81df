// Measures the syncs and the bytes that a home's traffic costs a disk. Each server has its own ext4 volume, because only
// a device's counter includes the writes of the file system. Needs root, loop devices and strace.

import { execFileSync } from 'node:child_process';
import { constants, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { Broker, type BrokerKind, builds } from './brokers.js';
import { launch, poll, stop } from './processes.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, type Report } from './section.js';

const DEVICES = 100;
const INTERVAL_MS = 200;
const DAY_MS = 86_400_000;
const LOADS = ['mixed', 'qos0'] as const;
const ROWS = {
  mixedSyncs: { title: 'Home, syncs per day' },
  mixedBytes: { title: 'Home, MB written per day' },
  qos0Syncs: { title: 'All QoS 0, syncs per day' },
  qos0Bytes: { title: 'All QoS 0, MB written per day' },
} as const;

export async function run({ quick, rounds, earlier }: BenchContext): Promise<Report> {
  const messages = quick ? { warmUp: 5, measured: 50 } : { warmUp: 200, measured: 1500 };
  const samples = new Samples(ROWS, rounds);
  for (let round = 0; round < rounds; round++) {
    // The servers are almost idle and only counts are taken, so they run side by side.
    const runs = () =>
      builds(earlier).flatMap((kind) =>
        LOADS.map(async (load) => {
          const { syncs, bytes } = await measure(kind, load, messages);
          const perDay = DAY_MS / (messages.measured * INTERVAL_MS);
          const record = samples.recorder(kind.name, round);
          record(`${load}Syncs`, syncs * perDay);
          record(`${load}Bytes`, (bytes * perDay) / 1e6);
        }),
      );
    await attempt('wear', () => Promise.all(runs()), 480_000);
  }
  return { markdown: samples.byRow(), comparison: samples.comparison() };
}

async function measure(
  kind: BrokerKind,
  load: (typeof LOADS)[number],
  messages: { readonly warmUp: number; readonly measured: number },
): Promise<{ syncs: number; bytes: number }> {
  const broker = await Broker.start(onOwnVolume(kind));
  const url = `mqtt://127.0.0.1:${broker.port}`;
  const hub = await connectAsync(url, { clientId: 'hub', clean: false, reconnectPeriod: 0 });
  let [sent, received, syncs] = [0, 0, 0];
  await hub.on('message', () => received++).subscribeAsync('home/#', { qos: 1 });
  const devices = await Promise.all(Array.from({ length: DEVICES }, () => connectAsync(url, { reconnectPeriod: 0 })));
  const stopTracing = traceSyncs(broker, () => syncs++);
  const beganMs = performance.now();
  const publish = async (count: number) => {
    for (const end = sent + count; sent < end; sent++) {
      await sleep(Math.max(0, beganMs + sent * INTERVAL_MS - performance.now()));
      const qos = load === 'mixed' && [0, 11].includes(sent % 20) ? 1 : 0; // half of them are retained too
      const device = sent % DEVICES;
      devices[device]?.publish(`home/${device}/state`, String(sent).padEnd(100), { qos, retain: sent % 2 === 0 });
    }
    await poll('the messages', async () => received >= sent);
    return { syncs, bytes: bytesWritten(broker) };
  };
  const before = await publish(messages.warmUp);
  const after = await publish(messages.measured);
  await stopTracing();
  await Promise.all([hub, ...devices].map((client) => client.endAsync()));
  await broker.remove();
  if (syncs === 0) throw new Error('strace reported no sync');
  return { syncs: after.syncs - before.syncs, bytes: after.bytes - before.bytes };
}

/** The volume is mounted in the server's own namespace, and so disappears with the process. */
function onOwnVolume(kind: BrokerKind): BrokerKind {
  return {
    name: kind.name,
    command: async (port, directory) => {
      const image = `${directory}.ext4`;
      execFileSync('mkfs.ext4', ['-q', '-b', '4096', '-E', 'lazy_itable_init=0,lazy_journal_init=0', image, '2G']);
      const script = 'mount -o loop "$0" "$1" && shift && exec "$@"';
      return [
        'unshare',
        '--mount',
        'sh',
        '-c',
        script,
        image,
        directory,
        ...(await kind.command(port, join(directory, 'data'))),
      ];
    },
  };
}

function bytesWritten({ process: { pid }, directory }: Broker): number {
  const mounts = readFileSync(`/proc/${pid}/mountinfo`, 'utf8')
    .split('\n')
    .map((line) => line.split(' '));
  const device = mounts.find((fields) => fields[4] === directory)?.[2];
  return 512 * Number(readFileSync(`/sys/dev/block/${device}/stat`, 'utf8').trim().split(/\s+/)[6]);
}

/** A write to a descriptor with O_DSYNC is a sync too. Returns a function that ends the trace. */
function traceSyncs({ process: { pid } }: Broker, onSync: () => void): () => Promise<void> {
  const isSynchronous = (descriptor: string) => {
    try {
      const [, flags = ''] = /flags:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'utf8')) ?? [];
      return (Number.parseInt(flags, 8) & constants.O_DSYNC) !== 0;
    } catch {
      return false; // already closed, whereas the logs stay open
    }
  };
  const strace = launch(['strace', '-f', '-s', '0', '-e', 'trace=fsync,fdatasync,/^pwrite', '-p', String(pid)]);
  if (strace.stderr)
    createInterface(strace.stderr).on('line', (line) => {
      const [, call, descriptor] = /(sync|pwrite)\w*\((\d+)/.exec(line) ?? [];
      if (call === 'sync' || (descriptor && isSynchronous(descriptor))) onSync();
    });
  return () => stop(strace);
}
