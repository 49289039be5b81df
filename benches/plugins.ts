// The plug-in table of the `mqtt` section: the cost of a plug-in on our server, and on aedes with the same module.

import { Broker, type BrokerKind, robustmq, withPlugin } from './brokers.js';
import { median, OURS, type Row, Samples } from './samples.js';
import { attempt, interleave } from './section.js';
import type { LoadGenerator, WorkloadName } from './workloads.js';

const NONE = 'no plug-in';
/** The body of each plug-in's default export. */
const PLUGINS = {
  'an empty plug-in': '',
  '`authenticate`': 'aedes.authenticate = (client, username, password, done) => done(null, true);',
  '`authorizePublish`': 'aedes.authorizePublish = (client, packet, done) => done(null);',
};

/** Our brokers alternate this often in each round, because their differences are smaller than the noise of one pass. */
const PASSES = 2;

interface Trial {
  readonly name: string;
  readonly plugin: string;
  readonly broker: Broker;
}

/** Returns the table, which is empty unless `selected` has `pair0` or `pair1`. */
export async function measurePlugins(
  generator: LoadGenerator,
  selected: readonly WorkloadName[],
  rounds: number,
): Promise<string> {
  const workloads = selected.filter((name) => name === 'pair0' || name === 'pair1');
  if (workloads.length === 0) return '';
  const cpuRow = (workload: string, plugin: string) => `\`${workload}\` with ${plugin}, CPU µs`;
  const ratioRow = (workload: string, plugin: string) => `\`${workload}\` with ${plugin}, relative to none`;
  const titles = workloads.flatMap((workload) => [
    cpuRow(workload, NONE),
    ...Object.keys(PLUGINS).flatMap((plugin) => [cpuRow(workload, plugin), ratioRow(workload, plugin)]),
  ]);
  const samples = new Samples<string>(
    Object.fromEntries(titles.map((title): [string, Row] => [title, { title }])),
    rounds,
  );
  const trials = await startTrials();
  const ours = trials.filter(({ name }) => name === OURS);
  const peers = trials.filter(({ name }) => name !== OURS);
  for (const workload of workloads) {
    const measure = ({ name, plugin, broker }: Trial, code: 'cold' | 'warm') =>
      attempt(`${name}, ${workload} with ${plugin}`, () =>
        generator.measure(workload, { port: broker.port, pids: [broker.process.pid], code }),
      );
    for (let round = 0; round < rounds; round++) {
      const cpuUs = new Map(trials.map((trial): [Trial, number[]] => [trial, []]));
      for (const [trial, pass] of [...interleave(ours, PASSES), ...interleave(peers, 1)]) {
        const result = await measure(trial, round + pass === 0 ? 'cold' : 'warm');
        if (result !== undefined) cpuUs.get(trial)?.push(result.cpuUs);
      }
      let noneUs = Number.NaN;
      for (const [{ name, plugin }, passes] of cpuUs) {
        if (passes.length === 0) continue;
        const record = samples.recorder(name, round);
        const us = median(passes);
        record(cpuRow(workload, plugin), us);
        if (plugin === NONE) noneUs = us;
        else if (name === OURS) record(ratioRow(workload, plugin), noneUs / us);
      }
    }
  }
  for (const { broker } of trials) await broker.remove();
  return samples.byRow();
}

/** The brokers serve all rounds. The first has no plug-in. */
async function startTrials(): Promise<Trial[]> {
  const ours: [string, BrokerKind][] = [[NONE, robustmq()]];
  const peers: [string, BrokerKind][] = [];
  for (const [plugin, body] of Object.entries(PLUGINS)) {
    const [server, aedes] = withPlugin(`export default function (aedes) { ${body} }`);
    ours.push([plugin, server]);
    peers.push([plugin, aedes]);
  }
  const trials: Trial[] = [];
  for (const [plugin, kind] of [...ours, ...peers]) {
    const broker = await attempt(`${kind.name} with ${plugin}, startup`, () => Broker.start(kind));
    if (broker !== undefined) trials.push({ name: kind.name, plugin, broker });
  }
  return trials;
}
