// Measures the cost of a plug-in on our server, and on aedes with the same module.

import { Broker, robustmq, withPlugin } from './brokers.js';
import { LoadGenerator } from './load-generator.js';
import { type Contender, contenderOf, measurePaired } from './paired.js';
import { pinToClientCore } from './processes.js';
import { type Row, Samples } from './samples.js';
import { attempt, type BenchContext, inRoundOrder, type Report } from './section.js';

const WORKLOADS = ['pair0', 'pair1'] as const;
const NONE = 'no plug-in';
/** The body of each plug-in's default export. */
const PLUGINS = {
  'an empty plug-in': '',
  '`authenticate`': 'aedes.authenticate = (client, username, password, done) => done(null, true);',
  '`authorizePublish`': 'aedes.authorizePublish = (client, packet, done) => done(null);',
};

const rowOf = (workload: string, plugin: string): string => `\`${workload}\` with ${plugin}, CPU µs`;

export async function run(context: BenchContext): Promise<Report> {
  const titles = WORKLOADS.flatMap((name) => [NONE, ...Object.keys(PLUGINS)].map((plugin) => rowOf(name, plugin)));
  const rows = Object.fromEntries(titles.map((title): [string, Row] => [title, { title }]));
  const samples = new Samples<string>(rows, context.rounds);
  const generator = new LoadGenerator(context);
  const kinds = [
    { plugin: NONE, kind: robustmq() },
    ...Object.entries(PLUGINS).flatMap(([plugin, body]) =>
      withPlugin(`export default function (aedes) { ${body} }`).map((kind) => ({ plugin, kind })),
    ),
  ];
  pinToClientCore();
  for (let round = 0; round < context.rounds; round++) {
    const group: (Contender & { readonly plugin: string; readonly broker: Broker })[] = [];
    for (const { plugin, kind } of inRoundOrder(kinds, round)) {
      const broker = await attempt(`${kind.name} with ${plugin}, startup`, () => Broker.start(kind));
      if (broker !== undefined) group.push({ ...contenderOf(broker), plugin, broker });
    }
    for (const workload of WORKLOADS)
      for (const [{ name, plugin }, { warm }] of await measurePaired(generator, workload, group, context))
        samples.recorder(name, round)(rowOf(workload, plugin), warm.cpuUs);
    for (const { broker } of group) await broker.remove();
  }
  return { markdown: samples.paired() };
}
