// Measures the cost of watching for silent topics: instructions per message, and memory for a full table.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { DAY } from '../packages/mqtt-broker/src/publishing/silence/topic-history.js';
import { TOPICS_MAX, TopicTable } from '../packages/mqtt-broker/src/publishing/silence/topic-table.js';
import { limitLookup, resolveWatchRules } from '../packages/mqtt-broker/src/publishing/silence/watch-rules.js';
import { compareInstructions } from './instructions.js';
import type { BenchContext, Report } from './section.js';

export async function run({ scratch }: BenchContext): Promise<Report> {
  const configurations = { '`watch = []`': { engine: { watch: [] } }, '`watch = ["#"]`': { engine: { watch: ['#'] } } };
  const table = await compareInstructions(configurations, scratch);
  const memory = `20,000 topics with a week of history, including their names: ${tableMib().toFixed(1)} MiB.`;
  return { markdown: `${table}\n\n${memory}` };
}

function tableMib(): number {
  setFlagsFromString('--expose-gc');
  const collect: () => void = runInNewContext('gc');
  const used = () => {
    collect();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  };
  const before = used();
  const table = new TopicTable(limitLookup(resolveWatchRules(['#'])));
  for (let now = 0; now < 9 * DAY; now += DAY / 4)
    for (let i = 0; i < TOPICS_MAX; i++) {
      const name = Buffer.from(`plant/hall-${i % 50}/sensor-${i}/value`).toString(); // a flat string, as from a packet
      table.record(name, { client: 'gateway', node: 1, now, wall: 1_800_000_000 + now });
    }
  const bytes = used() - before;
  return (bytes / table.size) * (TOPICS_MAX / 2 ** 20);
}
