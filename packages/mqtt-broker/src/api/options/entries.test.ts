// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of entries are plain text

// One-line entries: mistakes are reported, any topic can be quoted, and existing entries keep their meaning.

import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import fc from 'fast-check';
import { allowRuleFor, parseAclRule, parseConfiguredRule, parseStoredRule } from '../../access/acl-rule.js';
import { ruleWarnings } from '../../access/acl-rule-warnings.js';
import { parseAutoSubscription } from '../../connection/auto-subscribe.js';
import { TopicRewrite } from '../../connection/topic-rewrite.js';
import { quoteTopic } from '../../protocol/config-entry-parser.js';
import { parseTopicFilter } from '../../protocol/topic-filter.js';
import { capturesOf, fillTemplate, parseTopicTemplate } from '../../protocol/topic-template.js';
import { resolveStorageRules } from '../../storage/log/storage-rules.js';
import { resolveStreamPolicies } from '../../storage/log/stream-config-parser.js';
import { checkBroker } from './check-broker-options.js';
import { type BrokerOptions, resolveBrokerOptions } from './options.js';

const RUNS = { seed: 1, numRuns: 1500 };
const CLIENT = { clientId: 'c', username: 'ann' };

const warningsOf = (options: BrokerOptions): readonly string[] => resolveBrokerOptions(options).warnings;
const stream = (...streams: string[]): BrokerOptions => ({ engine: { streams } });

