// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { covers, overlaps, topicMatches } from '../protocol/topic-filter.js';
import { Acl } from './acl.js';
import { parseAclRule, parseConfiguredRule, parseStoredRule } from './acl-rule.js';
import type { ClientIdentity } from './authorizer.js';
import { DenialCause } from './denial-cause.js';

const client = (clientId: string, username?: string): ClientIdentity => ({
  clientId,
  username,
  peer: { address: '192.0.2.1', port: 1, scope: 'remote' },
  version: 5,
});

const acl = (rules: readonly string[], byDefault: 'allow' | 'deny' | 'deny-with-rules' = 'deny-with-rules') =>
  new Acl(rules.map(parseConfiguredRule), { default: byDefault });

describe('user=""', () => {
  it('selects anonymous clients only', () => {
    const rules = acl(['allow all user="" public/#', "allow all user='' client=a own"]);
    const verdicts = [client('a'), client('b'), client('a', 'ann')].map((one) => [
      rules.mayPublish(one, 'public/1'),
      rules.maySubscribe(one, 'own'),
    ]);
    expect(verdicts).toEqual([
      ['allow', 'allow'],
      ['allow', 'deny'],
      ['deny', 'deny'],
    ]);
  });

  it('is rejected for the metadata, where earlier versions would read it as a denial of everything', () => {
    for (const parse of [parseAclRule, parseStoredRule])
      expect(() => parse('allow all user="" public/#')).toThrow(/only in mqtt.acl.rules/);
  });
});

