// Tests elections as scripted message exchanges. `1>2 vote-request t2 log 1/1` is node 1 requesting node 2's vote in
// term 2, with its last log entry at index 1, term 1.

import { describe, expect, it } from '@jest/globals';
import { RaftNetwork } from '../src/testing/raft-network.js';

describe('an election', () => {
  it('of a single voter waits for its own vote to be durable, then commits an empty entry', () => {
    const network = new RaftNetwork({ voters: [1] });
    const peer = network.peer(1);
    peer.raft.campaign();
    peer.takeReady();
    expect(peer.raft.status).toMatchObject({ role: 'candidate', term: 2 });
    peer.completeWrite();
    expect(peer.diskHardState).toMatchObject({ term: 2, votedFor: 1 });
    expect(peer.raft.status).toMatchObject({ role: 'leader', lastLog: { index: 2, term: 2 }, commitIndex: 1 });
    network.settle();
    expect(peer.raft.status).toMatchObject({ commitIndex: 2, appliedIndex: 2 });
    expect(network.said()).toEqual([]);
  });

  it('runs a pre-vote and a vote, then commits an empty entry in its term', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.cut(1, 3).campaign(1).settle();
    expect(network.said()).toEqual([
      '1>2 pre-vote-request t2 log 1/1',
      '1>3 pre-vote-request t2 log 1/1',
      '2>1 pre-vote-response t2 granted',
      '1>2 vote-request t2 log 1/1',
      '1>3 vote-request t2 log 1/1',
      '2>1 vote-response t2 granted',
      '1>2 append-request t2 after 1/1 [2/2 empty] commit 1',
      '1>3 append-request t2 after 1/1 [2/2 empty] commit 1',
      '2>1 append-response t2 accepted 2',
      '1>2 append-request t2 after 2/2 [] commit 2', // needs no answer
    ]);
    expect(network.leaders).toEqual([1]);
  });

  it('is not won by a lagging log: no pre-vote, no new term, the leader undisturbed', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().isolate(3).propose(1, 'x').settle();
    network.heal().tick(20, 2, 3).settle();
    const said = network.said();
    expect(said).toContain('2>3 pre-vote-response t2 rejected');
    expect(said.filter((line) => line.startsWith('3>') && line.includes(' vote-request'))).toEqual([]);
    expect(network.leaders).not.toContain(3);
  });

  it('is not won by a longer log of an earlier term', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().isolate(1).propose(1, 'a', 'b', 'c', 'd').settle().restart(1);
    network.tick(10, 2, 3).campaign(2).settle();
    expect(network.leaders).toEqual([2]);
    network.heal().isolate(2).peer(3).raft.forgetLeader();
    network.campaign(1).settle().campaign(1).settle();
    expect(network.leaders).toEqual([2]);
    expect(network.said().filter((line) => /^1>\d vote-request t[34]/.test(line))).toEqual([]);
  });

  it('does not change the term during a pre-vote', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().isolate(3).pass(100, 3);
    expect(network.peer(3).raft.term).toBe(2);
    network.heal().pass(3, 1);
    expect(network.leaders).toEqual([1]);
    expect(network.peer(1).raft.term).toBe(2);
  });

  it('is not supported by nodes with an active leader', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().said();
    network.tick(20, 3).settle();
    expect(network.said()).toEqual(['3>1 pre-vote-request t3 log 2/2', '3>2 pre-vote-request t3 log 2/2']);
    expect(network.leaders).toEqual([1]);
  });

  it('replaces a live leader that a quorum has not reached for long', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().tick(10, 2).tick(20, 3).settle();
    expect(network.leaders).toEqual([3]);
    expect(network.peer(1).raft.status).toMatchObject({ role: 'follower', term: 3, leader: 3 });
  });

  it('follows within a few ticks when the connection to the leader breaks, and not when only one voter lost it', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle();
    network.peer(2).raft.peerDisconnected(1);
    network.tick(3, 2).settle();
    // Node 3 still receives heartbeats from the leader, and rejects the request.
    expect(network.leaders).toEqual([1]);
    network.isolate(1);
    for (const id of [2, 3]) network.peer(id).raft.peerDisconnected(1);
    network.tick(3, 3).settle();
    expect(network.leaders).toEqual([1, 3]);
  });

  it('needs no timeout after the leader is forgotten, but still an up-to-date log', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().isolate(3).propose(1, 'x').settle().isolate(1);
    network.heal().isolate(1);
    network.peer(2).raft.forgetLeader();
    network.peer(3).raft.forgetLeader();
    expect(network.peer(2).raft.term).toBe(2);
    network.campaign(3).settle();
    expect(network.leaders).toEqual([1]);
    network.campaign(2).settle();
    expect(network.leaders).toEqual([1, 2]);
    expect(network.peer(2).raft.term).toBe(3);
  });

  it('is lost, with the term updated, if peers are in a later term', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().isolate(3);
    network.tick(10, 2).campaign(2).settle();
    network.heal().isolate(1).tick(10, 2, 3);
    network.campaign(3).settle();
    // A rejected pre-vote carries the voter's term. Otherwise node 3 would request term 3 forever.
    expect(network.peer(3).raft.term).toBe(network.peer(2).raft.term);
  });

  it('grants one vote per term, even across a crash', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle();
    const voter = network.peer(2);
    expect(voter.diskHardState).toMatchObject({ term: 2, votedFor: 1 });
    network.restart(2).isolate(1);
    voter.receive({
      message: { type: 'vote-request', from: 3, to: 2, term: 2, lastLog: { index: 9, term: 2 }, reason: 'election' },
      state: undefined,
    });
    network.settle();
    expect(network.said()).toContain('2>3 vote-response t2 rejected');
  });

  it('counts each voter once, and ignores non-voters', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3, 4, 5] });
    network.isolate(1).campaign(1).settle();
    const candidate = network.peer(1);
    const grant = (from: number, type: 'pre-vote-response' | 'vote-response') =>
      candidate.receive({
        message: { type, from, to: 1, term: 2, verdict: 'granted', committed: { index: 1, term: 1 } },
        state: undefined,
      });
    for (const from of [2, 2, 2, 9]) grant(from, 'pre-vote-response');
    expect(candidate.raft.role.kind).toBe('pre-candidate');
    grant(3, 'pre-vote-response');
    network.settle();
    for (const from of [2, 2, 9, 9]) grant(from, 'vote-response');
    expect(candidate.raft.role.kind).toBe('candidate');
    grant(3, 'vote-response');
    expect(candidate.raft.role.kind).toBe('leader');
  });
});

