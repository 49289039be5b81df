// GET /openapi.json: the OpenAPI document, generated from the request and response schemas.

import * as z from 'zod';
import * as api from '../api-schemas/index.js';
import { API, type ApiRoute, route } from './api-server.js';

type JsonSchema = z.core.JSONSchema.BaseSchema;

/** Adds the route that describes all routes. */
export function withOpenApi(routes: readonly ApiRoute[], version: string): readonly ApiRoute[] {
  let page: Promise<{ openapi: string }> | undefined;
  const all: readonly ApiRoute[] = [
    ...routes,
    route({
      method: 'GET',
      path: '/openapi.json',
      role: undefined,
      about: 'Describes this API as OpenAPI 3.1',
      input: z.strictObject({}),
      output: z.looseObject({ openapi: z.string() }),
      answer: () => {
        page ??= Promise.resolve(describeApi(all, version));
        return page;
      },
    }),
  ];
  return all;
}

export function describeApi(routes: readonly ApiRoute[], version: string) {
  const { written, refTo } = namedSchemas();
  const paths: Record<string, Record<string, object>> = {};
  for (const { method, path, role, about, input, output, kind } of routes) {
    const type = kind === 'streams' ? 'text/event-stream' : 'application/json';
    paths[path] = {
      ...paths[path],
      [method.toLowerCase()]: {
        operationId: method.toLowerCase() + path.replace(/\W(\w)/g, (_, letter: string) => letter.toUpperCase()),
        summary: about,
        security: role === undefined ? [] : [{ password: [role] }, { cookie: [role] }],
        ...(method === 'POST'
          ? {
              requestBody: {
                required: !input.safeParse({}).success,
                content: { 'application/json': { schema: refTo(input) } },
              },
            }
          : { parameters: parametersOf(written(input)) }),
        responses: {
          200: { description: 'Done', content: { [type]: { schema: refTo(output) } } },
          default: { $ref: '#/components/responses/Refused' },
        },
      },
    };
  }
  const queries = new Set<unknown>(routes.filter(({ method }) => method !== 'POST').map(({ input }) => input));
  const named = Object.entries(api).filter(([, schema]) => schema instanceof z.ZodType && !queries.has(schema));
  return {
    openapi: '3.1.0',
    info: { title: 'RobustMQ', version },
    servers: [{ url: API }],
    paths,
    components: {
      schemas: Object.fromEntries(named.map(([id, schema]) => [id, written(schema as z.ZodType)])), // as filtered above
      responses: {
        Refused: {
          description: 'The request was rejected or failed',
          content: { 'application/problem+json': { schema: refTo(api.ApiError) } },
        },
      },
      securitySchemes: {
        password: { type: 'http', scheme: 'basic', description: 'The name and password of a user with this role.' },
        cookie: {
          type: 'apiKey',
          in: 'cookie',
          name: 'robustmq-CLUSTER',
          description: 'Set by POST /login. Over HTTPS, its name starts with __Host-.',
        },
      },
    },
  };
}

/** Names the schemas after their exports in `api-schemas/index.ts`. */
function namedSchemas() {
  const names = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries(api)) if (schema instanceof z.ZodType) names.add(schema, { id });
  const uri = (id: string) => `#/components/schemas/${id}`;
  const { schemas } = z.toJSONSchema(names, { uri, io: 'input' });
  const written = (schema: z.ZodType): JsonSchema => {
    const named = schemas[names.get(schema)?.id ?? ''];
    const { $id, $schema, ...rest } = named ?? z.toJSONSchema(schema, { io: 'input' });
    return rest;
  };
  const refTo = (schema: z.ZodType): JsonSchema => {
    const id = names.get(schema)?.id;
    return id === undefined ? written(schema) : { $ref: uri(id) };
  };
  return { written, refTo };
}

const parametersOf = ({ properties = {}, required = [] }: JsonSchema): object[] =>
  Object.entries(properties).map(([name, schema]) => ({
    name,
    in: 'query',
    required: required.includes(name),
    schema,
  }));
