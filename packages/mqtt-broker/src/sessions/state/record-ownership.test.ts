import { describe, expect, it } from '@jest/globals';
import { ownershipOf, UNSEEN, type UnknownRevision, whileWriting } from './record-ownership.js';
import { STANDALONE_EPOCH } from './session-record.js';
import { NO_REVISION } from './session-store.js';

const [THIS, PEER, THIRD] = [1, 2, 3];
const claim = (broker: number, epoch: number) => ({ epoch, holder: { broker, since: 1 } });
const stored = (broker: number, epoch: number, revision = 7) => ({ revision, record: claim(broker, epoch) });

const peer = { broker: PEER, epoch: 8 };
const OVERWRITING = { is: 'overwriting', revision: 7 } as const;
const RETURNED = { is: 'returned', peer } as const;
const RECLAIMING = { is: 'reclaiming', peer } as const;
const STATES: UnknownRevision[] = [UNSEEN, OVERWRITING, RETURNED, RECLAIMING];

describe('The owner of a session with epoch 10, in the states unseen, overwriting, returned and reclaiming', () => {
  it.each([
    ['no record', undefined, 'owned ended owned ended'],
    ['its own unanswered write', stored(THIS, 10, 9), 'owned owned owned owned'],
    ['its own earlier write', stored(THIS, 9), 'owned owned owned owned'],
    ['a newer session on this broker', stored(THIS, 11), 'taken taken taken taken'],
    ['a peer with a higher epoch', stored(PEER, 11), 'taken taken taken taken'],
    ['a peer with the same epoch', stored(PEER, 10), 'taken taken taken taken'],
    ['the unchanged record of the peer', stored(PEER, 8), 'owned owned owned owned'],
    ['a late write of the peer', stored(PEER, 8, 9), 'owned taken owned owned'],
    ['a second claim of the peer', stored(PEER, 9, 9), 'owned taken taken taken'],
    ['the unchanged record of a third broker', stored(THIRD, 8), 'owned owned taken taken'],
  ])('that finds %s', (_, found, expected) => {
    const claimants = STATES.map((state) => ({ state, record: claim(THIS, 10), hasTriedRemoval: false }));
    const revision = found?.revision ?? NO_REVISION;
    expect(claimants.map((claimant) => ownershipOf(claimant, found))).toEqual(
      expected.split(' ').map((is) => (is === 'owned' ? { is, revision } : { is })),
    );
  });

  it.each(STATES)('takes a missing record for its own deletion, if it has tried one: $is', (state) => {
    const claimant = { state, record: claim(THIS, 10), hasTriedRemoval: true };
    expect(ownershipOf(claimant, undefined)).toEqual({ is: 'owned', revision: NO_REVISION });
  });

  it.each(STATES)('yields only to a higher epoch on a standalone broker: $is', (state) => {
    const claimant = { state, record: claim(STANDALONE_EPOCH, 10), hasTriedRemoval: false };
    expect(ownershipOf(claimant, stored(THIRD, 10, 9))).toEqual({ is: 'owned', revision: 9 });
    expect(ownershipOf(claimant, stored(THIRD, 11, 9))).toEqual({ is: 'taken' });
  });
});

it.each([
  [5, 7, OVERWRITING],
  [NO_REVISION, NO_REVISION, UNSEEN],
  [UNSEEN, 7, OVERWRITING],
  [OVERWRITING, 9, { is: 'overwriting', revision: 9 }],
  [OVERWRITING, NO_REVISION, UNSEEN],
  [RETURNED, 7, RECLAIMING],
  [RETURNED, NO_REVISION, RETURNED],
  [RECLAIMING, 9, RECLAIMING],
  [RECLAIMING, NO_REVISION, RETURNED],
])('In state %j, a write over revision %i leads to %j', (state, revision, expected) => {
  expect(whileWriting(state, revision)).toEqual(expected);
});
