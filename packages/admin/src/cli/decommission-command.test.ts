import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { type AdminClient, OperationFailed } from '../client/admin-client.js';
import { OperationError, unavailable, unsafe } from '../operations/operation-error.js';
import { decommission } from './decommission-command.js';

/** Returns the output of the command, for responses that repeat in a cycle. */
async function outputFor(responses: readonly (string | OperationError)[]): Promise<string[]> {
  const clock = new ManualClock();
  const lines: string[] = [];
  const print = (line: string) => void lines.push(line);
  let calls = 0;
  const call = async () => {
    const response = responses[calls++ % responses.length];
    if (response instanceof OperationError) throw new OperationFailed(response.problemDetails);
    return { message: response, done: response === 'done' };
  };
  const client = { call, callConfirmed: call } as unknown as AdminClient; // nothing else is used
  decommission({ nodeId: 3, force: false }, { client, print, report: ({ message }) => print(message) }, clock).catch(
    (error: Error) => print(`error: ${error.message}`),
  );
  for (let step = 0; step < 40; step++) await clock.advanceAndSettle(10_000);
  return lines;
}

it('continues through an election and the failure of another node', async () => {
  const responses = [
    '2 left',
    unavailable('No leader.'),
    unsafe('Node 2 is down.', undefined, 'temporary'),
    '1 left',
    'done',
  ];
  expect(await outputFor(responses)).toEqual([
    '2 left',
    'waiting: no leader',
    'waiting: node 2 is down',
    '1 left',
    'done',
  ]);
});

it('ends at once if waiting does not help', async () => {
  expect(await outputFor(['2 left', unsafe('The only broker.')])).toEqual(['2 left', 'error: The only broker.']);
});

it('gives up if the node keeps restarting', async () => {
  expect(await outputFor(['draining', 'stopping'])).toEqual([
    'draining',
    'stopping',
    expect.stringContaining('no progress'),
  ]);
});
