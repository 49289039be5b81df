// Runs three members of the metadata service, or of etcd, behind one interface.

import type { ChildProcess } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { connectMeta } from '@robustmq/meta-raft/client';
import { setFlags } from './brokers.js';
import { CLUSTER_ACCESS, freePort, launch, poll, stop, waitForPort } from './processes.js';

const MEMBERS = [0, 1, 2] as const;
const IS_LEADER = /^(meta_raft_leading\{[^}]*\}|etcd_server_is_leader) 1$/m;

interface Member {
  readonly endpoint: string;
  readonly metrics: string;
  readonly command: readonly string[];
}

export class MetaCluster {
  readonly name: string;
  /** Undefined for etcd, which refuses a login that it has not issued. */
  readonly secret: string | undefined;
  readonly #members: readonly Member[];
  readonly #processes: ChildProcess[] = [];

  private constructor(name: string, members: readonly Member[], secret?: string) {
    this.name = name;
    this.secret = secret;
    this.#members = members;
  }

  /** Starts etcd if its program is given, and the metadata service otherwise. */
  static async start(name: string, etcd: string | undefined): Promise<MetaCluster> {
    const directory = mkdtempSync(join(tmpdir(), 'meta-'));
    const ports: number[] = [];
    while (ports.length < 2 * MEMBERS.length) ports.push(await freePort());
    const cluster = etcd
      ? new MetaCluster(name, etcdMembers(etcd, directory, ports))
      : new MetaCluster(name, ourMembers(directory, ports), CLUSTER_ACCESS.secret);
    await Promise.all(MEMBERS.map((member) => cluster.restart(member)));
    return cluster;
  }

  /** Returns the leader's endpoint first, so that no request is forwarded. */
  async endpoints(): Promise<string[]> {
    const leader = await this.leader();
    return [leader, ...MEMBERS.filter((member) => member !== leader)].map((member) => this.#member(member).endpoint);
  }

  async leader(): Promise<number> {
    let member = 0;
    await poll('a leader', async () => {
      member = (member + 1) % MEMBERS.length;
      const response = await fetch(this.#member(member).metrics, { signal: AbortSignal.timeout(1000) });
      return IS_LEADER.test(await response.text());
    });
    return member;
  }

  async kill(member: number): Promise<void> {
    const process = this.#processes[member];
    if (process) await stop(process);
  }

  /** Starts a stopped member. Resolves after its first linearizable read. */
  async restart(member: number): Promise<void> {
    const { command, endpoint } = this.#member(member);
    const process = launch(command);
    this.#processes[member] = process;
    await waitForPort(process, Number(endpoint.split(':')[1])); // an early client would add its retry delay
    const client = connectMeta({
      endpoints: [endpoint],
      secret: this.secret,
      requestTimeoutMs: 60_000,
      attemptTimeoutMs: 1000,
    });
    try {
      await client.get('ready');
    } finally {
      await client.close();
    }
  }

  #member(member: number): Member {
    const found = this.#members[member];
    if (!found) throw new RangeError(`there is no member ${member}`);
    return found;
  }
}

function ourMembers(directory: string, ports: readonly number[]): Member[] {
  const peers = MEMBERS.map((id) => `meta.peers.${id + 1}=127.0.0.1:${ports[id]}`);
  return MEMBERS.map((id) => {
    const endpoint = `127.0.0.1:${ports[id]}`;
    const http = `127.0.0.1:${ports[id + 3]}`;
    // Without TLS, like the etcd with which it is compared.
    const flags = setFlags([
      `node_id=${id + 1}`,
      'grpc.tls.from_secret=false',
      `grpc.bind=${endpoint}`,
      `http.bind=${http}`,
      ...peers,
    ]);
    const launcher = resolve('apps/meta-only/dist/bin/meta-only');
    const command = [launcher, 'start', '--data-path', join(directory, String(id)), ...flags];
    return { endpoint, metrics: `http://${http}/metrics`, command };
  });
}

function etcdMembers(program: string, directory: string, ports: readonly number[]): Member[] {
  const peer = (id: number) => `http://127.0.0.1:${ports[id + 3]}`;
  const all = MEMBERS.map((id) => `e${id}=${peer(id)}`).join(',');
  return MEMBERS.map((id) => {
    const endpoint = `127.0.0.1:${ports[id]}`;
    const client = `http://${endpoint}`;
    const settings = {
      name: `e${id}`,
      'data-dir': join(directory, String(id)),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer(id),
      'initial-advertise-peer-urls': peer(id),
      'initial-cluster': all,
      logger: 'zap',
    };
    const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
    return { endpoint, metrics: `${client}/metrics`, command: [program, ...args] };
  });
}
