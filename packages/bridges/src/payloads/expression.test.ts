// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are the placeholders of expressions
import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { BoundedContent } from './bounded-content.js';
import { compileCondition, compileValue } from './expression.js';
import { ExpressionError } from './expression-parser.js';
import { PayloadError } from './message-fields.js';

const envelope = {
  topic: 'hall/press',
  wildcards: ['press', undefined],
  properties: { userProperties: [['unit', 'C'] as const] },
};
const contentOf = (payload: string | Buffer) => new BoundedContent(Buffer.from(payload));

/** Returns the result, or the reason for a dead letter. */
function outcome(when: string, payload: string | Buffer) {
  const holds = compileCondition(when, 2);
  try {
    return holds(contentOf(payload), envelope);
  } catch (error) {
    if (error instanceof PayloadError) return error.message;
    throw error;
  }
}

describe('a condition', () => {
  it.each([
    ['${json.c} > 80 && ${json.state} != "test"', '{"c": 80.5, "state": "run"}', true],
    ['${json.c} > 80 && ${json.state} != "test"', '{"c": 80.5, "state": "test"}', false],
    ['${json.c} > 80', '{"c": 80}', false],
    ['${json.c} >= -1.5e1', '{"c": -15}', true],
    ['${json} < 5', '4', true],
    ['${json.c} == 21.700000000000003', '{"c": 21.700000000000003}', true],
    ['${json.n} == 9007199254740993', '{"n": 9007199254740993}', true],
    ['${json.n} == 9007199254740993', '{"n": 9007199254740992}', false],
    ['${json.n} > 1e15', '{"n": 9007199254740993}', true],
    ['${json.n} > 1', '{"n": 1e400}', true],
    ['${json.a} || ${json.b} && ${json.c}', '{"a": true, "b": false, "c": false}', true],
    ['!(${json.a} || ${json.b})', '{"a": false, "b": false}', true],
    ['${json["a.b"][1]} == \'x"y\'', '{"a.b": [0, "x\\"y"]}', true],
    ['${json.x} != null && ${json.x} > 1', '{}', false],
    ['${json.x} == null', '{"x": null}', true],
    ['${json.x} != null', '{"x": {}}', true],
    ['${json.x} > 1 || ${json.x} <= 1 || ${json.x} == 0', '{"x": null}', false],
    ['${json.x} != 0', '{"x": null}', true],
    ['${payload} == "ON" && ${topic} == "hall/press" && ${1} == "press"', 'ON', true],
    ['${property.unit} == "C" && ${property.other} == null && ${2} == null', '', true],
    ['${bytes} == "00ff"', Buffer.from([0, 255]), true],
    ['${json.c} > 80', '\ufeff{"c": 81}\0', true],
    ['${json.c} > 80', '{"celsius": 90}', '${json.c} is missing'],
    ['${json.c} > 80', '{"c": "90"}', '${json.c} is text, which > cannot compare with a number'],
    ['80 != ${json.c}', '{"c": [90]}', '${json.c} is an object or an array, which != cannot compare with a number'],
    ['${json.on}', '{"on": 1}', '${json.on} is a number, but must be true or false'],
    ['${json.constructor} != 1', '{}', '${json.constructor} is missing'],
    ['${json.c} > 80', 'hot', 'the payload is not valid JSON'],
    ['${json.c} > 80', '{"c": "\\u000090"}', '${json.c} is text, which > cannot compare with a number'],
  ])('%s on %s gives %s', (when, payload, expected) => {
    expect(outcome(when, payload)).toBe(expected);
  });

  it('refuses a payload beyond its bounds only if it reads it', () => {
    const nested = (depth: number) => `{"c": 1, "s": "[[[\\"[", "d": ${'['.repeat(depth)}${']'.repeat(depth)}}`;
    expect(outcome('${json.c} == 1', nested(127))).toBe(true);
    expect(outcome('${json.c} == 1', nested(128))).toBe('the payload is nested more than 128 levels deep');
    // The depth is checked first, because such a payload takes the parser a second.
    expect(outcome('${json.c} == 1', '['.repeat(200))).toBe('the payload is nested more than 128 levels deep');
    const padded = (bytes: number) => '{"c": 1}'.padEnd(bytes);
    expect(outcome('${json.c} == 1', padded(4 * 1024 * 1024))).toBe(true);
    expect(outcome('${json.c} == 1', padded(4 * 1024 * 1024 + 1))).toMatch(/^the payload is larger than the 4 MiB/);
    expect(outcome('${1} == "press"', padded(5 * 1024 * 1024))).toBe(true);
  });

  it.each([
    ['${json.c} = 80', 10, 'expected one of the operators'],
    ['${json.c} === 80', 10, 'expected one of the operators'],
    ['${json.c} + 1 > 80', 10, 'expected one of the operators'],
    ['${json.c} > 80,5', 14, 'expected one of the operators'],
    ['${json.a} and ${json.b}', 10, 'expected one of the operators'],
    ['${json.a} ? 1 : 2', 10, 'expected one of the operators'],
    ['${json.c} >', 11, 'expected a placeholder'],
    ['celsius > 80', 0, 'expected a placeholder'],
    ['${json.s} == fault', 13, 'expected a placeholder'],
    ['${json.s} == [1]', 13, 'expected a placeholder'],
    ['${json.c > 80', 0, 'expected a placeholder'],
    ['  ', 0, 'expected a placeholder'],
    ['()', 0, 'expected a placeholder'],
    ['(${json.c} > 80', 15, 'Unclosed ('],
    ['${json.c} > 80)', 14, 'Unexpected ")"'],
    ['(${json.s}).length > 1', 19, 'an operator must follow'],
    ['${jsn.c} > 80', 0, '${jsn.c} is not json'],
    ['"${1}" == "press"', 0, 'must not be in quotes'],
    ['${json.s} == "\\u00e9"', 13, 'unknown escape'],
    ['${1} == 5', 8, 'text is compared with a number'],
    ['${payload} > 80', 13, 'text is compared with a number'],
    ['1 < ${json.c} < 5', 16, 'a boolean has no order'],
    ['${json.c} > null', 12, 'null has no order'],
    ['${json.s} == "a" || "b"', 20, '"b" is not a condition'],
    ['${topic}', 0, 'is not a condition'],
    ['1 == 1', 5, 'two constants'],
    ['${3} == "a"', 0, 'no route in out has a wildcard'],
    ['${time} > "2027"', 0, 'only in columns'],
    [`${'('.repeat(4000)}true`, 32, 'nested more than 32'],
    ['${json.a} || '.repeat(700), 8192, 'at most 8192 characters'],
  ])('with a mistake is refused with its position (%#)', (when, index, message) => {
    expect(() => compileCondition(when, 2)).toThrow(
      expect.objectContaining({ index, message: expect.stringContaining(message) }),
    );
  });
});

