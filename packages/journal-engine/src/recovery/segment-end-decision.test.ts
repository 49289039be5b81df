import { describe, expect, it } from '@jest/globals';
import type { Vote } from '../model/replica-transport.js';
import { decideEnd, disksToClose } from './segment-end-decision.js';

const vote = (bytes: number, committedBytes = 0): Vote => ({
  kind: 'vote',
  bytes,
  endOffset: bytes / 10,
  digest: bytes,
  committedBytes,
  lastTimestampMs: 0,
});

describe('the end of a segment', () => {
  it('waits for R - Qa + 1 votes', () => {
    expect(decideEnd([vote(10), undefined, undefined])).toEqual({ kind: 'wait', votes: 1, needed: 2 });
    expect(decideEnd([vote(10), vote(0), undefined, undefined, undefined])).toMatchObject({ kind: 'wait', needed: 3 });
    expect(decideEnd([vote(10)])).toMatchObject({ kind: 'end', source: 0, targets: [], copies: 0 });
  });

  it('is the largest vote, copied from that replica to the others', () => {
    expect(decideEnd([vote(10), vote(40, 10), vote(20)])).toMatchObject({
      kind: 'end',
      source: 1,
      targets: [2, 0],
      copies: 1,
    });
    expect(decideEnd([undefined, vote(0), vote(0)])).toMatchObject({ kind: 'end', source: 1, targets: [2] });
  });

  it('waits for votes from as many disks as must store the segment', () => {
    expect(decideEnd([undefined, vote(10)])).toEqual({ kind: 'wait', votes: 1, needed: 2 });
    expect(decideEnd([undefined, vote(10)], { disks: 1 })).toMatchObject({ kind: 'end', source: 1, copies: 0 });
    expect(decideEnd([vote(0), vote(10)])).toMatchObject({ kind: 'end', source: 1, targets: [0], copies: 1 });
    expect(decideEnd([vote(0), vote(10), undefined, undefined])).toEqual({ kind: 'wait', votes: 2, needed: 3 });
  });

  it('is undecided if more was committed than any replica has', () => {
    expect(decideEnd([vote(10, 10), vote(10, 20), undefined])).toEqual({
      kind: 'data-loss',
      committedBytes: 20,
      bytes: 10,
    });
  });
});

describe('the disks on which a segment is closed', () => {
  it('are as many as acknowledged it, regardless of its initial replica set', () => {
    expect(disksToClose(2, 3)).toBe(2);
    expect(disksToClose(3, 3)).toBe(2);
    expect(disksToClose(3, 5)).toBe(3);
    expect(disksToClose(5, 5)).toBe(3);
  });

  it('are limited by the number of nodes, and of disks in the set that may return', () => {
    expect(disksToClose(2, 1)).toBe(1);
    expect(disksToClose(1, 3)).toBe(1);
    expect(disksToClose(0, 3)).toBe(1);
  });
});
