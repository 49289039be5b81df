import { expect, it } from '@jest/globals';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { Acl } from './acl.js';
import { parseConfiguredRule } from './acl-rule.js';
import { type InterimRules, interimRules } from './interim-rules.js';
import type { ConfiguredRules } from './peer-access.js';
import { OFFLINE_CLIENT } from './policy-permissions.js';

const CLAIM = `\${claim.tenant}`;
const PLAIN = ['#', 'a/#', 'b/#', '+/x', 'a/y', `\${username}/#`];
const TOPICS = ['a/x', 'a/y', 'b/x', 'b/y', 'c/a'];

function draw(prng: Prng, filters: readonly string[]): ConfiguredRules {
  const rule = () => `${prng.pick(['allow', 'deny'])} all ${prng.pick(['', '', 'user=a '])}${prng.pick(filters)}`;
  return {
    rules: Array.from({ length: prng.between(0, 3) }, rule),
    default: prng.pick(['allow', 'deny', 'deny-with-rules'] as const),
  };
}

/** The verdicts for each client, topic and action. */
function verdictsOf(
  { rules, default: byDefault, bounds }: ConfiguredRules & Partial<InterimRules>,
  stored: readonly string[],
): boolean[] {
  const acl = new Acl([], {});
  acl.update(new Map([[undefined, rules.map(parseConfiguredRule)]]), byDefault, bounds);
  acl.update(new Map([['set', stored.map(parseConfiguredRule)]]));
  return ['a', 'b', undefined].flatMap((username) => {
    const client = { ...OFFLINE_CLIENT, clientId: 'c', username };
    return TOPICS.flatMap((topic) => [
      acl.mayPublish(client, topic) === 'allow',
      acl.mayRead(client, topic) === 'allow',
    ]);
  });
}

const NOTHING = { claims: [], hasUsernames: false, hasLoginRules: false, restricted: [] };

it('allows exactly what both lists allow while an authorizer waits', () => {
  for (let seed = 0; seed < 300; seed++) {
    const prng = createPrng(seed);
    const [old, next, { rules: stored }] = [draw(prng, PLAIN), draw(prng, PLAIN), draw(prng, PLAIN)];
    const interim = interimRules(old, next, { ...NOTHING, restricted: 'all' }) ?? next;
    const after = verdictsOf(next, stored);
    const both = verdictsOf(old, stored).map((was, at) => was && after[at]);
    expect([seed, verdictsOf(interim, stored)]).toEqual([seed, both]);
  }
});

it('keeps each verdict on which both lists agree, whatever the value of a new claim', () => {
  for (let seed = 0; seed < 300; seed++) {
    const prng = createPrng(seed);
    const [old, { rules: stored }] = [draw(prng, PLAIN), draw(prng, PLAIN)];
    const next = draw(prng, ['#', 'a/#', '+/x', `${CLAIM}/#`, `${CLAIM}/x`, `\${clientid}/${CLAIM}`]);
    const tenant = prng.pick(['a', 'b']);
    const before = verdictsOf(old, stored);
    const after = verdictsOf({ ...next, rules: next.rules.map((rule) => rule.replace(CLAIM, tenant)) }, stored);
    const interim = verdictsOf(interimRules(old, next, { ...NOTHING, claims: ['tenant'] }) ?? next, stored);
    expect([seed, interim.filter((is, at) => is !== before[at] && is !== after[at])]).toEqual([seed, []]);
  }
});

it('continues from the interim rules at a second change, and repeats a change without effect', () => {
  for (let seed = 0; seed < 100; seed++) {
    const prng = createPrng(seed);
    const [first, second, third] = [draw(prng, PLAIN), draw(prng, [...PLAIN, `${CLAIM}/x`]), draw(prng, PLAIN)];
    const running = interimRules(first, second, { ...NOTHING, claims: ['tenant'] }) ?? second;
    const pending = { ...NOTHING, restricted: 'all' } as const;
    const interim = interimRules(running, third, pending) ?? third;
    const after = verdictsOf(third, []);
    expect([seed, verdictsOf(interim, [])]).toEqual([seed, verdictsOf(running, []).map((was, at) => was && after[at])]);
    expect(interimRules(interim, third, pending) ?? third).toEqual(interim);
  }
});

it('takes any number of changes, and keeps the rules with which the broker started as their bound', () => {
  const pending = { ...NOTHING, restricted: 'all' } as const;
  const first = { rules: ['allow all a/#'], default: 'deny' } as const;
  let running: ConfiguredRules = first;
  const sizes = new Set<number>();
  for (let change = 100; change < 140; change++) {
    const next = { rules: [`deny all ${change}`, 'allow all #'], default: 'deny' } as const;
    running = interimRules(running, next, pending) ?? next;
    sizes.add(JSON.stringify(running).length);
  }
  expect([sizes.size, verdictsOf(running, [])]).toEqual([32, verdictsOf(first, [])]);
});
