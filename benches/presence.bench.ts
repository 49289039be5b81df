// Measures what presence adds to a connection with a clean session, the cheapest kind.

import { connectAsync } from 'mqtt';
import { Broker, robustmq } from './brokers.js';
import { cpuMicroseconds, elapsedMs, pinToClientCore } from './processes.js';
import { concurrently, connectPacket, runClient } from './raw-clients.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';

const CONCURRENCY = 32;
const ROWS = {
  cpu: { title: 'Connect and disconnect, CPU µs' },
  rate: { title: 'Connections per second', better: 'higher' },
} as const;

export async function run({ quick, rounds }: BenchContext): Promise<Report> {
  const count = quick ? 200 : 3000;
  const samples = new Samples(ROWS, rounds);
  pinToClientCore();
  for (const [state, round] of interleave(['off', 'on'], rounds))
    await attempt(`presence ${state}`, async () => {
      const record = samples.recorder(state, round);
      const broker = await Broker.start(robustmq([`mqtt.presence.enabled=${state === 'on'}`]));
      const connectAll = async (prefix: string) => {
        await concurrently(count, CONCURRENCY, (i) =>
          runClient(broker.port, [connectPacket(`${prefix}${i}`, 'clean')]),
        );
        if (state === 'on') await eventsPublished(broker.port, prefix);
      };
      await connectAll('warm-up-');
      const measure = async () => record('rate', (1000 * count) / (await elapsedMs(() => connectAll('device-'))));
      record('cpu', (await cpuMicroseconds([broker.process], measure)) / count);
      await broker.remove();
    });
  return { markdown: samples.byContender('Presence') };
}

/** Events are published in order, so a new client's own event follows all earlier ones. */
async function eventsPublished(port: number, clientId: string): Promise<void> {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { clientId, reconnectPeriod: 0 });
  await new Promise((resolve) => client.once('message', resolve).subscribe(`$presence/${clientId}`));
  await client.endAsync();
}
