// Validates and parses a request before it reaches its route.

import { isUtf8 } from 'node:buffer';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { MiB } from '@robustmq/stdx/byte-size';
import { decodeText } from '@robustmq/stdx/text-file';
import { OperationError } from '../operations/operation-error.js';
import type { BodyReservation } from './request-limits.js';

type BodyMemory = Pick<BodyReservation, 'grow'>;
type Query = Readonly<Record<string, string | string[]>>;

const BODY_BYTES_MAX = MiB;
/**
 * Limits on the number of fields and items. Parsing and validation block the event loop, and their cost depends more on
 * these counts than on the body size. A route that needs more of them sets `bodyFieldsMax`.
 */
const FIELDS_MAX = 256;
const ITEMS_MAX = 20_000;

/** Prevents DNS rebinding by accepting only IP addresses, `localhost` and the configured host names. */
export function checkHost({ host = '' }: IncomingHttpHeaders, hosts: readonly string[]): void {
  const name = hostName(host);
  const isKnown =
    isIP(name.replace(/^\[|\]$/g, '')) > 0 ||
    name === 'localhost' ||
    name.endsWith('.localhost') ||
    hosts.some((one) => one.toLowerCase() === name);
  if (isKnown) return;
  throw new OperationError('HOST_NOT_ALLOWED', `The host name ${JSON.stringify(name)} is not allowed.`, {
    hint: 'Use the IP address, or add the name to http.hosts and restart the server.',
  });
}

const hostName = (host: string): string => host.toLowerCase().replace(/:\d*$/, '');

/**
 * Prevents cross-site request forgery on mutating requests. Sec-Fetch-Site is preferred, because a page cannot forge it
 * and it survives a proxy that rewrites Host. However, browsers omit it over plain HTTP.
 */
export function checkOrigin({ origin, host = '', 'sec-fetch-site': site }: IncomingHttpHeaders): void {
  if (origin === undefined || site === 'same-origin') return; // only browsers send an origin
  const refusal = `Cross-origin requests from ${origin} are not allowed to make changes.`;
  if (site !== undefined) throw new OperationError('CROSS_ORIGIN_REQUEST', refusal);
  if (URL.canParse(origin) && new URL(origin).host === host.toLowerCase()) return;
  throw new OperationError('CROSS_ORIGIN_REQUEST', `${refusal} The Host header is ${host}.`, {
    hint: 'A proxy must forward the Host header with its port. For nginx: proxy_set_header Host $http_host;',
  });
}

/** Errors: UNSUPPORTED_MEDIA_TYPE, REQUEST_TOO_LARGE, INVALID_REQUEST, TOO_MANY_REQUESTS. */
export async function jsonBody(request: IncomingMessage, memory: BodyMemory, fieldsMax = FIELDS_MAX): Promise<unknown> {
  const { headers } = request;
  const isEmpty = headers['content-length'] === '0' || (!headers['content-length'] && !headers['transfer-encoding']);
  if (isEmpty) return {};
  if (!/^application\/json\s*(;|$)/i.test(headers['content-type'] ?? ''))
    throw new OperationError(
      'UNSUPPORTED_MEDIA_TYPE',
      'The body must be JSON, with the header content-type: application/json.',
    );
  const text = decodeBody(await readBody(request, memory));
  checkStructure(text, fieldsMax);
  try {
    return JSON.parse(text);
  } catch {
    throw new OperationError('INVALID_REQUEST', 'The body is not valid JSON.');
  }
}

