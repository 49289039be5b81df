// GET /openapi.json: the OpenAPI document of the API, generated from the schemas of its routes.

import * as z from 'zod';
import { hasBody, ID_IN_QUERY } from '../api-schemas/index.js';
import { Download } from '../operations/operation.js';
import { type Api, defineRoute, type Route } from './route.js';

type JsonSchema = z.core.JSONSchema.BaseSchema;
type Schemas = ReturnType<typeof namedSchemas>;

/** Adds the route that describes all routes. */
export function withOpenApi(api: Api, version: string): Api {
  let document: { openapi: string } | undefined;
  const route = defineRoute({
    method: 'GET',
    path: '/openapi.json',
    role: undefined,
    summary: 'Describes this API as OpenAPI 3.1',
    input: z.strictObject({}),
    output: z.looseObject({ openapi: z.string() }),
    handle: async () => {
      document ??= describeApi(described, version);
      return document;
    },
  });
  const described: Api = { ...api, routes: [...api.routes, route] };
  return described;
}

export function describeApi({ prefix, routes, schemas: exported, errorSchema }: Api, version: string) {
  // Parameters are written inline, so their schemas need no name.
  const inline = new Set<unknown>(
    routes.filter(({ method, path }) => !hasBody(method) || path.includes('{')).map(({ input }) => input),
  );
  const schemas = namedSchemas(exported, inline);
  const paths: Record<string, Record<string, object>> = {};
  for (const route of routes) {
    const { name, method, path, role, summary } = route;
    paths[path] = {
      ...paths[path],
      [method.toLowerCase()]: {
        operationId:
          name ?? method.toLowerCase() + path.replace(/\W(\w)/g, (_, letter: string) => letter.toUpperCase()),
        summary,
        security: role === undefined ? [] : [{ password: [role] }, { cookie: [role] }, { token: [role] }],
        ...describeInput(route, schemas),
        responses: { ...describeOutput(route, schemas), default: { $ref: '#/components/responses/Error' } },
      },
    };
  }
  return {
    openapi: '3.1.0',
    info: { title: 'RobustMQ', version },
    servers: [{ url: prefix }],
    paths,
    components: {
      schemas: schemas.components,
      responses: {
        Error: {
          description: 'The request was rejected or failed',
          content: { 'application/problem+json': { schema: schemas.refTo(errorSchema) } },
        },
      },
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', description: 'An API token with this role.' },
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

const CONDITIONS = [
  ['If-Match', 'A header with the `revision` in quotes. If the item has another, the response is 412.'],
  ['If-None-Match', 'A header. With `*`, the response is 412 if the item exists.'],
] as const;

function describeInput(
  { method, path, input, previewOutput, hasRevision }: Route,
  { written, refTo }: Schemas,
): object {
  const { properties = {}, required = [] } = written(input);
  const isInPath = (name: string) => path.includes(`{${name}}`);
  const ids = Object.entries(properties).filter(([name]) => isInPath(name));
  const fields = Object.entries(properties).filter(([name]) => !isInPath(name));
  const parameter = (name: string, schema: unknown, where = 'query') => ({
    name,
    in: where,
    required: where === 'path' || (required.includes(name) && !isInPath(name)),
    schema,
  });
  const idInQuery = `The id, if its path segment is \`${ID_IN_QUERY}\`. Required for \`.\`, \`..\` and the empty string.`;
  const dryRun = { type: 'boolean', description: 'Changes nothing, and returns what would happen.' };
  const parameters = [
    ...ids.map(([name, schema]) => parameter(name, schema, 'path')),
    ...ids
      .filter(([, schema]) => typeof schema === 'object' && schema.type === 'string' && schema.enum === undefined)
      .map(([name]) => parameter(name, { type: 'string', description: idInQuery })),
    ...(hasBody(method) ? [] : fields.map(([name, schema]) => parameter(name, schema))),
    ...(previewOutput === undefined ? [] : [parameter('dryRun', dryRun)]),
    ...(hasRevision && method !== 'GET' ? CONDITIONS : []).map(([name, description]) =>
      parameter(name, { type: 'string', description }, 'header'),
    ),
  ];
  if (!hasBody(method)) return { parameters };
  const needed = required.filter((name) => !isInPath(name));
  const body = {
    type: 'object',
    properties: Object.fromEntries(fields),
    required: needed,
    additionalProperties: false,
  };
  const requestBody = {
    required: ids.length === 0 ? !input.safeParse({}).success : needed.length > 0,
    content: { 'application/json': { schema: ids.length === 0 ? refTo(input) : body } },
  };
  return { parameters, requestBody };
}

/** These were released without a dry run. A union would change their result type in generated clients. */
const PREVIEW_EXTENDS_OUTPUT = new Set([
  'deleteBan',
  'rejectHeldMessages',
  'reloadConfiguration',
  'resendDeadLetters',
  'retryDeadLetters',
  'setUser',
]);

function describeOutput(
  { name = '', status = 200, replacedOutput, output, previewOutput, isEventStream }: Route,
  { refTo }: Schemas,
): object {
  if (output === Download) return { 200: { description: 'The file', content: { 'application/octet-stream': {} } } };
  const response = (description: string, schema: JsonSchema) => ({
    description,
    content: { [isEventStream ? 'text/event-stream' : 'application/json']: { schema } },
  });
  if (replacedOutput) {
    const description = previewOutput ? 'Replaced, or a dry run, which also has the fields of Preview' : 'Replaced';
    return { 200: response(description, refTo(replacedOutput)), [status]: response('Success', refTo(output)) };
  }
  if (PREVIEW_EXTENDS_OUTPUT.has(name))
    return { 200: response('Success, or a dry run, which also has the fields of Preview', refTo(output)) };
  if (previewOutput === undefined) return { [status]: response('Success', refTo(output)) };
  if (status !== 200)
    return { 200: response('A dry run', refTo(previewOutput)), [status]: response('Success', refTo(output)) };
  return { 200: response('Success, or a dry run', { anyOf: [refTo(output), refTo(previewOutput)] }) };
}

/** Names the schemas after their exports. */
function namedSchemas(exported: Api['schemas'], inline: ReadonlySet<unknown>) {
  const names = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries(exported)) if (schema instanceof z.ZodType) names.add(schema, { id });
  const uri = (id: string) => `#/components/schemas/${id}`;
  const bare = ({ $id, $schema, ...schema }: JsonSchema): JsonSchema => schema;
  const { schemas } = z.toJSONSchema(names, { uri, io: 'input' });
  const all = Object.fromEntries(Object.entries(schemas).map(([id, schema]) => [id, bare(schema)]));
  const written = (schema: z.ZodType): JsonSchema =>
    all[names.get(schema)?.id ?? ''] ?? bare(z.toJSONSchema(schema, { io: 'input' }));
  const refTo = (schema: z.ZodType): JsonSchema => {
    const id = names.get(schema)?.id;
    return id === undefined ? written(schema) : { $ref: uri(id) };
  };
  const components = Object.fromEntries(Object.entries(all).filter(([id]) => !inline.has(exported[id])));
  return { components, written, refTo };
}
