import { expect, it } from '@jest/globals';
import { PayloadError } from '../src/payloads/message-fields.js';
import { ColumnMapping, columnWarnings } from '../src/postgres/column-mapping.js';
import { sinkMessage } from './sink-message.js';

const valueIn = (payload: string, path: string) =>
  new ColumnMapping({ a: `\${${path}}` }).rowOf(sinkMessage(payload)).slice('{"a":'.length, -1);

it.each([
  ['json.values[1]', '{"values": [1, 2]}', '2'],
  ['json.values.1', '{"values": [1, 2]}', '2'],
  ['json.values.[1]', '{"values": [1, 2]}', '2'],
  ['json.values[2]', '{"values": [1, 2]}', 'null'],
  ['json[0][1].b', '[[0, {"b": true}]]', 'true'],
  ['json["a.b"].c', '{"a.b": {"c": 3}}', '3'],
  ["json.a['b c']", '{"a": {"b c": 3}}', '3'],
  ['json.values[0]', '{"values[0]": 5, "values": [1]}', '5'],
  ['json.heat[C].now[0]', '{"heat[C]": {"now": [5]}}', '5'],
  [
    'json.p',
    '{"p": {"a": 0.30000000000000004, "b": "12345678901234567"}}',
    '{"a":0.30000000000000004,"b":"12345678901234567"}',
  ],
  ['json.p', '{"p": [123456789.123456789, -1e400]}', '[123456789.123456789,-1e400]'],
  ['json.p', '{"p": 12345678901234567890}', '12345678901234567890'],
  ['id', '', '"history-7"'],
  ['json.p.length', '{"p": 12345678901234567890}', 'null'],
])('%s of %s is %s', (path, payload, value) => {
  expect(valueIn(payload, path)).toBe(value);
});

it('an array of times in the syntax of PostgreSQL is not taken for a time with a zone', () => {
  const literal = '{"2026-07-01 12:00:00"}';
  const TIMESTAMP_ARRAY = 1115;
  const row = new ColumnMapping({ a: `\${payload}` }).rowOf(sinkMessage(literal), [TIMESTAMP_ARRAY]);
  expect(JSON.parse(row)).toEqual({ a: literal });
});

it.each([
  ['json.p', '\ufeff{"p": 1}\0\0', '1'],
  ['json', '\ufeff[2]\0', '[2]'],
  ['payload', '21.5\0', '"21.5"'],
])('%s omits final NULs and a byte-order mark', (path, payload, value) => {
  expect(valueIn(payload, path)).toBe(value);
});

it('a column reads the times of both sites, and the first user property of a name', () => {
  const userProperties = [
    ['unit', '°C'],
    ['unit', 'K'],
    ['a.b c', '1'],
  ];
  const names = ['time', 'received', 'property.unit', 'property.a.b c', 'property.Unit'];
  const mapping = new ColumnMapping(Object.fromEntries(names.map((name) => [name, `\${${name}}`])));
  const row = mapping.rowOf(sinkMessage('', { originAtMs: 0, properties: { userProperties } }));
  expect(Object.values(JSON.parse(row))).toEqual([
    '1970-01-01T00:00:00.000Z',
    '2026-01-02T03:04:05.678Z',
    '°C',
    '1',
    null,
  ]);
  expect(() => new ColumnMapping({ a: `\${property.}` })).toThrow('property.NAME');
});

it('a NUL byte within the text is named', () => {
  expect(() => valueIn('21.5\0left over', 'payload')).toThrow('NUL byte');
});

it('a payload that is nested too deeply is rejected', () => {
  expect(() => valueIn(`{"a": ${'['.repeat(100_000)}${']'.repeat(100_000)}}`, 'json.a')).toThrow(PayloadError);
});

it.each([
  '$1',
  '$json.a',
  '{json.a}',
  '{{ topic }}',
  '$(time)',
  '$received',
  '{property.unit}',
  `\${json.a`,
  `\${json.a[-1]}`,
  `\${json.a[*].b}`,
])('the column %s gets a warning', (text) => {
  expect(columnWarnings({ a: text, b: `\${1} in \${json.a[0]}`, c: '{"time": 1}', d: 'US$' })).toEqual([
    expect.stringMatching(/^a: /),
  ]);
});
