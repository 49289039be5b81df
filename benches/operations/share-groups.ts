// Measures a stored message that matches abandoned share groups. The baseline is as many offline sessions.

import { setTimeout as sleep } from 'node:timers/promises';
import { Broker, builds } from '../brokers.js';
import { cpuMicroseconds, pinToClientCore } from '../processes.js';
import { concurrently, createSession, publishAll } from '../raw-clients.js';
import { Samples } from '../samples.js';
import { attempt, type BenchContext, interleave, type Report } from '../section.js';

const FILTERS = { groups: (id: string) => `$share/${id}/orders/#`, sessions: () => 'orders/#' };
/** A broker looks for groups without a connected member every second. */
const SETTLE_MS = 1500;

export async function run({ quick, rounds, earlier }: BenchContext): Promise<Report> {
  pinToClientCore();
  const sizes = quick ? [2, 20] : [200, 2000];
  const count = quick ? 100 : 20_000;
  const rows = Object.keys(FILTERS).flatMap((what) =>
    sizes.map((size) => [`${what} ${size}`, { title: `${size.toLocaleString('en-US')} offline ${what}, µs` }]),
  );
  const samples = new Samples<string>(Object.fromEntries(rows), rounds);
  for (const [kind, round] of interleave(builds(earlier), rounds))
    for (const [what, filterOf] of Object.entries(FILTERS))
      await attempt(`${kind.name}, offline ${what}`, async () => {
        const broker = await Broker.start(kind);
        const publish = () => publishAll(broker.port, { count, topic: (index) => `orders/${index % 1000}` });
        for (const [step, size] of sizes.entries()) {
          const from = sizes[step - 1] ?? 0;
          const leave = (id: string) => createSession(broker.port, id, filterOf(id));
          await concurrently(size - from, 50, (index) => leave(`consumer-${from + index}`));
          await sleep(quick ? 0 : SETTLE_MS);
          await publish(); // warms the code and the match cache
          const us = await cpuMicroseconds([broker.process], publish);
          samples.recorder(kind.name, round)(`${what} ${size}`, us / count);
        }
        await broker.remove();
      });
  const about = "The server's CPU time per QoS 1 message, on 1,000 topics that all offline consumers subscribe to.";
  return {
    markdown: `### Abandoned share groups\n\n${about}\n\n${samples.byRow()}`,
    comparison: samples.comparison(),
  };
}
