// What a scripted scenario works with.

import type { Prng } from '@robustmq/stdx/prng';
import type { ToldClient } from '../../brokers/told-client.js';
import type { ClusterJob, Release } from '../../simulator.mjs';
import { Cluster, IDENTICAL, type Layout } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { form } from '../healing.js';
import { Nemesis } from '../nemesis.js';
import type { Run } from '../run.js';
import { Traffic } from '../traffic.js';

export type Scenario = (stage: Stage) => Promise<void>;

/** Whatever a scenario waits for happens within this time. */
export const WAIT_MS_MAX = 60_000;

export interface Parts {
  readonly cluster: Cluster;
  readonly traffic: Traffic;
  readonly nemesis: Nemesis;
}

export class Stage {
  readonly run: Run;
  readonly release: Release;
  readonly client: ClusterJob['client'];
  readonly prng: Prng;

  constructor(run: Run, { release, client }: ClusterJob) {
    this.client = client;
    this.run = run;
    this.release = release;
    this.prng = run.prng.fork('scenario');
  }

  /** Installs three identical nodes, unless the layout says otherwise. */
  readonly install = (layout: Partial<Layout> = {}, { restores = false } = {}): Parts => {
    const cluster = new Cluster(this.run, { nodes: IDENTICAL, ids: 'join', releases: [this.release], ...layout });
    const traffic = new Traffic(cluster, { restores });
    return { cluster, traffic, nemesis: new Nemesis(cluster, traffic) };
  };

  /** Also forms the cluster, and starts its clients. */
  async start(layout: Partial<Layout> = {}, tolerated = 1): Promise<Parts> {
    const parts = this.install(layout);
    await form(parts.cluster, tolerated);
    await parts.traffic.start();
    return parts;
  }

  /** Resolves when one of the nodes logs a matching line after this call. */
  async logs(nodes: readonly ClusterNode[], pattern: RegExp): Promise<void> {
    const earlier = new Set(nodes.flatMap(({ server }) => server?.lines ?? []));
    const isLogged = () =>
      nodes.some(({ server }) => server?.lines.some((line) => !earlier.has(line) && pattern.test(line)));
    await this.run.expect(`${nodes.map(({ name }) => name).join(' or ')} logs ${pattern}`, isLogged, WAIT_MS_MAX);
  }

  /** Resolves when the health checks of one of the nodes match. */
  async reports(nodes: readonly ClusterNode[], pattern: RegExp): Promise<void> {
    const matches = async () => pattern.test(JSON.stringify(await Promise.all(nodes.map((node) => node.health()))));
    await this.run.expect(`${nodes.map(({ name }) => name).join(' or ')} reports ${pattern}`, matches, WAIT_MS_MAX);
  }

  serves({ traffic }: Parts, brokers?: readonly ClusterNode[]): Promise<void> {
    return this.run.expect('the cluster serves', () => traffic.isServed(brokers), WAIT_MS_MAX);
  }

  /** Tries until the node accepts the client. */
  async connect({ traffic }: Parts, node: ClusterNode, clientId: string, expirySeconds = 0): Promise<ToldClient> {
    for (const endMs = this.run.nowMs + WAIT_MS_MAX; this.run.nowMs < endMs; await this.run.pause(500)) {
      const client = await traffic.connect(node, { clientId, expirySeconds, resumes: expirySeconds > 0 });
      if (client) return client;
    }
    throw new Error(`${node.name} does not accept ${clientId}`);
  }
}
