// Finds the other programs that take part in a comparison.

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** Distributions ship old versions, so an installation in the cache takes precedence over the PATH. */
const CACHED_NATS = join(homedir(), '.cache/robustmq/nats/bin/nats-server');

const PEERS = {
  Mosquitto: { variable: 'BENCH_MOSQUITTO', program: 'mosquitto', versionFlag: '-h' },
  FlashMQ: { variable: 'BENCH_FLASHMQ', program: 'flashmq', versionFlag: '--version' },
  etcd: { variable: 'BENCH_ETCD', program: 'etcd', versionFlag: '--version' },
  Redis: { variable: 'BENCH_REDIS', program: 'redis-server', versionFlag: '--version' },
  NATS: {
    variable: 'BENCH_NATS',
    program: existsSync(CACHED_NATS) ? CACHED_NATS : 'nats-server',
    versionFlag: '--version',
  },
} as const;

export interface Peer {
  /** The name and version. */
  readonly name: string;
  readonly program: string;
}

/** Returns the peer that its variable names or that is on the PATH. Returns an empty list if there is none. */
export function findPeer(peer: keyof typeof PEERS): Peer[] {
  const { variable, versionFlag } = PEERS[peer];
  const program = process.env[variable] ?? PEERS[peer].program;
  const { stdout } = spawnSync(program, [versionFlag], { encoding: 'utf8', timeout: 10_000 });
  const version = /\d+\.\d+\.\d+/.exec(stdout ?? '')?.[0];
  if (version === undefined) {
    console.error(`SKIPPED ${peer}: cannot run ${program}. Install it, or set ${variable} to its path.`);
    return [];
  }
  return [{ name: `${peer} ${version}`, program }];
}

export interface NatsPeer extends Peer {
  readonly sync: 'default' | 'always';
}

/** Returns NATS with its default, which acknowledges before it syncs, and with `sync_interval: always`. */
export function findNats(): NatsPeer[] {
  return findPeer('NATS').flatMap(({ name, program }): NatsPeer[] => [
    { name: `${name}, not synced`, program, sync: 'default' },
    { name: `${name}, \`sync_interval: always\``, program, sync: 'always' },
  ]);
}

export const jetStreamConfig = ({ sync }: NatsPeer, directory: string): string =>
  `jetstream { store_dir: "${directory}"${sync === 'always' ? ', sync_interval: always' : ''} }`;