it('the value of an expression differs exactly if the payload differs there', () => {
  const read = compileValue('${json.v}', 0);
  const textOf = (json: string) => read(contentOf(`{"other": ${json}, "v": ${json}}`), envelope);
  const values = ['1', '"1"', 'true', '"true"', 'null', '[1]', '[9007199254740992]', '[9007199254740993]', '1e300'];
  expect(new Set(values.map(textOf)).size).toBe(values.length);
  expect(textOf('21.0')).toBe(textOf('21'));
  expect(textOf('{ "a": 1 }')).toBe(textOf('{"a":1}'));
});

describe('for random input', () => {
  const seeded = { seed: 20_270_110, numRuns: 2000 };
  const comparison = fc
    .tuple(
      fc.constantFrom('a', 'b', 'c'),
      fc.constantFrom('==', '!=', '<', '<=', '>', '>='),
      fc.integer({ min: -2, max: 2 }),
    )
    .map(([field, operator, limit]) => `\${json.${field}} ${operator} ${limit}`);
  const { condition } = fc.letrec<{ condition: string }>((tie) => ({
    condition: fc.oneof(
      { maxDepth: 5 },
      comparison,
      tie('condition').map((inner) => `!(${inner})`),
      tie('condition').map((inner) => `(${inner})`),
      fc.tuple(tie('condition'), fc.constantFrom(' && ', '||'), tie('condition')).map((parts) => parts.join('')),
    ),
  }));

  it('a condition agrees with JavaScript, and fails exactly if that reads a missing field', () => {
    const field = fc.integer({ min: -2, max: 2 });
    fc.assert(
      fc.property(condition, fc.record({ a: field, b: field, c: field }, { requiredKeys: ['a'] }), (when, json) => {
        let missing: string | undefined;
        const read = (name: 'a' | 'b' | 'c') => {
          if (json[name] === undefined) missing ??= `\${json.${name}} is missing`;
          return json[name];
        };
        const expected = new Function('read', `return ${when.replace(/\$\{json\.(.)\}/g, 'read("$1")')}`)(read);
        expect(outcome(when, JSON.stringify(json))).toBe(missing ?? expected);
      }),
      seeded,
    );
  });

  it('any text is refused with a position or gives a verdict, which quotes no value', () => {
    const tokens = '${json.a} ${json} ${1} ( ) ! && || == < - + . , ; ? : [ ] " \' 1 2.5 "x" null true this e \\'.split(
      ' ',
    );
    const text = fc.array(fc.constantFrom(' ', ...tokens), { maxLength: 7 }).map((parts) => parts.join(''));
    const payload = fc.oneof(fc.jsonValue(), fc.constant('secret')).map((a) => JSON.stringify({ a, b: 'secret' }));
    fc.assert(
      fc.property(text, payload, (when, json) => {
        try {
          expect(String(outcome(when, json))).not.toContain('secret');
        } catch (error) {
          if (!(error instanceof ExpressionError)) throw error;
          expect(error.index).toBeLessThanOrEqual(when.length);
        }
      }),
      { ...seeded, numRuns: 20_000 },
    );
  });
});
