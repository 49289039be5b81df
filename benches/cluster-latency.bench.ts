// Compares one publisher on three nodes with three NATS nodes, on the machine's disk and with a delay in every sync.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ClusterKind, clusterKinds, withClusters } from './clusters.js';
import { LoadGenerator } from './load-generator.js';
import { measurePaired, type PairedOptions } from './paired.js';
import { compile, pinToClientCore } from './processes.js';
import { Samples } from './samples.js';
import { type BenchContext, inRoundOrder, type Report } from './section.js';

/** A cluster's CPU time per message keeps falling for about this many messages. */
const WARMUP_MESSAGES = 15_000;
const SYNC_DELAY_MS = 5;
/** A window of the usual length would hold only about ten delayed messages. */
const DELAYED_WINDOW_SECONDS = 0.4;
const DELAYED = `${SYNC_DELAY_MS} ms added to every sync (simulated)`;

const RESULT_ROWS = {
  'plain rate': { title: 'One publisher, messages/s', better: 'higher' },
  'plain cpu': { title: 'One publisher, CPU µs' },
  'delayed rate': { title: `One publisher, ${DELAYED}, messages/s`, better: 'higher' },
  'delayed cpu': { title: `One publisher, ${DELAYED}, CPU µs` },
} as const;

const DETAIL_ROWS = {
  'plain p50': { title: '`durable-latency`, median µs to PUBACK' },
  'delayed p50': { title: `\`durable-latency\`, ${DELAYED}, median µs to PUBACK` },
} as const;

export async function run(context: BenchContext): Promise<Report> {
  const { quick, rounds, earlier, scratch } = context;
  const generator = new LoadGenerator(context);
  const samples = new Samples({ ...RESULT_ROWS, ...DETAIL_ROWS }, rounds);
  const kinds = clusterKinds(earlier);
  const slowIo = compile('slow-io', scratch);
  const switchFile = join(scratch, 'delay-syncs');
  const plain: PairedOptions = { quick, warmupMessages: quick ? 30 : WARMUP_MESSAGES };
  const delayed: PairedOptions = {
    ...plain,
    windowSeconds: DELAYED_WINDOW_SECONDS,
    // With the delay, the warm-up would take minutes per contender.
    afterWarmup: () => writeFileSync(switchFile, ''),
    beforeDrain: () => rmSync(switchFile),
  };
  // Intercepting a sync takes time even without a delay, so each case has its own clusters.
  const cases = [
    ['plain', kinds, plain],
    ['delayed', kinds.map((kind) => underSlowIo(kind, slowIo, switchFile)), delayed],
  ] as const;
  pinToClientCore();
  for (let round = 0; round < rounds; round++)
    for (const [disk, group, options] of cases)
      await withClusters(inRoundOrder(group, round), async (clusters) => {
        for (const [{ name }, { warm }] of await measurePaired(generator, 'durable-latency', clusters, options)) {
          const record = samples.recorder(name, round);
          record(`${disk} rate`, warm.perSecond);
          record(`${disk} cpu`, warm.cpuUs);
          record(`${disk} p50`, warm.p50Us);
        }
      });
  return {
    markdown: samples.paired(Object.keys(RESULT_ROWS)),
    details: samples.paired(Object.keys(DETAIL_ROWS)),
    comparison: samples.comparison(),
  };
}

/** Returns the same cluster, with syncs that are delayed while `switchFile` exists. Its links are not delayed. */
function underSlowIo(cluster: ClusterKind, slowIo: string, switchFile: string): ClusterKind {
  const prefix = [slowIo, 'dsync', String(SYNC_DELAY_MS * 1000), '0', ''];
  return {
    ...cluster,
    async node(ports, index) {
      const kind = await cluster.node(ports, index);
      return {
        ...kind,
        env: { ...kind.env, SLOW_IO_SWITCH: switchFile },
        command: async (...args) => [...prefix, ...(await kind.command(...args))],
      };
    },
  };
}
