// Injects faults, and checks what the cluster says about them.
//
// Invariants:
//   - If the cluster says that it tolerates a failure, it serves during any one.
//   - A fault that lasts 30 s is reported in the health checks, which `status` shows. A new metadata leader restarts all
//     leases, so after a lost quorum those 30 s count from its return.

import type { Cluster } from './cluster.js';
import type { ClusterNode } from './cluster-node.js';
import { configurationOf } from './configuration.js';
import { type Fault, NOTICED_MS, type Site } from './fault.js';
import { FAULTS, type FaultName } from './faults.js';
import type { Traffic } from './traffic.js';

/** A client tries for this long. */
const SERVED_MS = 10_000;

export class Nemesis {
  readonly #cluster: Cluster;
  readonly #traffic: Traffic;
  /** When each fault began. */
  readonly #beginnings: number[] = [];
  /** The nodes of the faults in progress. */
  readonly #faulty: ClusterNode[] = [];
  #quorumReturnedMs = Number.NEGATIVE_INFINITY;

  constructor(cluster: Cluster, traffic: Traffic) {
    this.#cluster = cluster;
    this.#traffic = traffic;
  }

  siteOf(name: FaultName, node: ClusterNode, ms: number): Site {
    const [cluster, traffic] = [this.#cluster, this.#traffic];
    const prng = cluster.run.prng.fork(`${name} ${cluster.run.faults[name] ?? 0}`);
    const expectService = (because: string) => this.#isAlone && void this.#checkService(because);
    return { cluster, traffic, node, prng, ms, expectService };
  }

  /** Resolves when the fault has ended. `during` can extend it. */
  async inject(name: FaultName, node: ClusterNode, ms: number, during?: () => Promise<unknown>): Promise<void> {
    const cluster = this.#cluster;
    const { run } = cluster;
    const { kind, begin, isReported }: Fault = FAULTS[name];
    const isChecked = ms > NOTICED_MS && (kind === 'outage' || kind === 'failure');
    const isTolerated = isChecked && (await cluster.faultTolerance()).toleratedNodeFailures > 0;
    const mustBeReported = isChecked && isReported?.(node) && (await node.isReady());
    const site = this.siteOf(name, node, ms);
    const position = this.#beginnings.push(run.nowMs);
    const isPromised = isTolerated && this.#isAlone;
    run.faults[name] = (run.faults[name] ?? 0) + 1;
    run.tell(node.name, `${name}${ms > 0 ? ` for ${ms / 1000} s` : ''}`);
    cluster.activeFaults++;
    this.#faulty.push(node);
    const end = await begin(site);
    const check = async () => {
      await run.pause(NOTICED_MS);
      if (position !== this.#beginnings.length) return;
      if (mustBeReported && cluster.nodes.includes(node)) await this.#checkReport(`${name} of ${node.name}`);
      if (isPromised) await this.#checkService(`the cluster tolerated a failure before the ${name} of ${node.name}`);
    };
    await Promise.all([run.pause(ms), isChecked && check(), during?.()]);
    await this.#traffic.checkAccess();
    await end?.();
    const { voters } = cluster;
    if (2 * voters.filter((voter) => this.#faulty.includes(voter)).length >= voters.length)
      this.#quorumReturnedMs = run.nowMs;
    this.#faulty.splice(this.#faulty.indexOf(node), 1);
    await configurationOf(cluster).checkRules(this.#traffic);
    cluster.activeFaults--;
    run.tell(node.name, `${name} has ended`);
  }

  /** Whether the cluster had noticed all earlier faults when the latest began. */
  get #isAlone(): boolean {
    const [latestMs = 0, earlierMs = Number.NEGATIVE_INFINITY] = this.#beginnings.toReversed();
    return latestMs - earlierMs >= NOTICED_MS;
  }

  async #checkService(because: string): Promise<void> {
    const [{ run }, faults] = [this.#cluster, this.#beginnings.length];
    const isServed = await run.until(() => this.#traffic.isServed(), SERVED_MS);
    run.count('checks of the service');
    if (!isServed && faults === this.#beginnings.length) run.violate(`${because}, but it does not serve`);
  }

  async #checkReport(fault: string): Promise<void> {
    const { run } = this.#cluster;
    run.count('checks of the health');
    if (!(await run.until(() => this.#reportsProblem(), this.#quorumReturnedMs + NOTICED_MS - run.nowMs)))
      run.violate(`no node reports a problem 30 s after the ${fault}`);
  }

  async #reportsProblem(): Promise<boolean> {
    const { nodes } = this.#cluster;
    const reports = await Promise.all(nodes.map((node) => (node.server?.isPaused ? undefined : node.health())));
    const checks = reports.flatMap((health) => Object.values(health?.checks ?? {}));
    // `status` shows clock skew, but not as a problem, because no node can tell which clock is wrong.
    const hasSkew = reports.some((health) => health?.checks['clock']?.detail !== undefined);
    return checks.length === 0 || hasSkew || checks.some(({ ok, degraded }) => !ok || degraded);
  }
}
