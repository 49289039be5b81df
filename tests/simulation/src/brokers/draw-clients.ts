import type { Prng } from '@robustmq/stdx/prng';
import type { Serving } from './broker-program.js';
import { WILLS } from './history.js';
import type { ClientPlan } from './sim-client.js';

const DAY_SECONDS = 86_400;
/** A topic with an exclusive subscription. */
export const JOBS = 'jobs';

/**
 * Generates the clients of a seed: publishers, long-lived and short-lived persistent sessions, clean sessions, a share
 * group, and competitors for an exclusive filter.
 */
export function drawClients(prng: Prng, serving: Serving, groupQoS: 1 | 2): readonly ClientPlan[] {
  const publishers = prng.between(1, 3);
  const pace = prng.pick([0.5, 1, 1, 3]);
  const plan = (clientId: string, more: Partial<ClientPlan>): ClientPlan => ({
    clientId,
    expirySeconds: DAY_SECONDS,
    filters: [],
    topics: [],
    publishMs: 120 * pace,
    answerMs: prng.pick([0.5, 5, 50]),
    stayMs: prng.pick([3_000, 10_000, 60_000]),
    awayMs: prng.pick([50, 500, 4_000]),
    receiveMaximum: prng.pick([1, 5, 100]),
    ...more,
  });
  const plans = [
    plan('watcher', { filters: [{ filter: WILLS, qos: 2 }], stayMs: 60_000 }),
    plan('all', { filters: ['t/#', 'shared/#', 'later/#'].map((filter) => ({ filter, qos: 2 })) }),
    plan('some', {
      filters: [
        { filter: 't/pub0/#', qos: 1 },
        { filter: 'later/#', qos: 2 },
      ],
    }),
    plan('brief', {
      expirySeconds: prng.between(4, 12),
      awayMs: prng.pick([1_000, 8_000, 25_000]),
      stayMs: 5_000,
      filters: [{ filter: 't/#', qos: prng.pick([1, 2]) }],
    }),
    plan('live', {
      expirySeconds: 0,
      filters: ['t/#', 'free/#'].map((filter) => ({ filter, qos: prng.pick([1, 2]) })),
    }),
    plan('job0', { filters: [{ filter: 'shared/#', qos: groupQoS, group: 'g' }] }),
    plan('job1', { filters: [{ filter: 'shared/#', qos: groupQoS, group: 'g' }] }),
  ];
  plans.push(plan('passing', { topics: ['free/passing'] })); // not stored: no persistent session subscribes
  for (let i = 0; i < publishers; i++) {
    const own = `t/pub${i}`;
    const topics = [`${own}/a`, `${own}/a`, `${own}/b`, `${own}/c`, `shared/${i}`, `later/${i}`, `free/${i}`];
    plans.push(plan(`pub${i}`, { topics }));
  }
  // Only a busy group has uncommitted messages at a crash.
  if (groupQoS === 2) plans.push(plan(`pub${publishers}`, { topics: [`shared/${publishers}`], publishMs: 40 }));
  const rival = { filters: [{ filter: `$exclusive/${JOBS}`, qos: 1 }] } as const; // exclusive to one of them
  plans.push(
    plan('rival0', { ...rival, expirySeconds: 0 }),
    plan('rival1', { ...rival, expirySeconds: prng.pick([0, 10]) }),
  );
  // Delayed messages are published by another broker.
  if (serving === 'together') plans.push(plan('due', { expirySeconds: 0, filters: [{ filter: 'later/#', qos: 2 }] }));
  return plans;
}
