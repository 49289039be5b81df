import { expect, it } from '@jest/globals';
import { allBridges } from './bridge-status-commands.js';

it('names a queue without a bridge and its commands, unless another node runs that bridge', () => {
  const cloud = { name: 'cloud', filters: ['s/#'], queued: 100, behindMs: 5000, isGrowing: false };
  const holder = { node: 1, bridges: [], orphaned: [cloud] };
  expect(allBridges({ answers: [], bridges: [holder] }, [])).toMatchObject([
    {
      item: { name: 'cloud', topicFilters: ['s/#'], queuedMessages: 100 },
      line: expect.stringMatching(/up to 100 .*deliver cloud --to.*discard cloud/),
    },
  ]);
  const runner = { node: 2, bridges: [{ name: 'cloud', state: 'connected', behindMs: 0, refused: 0 } as const] };
  expect(allBridges({ answers: [], bridges: [holder, runner] }, [])).toMatchObject([{ item: { status: 'connected' } }]);
});

it('names the dead letters of a removed bridge whose queue is empty', () => {
  const cloud = { name: 'cloud', filters: [], queued: 0, behindMs: 0, isGrowing: false, deadLetters: 3 };
  const [row] = allBridges({ answers: [], bridges: [{ node: 1, bridges: [], orphaned: [cloud] }] }, []);
  expect(row?.line).toMatch(/^cloud {2}not configured {2}it has 3 dead letters: `bridges deliver cloud/);
});

it('names bridges that no node runs, as on a partitioned node', () => {
  const erp = { name: 'erp', state: 'connected', behindMs: 0, refused: 0 } as const;
  expect(allBridges({ answers: [], bridges: [{ node: 1, bridges: [erp] }] }, ['cloud', 'erp'])).toMatchObject([
    { item: { name: 'cloud' }, line: 'cloud  not running on any reachable node; see `nodes list`' },
    { item: { name: 'erp', status: 'connected', nodeId: 1 }, line: 'erp  connected  lag 0 s' },
  ]);
  expect(allBridges({ answers: [] }, ['cloud'])).toHaveLength(1);
  expect(allBridges({ answers: [] }, [])).toEqual([]);
});

it('names the command that ends a hold, a busy topic, and repeats', () => {
  const erp = { name: 'erp', state: 'held', nextMs: 2000, why: 'status 400', behindMs: 0, refused: 20 } as const;
  const more = { heldMessages: 9, busyTopic: 'a/door', duplicateMessagesSinceStart: 4 };
  const [row] = allBridges({ answers: [{}], bridges: [{ node: 1, bridges: [{ ...erp, ...more }] }] }, []);
  expect(row?.item).toMatchObject(more);
  expect(row?.line).toMatch(
    /wait behind "a\/door" {2}4 repeats not inserted {2}status 400 {2}9 held: `bridges reject erp`/,
  );
});

it('shows what a target lacks besides the queue', () => {
  const shortfall = {
    waitingQos0Messages: 5,
    droppedQos0MessagesSinceStart: 7,
    loopedMessagesSinceStart: 2,
    expiredMessagesSinceStart: 3,
    skippedRetainedTopicCount: 1,
    skippedRetainedTopics: ['a b'],
  };
  const cloud = { name: 'cloud', state: 'connected', behindMs: 0, refused: 0, ...shortfall } as const;
  const line =
    'cloud  connected  lag 0 s  5 waiting at QoS 0  7 dropped at QoS 0  2 dropped as loops  3 expired  1 retained topic not synchronized: "a b"';
  expect(allBridges({ answers: [{}], bridges: [{ node: 1, bridges: [cloud] }] }, [])).toMatchObject([
    { item: shortfall, line },
  ]);
});

it('counts the sent, skipped and refused messages, of which a node of 0.15.0 reports only the last', () => {
  const earlier = { name: 'cloud', state: 'connected', behindMs: 0, refused: 3 } as const;
  const current = { ...earlier, name: 'erp', sentMessagesSinceStart: 1, skippedMessagesSinceStart: 2 };
  const rows = allBridges({ answers: [{}], bridges: [{ node: 1, bridges: [earlier, current] }] }, []);
  expect(rows.map(({ line }) => line)).toEqual([
    'cloud  connected  lag 0 s  3 refused',
    'erp  connected  lag 0 s  1 sent  2 skipped  3 refused',
  ]);
  expect(rows.map(({ item }) => item)).toMatchObject([
    { sentMessagesSinceStart: undefined, skippedMessagesSinceStart: undefined, rejectedMessagesSinceStart: 3 },
    { sentMessagesSinceStart: 1, skippedMessagesSinceStart: 2, rejectedMessagesSinceStart: 3 },
  ]);
});
