import { expect, it } from '@jest/globals';
import fc from 'fast-check';
import { topicMatches } from '../protocol/topic-filter.js';
import { Acl } from './acl.js';
import { parseConfiguredRule } from './acl-rule.js';
import { OFFLINE_CLIENT } from './authorizer.js';
import { type ReadScope, readsAllOf } from './read-scope.js';

const topicsOf = (levels: number): string[] =>
  levels === 0
    ? []
    : ['a', 'b', 'c'].flatMap((first) => [first, ...topicsOf(levels - 1).map((rest) => `${first}/${rest}`)]);

const plainFilter = fc
  .tuple(fc.array(fc.constantFrom('a', 'b', '+'), { maxLength: 2 }), fc.constantFrom('a', '+', '#', '#'))
  .map((levels) => levels.flat().join('/'));
const deadLetterFilter = fc.constantFrom('#', '#', '$share/a/#', '+/+/a/#').map((rest) => `$refused/${rest}`);
const originals = ['a', 'b', '$a', '$b', '$SYS', '$refused', '$refused/a/a', '$refused/$share/a'].flatMap((first) => [
  first,
  `${first}/a`,
  `${first}/b`,
]);
const CERTIFICATES = '$sparkplug/certificates/spBv1.0/';
const BIRTH_RULES = ['#', 'a/#', 'b/#', '+/NBIRTH/a', 'a/DBIRTH/#'].map((rest) => `spBv1.0/${rest}`);

it.each([
  { kind: 'topic', topics: topicsOf(4), filter: plainFilter, read: fc.oneof(fc.constant('#'), plainFilter) },
  {
    kind: 'dead letter',
    topics: ['$share/a', '$share/b', 'a/a', 'a', 'b'].flatMap((source) => [
      `$refused/${source}`,
      ...originals.map((topic) => `$refused/${source}/${topic}`),
    ]),
    filter: fc.oneof(deadLetterFilter, fc.constantFrom('#', 'a/#', '+/a', '$a/#')),
    read: deadLetterFilter,
  },
  ...['', '$refused/a/'].map((prefix) => ({
    kind: `alarm below "${prefix}"`,
    topics: ['a', 'b', 'c', '$a', '$b', '$SYS', '$silent', '$refused'].flatMap((first) =>
      ['', '/a', '/b'].map((rest) => `${prefix}$silent/${first}${rest}`),
    ),
    filter: fc.constantFrom('#', 'a/#', '+/a', '$a/#', '$refused/#', '$silent/#', '$silent/a/#'),
    read: fc.constantFrom(`${prefix}$silent/#`, `${prefix}$silent/a/#`),
  })),
  ...['', '$refused/$share/a/', '$refused/a/'].map((prefix) => ({
    kind: `certificate below "${prefix}"`,
    topics: ['a', 'b', 'c'].flatMap((group) =>
      ['NBIRTH/a', 'NBIRTH/b', 'DBIRTH/a/a', 'DBIRTH/b/a', 'c'].map(
        (rest) => `${prefix}${CERTIFICATES}${group}/${rest}`,
      ),
    ),
    filter: fc.constantFrom('#', '$refused/#', '$sparkplug/#', `${CERTIFICATES}a/#`, ...BIRTH_RULES),
    read: fc.constantFrom(`${prefix}${CERTIFICATES}#`, `${prefix}${CERTIFICATES}a/#`),
  })),
])('agrees with a comparison of every $kind', ({ kind, topics, filter, read }) => {
  const rule = fc
    .tuple(fc.constantFrom('allow', 'deny'), fc.constantFrom('', 'user=ann ', 'user=bob '), filter)
    .map(([verdict, who, topic]) => parseConfiguredRule(`${verdict} subscribe ${who}${topic}`));
  const login = fc.array(rule).map((rules) => JSON.stringify({ source: 'jwt', rules: rules.map(({ line }) => line) }));
  const scope = (username: string) =>
    fc
      .tuple(read, fc.option(login, { nil: undefined, freq: 2 }))
      .map(([one, loginPermissions]) => ({ clientId: 'c', username, loginPermissions, topicFilters: [one] }));
  const byDefault = fc.constantFrom('allow', 'deny', 'deny-with-rules');
  const property = fc.property(fc.array(rule), byDefault, scope('ann'), scope('bob'), (rules, verdict, ann, bob) => {
    const acl = new Acl(rules, { default: verdict });
    const reads = ({ clientId, username, loginPermissions, topicFilters }: ReadScope, topic: string) =>
      topicFilters.some((one) => topicMatches(one, topic)) &&
      acl.mayRead({ ...OFFLINE_CLIENT, clientId, username, loginPermissions }, topic) === 'allow';
    expect(readsAllOf(acl, ann, bob)).toBe(topics.every((topic) => !reads(bob, topic) || reads(ann, topic)));
  });
  fc.assert(property, { numRuns: kind.startsWith('alarm') ? 30 : kind.startsWith('certificate') ? 100 : 400, seed: 1 });
});
