import { tmpdir } from 'node:os';
import { expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

const HOUR = 3_600_000;

const historySince = (ms: number) => `/topics/garden%2Fnorth/history?since=${new Date(ms).toISOString()}`;

it.each([
  ['back', -HOUR],
  ['ahead', HOUR],
])('charts, rates and events continue when the clock of a node is set an hour %s', async (_, jumpMs) => {
  await using api = await DashboardFixture.start({ nodes: 2, set: [`data_path=${tmpdir()}`] });
  await api.logIn();
  const { clock } = api.broker;
  const sensor = await api.broker.connect({ clientId: 'sensor' });
  const publishFor = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      for (let i = 0; i < 4; i++) sensor.publish({ topicName: 'garden/north', payload: '20' });
      for (const broker of api.brokers) await broker.clock.advanceAndSettle('1s');
    }
  };
  await api.ask(historySince(clock.wallTime() - 1)); // the value is recorded from now on
  await publishFor(60);
  clock.setWallTime(clock.wallTime() + jumpMs);
  await publishFor(60);
  await api.broker.connect({ clientId: 'later' });

  // The other node has the correct time, and all nodes give the same response.
  for (const node of [1, 2]) {
    const { metrics } = (await api.ask('/overview', {}, node)).body;
    const history = (await api.ask('/metrics/history', {}, node)).body;
    const rates = history.points.slice(-10).map((point: { publishedPerSecond: number }) => point.publishedPerSecond);
    expect(rates).toEqual(Array(10).fill(4));
    expect(metrics.publishedPerSecond).toBeCloseTo(4, 0);
    const all = history.points.flatMap(
      (point: { publishedPerSecond: number | null }) => point.publishedPerSecond ?? [],
    );
    expect(Math.min(...all)).toBeGreaterThanOrEqual(0);
    expect(history.points.length).toBeLessThanOrEqual(180);
    for (const { startedAt } of history.recentlyStartedNodes)
      expect(Date.parse(startedAt)).toBeLessThanOrEqual(Date.parse(history.points.at(-1).time));
  }
  const nowMs = clock.wallTime();
  const { items } = (await api.ask('/events')).body;
  expect(items.map(({ clientId }: { clientId: string }) => clientId)).toEqual(['later', 'sensor']);
  for (const { lastOccurredAt } of items) expect(Date.parse(lastOccurredAt)).toBeLessThanOrEqual(nowMs);
  const { points } = (await api.ask(historySince(nowMs - 50_000))).body;
  expect(points.length).toBeGreaterThanOrEqual(9);
});

it('a live page receives events after the clock was set back', async () => {
  await using api = await DashboardFixture.start();
  await api.logIn();
  await api.broker.connect({ clientId: 'before' });
  const seen: string[] = [];
  for await (const [, { items }] of api.live('include=events')) {
    seen.push(...items.map(({ clientId }: { clientId: string }) => clientId));
    if (seen.length === 1) {
      api.broker.clock.setWallTime(api.broker.clock.wallTime() - HOUR);
      await api.broker.connect({ clientId: 'after' });
    }
    if (seen.includes('after')) break;
  }
  expect(seen).toEqual(['before', 'after', 'before']); // the earlier event now has another time
});
