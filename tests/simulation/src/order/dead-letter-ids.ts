// A queue with parallel dispatch gives up each job at its first failure.
//
// Invariant: a dead letter has the id under which the worker saw its job.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { takeLabel } from '../brokers/take-label.js';
import type { QueueDeps } from '../ledger/queue-clients.js';
import { jobIdOf, stayInGroup } from './mqtt-worker.js';
import { quiet, Series } from './series.js';

const QUEUE = { filter: 'payments/#', deliveriesMax: 1, parallelDispatch: true, jobProperties: true };

export async function checkDeadLetterIds(deps: QueueDeps, isOver: () => boolean): Promise<void> {
  const { deployment, prng, pause, violate, count } = deps;
  const ids = new Map<string, string>();
  await deployment.command(({ queues }) => queues.add('payments', QUEUE));
  stayInGroup(deps, { clientId: 'cashier', filter: `$share/payments/${QUEUE.filter}` }, ({ payload, packet, end }) => {
    ids.set(payload, jobIdOf(packet));
    end(ReasonCode.unspecifiedError);
  }).catch(violate);
  for (let n = 0; !isOver(); await pause(prng.between(200, 2_000)))
    await new Series(`payments/${n++}`, 1).publish(deps);
  await quiet(deps, () => ids.size);
  await deployment.command(async ({ queues }) => {
    for (const { id, payload } of (await queues.deadLetters('payments')).items) {
      count('dead letter ids');
      const job = takeLabel(payload);
      const seen = ids.get(job) ?? id;
      if (id !== seen) violate(`the job ${job} had the id ${seen}, but its dead letter has ${id}`);
    }
  });
}
