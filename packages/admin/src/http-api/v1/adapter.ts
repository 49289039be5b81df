// What the routes of /api/v1 share. Such a route has no logic: it renames its input, runs an operation, and renames
// the output.

import type { z } from 'zod';
import type { MissingNode, Payload, ToDo } from '../../api-schemas/index.js';
import type * as v2 from '../../api-schemas/v2/index.js';
import { OperationError } from '../../operations/operation-error.js';
import { decodeCursor, encodeCursor } from '../../operations/paging.js';
import { defineRoute, type Route, type RouteDefinition } from '../route.js';

/** `fieldNames` maps the input fields of the operation to those of the route, for errors. */
export function v1Route<Input extends z.ZodType, Output extends z.ZodType<object>>(
  definition: RouteDefinition<Input, Output> & { readonly fieldNames?: Readonly<Record<string, string>> },
): Route {
  const { handle, fieldNames = {} } = definition;
  const renameFields = (error: unknown): never => {
    if (!(error instanceof OperationError) || error.details.fields === undefined) throw error;
    const fields = error.details.fields.map(({ field, message }) => ({ field: fieldNames[field] ?? field, message }));
    const detail = error.message.replace(/^\w+(?=: )/, (field) => fieldNames[field] ?? field);
    throw new OperationError(error.code, detail, { ...error.details, fields });
  };
  return defineRoute<Input, Output>({
    ...definition,
    handle: (input, exchange) => handle(input, exchange).catch(renameFields),
  });
}

export const toMs = (time: string | undefined): number | undefined =>
  time === undefined ? undefined : Date.parse(time);

export const toMissing = (nodes: readonly v2.UnreachableNode[]): MissingNode[] =>
  nodes.map(({ nodeId, reason }) => ({ node: nodeId, reason }));

/** The `after` and `next` of /api/v1 are the key that a cursor contains. */
export const toCursor = (after: string | undefined) => (after === undefined ? undefined : encodeCursor(after));
export const toNext = decodeCursor;

export const toV1ToDo = ({ message, command }: v2.Recommendation): ToDo => ({ say: message, command });

export function toV1Payload({ data, encoding, sizeBytes, truncated }: v2.Payload): Payload {
  if (encoding === 'utf8') return { bytes: sizeBytes, text: data, isCut: truncated };
  return { bytes: sizeBytes, hex: Buffer.from(data, 'base64').toString('hex'), isCut: truncated };
}
