import { expect, it } from '@jest/globals';
import { findGroups } from './share-groups.js';

it('an empty backlog is no fact while a node does not respond, because that may be the coordinator', async () => {
  const groups = [0, 5].map((backlogMessages) => ({
    subscription: `$share/g/${backlogMessages}`,
    members: [],
    backlogMessages,
    backlogIsEstimated: false,
  }));
  const estimatedWith = async (missing: object[]) => {
    const cluster = { query: async () => ({ answers: [{ node: 2, groups }], missing }) };
    return (await findGroups({}, cluster as never)).groups.map(({ backlogIsEstimated }) => backlogIsEstimated);
  };
  expect(await estimatedWith([])).toEqual([false, false]);
  expect(await estimatedWith([{ node: 1, reason: 'no response' }])).toEqual([true, false]);
});
