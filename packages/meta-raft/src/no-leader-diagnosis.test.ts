import { expect, it } from '@jest/globals';
import { noLeaderReason } from './no-leader-diagnosis.js';

const why = (heard: readonly number[], lastLeader: number | undefined, voters = [1, 2, 3]) =>
  noLeaderReason({ self: 2, voters, connected: heard, lastLeader });

it('names a leader that only this node cannot reach, and the network between them', () => {
  expect(why([3], 1)).toBe(
    'this node reaches node 3, but not node 1, the last metadata leader. If node 1 is running, check the network between nodes 2 and 1',
  );
});

it('names the nodes that are missing for a quorum', () => {
  expect(why([], 1)).toBe(
    'this node reaches no other metadata node, and 2 of nodes 1, 2 and 3 must be running and reach each other. Start nodes 1 and 3, or check the network between them',
  );
  expect(why([3], 2, [1, 2, 3, 4, 5])).toMatch(
    /^this node reaches only node 3, and 3 of nodes 1, 2, 3, 4 and 5 must be running/,
  );
});

it('advises a learner to start its only voter, which is down', () => {
  expect(why([], 1, [1])).toMatch(
    /^this node reaches no other metadata node, and node 1 has the only vote\. Start node 1,/,
  );
});

it('advises waiting for an election', () => {
  expect(why([1, 3], 1)).toBe('there is currently no metadata leader; an election takes a few seconds');
  expect(why([1], undefined)).toBe('there is currently no metadata leader; an election takes a few seconds');
});