describe('An ambiguous access rule', () => {
  it.each([
    [
      'deny publish plant/door user=guest',
      /contains " ", which has no special meaning .* inside the entry: "plant\/door user=guest"/,
    ],
    ['deny publish guest plant/#', 'contains " ", which'],
    ['deny publish plant/door, plant/gate', 'contains ",", which'],
    ['deny publish plant/door;plant/gate', 'contains ";", which'],
    ['deny all user=\u201cguest\u201d plant/#', /a typographic quote \(\u201c, U\+201C\)/],
    ['deny all client=pump\u20137 plant/#', /a typographic dash/],
    ['deny all user=guest" plant/#', /a stray character/],
    ['deny all \u2018plant/door\u2019', /a typographic quote/],
    ['deny all \u200bplant/#', /an invisible character \(U\+200B\)/],
    ['deny all plant/\uff03', /a full-width sign/],
    ['deny all "plant/door', 'contains "\\"", which'],
    ['deny all plant/door*', 'contains "*", which'],
    ['deny all inbox/$username', 'contains "$username", which'],
    ['deny all inbox/${username', 'contains "${username", which'],
    ['deny all topic=plant/#', 'contains "topic=", which'],
    ['deny all mqtt://broker/plant/#', 'contains "mqtt://", which'],
    ['deny all plant/door|plant/gate', 'contains "plant/door|plant/", which'],
    ['deny all plant/(door|gate)/#', 'contains "(door|", which'],
    ['deny all plant/<id>/set', 'contains "<id>", which'],
    ['deny all plant/...', 'contains "...", which'],
    ['deny all plant/\u2026', /an ellipsis/],
    ['deny all [plant/door]', 'contains "[plant/door]", which'],
    ['deny all plant.>', 'contains ">", which'],
    ['deny all plant\\door', 'contains "\\\\", which'],
    ['deny all plant\u2215door', /in place of \//],
    ['deny all plant/\u266f', /in place of #/],
    ['deny all plant/dev-%c/#', 'contains "%c", which'],
    ['deny all plant/:clientid/#', 'contains "/:clientid", which'],
    ['deny all user=<guest> plant/#', /a stray character/],
    ['deny all user=!admin plant/#', /a stray character/],
    ['deny all user=guest: plant/#', /a stray character/],
    ['deny all user=ann,bob client=c a', /a rule for each name/],
  ])('is rejected when new, and stays in force with a warning when configured: %s', (line, why) => {
    expect(() => parseAclRule(line)).toThrow(why);
    expect(parseConfiguredRule(line).warning).toMatch(why);
  });

  it.each([
    'allow all user=auth0|17 users/auth0|17/#',
    'allow all client={3f2504e0-4f89} devices/{3f2504e0-4f89}/#',
    'allow all client=aa:bb:cc homie/aa:bb:cc/$state',
    'allow all k%c3%bcche/lamp(1)',
  ])('is not assumed for names that devices really have: %s', (line) => {
    expect(parseAclRule(line).warning).toBeUndefined();
  });

  it('is rejected with the name of the character that cannot be parsed', () => {
    expect(() => parseConfiguredRule('deny\u00a0all a')).toThrow(/contains a no-break space \(U\+00A0\)/);
    expect(() => parseConfiguredRule('deny\tall a')).toThrow(/contains a tab/);
  });
});

describe('The other entries', () => {
  it.each<[BrokerOptions, RegExp]>([
    [stream('s keep=30d bytes=50 GiB sensors/#'), /the topic "GiB sensors\/#" contains " "/],
    [stream('s Keep=30d sensors/#'), /contains " "/],
    [stream('s sensors/temp keep=30d'), /contains " "/],
    [stream('s Keep=30d'), /contains "Keep=30d"/],
    [stream('s keep=1d keep=2d a'), /keep is given twice/],
    [stream('s d/${clientid}/#'), /contains "\$\{"/],
    [stream('s "a b"'), /the quotes are part of the topic. Write #"a b"/],
    [{ engine: { storageRules: ['redis a/b c/#'] } }, /the storage rule .* contains " "/],
    [{ engine: { storageRules: ['redis a/#', 'default a/b'] } }, /"default a\/b" never applies/],
    [{ autoSubscribe: ['QoS=1 c/#'] }, /the automatic subscription .* contains " "/],
    [{ autoSubscribe: ['c/%c'] }, /contains "%c"/],
    [{ rewrite: ['both a/# -> b/$1'] }, /contains "\$1"/],
    [{ rewrite: ['both a/+ -> b/\\1'] }, /contains "\\\\1"/],
    [{ rewrite: ['both a -> b -> c'] }, /contains "->"/],
    [{ rewrite: ['both a/# -> b', 'publish a/x -> c'] }, /"publish a\/x -> c" never applies/],
  ])('get a warning: %j', (options, why) => {
    expect(warningsOf(options)).toEqual([expect.stringMatching(why)]);
  });

  it('get no warning if they are unambiguous', () => {
    const options = {
      rewrite: ['publish a/# -> b', 'both a/x -> c/${username}', 'both "x y/+" -> "y x/${1}"'],
      autoSubscribe: ['qos=1 nl $replay/latest,acknowledged/k\u00fcche/a-b/${clientid}'],
      ...stream('s keep=1.5h bytes=0.5GiB "living room/#"', 't #"a, b"', 'u site=7/#'),
    };
    expect(warningsOf(options)).toEqual([]);
    expect(resolveBrokerOptions(options).engine.streams).toMatchObject([
      { topicFilter: 'living room/#', retentionMs: 5_400_000, retentionBytes: 2 ** 29 },
      { topicFilter: 'a, b' },
      { topicFilter: 'site=7/#' },
    ]);
  });

  it('get one warning from a check, as access rules do', async () => {
    const said: unknown[] = [];
    const logger = { ...nullLogger, warn: (text: unknown) => void said.push(text) };
    const options = { ...stream('s a b'), auth: { acl: { rules: ['deny all c d'] } } };
    expect(await checkBroker(options, { clock: new ManualClock(), logger, storages: [] })).toEqual([]);
    expect(said).toEqual([expect.stringContaining('"s a b"'), expect.stringContaining('"deny all c d"')]);
  });
});

describe('An access rule that never applies', () => {
  const warnings = (lines: readonly string[]) => ruleWarnings(lines.map(parseAclRule));

  it.each([
    ['allow all user=shelly #', 'deny all user=shelly door/#'],
    ['allow all a/+', 'deny publish user=ann client=c a/b'],
    ['deny all a/#', 'allow subscribe client=c a/+/c'],
    ['allow publish a/#', 'allow subscribe a/#', 'deny all a/b'],
    ['allow all d/${clientid}/#', 'deny publish d/${clientid}/config'],
    ['allow all ${username}/#', 'deny all user=ann ann/secret'],
    ['allow all a/#', 'allow all a/b'],
  ])('is reported: %s, then %s', (...lines) => {
    expect(warnings(lines)).toEqual([expect.stringContaining(`${JSON.stringify(lines.at(-1))} never applies`)]);
  });

  it.each([
    ['deny all door/#', 'allow all #'],
    ['allow all user=ann #', 'deny all door/#'],
    ['allow all client=c #', 'deny all user=ann door/#'],
    ['allow all user=ann client=c #', 'deny all client=c door/#'],
    ['allow publish #', 'deny all door/#'],
    ['allow all a/+', 'deny all a/#'],
    ['allow all #', 'deny all $SYS/#'],
    ['allow all #', 'deny all #'],
    ['allow all d/${clientid}', 'deny all d/+'],
    ['allow all d/${clientid}', 'deny all d/${username}'],
    ['allow all ${username}/#', 'allow all user=a/b a/b/#'],
  ])('is not reported: %s, then %s', (...lines) => {
    expect(warnings(lines)).toEqual([]);
  });
});

const PIECES = ['a', 'b', '/', '/', ' ', ' ', '  ', '"', '"', "'", '\t', '\u00a0', '\u2013', ',', '-', '\\', '=', '$1'];
const WORDS = [
  'keep=1d ',
  'bytes=5 ',
  'store=x ',
  'qos=1 ',
  'nl ',
  'user=a ',
  'client="b c" ',
  ' -> ',
  '/+',
  '/#',
  '#"',
];
const text = (...pieces: string[]) =>
  fc.array(fc.constantFrom(...pieces), { minLength: 1, maxLength: 7 }).map((parts) => parts.join(''));

it('A quoted topic is read back unchanged, and without a warning', () => {
  fc.assert(
    fc.property(text(...PIECES, 'keep=1d', 'nl ', 'user=a', ' -> '), (topic) => {
      const quoted = quoteTopic(topic);
      const rewrite = [`publish ${quoted} -> ${quoteTopic(`${topic}/x`)}`];
      const options = { rewrite, engine: { streams: [`s ${quoted}`], storageRules: [`redis ${quoted}`] } };
      expect(warningsOf({ ...options, autoSubscribe: [quoted] })).toEqual([]);
      const { streams, storageRules } = resolveBrokerOptions(options).engine;
      const read = [...streams, ...storageRules, parseAutoSubscription(quoted)];
      expect(read.map(({ topicFilter }) => topicFilter)).toEqual([topic, topic, topic]);
      expect(resolveStreamPolicies([`s ${quoteTopic(`${topic}/#`)}`])[0]?.topicFilter).toBe(`${topic}/#`);
      expect(TopicRewrite.of(rewrite)?.topicName(topic, CLIENT)).toBe(`${topic}/x`);
      if (topic.includes('"') && topic.includes("'")) return;
      expect(parseAclRule(allowRuleFor(topic, 'all', topic, topic))).toMatchObject({
        username: topic,
        clientId: topic,
        topicFilter: topic,
      });
    }),
    { ...RUNS, numRuns: 500 },
  );
});

// The grammars of the versions without a tokenizer. Each returns undefined for a line that it rejects.
describe('A line that earlier versions accept keeps its meaning:', () => {
  const rest = text(...PIECES, ...WORDS);
  const isPlain = (filter: string) => parseTopicFilter(filter, { bytesMax: 999, levelsMax: 99 }).kind === 'plain';
  const holds = (start: string, check: (line: string) => void) =>
    fc.assert(
      fc.property(rest, (end) => check(start + end)),
      RUNS,
    );

  it('an access rule; and no rule is accepted that they would reject, since they read the same metadata', () => {
    const name = `"[^"]+"|'[^']+'|[^\\s"']\\S*`;
    const form = new RegExp(`^deny +all +(?:user=(${name}) +)?(?:client=(${name}) +)?(\\S.*)$`);
    const unquoted = (word: string) => (/^(?:"[^"]*"|'[^']*')$/.test(word) ? word.slice(1, -1) : word);
    holds('deny all ', (line) => {
      const [, user, client, filter] = form.exec(line.trim()) ?? [];
      if (filter === undefined || /^(user|client)=/.test(filter) || !isPlain(unquoted(filter)))
        return expect(() => parseStoredRule(line)).toThrow(/cannot be read/);
      expect(parseStoredRule(line)).toMatchObject({
        username: user && unquoted(user),
        clientId: client && unquoted(client),
        topicFilter: unquoted(filter),
      });
    });
  });

  it('a stream', () => {
    holds('s ', (line) => {
      const [, options = '', filter = ''] =
        /^s \s*((?:(?:keep=\d+[smhd]|bytes=\d+|store=x) \s*)*)(.*)$/.exec(line.trim()) ?? [];
      if (/^(keep|bytes|store)=/.test(filter) || !isPlain(filter)) return;
      expect(resolveStreamPolicies([line])).toEqual([
        {
          name: 's',
          topicFilter: filter,
          retentionMs: (options.includes('keep') ? 1 : 7) * 86_400_000,
          retentionBytes: options.includes('bytes') ? 5 : 0,
          store: options.includes('store') ? 'x' : 'strict',
        },
      ]);
    });
  });

  it('a storage rule', () => {
    holds('redis ', (line) => {
      const [, topicFilter = ''] = /^redis +(.+)$/.exec(line.trim()) ?? [];
      if (isPlain(topicFilter)) expect(resolveStorageRules([line])).toEqual([{ storage: 'redis', topicFilter }]);
    });
  });

  it('an automatic subscription', () => {
    holds('', (line) => {
      const words = line.trim().replace(/ +/g, ' ');
      const [, options = '', topicFilter = ''] = /^((?:qos=1 |nl )*)(.*)$/.exec(words) ?? [];
      if (topicFilter.startsWith('qos=') || !isPlain(topicFilter)) return;
      const expected = { ...(options.includes('qos') && { qos: 1 }), ...(options.includes('nl') && { noLocal: true }) };
      expect(parseAutoSubscription(line)).toEqual({ ...expected, topicFilter });
    });
  });

  it('a rewrite rule', () => {
    fc.assert(
      fc.property(rest, rest, (left, right) => {
        const line = `both ${left} -> ${right}`;
        const [, from = '', to = ''] = /^both +(\S.*?) -> (.*)$/.exec(line.trim()) ?? [];
        const template = parseTopicTemplate(from.trimEnd(), to.trimStart(), []);
        if (typeof template === 'string') return;
        const topic = template.from.replace(/[+#]/g, 'x');
        const expected = fillTemplate(template, capturesOf(template.from, topic), () => undefined);
        expect(TopicRewrite.of([line])?.topicName(topic, CLIENT)).toBe(expected);
      }),
      RUNS,
    );
  });
});
