// A broker whose queue fills the disk. The first jobs fail, more than fit into memory while their dead letters wait.

import { deepStrictEqual } from 'node:assert';
import { eventually } from '@robustmq/e2e/eventually';
import { type Broker, PermanentJobError } from '@robustmq/mqtt-broker';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { isStored, type Run } from './run.js';

const FAILING_BYTES = 18 * MiB;

export async function runQueueWorkload(run: Run, broker: Broker): Promise<void> {
  const { plan, prng } = run;
  const strategy = plan.pick(['round_robin', 'hash_topic'] as const);
  const sizes = plan.pick([[64 * KiB], [100, 100, 100, 128 * KiB], [16 * KiB, 900 * KiB]]);
  const burstMax = plan.pick([10, 200]);
  const failure = plan.pick([new PermanentJobError('unknown format'), new Error('the service is down')]);
  const options = { strategy, concurrency: 16, deliveriesMax: 2, retryDelayMs: 10 };
  if (run.get('starts') === 1) await (await broker.work('q', 'jobs/#', () => {}, options)).close();

  const publish = async (): Promise<number> => {
    const id = run.get('jobs') + 1;
    run.note('jobs', id);
    const payload = run.payload(prng.pick(sizes));
    const isFailing = run.get('failing') < FAILING_BYTES;
    if (isFailing) run.note('failing', run.get('failing') + payload.length);
    const properties = { contentType: String(id) };
    const topicName = `jobs/${isFailing ? 'bad' : 'good'}/${id % 20}`;
    if (!(await isStored(broker.publish({ topicName, payload, qos: 1, properties })))) return 0;
    run.note(`job/${id}`);
    return payload.length;
  };
  await run.fill(async () => {
    const stored = await Promise.all(Array.from({ length: prng.between(1, burstMax) }, publish));
    // A burst may be refused only for its size.
    return stored.reduce((sum, bytes) => sum + bytes, 0) || (await publish());
  });

  if (!run.get('drained')) {
    const owed = new Set(
      [...run.ledger].filter(([name, value]) => name.startsWith('job/') && value === 1).map(([name]) => name),
    );
    const total = owed.size;
    const settle = (id: string | undefined) => {
      run.note(`job/${id}`, 0);
      owed.delete(`job/${id}`);
      run.reached('drain', 1 - owed.size / total);
    };
    const worker = await broker.work(
      'q',
      'jobs/#',
      ({ topicName, properties }) => {
        if (topicName.startsWith('jobs/bad/')) throw failure;
        settle(properties?.contentType);
      },
      options,
    );
    await eventually(async () => {
      const { items } = await broker.queues.deadLetters('q', { limit: 1000 });
      for (const { properties } of items) settle(properties?.contentType);
      if (items.length > 0)
        await broker.queues.dismiss(
          'q',
          items.map(({ id }) => id),
        );
      const { jobs, warnings } = (await broker.queues.get('q')) ?? {};
      deepStrictEqual(owed.size, 0, `${owed.size} jobs are owed: ${JSON.stringify({ jobs, warnings })}`);
    });
    await worker.close();
  }
  // The stream of dead letters keeps its copies.
  const bytes = (run.get('filled') - FAILING_BYTES) / 2;
  await run.refill((payload) => broker.publish({ topicName: 'jobs/next/0', payload, qos: 1 }), bytes);
}
