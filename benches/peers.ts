// Finds the other programs that take part in a comparison.

import { spawnSync } from 'node:child_process';

const PEERS = {
  Mosquitto: { variable: 'BENCH_MOSQUITTO', program: 'mosquitto', versionFlag: '-h' },
  FlashMQ: { variable: 'BENCH_FLASHMQ', program: 'flashmq', versionFlag: '--version' },
  etcd: { variable: 'BENCH_ETCD', program: 'etcd', versionFlag: '--version' },
  Redis: { variable: 'BENCH_REDIS', program: 'redis-server', versionFlag: '--version' },
  NATS: { variable: 'BENCH_NATS', program: 'nats-server', versionFlag: '--version' },
} as const;

export interface Peer {
  /** The name and version. */
  readonly name: string;
  readonly program: string;
}

/** The names and versions of the peers that this section has found. */
export const foundPeers: string[] = [];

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
  const name = `${peer} ${version}`;
  foundPeers.push(name);
  return [{ name, program }];
}
