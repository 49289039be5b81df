import { expect, it } from '@jest/globals';
import { intersectionOf, topicMatches } from '../../protocol/topic-filter.js';
import type { ActiveSubscription } from '../../sessions/state/session.js';
import { inheritGrants } from './inherited-grants.js';

const subscription = (filter: string, since: number, noLocal = false) =>
  ({ target: { kind: 'plain', filter }, record: { qos: 1, noLocal, since: new Map([[0, since]]) } }) as never;

function inherit(ended: ActiveSubscription[], heir: ActiveSubscription, cursor = 0) {
  return inheritGrants({ ended, remaining: [heir], cursors: [cursor], ends: new Map([[0, 100]]) }).get(heir);
}

it('the intersection of two filters matches exactly the topics that both match', () => {
  const words = (levels: string[]) =>
    levels.flatMap((a) => [a, ...levels.flatMap((b) => [`${a}/${b}`, ...levels.map((c) => `${a}/${b}/${c}`)])]);
  const filters = words(['$a', 'b', '+', '#']).filter((one) => !one.includes('#/'));
  const topics = words(['$a', 'b', '']).filter(Boolean);
  const wrong = filters.flatMap((one) =>
    filters.filter((other) => {
      const both = intersectionOf(one, other);
      const isInBoth = (topic: string) => topicMatches(one, topic) && topicMatches(other, topic);
      return topics.some((topic) => isInBoth(topic) !== (both !== undefined && topicMatches(both, topic)));
    }),
  );
  expect(wrong).toEqual([]);
});

it('covers the offsets between the two starts, with No Local of the ended subscription', () => {
  const [ended, heir] = [[subscription('a/#', 10, true)], subscription('+/b', 20)];
  const range = { since: new Map([[0, 10]]), until: new Map([[0, 20]]) };
  expect(inherit(ended, heir)).toEqual([{ filter: 'a/b', qos: 1, noLocal: true, ...range }]);
  expect([inherit(ended, heir, 20), inherit(ended, subscription('+/b', 10))]).toEqual([undefined, undefined]);
});

it('keeps about a thousand grants', () => {
  const ended = Array.from({ length: 3_000 }, (_, n) => subscription(`devices/${n}`, 0));
  expect(inherit(ended, subscription('devices/#', 20))?.length).toBeCloseTo(1_050, -2);
});
