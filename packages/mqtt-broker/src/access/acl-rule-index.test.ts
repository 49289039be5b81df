// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { overlaps } from '../protocol/topic-filter.js';
import { type AclRule, parseAclRule } from './acl-rule.js';
import { AclRuleIndex } from './acl-rule-index.js';

const level = fc.constantFrom('a', 'b', '+', '$x', '');
const filterOf = (one: fc.Arbitrary<string>) =>
  fc
    .tuple(fc.array(one, { minLength: 1, maxLength: 4 }), fc.boolean())
    .map(([levels, isOpen]) => [...levels, ...(isOpen ? ['#'] : [])].join('/'))
    .filter((filter) => filter !== '');
const who = fc.constantFrom('', 'user=ann ', 'client=c ', 'user=ann client=c ', 'user=bob ');
const lines = fc
  .tuple(who, filterOf(fc.oneof(level, fc.constant('${clientid}'))))
  .map(([name, filter]) => `allow all ${name}"${filter}"`);

const isFor = (
  { clientId, username }: AclRule,
  client: { readonly clientId: string; readonly username: string | undefined },
) => (clientId ?? client.clientId) === client.clientId && (username === undefined || username === client.username);

it('returns the applicable rules in the order of a full scan, and omits rules that cannot match', () => {
  fc.assert(
    fc.property(
      fc.array(lines, { maxLength: 30 }),
      filterOf(level),
      fc.constantFrom(undefined, 'ann', 'bob'),
      (written, topic, username) => {
        const rules = written.map(parseAclRule);
        const client = { clientId: 'c', username };
        const asked: string[] = [];
        new AclRuleIndex(rules).firstOf(topic, client, (rule) => void asked.push(rule.line));
        const concerned = rules.filter((rule) => {
          const widest = typeof rule.filter === 'string' ? rule.filter : rule.filter.widest;
          return isFor(rule, client) && (overlaps(widest, topic) || overlaps(widest, topic.replace(/^\$/, '')));
        });
        const found = asked.filter((line) => concerned.some((rule) => rule.line === line));
        expect(found).toEqual(concerned.map((rule) => rule.line));
      },
    ),
    { numRuns: 1000 },
  );
});

it('evaluates only one of ten thousand rules', () => {
  const rules = Array.from({ length: 10_000 }, (_, i) => [
    `allow all user=u${i} plant/#`,
    `allow all plant/line/${i}/#`,
  ]).flat();
  const ordered = new AclRuleIndex(rules.map(parseAclRule));
  const asked: string[] = [];
  ordered.firstOf('plant/line/5000/speed', { clientId: 'c', username: 'u7' }, ({ line }) => void asked.push(line));
  expect(asked).toEqual(['allow all user=u7 plant/#', 'allow all plant/line/5000/#']);
});
