// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the placeholders of expressions
import { describe, expect, it } from '@jest/globals';
import { VALUES_MAX } from './last-values.js';
import { PayloadRules, type PayloadSettings } from './payload-rules.js';
import { PayloadStep } from './payload-step.js';

const STREAMS = ['spBv1.0/#', '$sparkplug/#'];
const SPARKPLUG = { decode: 'sparkplug', out: ['spBv1.0/#'] } as const;

function stepOf(settings: Partial<PayloadSettings>, onReset = () => {}) {
  const step = new PayloadStep(PayloadRules.of({ out: ['a/#'], ...settings }) as PayloadRules, onReset);
  const apply = (payload: string, { source = 'a/b', retain = false, isInOrder = true } = {}) =>
    step.apply(
      { source, topic: source, wildcards: [], payload: Buffer.from(payload), retain, properties: {}, publishedAtMs: 0 },
      isInOrder,
    );
  return { step, apply, kinds: (...payloads: string[]) => payloads.map((one) => apply(one).kind).join(' ') };
}

describe('the settings', () => {
  const schema = (text: string, filter = 'a/+') => ({ schema: { [filter]: text } });
  it.each<[Partial<PayloadSettings> & Record<string, unknown>, string]>([
    [{ when: '${json.c} = 80' }, 'when is invalid at character 11 ("= 80"): expected one of the operators'],
    [{ changed: '1' }, 'changed is invalid at character 1 ("1"): a constant never changes'],
    [{ when: '${json}', out: [] }, 'apply only to "out" routes'],
    [{ when: '${json}', isMqtt: true }, 'when needs retain = false'],
    [{ changed: '${json}', in: ['a/b'] }, 'changed cannot see what the other side publishes to a/b'],
    [{ ...SPARKPLUG, isMqtt: true }, 'decode needs PostgreSQL, a webhook or Kafka'],
    [{ ...SPARKPLUG, max_age: '1h' }, 'remove max_age'],
    [{ ...SPARKPLUG, ...schema('{}', '#') }, 'cannot be combined with decode'],
    [{ ...SPARKPLUG, out: ['-spBv1.0/a/#', 'spBv1.0/#'] }, 'replace the exclusions'],
    [{ ...SPARKPLUG, out: ['spBv1.0/+/NDATA/#'] }, 'replace spBv1.0/+/NDATA/# with'],
    [{ ...SPARKPLUG, streams: ['spBv1.0/a/#', '$sparkplug/#'] }, 'a stream with filter = "spBv1.0/#"'],
    [{ ...SPARKPLUG, streams: ['#'] }, 'a stream with filter = "$sparkplug/certificates/#"'],
    [schema('{}', 'b/+'), 'would check nothing'],
    [schema('{}', 'a/#/b'), 'would check nothing'],
    [schema('{type: 1}'), 'the schema of "a/+": it is not valid JSON'],
    [schema('{"requird": ["c"]}'), '#/requird is not supported'],
    [schema('{"constructor": 1}'), '#/constructor is not supported'],
    [schema('{"properties": {"c": {"pattern": "a"}}}'), '#/properties/c/pattern is not supported'],
    [schema('{"anyOf": [{"$ref": "#"}]}'), '#/anyOf/0/$ref is not supported'],
    [schema('{"required": "c"}'), '#/required must be a list of field names'],
    [schema('{"type": "float"}'), '#/type must be one or a list of'],
    [schema('{"minimum": "5"}'), '#/minimum must be a number'],
    [schema('{"items": [{}]}'), '#/items must be a schema'],
    [schema(`${'{"not":'.repeat(33)}true${'}'.repeat(33)}`), 'nested more than 32 levels'],
  ])('refuse %j', (settings, message) => {
    const all = { out: ['a/#'], in: [], isMqtt: false, streams: STREAMS, ...settings };
    expect(() => PayloadRules.of(all)?.checkUse(all, all)).toThrow(message);
  });

  it('give no rules to a bridge that has none', () => {
    expect(PayloadRules.of({ out: ['a/#'], schema: {} })).toBeUndefined();
  });
});

