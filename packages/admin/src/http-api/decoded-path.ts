// Refuses a path that a proxy has decoded. With a URI in proxy_pass, nginx turns `/clients/%2Fpump` into
// `/clients/pump`, which names another client.

import type { IncomingMessage } from 'node:http';
import { posix } from 'node:path';
import { unescape as decode } from 'node:querystring';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { API_V2, ID_IN_QUERY } from '../api-schemas/v2/index.js';
import { OperationError } from '../operations/operation-error.js';
import type { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import type { Route, Segments } from './route.js';

const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-proto', 'x-real-ip'];
const SIMILAR_IDS_MAX = 1000;

const pathOf = (url: string): string => url.split('?')[0] ?? '';

/** Errors: INVALID_REQUEST. */
export async function checkPathIsIntact(
  { url = '', headers, httpVersion }: IncomingMessage,
  { route, segments }: { readonly route: Route; readonly segments: Segments },
  { routes, cluster }: { readonly routes: readonly Route[]; readonly cluster: ClusterQueries },
): Promise<void> {
  const path = pathOf(url);
  // The header is only compared. Routing by it would let a client bypass the access rules of a proxy.
  const original = pathOf(String(headers['x-original-uri'] ?? ''));
  if (original.includes(API_V2)) {
    const segmentsOf = (text: string) =>
      text
        .slice(text.indexOf(API_V2))
        .split('/')
        .map((one) => decode(one));
    if (JSON.stringify(segmentsOf(original)) === JSON.stringify(segmentsOf(path))) return;
    throw refusal(`A proxy changed the path ${shortText(original)} to ${shortText(path)}.`);
  }

  // Without the header, refuse the path if the id of another client or topic would be decoded to it.
  const isProxied = httpVersion === '1.0' || PROXY_HEADERS.some((name) => name in headers); // nginx sends HTTP/1.0
  const name = ['clientId', 'topic'].find((one) => one in segments);
  const segment = segments[name ?? ''];
  if (!isProxied || segment === undefined || segment === ID_IN_QUERY || /%2F/i.test(path)) return;
  const id = decode(segment);
  const templates = routes.filter((one) => one.method === route.method && one.path.includes(`{${name}}`));
  const isDecodedTo = (other: string) =>
    templates.some((one) => posix.normalize(API_V2 + one.path.replace(`{${name}}`, () => other)) === decode(path));
  const similar = await (name === 'topic' ? topicsWith(id, cluster) : clientsWith(id, cluster));
  const other = similar.find((one) => one !== id && isDecodedTo(one));
  if (other !== undefined)
    throw refusal(`Behind a proxy, this path may mean ${JSON.stringify(id)} or ${JSON.stringify(shortText(other))}.`);
}

async function clientsWith(matching: string, cluster: ClusterQueries): Promise<string[]> {
  const { answers } = await cluster.query('clients', { matching, limit: SIMILAR_IDS_MAX });
  return answers.flatMap(({ clients }) => clients.map(({ id }) => id));
}

async function topicsWith(matching: string, cluster: ClusterQueries): Promise<string[]> {
  const { answers } = await cluster.query('topics', { open: [], matching, sort: 'name', limit: SIMILAR_IDS_MAX });
  return answers.flatMap(({ rows }) => rows.map(({ path }) => path));
}

const refusal = (detail: string): OperationError =>
  new OperationError('INVALID_REQUEST', detail, {
    hint: 'Pass the id in the query, as in /clients/-?clientId=ID, or configure the proxy as in docs/dashboard.md#reverse-proxy.',
  });