describe('a leader', () => {
  it('without responses for an election timeout steps down, in the same term', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().isolate(1).pass(20, 1);
    expect(network.peer(1).raft.status).toMatchObject({ role: 'follower', term: 2, leader: undefined });
  });

  it('stays leader without a quorum while full disks prevent an election', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle();
    for (const { raft } of network.peers) raft.setVoting('suspended');
    network.isolate(1).pass(60);
    expect(network.leaders).toEqual([1]);
    network.heal().pass(3).said();
    expect(network.peers.map(({ raft }) => [raft.term, raft.leader])).toEqual([
      [2, 1],
      [2, 1],
      [2, 1],
    ]);
    // Once there is space for votes, elections work as usual.
    for (const { raft } of network.peers) raft.setVoting('open');
    network.isolate(1).pass(60);
    expect(network.leaders).not.toContain(1);
  });

  it('of a stale term is notified, and becomes a follower', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().isolate(1).tick(10, 2, 3).campaign(2).settle();
    expect(network.leaders).toEqual([1, 2]);
    network.heal().pass(1, 1);
    expect(network.said()).toContain('2>1 append-response t3 rejected 0 hint 0/0');
    network.pass(1, 2);
    expect(network.leaders).toEqual([2]);
    expect(network.peer(1).raft.leader).toBe(2);
  });
});

describe('a transfer of leadership', () => {
  it('brings the target up to date, then makes it campaign despite the active leader', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().cut(1, 3).propose(1, 'x').settle().heal().said();
    expect(network.peer(1).raft.transferLeadership(3)).toEqual({ outcome: 'started' });
    network.pass(1, 1).settle();
    expect(network.said()).toEqual(
      expect.arrayContaining([
        '1>3 timeout-now t2',
        '3>1 vote-request t3 log 3/2 for transfer',
        '3>2 vote-request t3 log 3/2 for transfer',
      ]),
    );
    expect(network.leaders).toEqual([3]);
  });

  it('rejects proposals meanwhile, and is abandoned after an election timeout', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle().cut(1, 3);
    network.peer(1).raft.transferLeadership(3);
    network.settle();
    expect(network.peer(1).raft.propose([Buffer.from('x')])).toEqual({ outcome: 'transferring' });
    network.pass(10, 1);
    expect(network.peer(1).raft.propose([Buffer.from('x')])).toMatchObject({ outcome: 'appended' });
    expect(network.leaders).toEqual([1]);
  });

  it('always has a target, even right after a quorum check', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle();
    for (let tick = 0; tick < 25; tick++) {
      network.tick(1);
      expect(network.peer(1).raft.successor).toBeDefined();
      network.settle();
    }
    network.isolate(2).pass(15, 1, 3);
    expect(network.peer(1).raft.successor).toBe(3);
  });

  it('is rejected for a learner, a non-member or the leader itself, and by a follower', () => {
    const network = new RaftNetwork({ voters: [1, 2, 3] });
    network.campaign(1).settle();
    for (const to of [1, 9]) expect(network.peer(1).raft.transferLeadership(to)).toMatchObject({ outcome: 'refused' });
    expect(network.peer(2).raft.transferLeadership(3)).toMatchObject({ outcome: 'refused' });
  });
});
