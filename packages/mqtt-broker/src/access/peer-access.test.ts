import { expect, it } from '@jest/globals';
import { Acl } from './acl.js';
import { parseConfiguredRule } from './acl-rule.js';
import { type AccessDifferences, PeerAccess } from './peer-access.js';
import { identityOf } from './policy-permissions.js';

const ann = identityOf({ clientId: 'billing', username: 'ann' });

function access(own: string[], differences: AccessDifferences, client = ann) {
  const acl = new Acl(own.map(parseConfiguredRule), {});
  const peers = new PeerAccess(acl);
  peers.update(differences);
  const contests = (topicFilter: string) =>
    peers.contests(
      client,
      topicFilter,
      { topicFilter },
      acl.maySubscribe(client, topicFilter, { topicFilter }) === 'deny',
    );
  return { peers, contests };
}

const withRules = (...rules: string[]): AccessDifferences => ({
  rules: [{ rules, default: 'deny-with-rules' }],
  hasOthers: false,
});
const [RED, BLUE, SECRET] = ['allow all red/#', 'allow all blue/#', 'deny subscribe red/secret'];

it.each([
  ['a rule that only the peer has', [RED], [RED, BLUE], 'blue/#', true],
  ['a filter that both deny', [RED], [RED, BLUE], 'green/#', false],
  ['a filter that both allow', [RED], [RED, BLUE], 'red/#', false],
  ['a part that only the peer allows', [RED], [RED, BLUE], '#', true],
  ['a part that only this broker allows', [RED, BLUE], [RED], '#', false],
  ['a part that only this broker denies', [SECRET, RED], [RED], 'red/#', true],
  ['a part that only the peer denies', [RED], [SECRET, RED], '#', false],
  ['another order', [SECRET, RED], [RED, SECRET], 'red/#', true],
  ['a peer without rules', [RED], [], '#', true],
  ['a rule for publishers', [RED], [RED, 'allow publish blue/#'], '#', false],
  ['a rule of a later version', [RED], ['permit everything'], 'blue/#', true],
])('%s', (_name, own, peer, filter, isContested) => {
  expect(access(own, withRules(...peer)).contests(filter)).toBe(isContested);
});

it('with unknown differences, contests every denial, but no subscription that is partly readable by the same rules', () => {
  const { contests } = access([RED], { rules: [], hasOthers: true });
  expect(['blue/#', '#', 'red/#'].map(contests)).toEqual([true, false, false]);
});

const DENY_BLUE = 'deny all blue/#';
it.each([
  [[], [RED], 'blue/#', false],
  [['logins'], [RED], 'blue/#', false],
  [['names'], [RED], 'blue/#', true],
  [['loginRules'], [RED], 'blue/#', true],
  [['loginRules'], [DENY_BLUE, RED], 'blue/#', false],
  [['parts'], [RED], 'blue/#', true],
  [['parts'], [RED], 'blue/a', false],
  [['unknown'], [DENY_BLUE, RED], 'blue/#', true],
] as const)('with differences in %j, a denial by the shared rules %j of %s is contested: %s', (...row) => {
  const [ruleInputs, rules, filter, isContested] = row;
  expect(access([...rules], { rules: [], hasOthers: true, ruleInputs }).contests(filter)).toBe(isContested);
});

it('with other logins, contests the denial of an anonymous client, of an authorizer, and of rules that differ', () => {
  const differences = { rules: [], hasOthers: true, ruleInputs: ['logins'] } as const;
  const anonymous = identityOf({ clientId: 'billing', username: undefined });
  expect(access([RED], differences, anonymous).contests('blue/#')).toBe(true);
  expect(access([RED], differences).peers.contests(ann, 'red/a', { topicFilter: 'red/a' }, true)).toBe(true);
  expect(access([RED], { ...differences, rules: withRules(RED, BLUE).rules }).contests('blue/#')).toBe(true);
});

it('publishes a due message that a peer would publish', () => {
  const { peers } = access([RED], withRules(RED, BLUE));
  expect(['blue/a', 'green/a'].map((topic) => peers.wouldPublish(ann, topic))).toEqual([true, false]);
});
