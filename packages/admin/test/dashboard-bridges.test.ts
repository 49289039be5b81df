import { expect, it, jest } from '@jest/globals';
import { deleteBridgeQueue } from '../src/operations/bridges.js';
import { DashboardFixture } from './dashboard-fixture.js';

it('the bridges of all nodes form one list, each with its problem', async () => {
  const cloud = { name: 'cloud', state: 'connected', behindMs: 0, acknowledgedMs: 12, refused: 0 } as const;
  const erp = { name: 'erp', state: 'held', nextMs: 5000, why: 'status 404', behindMs: 70_000, refused: 3 } as const;
  const counts = { sentMessagesSinceStart: 7, skippedMessagesSinceStart: 5 };
  await using api = await DashboardFixture.start({ nodes: 2, bridges: [[{ ...erp, ...counts }], [cloud]] });
  await api.logIn();
  expect((await api.ask('/bridges')).body).toEqual({
    items: [
      { name: 'cloud', nodeId: 2, status: 'connected', oldestQueuedMessageAgeMs: 0, rejectedMessagesSinceStart: 0 },
      {
        name: 'erp',
        nodeId: 1,
        status: 'rejectedByTarget',
        retryInMs: 5000,
        lastError: 'status 404',
        oldestQueuedMessageAgeMs: 70_000,
        ...counts,
        rejectedMessagesSinceStart: 3,
      },
    ],
    orphanedQueues: [],
    unreachableNodes: [],
  });
});

it('a retry or resend for a bridge that no node runs is rejected', async () => {
  await using api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
  for (const path of ['/bridges/erp/retry', '/bridges/erp/resend'])
    expect(await api.ask(path, { body: {} })).toMatchObject({
      status: 404,
      body: { detail: 'Bridge "erp" is not running; running: none.' },
    });
});

it('audits the deletion of a queue that its node does not confirm', async () => {
  await using api = await DashboardFixture.start();
  const orphaned = [{ name: 'erp', filters: ['orders/#'], queued: 3, behindMs: 0 }];
  const query = async (name: string) =>
    name === 'bridges'
      ? { answers: [{ node: 2, bridges: [], orphaned }], missing: [] }
      : { answers: [], missing: [{ node: 2, reason: 'timed out' }] };
  const audit = jest.fn();
  const context = { cluster: { query }, meta: async () => api.meta, audit };
  await expect(deleteBridgeQueue.run({ name: 'erp' }, context as never)).rejects.toThrow('did not confirm');
  expect(audit.mock.calls).toEqual([['tried to delete the queue of the bridge erp, which node 2 did not confirm']]);
});
