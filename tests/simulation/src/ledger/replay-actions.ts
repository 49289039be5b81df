// The starts of a replay, and its restart, which may skip queued messages and queue earlier ones again.

import { type Action, hasClockSteps } from './features.js';
import type { QueueClients } from './queue-clients.js';

const ALWAYS = Number.POSITIVE_INFINITY;
/** How far each start may reach back, in milliseconds. */
const REACH: Readonly<Record<string, number>> = {
  latest: 0,
  earliest: ALWAYS,
  'offset-0': ALWAYS,
  'offset-9000000000000000': 0,
  '1s': 1_000,
  '2s': 2_000,
  today: ALWAYS,
  '00:00': ALWAYS,
  '2100-01-01T00:00:00Z': 0,
};
/** Covers the differences between the machines' clocks, and the lag of a broker. */
const MARGIN_MS = 200;

export function chooseReplayStart(queue: QueueClients): void {
  const { features, prng } = queue.deps;
  queue.prefix = `$replay/${features.has('replay restarts') ? prng.pick(Object.keys(REACH)) : 'latest'}/`;
}

export const RESTART_REPLAY: Action<QueueClients> = {
  name: 'restart replay',
  needs: ['replay restarts'],
  run: (queue) =>
    queue.event(['unsubscribed'], async () => {
      const { world, features, prng, pause } = queue.deps;
      const reachMs = REACH[queue.prefix.split('/')[1] ?? ''] ?? ALWAYS;
      const fromMs = reachMs > 0 && hasClockSteps(features) ? 0 : world.nowMs - reachMs - MARGIN_MS;
      for (const entry of queue.account.entries.values())
        if (entry.isDelayed || (entry.ackedMs ?? ALWAYS) >= fromMs) entry.replays = 1 + (entry.replays ?? 0);
      await queue.visit({
        accepts: prng.pick([0, 1, 4]),
        during: ({ client, succeeds }) =>
          succeeds(client.subscribe(queue.subscription, queue.qos)).then(() => pause(50)),
      });
    }),
};
