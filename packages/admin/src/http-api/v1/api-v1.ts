// /api/v1. It gets no new routes.

import * as schemas from '../../api-schemas/index.js';
import { jsonBody, queryOf } from '../request-validation.js';
import type { ApiVersion, Route } from '../route.js';
import { accessControlRoutes } from './access-control.js';
import { toV1Error } from './errors.js';
import { retainedRoutes } from './retained.js';
import { silentTopicRoutes } from './silent-topics.js';

const ROUTES: readonly Route[] = [
  // one line for each resource
  ...accessControlRoutes,
  ...retainedRoutes,
  ...silentTopicRoutes,
];

/** `httpRoutes` are the routes that make sense only over HTTP, such as the login. */
export const apiV1 = (httpRoutes: readonly Route[]): ApiVersion => ({
  prefix: '/api/v1',
  routes: [...httpRoutes, ...ROUTES],
  schemas,
  errorSchema: schemas.ApiError,
  formatError: toV1Error,
  notFoundHint: (routes) => `Available routes: ${[...new Set(routes.map(({ path }) => `/api/v1${path}`))].join(', ')}.`,
  readInput: async ({ method }, _segments, request) => ({
    input: method === 'POST' ? await jsonBody(request) : queryOf(request),
    isDryRun: false,
  }),
});
