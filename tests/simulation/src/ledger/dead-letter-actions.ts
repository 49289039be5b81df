// What an operator does with the dead letters of a declared queue. Only the list makes a message count as a dead letter.

import type { DeadLetter } from '@robustmq/mqtt-broker';
import type { Action } from './features.js';
import type { QueueClients } from './queue-clients.js';

const PAGE_SIZE = 5;
/** Outlasts the retries of a job. */
const FAILING_MS = 400;

export const DEAD_LETTER_ACTIONS: readonly Action<QueueClients>[] = [
  { name: 'fail jobs', needs: ['dead letters'], run: (queue) => queue.visit({ rejects: true }) },
  { name: 'retry', needs: ['dead letters'], run: (queue) => failAnd('retry', queue) },
  {
    name: 'dismiss',
    needs: ['dead letters'],
    run: (queue) => queue.event(['operator'], () => failAnd('dismiss', queue)),
  },
];

async function failAnd(operation: 'retry' | 'dismiss', queue: QueueClients): Promise<void> {
  const { deployment, prng, pause, count } = queue.deps;
  const { name } = queue.account;
  await queue.visit({ rejects: true, during: () => pause(FAILING_MS) });
  const ids = (await listDeadLetters(queue)).map(({ id }) => id).filter(() => prng.chance(0.5));
  const selection = prng.pick([ids.length > 0 ? ids : 'all', 'all', { topicFilter: queue.topic('a') }] as const);
  await deployment.command(async ({ queues, admin }) => {
    if (admin.shareGroups.declaration(name) === undefined) return; // it is newer than the restored backup
    count(`letters to ${operation}`, (await queues[operation](name, selection)).count);
  });
}

export async function listDeadLetters({ account: { name }, deps }: QueueClients): Promise<DeadLetter[]> {
  let letters: DeadLetter[] = [];
  await deps.deployment.command(async ({ queues, admin }) => {
    letters = [];
    if (admin.shareGroups.declaration(name) === undefined) return;
    let cursor: string | undefined;
    do {
      const page = await queues.deadLetters(name, { cursor, limit: PAGE_SIZE });
      letters.push(...page.items);
      cursor = page.nextCursor;
    } while (cursor !== undefined);
  });
  return letters;
}
