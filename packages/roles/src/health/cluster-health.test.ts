import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { type Config, createMetrics, Health, registerNode } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { registerHealthMetric } from '../node/metrics.js';
import { ExpectedNodes, forgetNode } from '../node-table/expected-nodes.js';
import { NodeTable } from '../node-table/node-table.js';
import { describeMetadata } from '../status/status-descriptions.js';
import { ClusterHealth } from './cluster-health.js';

const REPORTED_WITHIN_MS = 30_000;

function cluster(members: { voters: number[]; learners: number[] }) {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const timers: (() => void)[] = [];
  const start = async (nodeId: number, roles: Config['roles']) => {
    const connection = meta.connect();
    const stopped = new AbortController();
    const journal = { underReplicated: 0 };
    const warnings: unknown[] = [];
    const log = { info: () => {}, warn: (text: unknown) => void warnings.push(text) };
    const health = new ClusterHealth({ clock, log, members: () => members });
    const nodes = new ExpectedNodes({
      meta: connection,
      clock,
      log,
      removed: () => [],
      underReplicated: () => journal.underReplicated,
    });
    const registration = await registerNode(
      { node: { nodeId, dataDirectoryId: `${nodeId}`, roles: [...roles], addresses: {}, version: '1' } },
      {
        meta: connection,
        clock,
        onReplaced: () => {},
        beforeLeaving: () => nodes.leave({ nodeId, roles: [...roles] }),
      },
    );
    await nodes.expect(registration.record);
    const table = new NodeTable({ meta: connection, clock });
    const update = () => {
      if (stopped.signal.aborted) return;
      health.update(table.rows);
      nodes.update(table.rows).catch(() => {});
    };
    table.onChange(update);
    void table.follow(stopped.signal);
    timers.push(update);
    const problem = () => {
      const result = health.check();
      return result.ok && result.degraded ? result.detail : undefined;
    };
    const kill = async () => {
      stopped.abort();
      await connection.close();
    };
    return { health, journal, warnings, problem, kill, stop: () => registration.close().then(kill) };
  };
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 1_000) {
      await clock.advanceAndSettle(1_000);
      for (const update of timers) update();
    }
  };
  return { meta, start, pass };
}

it.each([
  ['voter', 3, ['meta'], '; 2 of 3 metadata voters are online, so one more failure loses the quorum'],
  ['learner', 4, ['meta'], ''],
  ['journal node', 5, ['journal'], ''],
  ['broker', 6, ['broker'], ''],
] as const)('every node reports a dead %s until it returns', async (_kind, id, roles, consequence) => {
  const { start, pass } = cluster({ voters: [1, 2, 3], learners: id === 4 ? [4] : [] });
  const observers = [await start(1, ['meta']), await start(2, ['meta']), await start(7, ['broker'])];
  if (id !== 3) await start(3, ['meta']);
  const victim = await start(id, [...roles]);
  await pass(REPORTED_WITHIN_MS);
  expect(observers.flatMap(({ warnings }) => warnings)).toEqual([]);

  await victim.kill();
  await pass(REPORTED_WITHIN_MS);
  observers.push(await start(8, ['journal'])); // it never saw the victim
  await pass(1_000);
  const text = `node ${id} is unreachable${consequence}. Start or replace the missing node`;
  for (const { problem, warnings } of observers) expect([problem(), warnings.at(-1)]).toEqual([text, text]);

  await start(id, [...roles]);
  await pass(5_000);
  for (const { problem } of observers) expect(problem()).toBeUndefined();
});

it('a voter that was stopped or never started is lost redundancy, but a stopped broker is not', async () => {
  const { start, pass } = cluster({ voters: [1, 2, 3, 4, 5], learners: [] });
  const [observer, , , voter] = [
    await start(1, ['meta']),
    await start(2, ['meta']),
    await start(3, ['meta']),
    await start(4, ['meta']),
  ];
  await (await start(6, ['broker'])).stop();
  await pass(REPORTED_WITHIN_MS);
  expect(observer.problem()).toMatch(/^node 5 is offline; 4 of 5 .* so the quorum survives 1 more failure\. /);
  await voter.stop();
  await pass(5_000);
  expect(observer.problem()).toMatch(/^nodes 4 and 5 are offline; 3 of 5 .* one more failure loses the quorum\. /);
  const { metadata } = observer.health;
  expect(metadata && describeMetadata({ ...metadata, leader: 2 })).toBe(
    'leader node 2; voters 1, 2, 3, 4 (offline), 5 (offline); quorum 3 of 5',
  );
});

it('every node reports the under-replicated segments that the auditor has found', async () => {
  const { meta, start, pass } = cluster({ voters: [1], learners: [] });
  const [observer, auditor] = [await start(1, ['meta']), await start(2, ['journal'])];
  await forgetNode(meta, 2); // its key is restored
  auditor.journal.underReplicated = 7;
  await pass(REPORTED_WITHIN_MS);
  expect(observer.problem()).toMatch(/^7 segments are under-replicated\. /);
  auditor.journal.underReplicated = 3;
  await pass(10_000);
  expect([observer.problem(), observer.warnings.length]).toEqual([expect.stringMatching(/^3 segments/), 1]);
  auditor.journal.underReplicated = 0;
  await pass(10_000);
  expect(observer.problem()).toBeUndefined();
});

it('the first scrape after a failure counts it', async () => {
  const [health, metrics] = [new Health({ checks: [] }), createMetrics()];
  registerHealthMetric(metrics, health);
  health.bind('cluster', () => ({ ok: true, degraded: true, detail: 'node 3 is unreachable' }));
  expect(await metrics.expose()).toMatch(/^health_problems 1$/m);
});

it('a voter that runs without the meta role is a missing vote until it is no member', async () => {
  const members = { voters: [1, 2, 3], learners: [] };
  const { start, pass } = cluster(members);
  const nodes = [await start(1, ['meta']), await start(2, ['meta']), await start(3, ['broker'])];
  await pass(REPORTED_WITHIN_MS);
  for (const { problem } of nodes)
    expect(problem()).toMatch(/^node 3 .* without the meta role; 2 of 3 metadata voters .* `members remove 3`$/);
  members.voters.pop();
  await pass(1_000);
  for (const { problem } of nodes) expect(problem()).toBeUndefined();
});
