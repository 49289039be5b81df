// Serializes responses as JSON. Names that clients have chosen are normally left unchanged. Inside human-readable
// sentences, however, a name must not reverse the following text or fill the page. So in sentences, bidirectional marks
// are escaped and long words are truncated. The measurements of /api/v2 are rounded.

import { withVisibleMarks } from '@robustmq/node-runtime';

/** Fields that contain human-readable sentences. */
const SENTENCES: ReadonlySet<string> = new Set(['message', 'detail', 'say']);
const LONG_WORDS = /[^\s"]{200,}/g;
const SHOWN = { begin: 100, end: 20 } as const;
/** A fast check. Most responses have no sentences, bidirectional marks or long words, and are serialized only once. */
const FIELDS = Array.from(SENTENCES, (name) => `"${name}":`);
const RARE = /[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]|[^\s"]{200}/;

export function jsonText(response: object): string {
  const text = JSON.stringify(response);
  if (!FIELDS.some((field) => text.includes(field)) || !RARE.test(text)) return withRoundedMeasurements(text);
  return withRoundedMeasurements(
    JSON.stringify(response, (name: string, value: unknown) =>
      typeof value === 'string' && SENTENCES.has(name) ? readable(value) : value,
    ),
  );
}

/** It cannot match inside a string, where a quote follows a backslash. */
const MEASUREMENTS = /((?:PerSecond|UsageRatio|LatencyMs)":)(\d+\.\d+(?:e-\d+)?)/g;

/** Keeps two decimals, or three significant digits of a value below 1. */
const withRoundedMeasurements = (json: string): string =>
  json.replace(MEASUREMENTS, (_, key: string, digits: string) => {
    const value = Number(digits);
    return key + Number(value < 1 ? value.toPrecision(3) : value.toFixed(2));
  });

const readable = (sentence: string): string =>
  withVisibleMarks(sentence).replace(LONG_WORDS, (word) => `${word.slice(0, SHOWN.begin)}…${word.slice(-SHOWN.end)}`);
