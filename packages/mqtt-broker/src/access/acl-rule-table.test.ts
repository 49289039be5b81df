// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import fc from 'fast-check';
import { levelsMeet } from '../protocol/topic-filter.js';
import { type AclRule, parseAclRule, widestOf } from './acl-rule.js';
import { compareEntries, type RuleChanges, RuleTable } from './acl-rule-table.js';
import { RuleWarningCache, ruleWarnings } from './acl-rule-warnings.js';

const SETS = [undefined, '10', '9', 'a'];
const level = fc.constantFrom('a', 'a', 'b', '+', '$x', '');
const filterOf = (one: fc.Arbitrary<string>) =>
  fc
    .tuple(fc.array(one, { maxLength: 3 }), fc.boolean())
    .map(([levels, isOpen]) => [...levels, ...(isOpen ? ['#'] : [])].join('/'))
    .filter((filter) => filter !== '');
const who = fc.constantFrom('', '', '', 'user=ann ', 'client=c ', 'user=ann client=c ', 'user=bob ');
const anyRule = fc
  .tuple(who, filterOf(fc.oneof(level, fc.constant('${clientid}'))))
  .map(([name, filter]) => parseAclRule(`allow all ${name}"${filter}"`));
const history = (maxLength: number) => {
  const set = fc.tuple(fc.constantFrom(...SETS), fc.array(anyRule, { maxLength, size: 'max' }));
  return fc.array(fc.array(set, { maxLength: 2 }).map((sets): RuleChanges => new Map(sets)));
};
const inOrder = (sets: RuleChanges) => SETS.flatMap((name) => sets.get(name) ?? []);

it('every version and preview finds its rules in the order of a full scan, whatever changes later', () => {
  const client = { clientId: 'c', username: 'ann' };
  const property = fc.property(history(40), fc.array(filterOf(level), { maxLength: 4 }), (changes, topics) => {
    let [table, sets]: [RuleTable, RuleChanges] = [RuleTable.of([]), new Map()];
    const versions = changes.flatMap((change) => {
      const preview = table.with(change);
      [table, sets] = [table.update(change), new Map([...sets, ...change])];
      return [preview, table].map((version) => ({ version, rules: inOrder(sets) }));
    });
    for (const { version, rules } of versions) {
      expect([version.size, [...version.entries()].length]).toEqual([rules.length, rules.length]);
      for (const topic of topics) {
        const applies = (rule: AclRule) => rule.username !== 'bob' && levelsMeet(widestOf(rule), topic);
        const linesOf = (some: AclRule[]) => some.flatMap((rule) => (applies(rule) ? rule.line : [])).join();
        const found = version.candidates(topic, client).sort(compareEntries);
        expect(linesOf(found.map(({ rule }) => rule))).toBe(linesOf(rules));
        expect(version.find(topic, client, ({ rule }) => applies(rule))?.rule).toBe(rules.find(applies));
      }
    }
  });
  fc.assert(property, { numRuns: 60, seed: 1 });
});

it('incremental warnings equal those of all rules', async () => {
  const property = fc.asyncProperty(history(3), async (changes) => {
    let [table, sets]: [RuleTable, RuleChanges] = [RuleTable.of([]), new Map()];
    const cache = new RuleWarningCache();
    for (const change of changes) {
      const changed = [...change].flatMap(([name, rules]) => [...table.rulesOf(name), ...rules]);
      [table, sets] = [table.update(change), new Map([...sets, ...change])];
      expect(await cache.refresh(table, changed, new ManualClock())).toEqual(ruleWarnings(inOrder(sets)));
    }
  });
  await fc.assert(property, { numRuns: 200, seed: 1 });
});

it('a check visits only the rules of its client and topic', () => {
  const lines = Array.from({ length: 1000 }, (_, i) => [`allow all user=u${i} own/${i}`, `allow all line/${i}/#`]);
  const table = RuleTable.of(lines.flat().map(parseAclRule));
  const visited = (topic: string) =>
    table.candidates(topic, { clientId: 'c', username: 'u7' }).map(({ rule }) => rule.line);
  expect(visited('line/500/speed').sort()).toEqual(['allow all line/500/#', 'allow all user=u7 own/7']);
  expect(visited('own/#')).toEqual(['allow all user=u7 own/7']);
});
