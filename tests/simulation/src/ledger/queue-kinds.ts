// The kinds of queues, and what clients and the operator do to each. A new operation on a queue is an entry here.

import type { DiscardCause } from '@robustmq/mqtt-broker';
import { DEAD_LETTER_ACTIONS } from './dead-letter-actions.js';
import { EmbeddedWorkers, WORKER_QUEUE } from './embedded-workers.js';
import type { Action, Feature } from './features.js';
import { withPreview } from './previews.js';
import type { QueueClients, Visit } from './queue-clients.js';
import { chooseReplayStart, RESTART_REPLAY } from './replay-actions.js';
import { ALLOW_ALL, DELIVERY_LIMIT, MEMORY_ROOT, STREAM_ROOT } from './settings.js';

type QueueAction = Action<QueueClients>;

export interface QueueKind {
  readonly name: string;
  readonly needs: readonly Feature[];
  readonly root?: string;
  /** Runs once, before the queue is established. */
  readonly prepare?: (queue: QueueClients) => unknown;
  /** Creates the queue, or makes sure that it still exists. */
  readonly establish: (queue: QueueClients) => Promise<void>;
  readonly actions: readonly QueueAction[];
}

const ALL = Number.POSITIVE_INFINITY;
const DENIED: readonly DiscardCause[] = ['revoked', 'notAuthorized'];

const WAIT: QueueAction = { name: 'wait', needs: [], run: ({ deps }) => deps.pause(deps.prng.between(500, 4_000)) };

const TRAFFIC: readonly QueueAction[] = [
  { name: 'consume', needs: [], run: (queue) => queue.visit({ accepts: queue.deps.prng.pick([1, 4, ALL]) }) },
  { name: 'consume live', needs: [], run: (queue) => queue.visit({ accepts: ALL, during: () => queue.publish() }) },
  WAIT,
];

const endingVisit = (name: string, causes: readonly DiscardCause[], visit: Visit): QueueAction => ({
  name,
  needs: ['client discards'],
  run: (queue) =>
    queue.end(causes, async () => {
      await queue.visit(visit);
      await queue.deps.pause((visit.expirySeconds ?? 0) * 2_000);
      await subscribe(queue); // a session may end as late as its next connection
    }),
});

const disconnect = ({ deps, account }: QueueClients, what: 'connection' | 'session') =>
  deps.deployment.commandAll(({ admin }) => admin.disconnectClient(account.name, what));

const OF_SESSIONS: readonly QueueAction[] = [
  ...TRAFFIC,
  endingVisit('clean start', ['cleanStart'], { resumes: false }),
  endingVisit('takeover', ['takeover'], { username: 'other' }),
  endingVisit('session expiry', ['sessionExpired', 'sessionEnded'], { expirySeconds: 1 }),
  endingVisit('login rules', DENIED, { username: 'owner narrow', accepts: ALL }),
  { name: 'token expiry', needs: ['client discards'], run: (queue) => queue.visit({ username: 'owner short' }) },
  {
    name: 'reject',
    needs: ['client discards'],
    run: (queue) => queue.event(['rejected'], () => queue.visit({ rejects: true })),
  },
  {
    name: 'unsubscribe',
    needs: ['client discards'],
    run: (queue) =>
      queue.end(['unsubscribed'], () =>
        queue.visit({ during: ({ client, succeeds }) => succeeds(client.unsubscribe(queue.subscription)) }),
      ),
  },
  {
    name: 'kick',
    needs: ['commands'],
    run: (queue) => queue.visit({ accepts: 1, during: () => disconnect(queue, 'connection') }),
  },
  {
    name: 'forget',
    needs: ['commands'],
    run: (queue) =>
      queue.end(['operator', 'sessionEnded'], () =>
        withPreview(
          queue,
          ({ admin }) => admin.deletionPreview.ofSession(queue.account.name),
          () => disconnect(queue, 'session'),
        ),
      ),
  },
  { name: 'deny', needs: ['rule reloads'], run: (queue) => queue.end(DENIED, () => denyTemporarily(queue)) },
];

/** An ordinary subscription outlasts its denial, so the messages that it misses stay owed. */
const SUSPEND: QueueAction = {
  name: 'suspend',
  needs: ['rule reloads'],
  run: (queue) =>
    queue.event(DENIED, async () => {
      const { deployment, prng } = queue.deps;
      deployment.settings.deniedFilters.add(queue.filter);
      await deployment.reload();
      if (prng.chance(0.5)) await queue.publish();
      await queue.visit({ accepts: ALL, during: () => queue.publish() });
      deployment.settings.deniedFilters.delete(queue.filter);
      await deployment.reload();
    }),
};

const REWIND: QueueAction = {
  name: 'rewind',
  needs: ['commands', 'streams'],
  run: async ({ account, deps }) => {
    if (account.causes.size > 0) return; // it would bring back discarded messages, as it should
    account.isRewound = true;
    await deps.deployment.commandAll(({ admin }) => admin.rewindClient(account.name, { from: 'earliest' }));
  },
};

