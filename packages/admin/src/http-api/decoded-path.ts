// Refuses a path that a proxy has decoded. With a URI in proxy_pass, nginx turns `/clients/%2Fpump` into
// `/clients/pump`, which names another client.

import type { IncomingMessage } from 'node:http';
import { posix } from 'node:path';
import { unescape as decode } from 'node:querystring';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import { ALL_ITEMS, SEARCH_LENGTH_MAX } from '../api-schemas/common-fields.js';
import { API_V2, ID_IN_QUERY } from '../api-schemas/index.js';
import { listRuleSets } from '../operations/access-rules.js';
import { listBans } from '../operations/bans.js';
import { listKafkaGroups } from '../operations/kafka-groups.js';
import { OperationError } from '../operations/operation-error.js';
import { type Invocation, runOperation } from '../operations/run-operation.js';
import { listTokens } from '../operations/tokens.js';
import { listUsers } from '../operations/users.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import { queryOf } from './request-validation.js';
import type { Route, Segments } from './route.js';

const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-proto', 'x-real-ip'];
const SIMILAR_IDS_MAX = 1000;
const SEARCHABLE = [listUsers, listRuleSets, listBans];
/** The other resources whose ids may contain a slash. */
const LISTS = [...SEARCHABLE, listTokens, listKafkaGroups];

const pathOf = (url: string): string => url.split('?')[0] ?? '';

/** Errors: INVALID_REQUEST. */
export async function checkPathIsIntact(
  request: IncomingMessage,
  { route, segments }: { readonly route: Route; readonly segments: Segments },
  { routes, invocation }: { readonly routes: readonly Route[]; readonly invocation: Invocation<'node'> },
): Promise<void> {
  const path = pathOf(request.url ?? '');
  // The header is only compared. Routing by it would let a client bypass the access rules of a proxy.
  const original = pathOf(String(request.headers['x-original-uri'] ?? ''));
  if (original.includes(API_V2)) {
    const segmentsOf = (text: string) =>
      text
        .slice(text.indexOf(API_V2))
        .split('/')
        .map((one) => decode(one));
    if (JSON.stringify(segmentsOf(original)) === JSON.stringify(segmentsOf(path))) return;
    throw refusal(`A proxy changed the path ${shortText(original)} to ${shortText(path)}.`);
  }

  // Without the header, refuse the path if the id of an existing item would be decoded to it.
  const [name, segment] = Object.entries(segments).at(-1) ?? [];
  if (name === undefined || segment === undefined || !isProxied(request) || /%2F/i.test(path)) return;
  if (segment === ID_IN_QUERY && name in queryOf(request)) return;
  const id = decode(segment);
  // The id of a client, such as `../users/ann`, is chosen by a stranger and can lead to any resource.
  const candidates = (await clientsWith(id, invocation.services.cluster)).map((other) => ['clientId', other] as const);
  const others = [...candidates, ...(await idsOf(route, name, id, invocation)).map((other) => [name, other] as const)];
  const isDecodedToPath = ([field, other]: readonly [string, string]) =>
    routes.some(({ method, path: template }) => {
      if (method !== route.method || !template.includes(`{${field}}`)) return false;
      const filled = template.replace(/\{(\w+)\}/g, (_, key) => (key === field ? other : decode(segments[key] ?? '')));
      return posix.normalize(API_V2 + filled) === decode(path);
    });
  const [, other] = others.filter(([, one]) => one !== id).find(isDecodedToPath) ?? [];
  if (other !== undefined)
    throw refusal(`Behind a proxy, this path may mean ${JSON.stringify(id)} or ${JSON.stringify(shortText(other))}.`);
}

/** By default, nginx adds no header. It sends HTTP/1.0, or `Connection: close` ahead of the client's credentials. */
function isProxied({ headers, httpVersion }: IncomingMessage): boolean {
  const first = Object.keys(headers).find((name) => ['connection', 'authorization', 'cookie'].includes(name));
  const isNginx = httpVersion === '1.0' || (first === 'connection' && headers.connection === 'close');
  return isNginx || PROXY_HEADERS.some((name) => name in headers);
}

/** Returns ids of the route's resource, including those that contain `id`. */
async function idsOf(route: Route, field: string, id: string, invocation: Invocation<'node'>): Promise<string[]> {
  if (field === 'topic') return topicsWith(id, invocation.services.cluster);
  const list = LISTS.find(({ path }) => route.path.startsWith(`${path}/{`));
  const limit = list === listKafkaGroups ? SIMILAR_IDS_MAX : ALL_ITEMS.limit;
  const search = SEARCHABLE.some((one) => one === list) && { search: id.slice(0, SEARCH_LENGTH_MAX) };
  const page = list && (await runOperation(list, { limit, ...search }, invocation));
  return page?.items.map((item: Record<string, unknown>) => String(item[field])) ?? [];
}

async function clientsWith(matching: string, cluster: PeerQueryFanOut): Promise<string[]> {
  const { answers } = await cluster.query('clients', { matching, limit: SIMILAR_IDS_MAX });
  return answers.flatMap(({ clients }) => clients.map(({ id }) => id));
}

async function topicsWith(matching: string, cluster: PeerQueryFanOut): Promise<string[]> {
  const { answers } = await cluster.query('topics', { open: [], matching, sort: 'name', limit: SIMILAR_IDS_MAX });
  return answers.flatMap(({ rows }) => rows.map(({ path }) => path));
}

const refusal = (detail: string): OperationError =>
  new OperationError('INVALID_REQUEST', detail, {
    hint: 'Pass the id in the query, as in /clients/-?clientId=ID, or configure the proxy as in docs/reference/operations.md#reverse-proxy.',
  });