/** Errors: REQUEST_TOO_LARGE, INVALID_REQUEST, TOO_MANY_REQUESTS. */
export async function readBody(request: IncomingMessage, memory: BodyMemory): Promise<Buffer> {
  const tooLarge = () =>
    new OperationError('REQUEST_TOO_LARGE', `The body exceeds the limit of ${BODY_BYTES_MAX} bytes.`);
  if (Number(request.headers['content-length']) > BODY_BYTES_MAX) throw tooLarge();
  const chunks: Buffer[] = [];
  let bytes = 0;
  const add = (chunk: Buffer): void => {
    bytes += chunk.length;
    if (bytes > BODY_BYTES_MAX) throw tooLarge();
    memory.grow(chunk.length);
    chunks.push(chunk);
  };
  try {
    // Keep the connection open if the body is refused, so that the client receives the error.
    for await (const chunk of request.iterator({ destroyOnReturn: false })) add(chunk);
  } catch (error) {
    if (error instanceof OperationError) throw error;
    // The client has disconnected or timed out. Node then ends the iteration, but keeps what has arrived.
    if (!request.complete) throw new OperationError('INVALID_REQUEST', 'The body is incomplete.');
    add(request.read() ?? Buffer.alloc(0));
  }
  return Buffer.concat(chunks);
}

/** JSON is UTF-8 (RFC 8259, section 8.1), so the header's charset is ignored. Libraries often declare a wrong one. */
function decodeBody(body: Buffer): string {
  try {
    return decodeText(body, 'body');
  } catch {
    throw new OperationError('INVALID_REQUEST', 'The body is not UTF-8.', { hint: 'Encode the JSON as UTF-8.' });
  }
}

/** Limits the size of the JSON structure by counting punctuation outside strings. Errors: REQUEST_TOO_LARGE. */
function checkStructure(text: string, fieldsMax: number): void {
  const itemsMax = Math.max(ITEMS_MAX, fieldsMax);
  let fields = 0;
  let items = 0;
  let isInString = false;
  for (let i = 0; i < text.length; i++) {
    const character = text[i];
    if (character === '"') isInString = !isInString;
    else if (isInString) i += character === '\\' ? 1 : 0;
    else if (character === ',') items++;
    else if (character === ':' || character === '[' || character === '{') fields++;
    if (fields > fieldsMax || items > itemsMax)
      throw new OperationError(
        'REQUEST_TOO_LARGE',
        `The body exceeds the limit of ${fieldsMax} fields, objects and lists, or ${itemsMax} items.`,
      );
  }
}

/** A repeated field becomes a list. Errors: REQUEST_TOO_LARGE, INVALID_REQUEST. */
export function queryOf({ url = '' }: IncomingMessage): Query {
  const query = new URLSearchParams(url.split('?').slice(1).join('?'));
  if (query.size > FIELDS_MAX)
    throw new OperationError('REQUEST_TOO_LARGE', `The query exceeds the limit of ${FIELDS_MAX} fields.`);
  if (!/%EF%BF%BD/i.test(url) && [...query.values()].some((value) => value.includes('\ufffd')))
    throw new OperationError('INVALID_REQUEST', 'The query is not percent-encoded UTF-8.');
  const fields = [...new Set(query.keys())].map((name) => {
    const values = query.getAll(name);
    return [name, values.length === 1 ? (values[0] ?? '') : values] as const;
  });
  return Object.fromEntries(fields);
}

export function cookieIn({ cookie = '' }: IncomingHttpHeaders, name: string): string | undefined {
  for (const part of cookie.split(';')) {
    const [key = '', value] = part.trim().split('=');
    if (key === name) return value;
  }
  return undefined;
}

/** Parses Basic credentials, as sent by `curl --user NAME:PASSWORD`. */
export function basicLogin({
  authorization = '',
}: IncomingHttpHeaders): { name: string; password: string } | undefined {
  const [, encoded] = /^basic +([\w+/]+=*)$/i.exec(authorization) ?? [];
  if (encoded === undefined) return undefined;
  const login = Buffer.from(encoded, 'base64');
  // Python's requests sends Latin-1
  const [name = '', ...rest] = login.toString(isUtf8(login) ? 'utf8' : 'latin1').split(':');
  return { name, password: rest.join(':') };
}

export function bearerToken({ authorization = '' }: IncomingHttpHeaders): string | undefined {
  return /^bearer +(\S+)$/i.exec(authorization)?.[1];
}
