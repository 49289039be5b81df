// Populates a data directory with a waiting retry, a queue's own dead letters, a list of consumers and a compacted log.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../e2e/src/eventually.js';
import type { ClientProgram } from './client.js';
import type { Deployment, Settings } from './deployment.js';
import { PacketClient } from './packet-client.js';
import { ANN, EVE, settingsWithStream, WAITING } from './past.js';

export const JOBS_SETTINGS: Settings = {
  ...settingsWithStream('refused', '$refused/#'),
  'journal.compaction_interval': '1s',
};

export const VALVE = { clientId: 'valve', sessionSeconds: 4294967295, filters: ['valve'], login: ANN };
const PICTURE = 'x'.repeat(256 * 1024);

async function startWorker({ broker }: Deployment, queue: string): Promise<PacketClient> {
  const worker = await PacketClient.connect(broker, { clientId: queue, ...ANN });
  worker.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: `$share/${queue}/${queue}/#`, qos: 1 }] });
  await worker.next('suback');
  return worker;
}

export async function leaveJobs(deployment: Deployment, [client]: readonly ClientProgram[]): Promise<void> {
  if (!client) throw new Error('no client program is installed');
  await deployment.restart('SIGTERM', { settings: JOBS_SETTINGS });
  const { broker, root } = deployment;
  const publish = (topic: string, payload: string) =>
    client.publish(broker, { topic, payloads: [payload], login: ANN });
  for (const { username, password } of [ANN, EVE])
    await deployment.command(['users', 'add', username], `${password}\n`);
  for (const [queue, jobs, options] of [
    ['mail', ['retried'], '--retry-delay 10m --job-properties on --consumer ann'],
    ['bills', ['dismissed', 'dead'], '--max-deliveries 1'],
  ] as const) {
    await deployment.command(['queues', 'add', queue, '--filter', `${queue}/#`, ...options.split(' ')]);
    const worker = await startWorker(deployment, queue);
    for (const job of jobs) {
      await publish(`${queue}/${job}`, job);
      worker.send({ cmd: 'puback', messageId: (await worker.next('publish')).messageId ?? 0, reasonCode: 0x80 });
    }
  }
  await until(async () => (await deployment.command(['queues', 'dead-letters', 'bills'])).includes('bills/dead'));
  await deployment.command(['queues', 'dismiss', 'bills', '--topic', 'bills/dismissed']);

  await (await client.listen(broker, VALVE)).leave();
  const recorder = await client.listen(broker, { ...VALVE, clientId: 'recorder', filters: ['camera'] });
  for (const command of WAITING) {
    await publish('valve', command);
    await publish('camera', PICTURE);
  }
  await recorder.inbox.count(WAITING.length);
  await recorder.leave();
  await deployment.restart('SIGTERM', { settings: JOBS_SETTINGS }); // writes the segments
  const segments = join(root, '1/journal/segments');
  const sizeOf = (name: string) => statSync(join(segments, name), { throwIfNoEntry: false })?.size ?? 0;
  const picturesStored = () => readdirSync(segments).reduce((sum, name) => sum + sizeOf(name), 0) / PICTURE.length;
  await until(() => picturesStored() <= WAITING.length / 2, { intervalMs: 200 });
}
