import { describe, expect, it, jest } from '@jest/globals';
import { BinaryHeap } from '@robustmq/stdx/binary-heap';
import { systemClock } from '@robustmq/stdx/clock';
import { SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import fc from 'fast-check';
import { topicMatches } from '../../../protocol/topic-filter.js';
import { type PageLimits, type RetainedMatch, RetainedTrie } from './retained-trie.js';
import { firstTopics } from './sorted-topic-listing.js';

const names = fc
  .array(fc.constantFrom('a', 'b', '', '$x', '__proto__', 'constructor'), { minLength: 1, maxLength: 5 })
  .map((levels) => levels.join('/'))
  .filter((name) => name !== '');
const filters = fc
  .tuple(fc.array(fc.constantFrom('a', 'b', '', '$x', '+', '__proto__'), { minLength: 1, maxLength: 4 }), fc.boolean())
  .map(([levels, multi]) => (multi ? [...levels.slice(1), '#'] : levels).join('/'))
  .filter((filter) => filter !== '');

function pages<Value>(match: RetainedMatch<Value>, limits: PageLimits): Value[][] {
  const all: Value[][] = [];
  for (;;) {
    const { values, state } = match.next(limits);
    all.push([...values]);
    if (state === 'done') return all;
  }
}

const ALL: PageLimits = { valuesMax: 1_000_000, visitsMax: 1_000_000 };

describe('RetainedTrie', () => {
  it('finds the same topics as a full scan, with any page size', () => {
    const changes = fc.array(fc.tuple(fc.constantFrom('set' as const, 'set' as const, 'delete' as const), names), {
      maxLength: 40,
    });
    const limits = fc.record({ valuesMax: fc.integer({ min: 1, max: 5 }), visitsMax: fc.integer({ min: 1, max: 5 }) });
    fc.assert(
      fc.property(changes, fc.array(filters, { minLength: 1, maxLength: 8 }), limits, (changes, filters, limits) => {
        const trie = new RetainedTrie<string>();
        const model = new Set<string>();
        for (const [kind, name] of changes) {
          if (kind === 'set') expect(trie.set(name, name)).toBe(model.has(name) ? name : undefined);
          else expect(trie.delete(name)).toBe(model.has(name) ? name : undefined);
          if (kind === 'set') model.add(name);
          else model.delete(name);
        }
        expect(trie.size).toBe(model.size);
        for (const name of model) expect(trie.get(name)).toBe(name);
        for (const filter of filters) {
          const expected = [...model].filter((name) => topicMatches(filter, name)).sort();
          expect([filter, pages(trie.match(filter), limits).flat().sort()]).toEqual([filter, expected]);
        }
      }),
      { numRuns: 300 },
    );
  });

  it('counts matches, and finds the first topics in order, even after a deleted topic', async () => {
    const timeSlices = new SharedTimeSlice(systemClock);
    const levelsOf = (name: string) => name.split('/');
    const inOrder = (one: string, other: string) => {
      const [these, those] = [levelsOf(one), levelsOf(other)];
      const at = these.findIndex((level, index) => level !== those[index]);
      if (at < 0) return these.length - those.length;
      return those[at] === undefined || (these[at] ?? '') > those[at] ? 1 : -1;
    };
    const lists = fc.record({ after: fc.option(names, { nil: undefined }), limit: fc.integer({ min: 1, max: 4 }) });
    await fc.assert(
      fc.asyncProperty(fc.array(names, { maxLength: 40 }), filters, lists, async (topics, filter, { after, limit }) => {
        const trie = new RetainedTrie<string>();
        for (const name of topics) trie.set(name, name);
        const gone = topics.slice(0, topics.length / 4);
        for (const name of gone) trie.delete(name);
        const matching = [...new Set(topics)].filter((name) => !gone.includes(name) && topicMatches(filter, name));
        expect(await trie.match(filter).count(systemClock)).toBe(matching.length);
        const isWanted = (name: string) => name !== 'a/b';
        const expected = matching.filter((name) => isWanted(name) && (after === undefined || inOrder(name, after) > 0));
        const found = await firstTopics(trie.root, { filter, after, limit, isWanted }, timeSlices);
        expect(found).toEqual(expected.sort(inOrder).slice(0, limit));
      }),
      { numRuns: 300 },
    );
    const wide = new RetainedTrie<number>();
    for (let i = 999; i >= 0; i--) wide.set(`${i}/x`, i);
    wide.set('999/y', 1000);
    const only = { filter: '+/y', after: undefined, limit: 1, isWanted: () => true };
    expect(await firstTopics(wide.root, only, timeSlices)).toEqual([1000]);
  });

  it('does not sort the branches that lack the next levels of the filter', async () => {
    const trie = new RetainedTrie<number>();
    for (let i = 0; i < 1000; i++) trie.set(`state/${i}/last/${i === 7 ? 'alarm' : 'value'}`, i);
    const push = jest.spyOn(BinaryHeap.prototype, 'push');
    const query = { filter: 'state/+/last/alarm', after: undefined, limit: 10, isWanted: () => true };
    expect(await firstTopics(trie.root, query, new SharedTimeSlice(systemClock))).toEqual([7]);
    expect(push).toHaveBeenCalledTimes(4);
    push.mockRestore();
  });

  it('yields while it lists topics that are not wanted', async () => {
    const trie = new RetainedTrie<number>();
    for (let i = 0; i < 1000; i++) trie.set(`fleet/${i}/state`, i);
    let nowMs = 0;
    let turnAtMs = 0;
    let longestMs = 0;
    const setImmediate = (callback: () => void) =>
      systemClock.setImmediate(() => {
        turnAtMs = nowMs;
        callback();
      });
    const clock = Object.assign(Object.create(systemClock), { now: () => nowMs, setImmediate });
    const isWanted = () => {
      longestMs = Math.max(longestMs, ++nowMs - turnAtMs);
      return false;
    };
    const query = { filter: 'fleet/+/state', after: undefined, limit: 1, isWanted };
    expect(await firstTopics(trie.root, query, new SharedTimeSlice(clock))).toEqual([]);
    expect([nowMs, longestMs < 40]).toEqual([1000, true]);
  });

  it('respects the page limits', () => {
    const trie = new RetainedTrie<number>();
    for (let i = 0; i < 1000; i++) trie.set(`a/${i}/x`, i);
    for (let i = 0; i < 1000; i++) trie.set(`b/${i}/y`, i);
    const byValues = pages(trie.match('a/#'), { valuesMax: 10, visitsMax: 100_000 });
    expect(byValues.flat()).toHaveLength(1000);
    expect(Math.max(...byValues.map((page) => page.length))).toBe(10);
    // The work per page is bounded even if nothing matches.
    const byVisits = pages(trie.match('+/+/z'), { valuesMax: 10, visitsMax: 100 });
    expect(byVisits.flat()).toHaveLength(0);
    expect(byVisits.length).toBeGreaterThan(20);
  });

  it('returns each unchanged topic once while others are added and removed between pages', () => {
    const trie = new RetainedTrie<string>();
    const still = Array.from({ length: 50 }, (_, i) => `still/${i}/t`);
    for (const name of still) trie.set(name, name);
    for (let i = 0; i < 50; i++) trie.set(`going/${i}/t`, 'going');
    const match = trie.match('#');
    const seen: string[] = [];
    for (let page = 0; ; page++) {
      const { values, state } = match.next({ valuesMax: 3, visitsMax: 7 });
      seen.push(...values);
      trie.delete(`going/${page}/t`);
      trie.set(`coming/${page}/t`, 'coming');
      trie.set(`still/${page}/u`, 'coming');
      if (state === 'done' || page > 10_000) break;
    }
    expect(seen.filter((name) => name.startsWith('still/')).sort()).toEqual([...still].sort());
  });

  it('[MQTT-4.7.2-1] hides topics starting with $ from a leading wildcard, and only there', () => {
    const trie = new RetainedTrie<string>();
    for (const name of ['$SYS', '$SYS/a', 'a/$b', 'a']) trie.set(name, name);
    expect(trie.match('#').next(ALL).values).toEqual(['a', 'a/$b']);
    expect(trie.match('+').next(ALL).values).toEqual(['a']);
    expect([...trie.match('$SYS/#').next(ALL).values].sort()).toEqual(['$SYS', '$SYS/a']);
    expect(trie.match('a/+').next(ALL).values).toEqual(['a/$b']);
  });
});
