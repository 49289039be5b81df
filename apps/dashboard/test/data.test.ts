import { describe, expect, test } from '@jest/globals';
import type { Payload, TopicSummary } from '@robustmq/admin/api';
import { clientOptions } from '../src/data/example-command-options.js';
import { displayText } from '../src/data/payload-encoding.js';
import { summaryOf } from '../src/data/payload-field-ranking.js';
import { diffParts, fieldsOf, indented } from '../src/data/payload-fields.js';
import { chartsIn } from '../src/data/pinned-charts.js';
import { describeFound, foundLines, linesOf, parentOf, TopicTree } from '../src/data/topic-tree.js';

const payload = (text: string): Payload => ({ data: text, encoding: 'utf8', sizeBytes: text.length, truncated: false });

describe('payload fields', () => {
  test.each([
    ['21.4', 21.4],
    ['open', undefined],
    ['20.0', 20],
    ['12345678901234567890', undefined],
    ['-3e2', -300],
  ])('%p is one value', (text, value) => expect(fieldsOf(payload(text))).toEqual([{ path: '', text, value }]));

  test('JSON fields have their full path, and a dot in a name is preserved', () =>
    expect(fieldsOf(payload('{"press":{"bar.g":4.1,"on":true},"names":["a"]}'))).toEqual([
      { path: 'press › bar.g', text: '4.1', value: 4.1 },
      { path: 'press › on', text: 'true' },
      { path: 'names › 0', text: 'a' },
    ]));

  test('JSON numbers keep their original digits', () => {
    const json = '{"serial":12345678901234567890,"a":[{},[],0.320,{"b\\"":"1, {2}"}],"7":20.0}';
    expect(fieldsOf(payload(json)).map(({ path, text }) => [path, text])).toEqual([
      ['serial', '12345678901234567890'],
      ['a › 2', '0.320'],
      ['a › 3 › b"', '1, {2}'],
      ['7', '20.0'],
    ]);
    expect(indented('{"a":[1.0,"x,y"]}')).toBe('{\n  "a": [\n    1.0,\n    "x,y"\n  ]\n}');
  });

  test('are limited to 60', () => {
    const many = payload(JSON.stringify(Object.fromEntries(Array.from({ length: 10_000 }, (_, i) => [`f${i}`, i]))));
    expect(fieldsOf(many)).toHaveLength(60);
  });

  test('a long text and bytes are shown as they are', () => {
    const binary: Payload = { data: '/wAQ/g==', encoding: 'base64', sizeBytes: 4, truncated: false };
    expect(fieldsOf(payload('x'.repeat(100)))).toEqual([]);
    expect(fieldsOf(binary)).toEqual([]);
    expect([displayText(binary), displayText(binary, 3)]).toEqual(['ff0010fe', 'ff0']);
  });

  test('only the differences from the previous message are marked', () => {
    const parts = diffParts(payload('{"a":1,"b":"x y"}'), payload('{"a":1,"b":"x z"}'));
    expect(parts.filter((part) => part.isNew).map((part) => part.text)).toEqual(['"x y"']);
    expect(parts.map((part) => part.text).join('')).toBe('{"a":1,"b":"x y"}');
  });

  test.each([
    ['21.4', 21.4],
    [' 7 ', 7],
    ['0x10', undefined],
    ['', undefined],
    ['1e999', undefined],
  ])('%p as a number is %p', (text, value) => expect(fieldsOf(payload(text))[0]?.value).toBe(value));
});

test('pinned charts are parsed from arbitrary stored text', () => {
  const chart = { topic: 'garden', field: ['soil'] };
  expect(chartsIn(JSON.stringify([chart, { topic: 1, field: [] }, null, { topic: 'a' }]))).toEqual([chart]);
  expect([chartsIn(''), chartsIn('{"a":1}'), chartsIn('[1,')]).toEqual([[], [], []]);
});

const row = (path: string, more: Partial<TopicSummary> = {}): TopicSummary => ({
  topic: path,
  subtreeMessagesPerSecond: 1,
  estimatedSubtreeTopicCount: 1,
  hasSubtopics: false,
  hasRetainedMessage: false,
  ...more,
});
const SAMPLING = { publishedPerSecond: 1, sampleRatio: 1, untrackedTopicCount: 0 };
const take = (tree: TopicTree, items: TopicSummary[], omittedSubtopicCounts = {}, removedTopics: string[] = []): void =>
  tree.apply({ items, removedTopics, omittedSubtopicCounts, sampling: SAMPLING }, 1_000_000);