const OF_QUEUES: readonly QueueAction[] = [
  ...TRAFFIC,
  { name: 'change filter', needs: [], run: changeFilter },
  { name: 'change filter twice', needs: [], run: (queue) => changeFilter(queue).then(() => changeFilter(queue)) },
  {
    name: 'delete queue',
    needs: ['commands'],
    run: (queue) =>
      queue.end(['operator'], () =>
        withPreview(
          queue,
          ({ admin }) => admin.deletionPreview.ofQueue({ group: queue.account.name, filter: queue.filter }),
          () => queue.deps.deployment.command(({ admin }) => admin.shareGroups.delete(queue.account.name)),
        ),
      ),
  },
  ...DEAD_LETTER_ACTIONS,
];

export const QUEUE_KINDS: readonly QueueKind[] = [
  { name: 'session', needs: [], establish: subscribe, actions: [...OF_SESSIONS, REWIND, SUSPEND] },
  {
    name: 'memory session',
    needs: ['memory stream'],
    root: MEMORY_ROOT,
    prepare: ({ account }) => account.causes.add('retention'),
    establish: subscribe,
    actions: TRAFFIC,
  },
  {
    name: 'replay',
    needs: ['streams', 'replays'],
    root: STREAM_ROOT,
    prepare: chooseReplayStart,
    establish: subscribe,
    actions: [...OF_SESSIONS, ...Array<QueueAction>(5).fill(RESTART_REPLAY)],
  },
  {
    name: 'group',
    needs: ['groups'],
    prepare: (queue) => (queue.prefix = `$share/${queue.deps.prng.pick(['plain', 'limited'])}/`),
    establish: subscribe,
    actions: OF_SESSIONS,
  },
  { name: 'queue', needs: ['declared queues'], prepare: useCleanWorker, establish: declare, actions: OF_QUEUES },
  {
    name: 'queue from group',
    needs: ['declared queues', 'groups'],
    prepare: declareBusyGroup,
    establish: declare,
    actions: OF_QUEUES,
  },
  { name: 'queue with workers', needs: ['workers'], prepare: useCleanWorker, establish: startWorkers, actions: [WAIT] },
];

async function startWorkers(queue: QueueClients): Promise<void> {
  const declaration = { group: queue.account.name, filter: queue.filter, ...WORKER_QUEUE };
  await queue.deps.deployment.command(({ admin }) => admin.shareGroups.declare(declaration));
  queue.workers ??= new EmbeddedWorkers(queue);
}

async function subscribe(queue: QueueClients): Promise<void> {
  while (!(await queue.visit({ subscribes: true }))) await queue.deps.pause(300);
}

async function denyTemporarily(queue: QueueClients): Promise<void> {
  const { deployment, features, prng, pause } = queue.deps;
  const filter = queue.topic(prng.pick(['b', '#']));
  const deny = async () => {
    deployment.settings.deniedFilters.add(filter);
    await deployment.reload();
    await queue.visit({ accepts: ALL, ...(features.has('previews') && { during: () => pause(1_000) }) });
  };
  await withPreview(
    queue,
    (broker) => broker.access.previewRules(undefined, [`deny subscribe ${filter}`, ...ALLOW_ALL]),
    deny,
  );
  deployment.settings.deniedFilters.delete(filter);
  await deployment.reload();
}

function useCleanWorker(queue: QueueClients): void {
  queue.prefix = `$share/${queue.account.name}/`;
  queue.isPersistent = false;
}

function declare({ account: { name }, filter, deps }: QueueClients): Promise<void> {
  const entry = {
    group: name,
    filter,
    ...(deps.features.has('dead letters') && DELIVERY_LIMIT),
    ...(deps.features.has('parallel dispatch') && { parallelDispatch: true }),
    // An erased job must release its key.
    ...(deps.features.has('erasure') && { strategy: 'hash_topic' as const }),
  };
  return deps.deployment.command(({ admin: { shareGroups } }) =>
    shareGroups.declare(entry, { replacesFilter: shareGroups.declaration(name)?.filter }),
  );
}

/** Messages that match both filters are published during the change. */
function changeFilter(queue: QueueClients): Promise<void> {
  const previous = { group: queue.account.name, filter: queue.filter };
  queue.scope = queue.scope === '#' ? 'a' : '#';
  return queue.event(queue.scope === 'a' ? ['operator'] : [], () =>
    withPreview(
      queue,
      ({ admin }) => admin.deletionPreview.ofQueue(previous, queue.filter),
      () => Promise.all([declare(queue), queue.publish('a')]),
    ),
  );
}

/** Until its declaration, the group is a memory queue that ends with its only member. */
async function declareBusyGroup(queue: QueueClients): Promise<void> {
  useCleanWorker(queue);
  await queue.event(['sessionEnded'], () =>
    queue.visit({
      during: async ({ client, succeeds }) => {
        const entries = await queue.publish();
        if (await succeeds(client.ping())) for (const entry of entries) entry.isOwed = entry.ackedMs !== undefined;
        await declare(queue);
      },
    }),
  );
}
