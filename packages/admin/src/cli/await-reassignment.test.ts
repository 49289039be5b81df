import { expect, it } from '@jest/globals';
import { RuntimeError } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Reassignment } from '../api-schemas/index.js';
import { awaitReassignment } from './await-reassignment.js';

const PENDING: Reassignment = {
  message: 'Pending.',
  done: false,
  replicationFactor: 5,
  rebalancing: false,
  shardsToUpdate: 1,
  replicasToCopy: 0,
  bytesToCopy: 0,
  replicasToDelete: 0,
  blockedSegments: 0,
  unavailableNodeIds: [],
  nodes: [],
};

/** Returns the output of five minutes. The last response repeats. */
async function outputFor(...responses: (Partial<Reassignment> | Error)[]): Promise<string[]> {
  const clock = new ManualClock();
  const lines: string[] = [];
  const poll = async (): Promise<Reassignment> => {
    const response = responses.length > 1 ? responses.shift() : responses[0];
    if (response instanceof Error) throw response;
    return { ...PENDING, ...response };
  };
  awaitReassignment(PENDING, { clock, poll, print: (line) => lines.push(line) }).then(
    () => lines.push('done'),
    (error: unknown) => lines.push(errorMessage(error)),
  );
  for (let second = 0; second < 300; second++) await clock.advanceAndSettle(1_000);
  return lines;
}

it('prints each state once, and outlasts an election', async () => {
  const election = new RuntimeError('NO_ANSWER', 'no leader');
  expect(await outputFor({}, election, election, { done: true })).toEqual([
    'pending',
    'no response: no leader',
    'done',
  ]);
});

it('fails if the work stalls, but not while the throttle pauses it', async () => {
  expect(await outputFor({})).toEqual(['pending', expect.stringContaining('makes no progress')]);
  expect(await outputFor({ replicasToCopy: 1, bytesPerSecond: 1024 })).toEqual(['pending']);
});

it('fails if access is denied, or if another factor is reached', async () => {
  expect(await outputFor(new RuntimeError('ACCESS_DENIED', 'revoked'))).toEqual(['pending', 'revoked']);
  expect((await outputFor({ done: true, replicationFactor: 3 })).at(-1)).toContain('factor to 3');
});
