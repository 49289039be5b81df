// /api/v1. It gets no new routes.

import * as schemas from '../../api-schemas/index.js';
import { invalidField } from '../../operations/operation-error.js';
import type { EventStreams } from '../event-stream.js';
import type { LoginApi } from '../login.js';
import { jsonBody, queryOf, readBody } from '../request-validation.js';
import type { ApiVersion, Route } from '../route.js';
import { accessControlRoutes } from './access-control.js';
import { clientRoutes } from './clients.js';
import { toV1Error } from './errors.js';
import { eventsRoute } from './events.js';
import { liveRoutes } from './live.js';
import { loginRoutes } from './login.js';
import { nodeAndBridgeRoutes } from './nodes-and-bridges.js';
import { overviewRoute } from './overview.js';
import { retainedRoutes } from './retained.js';
import { silentTopicRoutes } from './silent-topics.js';
import { topicRoutes } from './topics.js';
import { traceRoutes } from './traces.js';

const ROUTES: readonly Route[] = [
  overviewRoute,
  ...clientRoutes,
  eventsRoute,
  ...topicRoutes,
  ...traceRoutes,
  ...accessControlRoutes,
  ...nodeAndBridgeRoutes,
  ...retainedRoutes,
  ...silentTopicRoutes,
];

/** Matches the field in a query, a form or JSON, unless it is false. */
const DRY_RUN = /(?:^|[?&"])dry[-_]?run(?:$|&|=(?!false)|"\s*:(?!\s*false))/i;

export const apiV1 = (login: LoginApi, streams: EventStreams, version: string): ApiVersion => ({
  prefix: '/api/v1',
  routes: [...loginRoutes(login, version), ...ROUTES, ...liveRoutes(streams)],
  schemas,
  errorSchema: schemas.ApiError,
  formatError: toV1Error,
  notFoundHint: (routes) => `Available routes: ${[...new Set(routes.map(({ path }) => `/api/v1${path}`))].join(', ')}.`,
  readInput: async ({ method }, _segments, request) => {
    // A POST ignores its query and a DELETE its body, so a dry run that is requested there would apply the change.
    const ignored = method === 'POST' ? request.url : method === 'DELETE' && String(await readBody(request));
    if (ignored && DRY_RUN.test(ignored))
      throw invalidField('dryRun', `is not supported in the ${method === 'POST' ? 'query' : 'body'}: use /api/v2`);
    return { input: method === 'POST' ? await jsonBody(request) : queryOf(request), isDryRun: false };
  },
});
