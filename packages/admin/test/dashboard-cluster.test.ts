import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { loadConfig } from '@robustmq/node-runtime';
import type { ClusterNodes } from '@robustmq/roles';
import { ManualClock } from '@robustmq/stdx/clock';
import { StreamQuery } from '../src/api-schemas/index.js';
import { streamSources } from '../src/http-api/event-stream-sources.js';
import { deleteSession } from '../src/operations/clients.js';
import { getDiagnosis } from '../src/operations/diagnosis.js';
import { findEvents } from '../src/operations/events.js';
import { rebalanceClients } from '../src/operations/nodes.js';
import { runOperation } from '../src/operations/run-operation.js';
import { PeerQueryFanOut } from '../src/peer-queries/peer-query-fan-out.js';
import { nodeStateText } from './node-states.js';

/** Node 2 times out on the queries for which `isSlow` holds. Its responses are not validated. */
function clusterWith(isSlow: (question: string) => boolean, answer: object = {}) {
  const clock = new ManualClock();
  const asked: string[] = [];
  const ask = async (_node: unknown, question: string) => {
    asked.push(question);
    if (!isSlow(question)) return answer;
    clock.advance('2s');
    throw new Error('no response within 2000 ms');
  };
  const nodes = { list: async () => [{ nodeId: 2 }], isRegistered: () => true, ask, local: 2 };
  const cluster = new PeerQueryFanOut(clock, () => nodes as unknown as ClusterNodes); // no other member is used
  return { clock, asked, cluster };
}

it('a node that is slow to list its clients still gets all other queries', async () => {
  const { clock, asked, cluster } = clusterWith((question) => question === 'clients');
  const clients = () => cluster.query('clients', { matching: '', limit: 1 });
  expect((await clients()).missing).toHaveLength(1);
  await clock.advanceAndSettle(1);
  expect((await clients()).missing).toHaveLength(1);
  expect((await cluster.query('events', { limit: 1 })).missing).toEqual([]);
  expect(asked).toEqual(['clients', 'node', 'events']);
});

it('a request with several queries waits once for an unresponsive node, and names it in each result', async () => {
  const { asked, cluster } = clusterWith(() => true);
  expect((await cluster.query('client', { id: 'a' })).missing).toHaveLength(1);
  expect((await cluster.query('judge', { client: 'a', topic: 't' })).missing).toHaveLength(1);
  expect((await cluster.query('events', { limit: 1 })).missing).toHaveLength(1);
  expect(asked).toEqual(['client', 'node']); // the second is not awaited
});

it('events name the nodes that are offline, and those that started after the oldest event', async () => {
  const event = { id: 1, kind: 'connected', client: 'a', reason: '', atMs: 1_000, lastMs: 1_000, count: 1 };
  const { cluster } = clusterWith(() => false, { events: [event], sinceMs: 2_000 });
  const offline = [2, 3].map((node) => ({ node, since: '2026-12-23T09:54:00.000Z', roles: ['broker'] }));
  expect(await findEvents(cluster, { limit: 10 }, offline)).toMatchObject({
    recentlyStartedNodes: [{ nodeId: 2, startedAt: '1970-01-01T00:00:02.000Z' }],
    unreachableNodes: [{ nodeId: 3, reason: expect.stringContaining('offline since 2026-12-23T09:54') }],
  });
});

it('a session is reported as deleted only if its node confirms that', async () => {
  const forget = (isSlow: (question: string) => boolean) => {
    const { clock, cluster } = clusterWith(isSlow, { client: { state: 'away' } });
    const meta = createMemoryMeta({ clock });
    const services = { program: '', clock, cluster, config: () => loadConfig({}).config, meta: async () => meta };
    return runOperation(
      deleteSession,
      { clientId: 'a' },
      { services, caller: { name: 'ann', role: 'admin', address: '' } },
    );
  };
  expect(await forget(() => false)).toEqual({ message: 'a was offline. Its session and queued messages are deleted.' });
  await expect(forget((question) => question === 'end client')).rejects.toThrow('Node 2, which has a, did not confirm');
});

it('audits a rebalancing that fails after it has disconnected clients', async () => {
  const answers = [6, 6, 0].map((clients, index) => ({ node: index + 1, nodeState: nodeStateText(), clients }));
  const change = async (node: number) => {
    if (node === 2) throw new Error('no response within 2000 ms');
  };
  const context = { cluster: { query: async () => ({ answers }), change }, audit: jest.fn() };
  await expect(rebalanceClients.run({}, context as never)).rejects.toThrow('no response');
  expect(context.audit.mock.calls).toEqual([
    ['tried to rebalance the clients: 2 clients of node 1, 2 clients of node 2, but node 2 did not confirm'],
  ]);
});

it('an event stream counts the omitted subtopics of a topic with any name', async () => {
  const more = ['constructor', '__proto__'].map((branch) => ({ branch, count: 7 }));
  const { clock, cluster } = clusterWith(() => false, { rows: [], more, round: 1, rate: 0, oneOf: 1, uncounted: 0 });
  const { topics } = streamSources({ clock, cluster } as never); // no other service is used
  const event = await topics.start(StreamQuery.parse({ include: ['topics'] }), { caller: { role: 'view' } } as never)();
  expect(JSON.stringify(event?.omittedSubtopicCounts)).toBe('{"constructor":7,"__proto__":7}');
});

it.each([
  ['client', 'aa:bb:cc', 'client aa:bb:cc'],
  ['client', 'pump 7', "client 'pump 7'"],
  ['user', "o'neil", "user 'o'\\''neil'"],
])('a diagnosis suggests the command that removes the ban of the %s %s', async (kind, value, target) => {
  const answer = { ban: `${kind} ${value}: flapping`, decision: 'allow', topic: 'a', events: [] };
  const context = { ...clusterWith(() => false, answer), program: 'robust-server', caller: { role: 'view' } };
  const who = kind === 'client' ? { clientId: value } : { clientId: 'pump', username: value };
  for (const action of ['connect', 'publish'] as const) {
    const { recommendations } = await getDiagnosis.run({ action, topic: 'a', ...who }, context as never);
    expect(recommendations).toMatchObject([{ command: `robust-server bans delete ${target}` }]);
  }
});
