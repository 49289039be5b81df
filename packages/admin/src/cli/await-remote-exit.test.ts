import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { AdminClient, ForeignResponse, type Transport } from '../client/admin-client.js';
import { awaitRemoteExit } from './await-remote-exit.js';

type Poll = Error | { node: number; pid?: number; checks?: object; items?: object[]; unreachableNodes?: object[] };

const STOPPING = { node: 3, checks: { process: { ok: false } } };
const SEEN_BY_PEER = { node: 1, items: [{ nodeId: 3, state: { phase: 'stopping' } }] };
const NO_BACKEND = new ForeignResponse('http://proxy', 503);
const unreachable = (reason: string) => ({ node: 1, unreachableNodes: [{ nodeId: 3, reason }] });

/** Returns the number of polls, or the error. The last response is repeated. */
async function waitThrough(polls: readonly Poll[]): Promise<unknown> {
  let count = 0;
  const respond = async () => {
    const poll = polls[Math.min(count, polls.length) - 1];
    if (poll instanceof Error) throw poll;
    return { pid: 7, health: { checks: poll?.checks ?? {} }, items: [], unreachableNodes: [], ...poll };
  };
  const status = () => {
    count++;
    return respond();
  };
  const transport = { run: respond, report: respond, status } as unknown as Transport; // a part of the status
  const client = new AdminClient(async () => transport, { confirm: async () => {}, remark: () => undefined }, false);
  const clock = new ManualClock();
  const outcome = awaitRemoteExit({ nodeId: 3, pid: 7, deadlineSeconds: 1 }, client, clock).then(
    () => count,
    (error: unknown) => error,
  );
  for (let step = 0; step < 10; step++) await clock.advanceAndSettle(250);
  return outcome;
}

it.each<[string, Poll[]]>([
  ['its port closes', [STOPPING, new Error('socket hang up'), new Error('connect ECONNREFUSED')]],
  ['its proxy has no backend', [STOPPING, NO_BACKEND, new ForeignResponse('http://proxy', 502)]],
  ['it has a new process', [STOPPING, { node: 3, pid: 8 }]],
  ['its container has restarted', [STOPPING, { node: 3, items: [{ nodeId: 3 }] }]],
  ['the nodes behind a load balancer stop listing it', [SEEN_BY_PEER, NO_BACKEND, SEEN_BY_PEER, { node: 1 }]],
  ['its peers cannot connect', [SEEN_BY_PEER, unreachable('timed out'), unreachable('no connection')]],
])('a node has stopped once %s', async (_, polls) => {
  expect(await waitThrough(polls)).toBe(polls.length);
});

it('fails if the node outlasts its deadline, or cannot be observed', async () => {
  expect(await waitThrough([SEEN_BY_PEER])).toMatchObject({ code: 'STOP_DEADLINE' });
  expect(await waitThrough([STOPPING, NO_BACKEND])).toMatchObject({ code: 'NO_ANSWER' });
});
