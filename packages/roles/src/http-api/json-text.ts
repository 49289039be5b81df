// Answers as JSON. Names in them are as clients chose them, but for those in sentences: a name must not turn the words
// behind it around, nor fill the page. So marks of direction are written out there, and long words are cut.

import { withVisibleMarks } from '@robustmq/node-runtime';

/** Fields that hold sentences for people. */
const SENTENCES: ReadonlySet<string> = new Set(['say', 'detail']);
const LONG_WORDS = /[^\s"]{200,}/g;
const SHOWN = { begin: 100, end: 20 } as const;
/** Most answers have no sentences, or neither marks of direction nor long words, and are written once. */
const FIELDS = Array.from(SENTENCES, (name) => `"${name}":`);
const RARE = /[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]|[^\s"]{200}/;

export function jsonText(answer: object): string {
  const text = JSON.stringify(answer);
  if (!FIELDS.some((field) => text.includes(field)) || !RARE.test(text)) return text;
  return JSON.stringify(answer, (name: string, value: unknown) =>
    typeof value === 'string' && SENTENCES.has(name) ? readable(value) : value,
  );
}

const readable = (sentence: string): string =>
  withVisibleMarks(sentence).replace(LONG_WORDS, (word) => `${word.slice(0, SHOWN.begin)}…${word.slice(-SHOWN.end)}`);