describe('the topic tree', () => {
  test('shows the rows of expanded branches, in numeric order unless the branch is cut', () => {
    const tree = new TopicTree();
    take(
      tree,
      [row('b'), row('a', { hasSubtopics: true }), row('a/s10'), row('a/s9'), row('/x', { hasSubtopics: false })],
      {
        a: 7,
      },
    );
    const names = (open: string[]) =>
      linesOf(tree, new Set(open), 'topic').map((line) =>
        'row' in line ? `${line.level} ${line.name}` : `+${line.more}`,
      );
    expect(names([])).toEqual(['1 a', '1 b']);
    expect(names(['a'])).toEqual(['1 a', '2 s10', '2 s9', '+7', '1 b']);
    take(tree, []);
    expect(names(['a'])).toEqual(['1 a', '2 s9', '2 s10', '1 b']);
  });

  test('a topic with an empty first level is under an unnamed branch', () => {
    const tree = new TopicTree();
    take(tree, [row('', { hasSubtopics: true }), row('/x')]);
    expect(linesOf(tree, new Set(['']), 'topic').map((line) => 'row' in line && [line.name, line.level])).toEqual([
      ['', 1],
      ['x', 2],
    ]);
    expect([parentOf('/x'), parentOf('x')]).toEqual(['', undefined]);
  });

  test('keeps the readings of three minutes', () => {
    const tree = new TopicTree();
    for (const atMs of [700_000, 900_000, 950_000])
      take(tree, [row('t', { lastPublishedAt: new Date(atMs).toISOString(), lastPayload: payload(String(atMs)) })]);
    tree.clear();
    take(tree, [row('t', { lastPublishedAt: new Date(950_000).toISOString(), lastPayload: payload('950000') })]); // a reopened stream resends it
    expect(tree.readings('t').map((reading) => reading.timeMs)).toEqual([900_000, 950_000]);
  });

  test.each([
    ['zigbee2mqtt/room', '{"battery":97,"humidity":48,"linkquality":120,"temperature":21.4}', '21.4 °C · 48 %'],
    ['zigbee2mqtt/window', '{"battery":97,"contact":true}', 'contact true'],
    [
      'tele/plug/SENSOR',
      '{"Time":"2026","AM2301":{"Temperature":70.1,"Humidity":48},"TempUnit":"F"}',
      '70.1 °F · 48 %',
    ],
    ['oven', '{"temperature":350}', 'temperature 350'],
  ])('shows the values in the JSON of %p, with units only where the sender is known', (path, json, summary) =>
    expect(summaryOf(path, new TopicTree().fields(row(path, { lastPayload: payload(json) })))).toBe(summary),
  );

  test('puts the field that changes first', () => {
    const tree = new TopicTree();
    const at = (atMs: number) =>
      row('t', {
        lastPublishedAt: new Date(atMs).toISOString(),
        lastPayload: payload(`{"limit":5,"rssi":${atMs},"level":${atMs}}`),
      });
    for (const atMs of [900_000, 950_000]) take(tree, [at(atMs)]);
    expect(tree.fields(at(950_000)).map(({ path }) => path)).toEqual(['level', 'limit', 'rssi']);
  });

  test('removes deleted rows, and sorts search results by rate', () => {
    const tree = new TopicTree();
    take(tree, [row('a/1', { subtreeMessagesPerSecond: 1 }), row('a/2', { subtreeMessagesPerSecond: 9 }), row('a/3')]);
    take(tree, [], {}, ['a/3']);
    expect(foundLines(tree, 'messagesPerSecond').map((line) => 'row' in line && line.name)).toEqual(['a/2', 'a/1']);
  });

  test.each([
    [false, 5, '6 topics found'],
    [true, 5, 'At least 6 topics found'],
    [true, 0, '1 topic found'],
  ])('counts search results (cluster: %p, omitted: %p)', (isCluster, omitted, text) => {
    const tree = new TopicTree();
    take(tree, [row('a/1')], { '': omitted });
    expect(describeFound(tree, { isCluster })).toBe(text);
  });
});

test.each([
  ['mqtt://127.0.0.1:27200', '-h 127.0.0.1 -p 27200'],
  ['mqtt://[::1]:1883', '-h ::1 -p 1883'],
  ['ws://broker.example:8083/mqtt', undefined],
])('the suggested command connects to %p', (url, options) => expect(clientOptions(url)).toBe(options));
