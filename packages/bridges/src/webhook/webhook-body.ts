// Builds webhook requests: one raw payload, or several messages as a JSON array.
//
// Large payloads are validated and encoded in chunks, so that they do not block other clients. The encoded body is
// never held in memory as a whole, because JSON expands a control character to six bytes.

import { isUtf8 } from 'node:buffer';
import type { OutgoingHttpHeaders } from 'node:http';
import { StringDecoder } from 'node:string_decoder';
import { userProperty } from '@robustmq/mqtt-broker/client/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { type SinkMessage, timeOf } from '../contract/sink-interface.js';
import { scanJson } from './incremental-json-validator.js';

export interface WebhookRequest {
  /** Includes Content-Length, because many services reject chunked encoding. */
  readonly headers: OutgoingHttpHeaders;
  readonly body: () => Iterable<Buffer | string>;
}

type Format = 'application/json' | 'text/plain' | 'application/octet-stream';

/** A multiple of 3, so that base64 chunks have no padding. */
const CHUNK_BYTES = 48 * 1024;

/** What a header cannot carry, the escape character itself, and the outer spaces, which HTTP trims. */
const AMBIGUOUS_IN_TOPIC = /[^ -~]+|%|^ | $/gu;

/** W3C Trace Context, 3.2: the version, the trace id, the parent id and the flags. Version ff and ids of 0 are invalid. */
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;

/** Builds a request with the payload as its body and the message metadata in headers. */
export async function singleRequest(message: SinkMessage, clock: Clock): Promise<WebhookRequest> {
  const { id, topic, payload, properties } = message;
  const traceparent = userProperty(properties, 'traceparent') ?? '';
  const headers = {
    'content-type': headerOf(properties.contentType ?? (await formatsOf([message], clock)).join()),
    'content-length': payload.length,
    'idempotency-key': `"${id}"`, // a String of RFC 8941
    'mqtt-topic': topic.replace(AMBIGUOUS_IN_TOPIC, encodeURIComponent),
    'mqtt-time': timeOf(message),
    ...(TRACEPARENT.test(traceparent) && { traceparent }),
  };
  return { headers, body: () => [payload] };
}

/** Builds a request with an array of `{"id", "topic", "time", "payload"}`. Binary payloads use `base64` instead. */
export async function batchRequest(batch: readonly SinkMessage[], clock: Clock): Promise<WebhookRequest> {
  const formats = await formatsOf(batch, clock);
  const chunks = () => toChunks(arrayOf(batch, formats));
  let bytes = 0;
  const firstTwo: string[] = [];
  await forEachTimeSliced(clock, chunks(), (chunk) => {
    bytes += Buffer.byteLength(chunk);
    if (firstTwo.length < 2) firstTwo.push(chunk);
  });
  const headers = { 'content-type': 'application/json', 'content-length': bytes };
  return { headers, body: firstTwo.length < 2 ? () => firstTwo : chunks };
}

function* arrayOf(batch: readonly SinkMessage[], formats: readonly Format[]): Generator<string> {
  yield '[';
  for (const [index, message] of batch.entries()) {
    const { id, topic, payload } = message;
    const known = JSON.stringify({ id, topic, time: timeOf(message) }).slice(0, -1);
    const format = formats[index];
    const isBytes = format === 'application/octet-stream';
    const quote = format === 'application/json' ? '' : '"';
    yield `${index === 0 ? '' : ',\n'}${known},"${isBytes ? 'base64' : 'payload'}":${quote}`;
    const decoder = new StringDecoder(isBytes ? 'base64' : 'utf8');
    for (let at = 0; at < payload.length; at += CHUNK_BYTES) {
      const text = decoder.write(payload.subarray(at, at + CHUNK_BYTES));
      // JSON is embedded verbatim, so that numbers keep all their digits.
      yield format === 'text/plain' ? JSON.stringify(text).slice(1, -1) : text;
    }
    yield `${decoder.end()}${quote}}`;
  }
  yield ']';
}

function* toChunks(parts: Iterable<string>): Generator<string> {
  let chunk = '';
  for (const part of parts) {
    chunk += part;
    if (chunk.length < CHUNK_BYTES) continue;
    yield chunk;
    chunk = '';
  }
  if (chunk !== '') yield chunk;
}

async function formatsOf(batch: readonly SinkMessage[], clock: Clock): Promise<Format[]> {
  const formats: Format[] = [];
  function* steps(): Generator<undefined> {
    for (const { payload } of batch) {
      if (!isUtf8(payload)) formats.push('application/octet-stream');
      else formats.push((yield* scanJson(payload)) ? 'application/json' : 'text/plain');
      if (batch.length > 1) yield;
    }
  }
  await forEachTimeSliced(clock, steps(), () => {});
  return formats;
}

/** Percent-encodes everything except printable ASCII, for use in a header. */
const headerOf = (text: string): string => text.replace(/[^ -~]+/gu, encodeURIComponent);
