import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { topicMatches } from '../protocol/topic-filter.js';
import { Acl } from './acl.js';
import { parseConfiguredRule } from './acl-rule.js';
import { OFFLINE_CLIENT } from './policy-permissions.js';
import { type ReadScope, readsAllOf } from './read-scope.js';

const topicsOf = (levels: number): string[] =>
  levels === 0
    ? []
    : ['a', 'b', 'c'].flatMap((first) => [first, ...topicsOf(levels - 1).map((rest) => `${first}/${rest}`)]);

it('agrees with a comparison of every topic', () => {
  const topics = topicsOf(4);
  const filter = fc
    .tuple(fc.array(fc.constantFrom('a', 'b', '+'), { maxLength: 2 }), fc.constantFrom('a', '+', '#', '#'))
    .map((levels) => levels.flat().join('/'));
  const rule = fc
    .tuple(fc.constantFrom('allow', 'deny'), fc.constantFrom('', 'user=ann ', 'user=bob '), filter)
    .map(([verdict, who, topic]) => parseConfiguredRule(`${verdict} subscribe ${who}${topic}`));
  const login = fc.array(rule).map((rules) => JSON.stringify({ source: 'jwt', rules: rules.map(({ line }) => line) }));
  const scope = (username: string) =>
    fc
      .tuple(fc.oneof(fc.constant('#'), filter), fc.option(login, { nil: undefined, freq: 2 }))
      .map(([one, loginPermissions]) => ({ clientId: 'c', username, loginPermissions, topicFilters: [one] }));
  const byDefault = fc.constantFrom('allow', 'deny', 'deny-with-rules');
  const property = fc.property(fc.array(rule), byDefault, scope('ann'), scope('bob'), (rules, verdict, ann, bob) => {
    const acl = new Acl(rules, { default: verdict });
    const reads = ({ clientId, username, loginPermissions, topicFilters }: ReadScope, topic: string) =>
      topicFilters.some((one) => topicMatches(one, topic)) &&
      acl.mayRead({ ...OFFLINE_CLIENT, clientId, username, loginPermissions }, topic) === 'allow';
    expect(readsAllOf(acl, ann, bob)).toBe(topics.every((topic) => !reads(bob, topic) || reads(ann, topic)));
  });
  fc.assert(property, { numRuns: 400, seed: 1 });
});
