// A valid input for each operation, by name. operation-table.test.ts runs them against one shared node.

import type { DashboardFixture } from './dashboard-fixture.js';

interface Sample {
  readonly input: object;
  /** Replaces the effect, if that needs more than the fixture has, such as a Raft group. */
  readonly output?: object;
}

/** A function first creates what the operation needs. */
type Samples = Readonly<Record<string, Sample | ((api: DashboardFixture) => Promise<Sample>)>>;

const withRetained = (input: object) => async (api: DashboardFixture) => {
  await api.broker.broker.publish({ topicName: 'a/b', payload: Buffer.from('1'), qos: 1, retain: true });
  return { input };
};

const RETAINED_MESSAGES: Samples = {
  listRetainedMessages: withRetained({ limit: 1 }),
  getRetainedMessage: withRetained({ topic: 'a/b' }),
  deleteRetainedMessage: withRetained({ topic: 'a/b' }),
  deleteRetainedMessages: withRetained({ topicFilter: 'a/#' }),
};

export const SAMPLES: Samples = {
  // one line for each resource
  ...RETAINED_MESSAGES,
};