describe('a schema', () => {
  const press = {
    $schema: 'http://json-schema.org/draft-04/schema#',
    required: ['c'],
    properties: { c: { maximum: 100 }, title: { const: 1 }, all: { items: { type: 'integer' } } },
    additionalProperties: false,
  };
  const { apply } = stepOf({ schema: { 'a/+': JSON.stringify(press), 'a/b': '{"type": "object"}' } });

  it.each([
    ['{}', '#/required', '#: Instance does not have required property "c".'],
    ['{"c": 1234}', '#/properties/c/maximum', '#/c: '],
    ['{"c": 1, "title": 2}', '#/properties/title/const', '#/title: '],
    ['{"c": 1, "all": [1, 2.5]}', '#/properties/all/items/type', '#/all/1: '],
    ['{"c": 1, "secret\\u0000\\ud800": 1}', '#/additionalProperties', 'secret'],
    [`{"c": 1, "${'secret'.repeat(20_000)}": 1}`, '#/additionalProperties', 'secret'],
    ['[]', '#/type', '#: '],
  ])('names the path of a violation, and logs nothing of the payload (%#)', (payload, keyword, detail) => {
    const verdict = apply(payload);
    if (verdict.kind !== 'refuse') throw new Error(verdict.kind);
    const { why, unredacted } = verdict.reason;
    expect(why).toMatch(new RegExp(`^the payload violates the schema of a/., at ${keyword}$`));
    expect(unredacted).toContain(detail);
    expect(unredacted).toMatch(/^\P{C}{1,1100}$/u);
  });

  it('passes valid payloads, other topics and retained deletions', () => {
    const verdicts = [apply('{"c": 1}'), apply('text', { source: 'a/b/c' }), apply('', { retain: true }), apply('')];
    expect(verdicts.map(({ kind }) => kind)).toEqual(['send', 'send', 'send', 'refuse']);
  });

  it('gives up on a payload that needs too many checks', () => {
    const why = 'the payload needs more than 500000 checks against the schema of a/+';
    expect(apply(`{"c": 1, "all": [${'1,'.repeat(500_000)}1]}`)).toEqual({ kind: 'refuse', reason: { why } });
  });
});

describe('changed', () => {
  it('sees the messages that when skips, and reports both crossings of a threshold', () => {
    const alarms = stepOf({ changed: '${payload}', when: '${payload} == "fault"' });
    expect(alarms.kinds('fault', 'fault', 'ok', 'fault')).toBe('send skip skip send');
    expect(stepOf({ changed: '${json} > 80' }).kinds('70', '75', '85', '90', '70')).toBe('send skip send skip send');
  });

  it('repeats a value after anything that the target may have missed, or got in between', () => {
    const { step, apply, kinds } = stepOf({ changed: '${json.s}' });
    const value = '{"s": "a value that needs a digest"}';
    for (const disturb of [
      () => apply('{}'),
      () => apply('', { retain: true }),
      () => apply(value, { isInOrder: false }),
      () => apply(value, { retain: true }),
      () => step.forget('a/b'),
    ]) {
      disturb();
      expect(kinds(value, value)).toBe('send skip');
    }
  });

  it('forgets all values at its bound, and counts that', () => {
    let resets = 0;
    const { apply } = stepOf({ changed: '${payload}' }, () => resets++);
    const kindAt = (n: number) => apply('1', { source: `a/${n}` }).kind;
    for (let n = 0; n < VALUES_MAX; n++) kindAt(n);
    expect([kindAt(0), resets]).toEqual(['skip', 0]);
    expect([kindAt(VALUES_MAX), kindAt(VALUES_MAX), kindAt(0), resets]).toEqual(['send', 'skip', 'send', 1]);
  });
});
