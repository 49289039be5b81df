// Runs the members of the metadata service, or of etcd, behind one interface.

import type { ChildProcess } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connectMeta } from '@robustmq/meta-raft/client';
import { setFlags } from './brokers.js';
import { CLUSTER_ACCESS, freePort, launch, poll, stop, waitForPort } from './processes.js';

const IS_LEADER = /^(meta_raft_leading\{[^}]*\}|etcd_server_is_leader) 1$/m;

/** The launcher of one of our servers, or etcd's program. */
export type MetaProgram = { readonly launcher: string } | { readonly etcd: string };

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

  static async start(name: string, program: MetaProgram, size = 3): Promise<MetaCluster> {
    const directory = mkdtempSync(join(tmpdir(), 'meta-'));
    const ports: number[] = [];
    while (ports.length < 2 * size) ports.push(await freePort());
    const cluster =
      'etcd' in program
        ? new MetaCluster(name, etcdMembers(program.etcd, directory, ports))
        : new MetaCluster(name, ourMembers(program.launcher, directory, ports), CLUSTER_ACCESS.secret);
    await Promise.all(cluster.#members.map((_, member) => cluster.restart(member)));
    return cluster;
  }

  get processes(): readonly ChildProcess[] {
    return this.#processes;
  }

  /** Returns the leader's endpoint first, so that no request is forwarded. */
  async endpoints(): Promise<string[]> {
    const leader = this.#member(await this.leader());
    return [leader, ...this.#members.filter((member) => member !== leader)].map(({ endpoint }) => endpoint);
  }

  async leader(): Promise<number> {
    let member = 0;
    await poll('a leader', async () => {
      member = (member + 1) % this.#members.length;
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

/** Each member has two ports: one in the first half of the list, and one in the second. */
const idsFor = (ports: readonly number[]): number[] => Array.from({ length: ports.length / 2 }, (_, id) => id);

function ourMembers(launcher: string, directory: string, ports: readonly number[]): Member[] {
  const ids = idsFor(ports);
  const peers = ids.map((id) => `meta.peers.${id + 1}=127.0.0.1:${ports[id]}`);
  return ids.map((id) => {
    const endpoint = `127.0.0.1:${ports[id]}`;
    const http = `127.0.0.1:${ports[id + ids.length]}`;
    // Without TLS, like the etcd with which it is compared.
    const flags = setFlags([
      'roles=["meta"]',
      `node_id=${id + 1}`,
      'grpc.tls.from_secret=false',
      `grpc.bind=${endpoint}`,
      `http.bind=${http}`,
      ...peers,
    ]);
    const command = [launcher, 'start', '--data-path', join(directory, String(id)), ...flags];
    return { endpoint, metrics: `http://${http}/metrics`, command };
  });
}

function etcdMembers(program: string, directory: string, ports: readonly number[]): Member[] {
  const ids = idsFor(ports);
  const peer = (id: number) => `http://127.0.0.1:${ports[id + ids.length]}`;
  const all = ids.map((id) => `e${id}=${peer(id)}`).join(',');
  return ids.map((id) => {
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
