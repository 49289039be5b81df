import { describe, expect, it } from '@jest/globals';
import type { MemberStatus, MembershipStatus } from '@robustmq/meta-raft/client';
import {
  checkAddressChange,
  checkAddressIsFree,
  checkLeader,
  checkRemoval,
  checkTransfer,
  failureTolerance,
  successorIn,
} from './quorum-checks.js';

/** One letter per node: healthy, down, lagging, cut off from the leader, or a learner. Node 1 leads. */
function cluster(letters: string): MembershipStatus {
  const members = [...letters].map((letter, at): MemberStatus => {
    const [id, address] = [at + 1, `10.0.0.${at + 1}:1228`];
    const progress = {
      endpoint: address,
      lag: letter === 'l' ? 5000 : 10 - at,
      leader: letter === 'c' ? undefined : 1,
    };
    const role = letter === 'L' ? 'learner' : 'voter';
    return { id, address, role, progress: letter === 'd' ? undefined : progress, error: undefined };
  });
  return { clusterId: '7', leader: letters[0] === 'h' ? 1 : undefined, term: 2, members };
}

const memberOf = ({ members }: MembershipStatus, id: number) => members[id - 1] as MemberStatus;
const text = (refusal: ReturnType<typeof checkLeader>) => (refusal ? `${refusal.reason} ${refusal.advice}` : 'allowed');

describe('removing a member', () => {
  it.each([
    ['hhh', 1, /allowed/],
    ['hhd', 3, /allowed/],
    ['hh', 2, /allowed/],
    ['hhhd', 2, /allowed/],
    ['hL', 2, /allowed/],
    ['hhd', 2, /lose the quorum.*node 3 is unreachable.*Start node 3 first/],
    ['hhd', 1, /node 3 is unreachable/],
    ['hhl', 2, /node 3 is 5000 entries behind.*Wait/],
    ['hhc', 2, /node 3 has no contact with the leader/],
    ['hhhdd', 2, /3 of the remaining 4 voters.*node 4 and node 5/],
    ['h', 1, /only voter/],
    ['hL', 1, /only voter/],
  ])('in %s, node %i: %s', (letters, id, expected) => {
    const status = cluster(letters);
    expect(text(checkRemoval(status, memberOf(status, id)))).toMatch(expected);
  });
});

it('tells a lost quorum from an election', () => {
  expect(checkLeader(cluster('hhd'))).toBeUndefined();
  expect(text(checkLeader(cluster('cdd')))).toMatch(
    /needs 2 of its 3 voters, but 1 .*Start node 2 and node 3.*recover/,
  );
  expect(text(checkLeader(cluster('cd')))).toMatch(/no quorum/);
  expect(text(checkLeader(cluster('ccd')))).toMatch(/election/);
});

it('counts only healthy voters toward the failure tolerance', () => {
  const tolerances = ['hhh', 'hhl', 'hhL', 'hhhhh', 'cdd'].map((letters) => failureTolerance(cluster(letters)));
  expect(tolerances).toEqual([1, 0, 0, 2, -2]);
});

it('transfers leadership only to a healthy voter', () => {
  const status = cluster('hhhdlL');
  expect([2, 4, 5, 6].map((id) => text(checkTransfer(status, memberOf(status, id))))).toEqual(
    [/allowed/, /unreachable/, /behind/, /learner/].map((pattern) => expect.stringMatching(pattern)),
  );
  expect(successorIn(status)?.id).toBe(3);
  expect(successorIn(cluster('hdL'))).toBeUndefined();
});

describe('changing an address', () => {
  it.each([
    ['hhd', 3, 'new:1228', undefined, /allowed/],
    ['hhh', 3, 'new:1228', 3, /allowed/],
    ['hhh', 3, 'typo:1228', undefined, /running at 10.0.0.3:1228.*stop it first/],
    ['h', 1, 'typo:1228', undefined, /Restart the node at its new address first/],
    ['hhd', 3, 'alias:1228', 2, /address of node 2/],
    ['hhhdd', 5, '10.0.0.4:1228', undefined, /address of node 4/],
    ['hhd', 3, 'new:1228', 'another cluster', /another cluster/],
    ['hhh', 1, '127.0.0.1:1228', 1, /loopback/],
    ['h', 1, '127.0.0.1:1228', 1, /allowed/],
  ] as const)('in %s, node %i to %s, where %s responds: %s', (letters, id, address, occupant, expected) => {
    expect(text(checkAddressChange(cluster(letters), { id, address, occupant }))).toMatch(expected);
  });

  it('accepts an unreachable address for a new member', () => {
    expect(checkAddressIsFree(cluster('hhd'), { id: 4, address: 'new:1228', occupant: undefined })).toBeUndefined();
  });
});