describe('Acl', () => {
  it('decides by the first rule that matches a request', () => {
    const rules = acl(['deny publish plant/alarm', 'allow all plant/#', 'allow subscribe user=ann status/+']);
    const ann = client('a', 'ann');
    expect(rules.mayPublish(ann, 'plant/alarm')).toBe('deny');
    expect(rules.mayPublish(ann, 'plant/1')).toBe('allow');
    expect(rules.mayPublish(ann, 'plant/1')).toBe('allow'); // from the cache
    expect(rules.mayPublish(ann, 'status/1')).toBe('deny'); // a different action
    expect(rules.maySubscribe(ann, 'status/1')).toBe('allow');
    expect(rules.maySubscribe(client('b', 'bob'), 'status/1')).toBe('deny');
    expect(rules.maySubscribe(client('ann'), 'status/1')).toBe('deny');
    expect(acl(['allow all client=a x']).mayPublish(client('b'), 'x')).toBe('deny');
  });

  // [attack 41]
  it('denies by default once there is a rule, and allows everything without rules (attack 41)', () => {
    expect(acl([]).mayPublish(client('a'), 'x')).toBe('allow');
    expect(acl([], 'deny').mayPublish(client('a'), 'x')).toBe('deny');
    expect(acl(['allow all y']).mayPublish(client('a'), 'x')).toBe('deny');
    expect(acl(['deny all y'], 'allow').mayPublish(client('a'), 'x')).toBe('allow');
  });

  // [attack 14]
  it('allows a subscription by a rule that covers it, and denies it by a rule that overlaps it', () => {
    const rules = acl(['deny subscribe secret/#', 'allow subscribe a/+', 'allow subscribe #'], 'deny');
    for (const filter of ['#', 'secret', 'secret/1', '+/1', '+', 'secret/+/x']) {
      expect(rules.maySubscribe(client('a'), filter)).toBe('deny');
    }
    expect(rules.maySubscribe(client('a'), 'a/#')).toBe('allow');
    const narrow = acl(['allow subscribe a/+']);
    expect(narrow.maySubscribe(client('a'), 'a/b')).toBe('allow');
    for (const filter of ['a/#', '#', '+/+', 'a/b/c', 'a'])
      expect(narrow.maySubscribe(client('a'), filter)).toBe('deny');
  });

  it('grants a partly readable subscription, and delivers only the readable topics', () => {
    const rules = acl([
      'deny subscribe plant/secret/#',
      'allow subscribe user=ann plant/#',
      'allow subscribe user=bob x',
    ]);
    const ask = (who: ClientIdentity, topicFilter: string, asked = topicFilter) =>
      rules.maySubscribe(who, topicFilter, { topicFilter: asked });
    const [ann, bob, eve] = ['ann', 'bob', 'eve'].map((name) => client(name, name)) as [
      ClientIdentity,
      ClientIdentity,
      ClientIdentity,
    ];
    expect([ask(ann, 'plant/1/#'), rules.readsPart(ann)]).toEqual(['allow', false]); // the whole filter
    expect([ask(ann, '#', '$share/g/#'), ask(ann, 'plant/secret/#'), ask(ann, 'other/#'), ask(ann, 'other')]).toEqual([
      'deny',
      'deny',
      'deny',
      'deny',
    ]);
    expect(rules.readsPart(ann)).toBe(false);
    for (const topicFilter of ['#', '+/1', 'plant/#']) {
      expect([ask(ann, topicFilter), rules.readsPart(ann)]).toEqual(['allow', true]);
      rules.update(new Map([['stored', []]])); // new rules cause all subscriptions to be rechecked
    }
    expect(['plant/1', 'plant/secret/1', 'x', '$SYS/broker/uptime'].map((topic) => rules.mayRead(ann, topic))).toEqual([
      'allow',
      'deny',
      'deny',
      'deny',
    ]);
    expect([ask(bob, '#'), ask(eve, '#')]).toEqual(['allow', 'deny']);
    const strict = new Acl([parseAclRule('allow all plant/#')], { subscriptions: 'whole' });
    expect(strict.maySubscribe(ann, '#', { topicFilter: '#' })).toBe('deny');
    const open = acl(['deny all secret/#'], 'allow');
    expect([open.maySubscribe(ann, '#', { topicFilter: '#' }), open.mayRead(ann, 'secret/1')]).toEqual([
      'allow',
      'deny',
    ]);
  });

  it('allows a shared subscription only if the share rules allow it too', () => {
    const shareRules = ['allow subscribe user=ann workers/#'];
    const rules = new Acl([parseAclRule('allow subscribe jobs/#')], { shareRules }).with(new Map());
    const ask = (username: string, group: string, filter: string) =>
      rules.maySubscribe(client('c', username), filter, { topicFilter: `$share/${group}/${filter}` });
    expect(ask('ann', 'workers', 'jobs/1')).toBe('allow');
    expect([ask('bob', 'workers', 'jobs/1'), ask('ann', 'g', 'jobs/1'), ask('ann', 'workers', 'x')]).not.toContain(
      'allow',
    );
    const denied = { action: 'subscribe', topic: '$share/workers/jobs/1' } as const;
    expect(new DenialCause(rules).of(client('c', 'bob'), denied)).toContain('mqtt.acl.share_rules');
  });

  it('parses quoted names with spaces, and distinguishes them from topics with spaces', () => {
    const room = client('living room', 'living room');
    for (const rule of [
      'deny all user="living room" secret/#',
      "deny all user='living room' secret/#",
      'deny all client="living room" secret/#',
      'deny all user="living room" client=\'living room\' "secret/#"',
    ]) {
      const rules = acl([rule], 'allow');
      expect([rules.mayPublish(room, 'secret/1'), rules.mayPublish(client('x', 'living'), 'secret/1')]).toEqual([
        'deny',
        'allow',
      ]);
    }
    const topics = acl(['allow all user=ann home/living room/#', 'allow all user="ann" living room', 'allow all a b']);
    for (const topic of ['home/living room/1', 'living room', 'a b'])
      expect(topics.mayPublish(client('x', 'ann'), topic)).toBe('allow');
    expect(acl(['allow all user=ann "living room"']).mayPublish(client('x', 'ann'), 'living room')).toBe('allow');
  });

  it('explains that a per-user rule does not apply to an unverified name', () => {
    const cause = new DenialCause(acl(['allow all user=ann plant/#']));
    const asked = { action: 'subscribe', topic: 'plant/#' } as const;
    expect(cause.of({ ...client('a'), claimedName: 'ann' }, asked)).toMatch(
      /allows it for "ann", but that name is unverified/,
    );
    expect(cause.of({ ...client('a'), claimedName: 'bob' }, asked)).toBe('no access rule allows it');
    expect(cause.of(client('a', 'bob'), asked)).toBe('no access rule allows it');
    const token = ['eyJh', 'eyJz', 'c2ln'].join('.');
    const forToken = new DenialCause(acl([`allow all user=${token} #`]));
    expect(forToken.of({ ...client('a'), claimedName: token }, asked)).toMatch(/allows it for a token,/);
  });

  it('explains that a rule with a placeholder does not apply to a name with a slash', () => {
    const rules = acl(['deny all inbox/${clientid}', 'allow all ${username}/#', 'allow all inbox/#']);
    const device = client('a/b', 'plant/a59450');
    expect(rules.whyDenied(device, 'subscribe', 'plant/a59450/#')).toMatch(
      /^no access rule allows it: the user name contains a slash, so no allow rule with \$\{username\} applies/,
    );
    expect(rules.whyDenied(device, 'publish', 'inbox/c')).toMatch(/denies inbox\/\+: the client id contains a slash/);
    expect(rules.whyDenied(device, 'publish', 'other/x')).toBe('no access rule allows it');
  });

  it.each([
    ['deny all user=living room secret/#', /user="living room" for a name with a space, or user="living"/],
    ['deny all client=living room secret/#', /client="living room"/],
    ['deny all user=living\\ room secret/#', /must be quoted/],
    ['deny all user=living%20room secret/#', /user="living room"/],
    ['deny all user="living room secret/#', /quotes/],
    ['deny all username=ann secret/#', /user=NAME/],
    ['deny all user = ann secret/#', /user=NAME/],
    ['deny all client_id: a secret/#', /client=ID/],
    ['deny all client=sensor-* secret/#', /cannot contain wildcards: .* client="sensor-\*" for exactly this name/],
    ['deny all user=ann,bob secret/#', /a rule for each name, or user="ann,bob"/],
    ['allow all client=${clientid} devices/#', /placeholders are only valid in topics/],
    ['deny all secret/*', /\+ matches one level/],
    ['deny publish $delayed/#', /the topic after \$delayed/],
    ['deny subscribe $replay/earliest/secret/#', /cannot be read/],
    ['deny subscribe $queue/secret/#', /omit \$queue\//],
    ['allow all devices/%c/#', /\$\{clientid\}/],
  ])('rejects a likely typo, and shows the correct syntax: %s', (line, why) => {
    expect(() => parseAclRule(line)).toThrow(why);
  });

  // [attack 11] [attack 40]
  it('treats client ids and user names as literals, never as patterns (attacks 40 and 41)', () => {
    const rules = acl(['allow all devices/${clientid}/#', 'allow publish users/${username}/in']);
    expect(rules.maySubscribe(client('d1', 'ann'), 'devices/d1/#')).toBe('allow');
    expect(rules.mayPublish(client('d1', 'ann'), 'devices/d1/state')).toBe('allow');
    expect(rules.mayPublish(client('d1', 'ann'), 'users/ann/in')).toBe('allow');
    expect(rules.mayPublish(client('d1', 'ann'), 'devices/d2/state')).toBe('deny');
    for (const odd of ['+', '#', 'd1/x', '', '+/#', 'd+', '${username}/', '$SYS', '/']) {
      expect(rules.maySubscribe(client(odd, odd), `devices/${odd}/#`)).toBe('deny');
      expect(rules.mayPublish(client(odd, odd), 'devices/d1/state')).toBe('deny');
      expect(rules.mayPublish(client(odd, odd), 'users/ann/in')).toBe('deny');
    }
    // Substitution is a single pass: placeholders inside a value are not expanded.
    expect(rules.mayPublish(client('{username}', 'ann'), 'devices/ann/x')).toBe('deny');
    expect(rules.mayPublish(client('d1'), 'users//in')).toBe('deny');
    expect(rules.mayPublish(client('d1'), 'users/undefined/in')).toBe('deny');
  });

  it('does not let an unusual name bypass a deny rule', () => {
    const rules = acl(['deny all inbox/${username}/private', 'allow all #']);
    expect(rules.mayPublish(client('a', 'ann'), 'inbox/ann/private')).toBe('deny');
    expect(rules.mayPublish(client('a', 'ann'), 'inbox/bob/private')).toBe('allow');
    for (const odd of [undefined, '+', 'a/b', '#']) {
      expect(rules.mayPublish(client('a', odd), 'inbox/bob/private')).toBe('deny');
    }
  });

  it('applies new rules immediately', () => {
    const rules = acl([]);
    const ann = client('a', 'ann');
    expect(rules.mayPublish(ann, 'x')).toBe('allow');
    rules.update(new Map([['stored', [parseAclRule('allow all y')]]]));
    expect(rules.mayPublish(ann, 'x')).toBe('deny');
    rules.update(new Map([['stored', []]]));
    expect(rules.mayPublish(ann, 'x')).toBe('allow');
  });

  it.each([
    '',
    'allow',
    'allow all',
    'permit all #',
    'allow read #',
    'allow all a/#/b',
    'allow all a+',
    'allow all ${client}/#',
    'allow all $share/g/x',
    'allow all client=a user=b x',
    'allow all user= x',
    'allow all devices/${property.name}/#',
  ])('rejects %j as a rule', (line) => {
    expect(() => parseAclRule(line)).toThrow(/access rule/);
  });
});

it('evaluates every rule that matches a topic, whatever its first level', () => {
  const filter = fc
    .array(fc.constantFrom('a', 'b', '+', ''), { minLength: 1, maxLength: 3 })
    .map((levels) => levels.join('/'))
    .filter((text) => text !== '');
  const rule = fc.record({ permission: fc.constantFrom('allow', 'deny'), filter });
  fc.assert(
    fc.property(fc.array(rule, { maxLength: 6 }), fc.array(filter, { minLength: 1, maxLength: 4 }), (rules, asked) => {
      const tested = acl(rules.map((one) => `${one.permission} subscribe ${one.filter}`));
      for (const topicFilter of asked) {
        const concerns = (one: (typeof rules)[number]) =>
          one.permission === 'allow' ? covers(one.filter, topicFilter) : overlaps(one.filter, topicFilter);
        const expected = rules.find(concerns)?.permission ?? (rules.length > 0 ? 'deny' : 'allow');
        expect(tested.maySubscribe(client('a'), topicFilter)).toBe(expected);
      }
    }),
    { numRuns: 1000 },
  );
});

it('overlaps() returns whether any topic matches both filters', () => {
  const level = fc.constantFrom('a', 'b', '+', '', '$x');
  const filter = fc
    .tuple(fc.array(level, { minLength: 1, maxLength: 3 }), fc.boolean())
    .map(([levels, open]) => [...levels, ...(open ? ['#'] : [])].join('/'))
    .filter((text) => text !== '');
  const topic = fc
    .array(fc.constantFrom('a', 'b', '', '$x', 'c'), { minLength: 1, maxLength: 4 })
    .map((all) => all.join('/'));
  fc.assert(
    fc.property(filter, filter, topic, (one, other, name) => {
      expect(overlaps(one, other)).toBe(overlaps(other, one));
      if (name !== '' && topicMatches(one, name) && topicMatches(other, name)) expect(overlaps(one, other)).toBe(true);
      if (covers(one, other)) expect(overlaps(one, other)).toBe(true);
    }),
    { numRuns: 2000 },
  );
  for (const [one, other] of [
    ['a/b', 'a/c'],
    ['a/+', 'a'],
    ['#', '$SYS/x'],
    ['+/x', '$SYS/x'],
    ['a/+/c', 'a/b/d'],
  ] as const) {
    expect(overlaps(one, other)).toBe(false);
  }
});

it('limits the cached verdicts of all clients together, and keeps those of a client with few topics', () => {
  const rules = acl(['allow all #']);
  const [modest, first] = [client('modest'), client('first')];
  rules.mayPublish(modest, 'status');
  for (const one of [first, ...Array.from({ length: 300 }, (_, i) => client(String(i)))])
    for (let k = 0; k < 60; k++) rules.mayPublish(one, String(k).padEnd(1000, 'x'));
  expect([[...rules.publishedBy(modest)], [...rules.publishedBy(first)]]).toEqual([['status'], []]);
});

it('counts all verdicts of a large cache, because it outlives its connection', () => {
  const rules = acl(['allow all #']);
  const first = client('first');
  const names = Array.from({ length: 9 }, (_, k) => String(k).padEnd(128, 'x'));
  for (const one of [first, ...Array.from({ length: 12_000 }, (_, i) => client(String(i)))])
    for (const name of names) rules.mayPublish(one, name);
  expect([...rules.publishedBy(first)]).toEqual([]);
});
