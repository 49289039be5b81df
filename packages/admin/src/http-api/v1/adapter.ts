// What the routes of /api/v1 share. Such a route has no logic: it renames its input, runs an operation, and renames
// the output.

import type * as z from 'zod';
import { Done, type MissingNode, type Payload, type ToDo } from '../../api-schemas/index.js';
import type * as v2 from '../../api-schemas/v2/index.js';
import { NO_INPUT, type Operation } from '../../operations/operation.js';
import { OperationError } from '../../operations/operation-error.js';
import { decodeCursor, encodeCursor } from '../../operations/paging.js';
import type { Exchange, Route } from '../route.js';

interface Adapter<Of extends Operation, Input extends z.ZodType, Output extends z.ZodType<object>> {
  /** By default, that of the operation. */
  readonly summary?: string;
  /** By default, the route takes no fields. */
  readonly input?: Input;
  readonly output: Output;
  /** Maps the input fields of the operation to those of the route, for errors. */
  readonly fieldNames?: Readonly<Record<string, string>>;
  /** `run` runs the operation of the route. */
  readonly handle: (
    input: z.output<Input>,
    run: (input: z.input<Of['input']>) => Promise<z.output<Of['output']>>,
    exchange: Exchange,
  ) => Promise<z.output<NoInfer<Output>>>;
}

/** The route requires the role of its operation. */
export function v1Route<Of extends Operation, Input extends z.ZodType, Output extends z.ZodType<object>>(
  line: `${v2.Method} /${string}`,
  operation: Of,
  { summary = operation.summary, input, output, fieldNames = {}, handle }: Adapter<Of, Input, Output>,
): Route {
  const [method, path] = line.split(' ') as [v2.Method, string]; // as its type says
  const renameFields = (error: unknown): never => {
    if (!(error instanceof OperationError) || error.details.fields === undefined) throw error;
    const fields = error.details.fields.map(({ field, message }) => ({ field: fieldNames[field] ?? field, message }));
    const detail = error.message.replace(/^\w+(?=: )/, (field) => fieldNames[field] ?? field);
    throw new OperationError(error.code, detail, { ...error.details, fields });
  };
  const adapted: Route['handle'] = (given, exchange) =>
    handle(given, (fields) => exchange.run(operation, fields), exchange).catch(renameFields);
  return { method, path, role: operation.role, summary, input: input ?? NO_INPUT, output, handle: adapted };
}

/** A route that returns only the message and the warnings of its operation. */
export const v1Change = <Of extends Operation, Input extends z.ZodType>(
  line: `${v2.Method} /${string}`,
  operation: Of,
  input: Input,
  handle: (...given: Parameters<Adapter<Of, Input, typeof Done>['handle']>) => Promise<v2.Result>,
): Route => v1Route(line, operation, { input, output: Done, handle: (...given) => handle(...given).then(toDone) });

export const toDone = ({ message, warnings }: v2.Result): Done =>
  warnings?.length ? { say: `${message} Warning: ${warnings[0]}.`, warnings } : { say: message };

export const toMs = (time: string | undefined): number | undefined =>
  time === undefined ? undefined : Date.parse(time);

export const toMissing = (nodes: readonly v2.UnreachableNode[]): MissingNode[] =>
  nodes.map(({ nodeId, reason }) => ({ node: nodeId, reason }));

/** The `after` and `next` of /api/v1 are the key that a cursor contains. */
export const toCursor = (after: string | undefined) => (after === undefined ? undefined : encodeCursor(after));
export const toNext = decodeCursor;

export const toV1Page = <Item, Row>(
  {
    items,
    nextCursor,
    unreachableNodes = [],
  }: { items: Item[]; nextCursor?: string | undefined; unreachableNodes?: v2.UnreachableNode[] },
  toRow: (item: Item) => Row,
) => ({ items: items.map(toRow), next: toNext(nextCursor), missing: toMissing(unreachableNodes) });

export const toV1ToDo = ({ message, command }: v2.Recommendation): ToDo => ({ say: message, command });

export function toV1Payload({ data, encoding, sizeBytes, truncated }: v2.Payload): Payload {
  if (encoding === 'utf8') return { bytes: sizeBytes, text: data, isCut: truncated };
  return { bytes: sizeBytes, hex: Buffer.from(data, 'base64').toString('hex'), isCut: truncated };
}
