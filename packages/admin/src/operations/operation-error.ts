// The error of an operation or of an HTTP request.

import { isNotServing, type MissingNode } from '@robustmq/roles';
import { CodedError, errorMessage, type NextStep } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { z } from 'zod';
import { ERRORS, type ErrorCode, type ProblemDetails, type UnreachableNode } from '../api-schemas/common-fields.js';
import { describeMissing } from '../peer-queries/status-descriptions.js';

interface Details {
  /** One sentence of advice. */
  readonly hint?: string | undefined;
  readonly unsafe?: ProblemDetails['unsafe'];
  readonly fields?: ProblemDetails['errors'];
  /** Seconds after which another attempt may succeed. */
  readonly retryAfterSeconds?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** After a 503, a node that did not respond may still have made the change. */
const NEXT_STEPS: Readonly<Partial<Record<ErrorCode, NextStep>>> = {
  NODE_STILL_REGISTERED: 'later',
  TOO_MANY_REQUESTS: 'later',
  INTERNAL_ERROR: 'unknown',
  UNAVAILABLE: 'unknown',
  NODE_UNAVAILABLE: 'unknown',
};

export class OperationError extends CodedError<ErrorCode> {
  readonly details: Details;

  constructor(code: ErrorCode, detail: string, details: Details = {}) {
    super({ code, kind: { next: NEXT_STEPS[code] ?? 'never', when: ERRORS[code].title } }, detail);
    this.details = details;
  }

  /** Returns the error with `program` in place of robust-server in its hint. */
  withProgramName(program: string): OperationError {
    const hint = this.details.hint?.replace(/: robust-server (?=[a-z]+)/, `: ${program} `);
    return new OperationError(this.code, this.message, { ...this.details, hint });
  }

  get status(): number {
    return ERRORS[this.code].status;
  }

  get problemDetails(): ProblemDetails {
    const { code, status, message: detail } = this;
    const { hint, unsafe, fields: errors } = this.details;
    return {
      type: `urn:robustmq:error:${code}`,
      title: ERRORS[code].title,
      status,
      detail,
      code,
      hint,
      unsafe,
      errors,
    };
  }
}

export const invalidField = (field: string, message: string): OperationError =>
  new OperationError('INVALID_REQUEST', `${field}: ${message}`, { fields: [{ field, message }] });

/** Converts the validation error of a store. */
export const asInvalidField =
  (field: string) =>
  (error: unknown): never => {
    if (!(error instanceof CodedError) || error.code !== 'INVALID_OPTION') throw error;
    throw new OperationError('INVALID_REQUEST', error.message, { fields: [{ field, message: error.message }] });
  };

export const unavailable = (detail: string, hint?: string): OperationError =>
  new OperationError('UNAVAILABLE', detail, { retryAfterSeconds: 2, hint });

/** The error if no broker has answered a query. A node that did not respond may still be serving its clients. */
export const noBrokerAnswered = (missing: readonly MissingNode[]): OperationError =>
  unavailable(
    `${missing.every(({ reason }) => isNotServing(reason)) ? 'No node is serving clients.' : 'It is unknown whether a node is serving clients.'}${describeMissing(missing)}`,
  );

export const notFound = (detail: string, hint?: string) => new OperationError('NOT_FOUND', detail, { hint });

/** Refuses a request that would cause an outage or lose data. */
export const unsafe = (detail: string, hint?: string, duration: ProblemDetails['unsafe'] = 'permanent') =>
  new OperationError('CONFLICT', detail, { hint, unsafe: duration });

export const conflict = (detail: string, hint?: string) => new OperationError('CONFLICT', detail, { hint });

/** Returns an item that was looked up by its id. Errors: NOT_FOUND; UNAVAILABLE if an unreachable node may have it. */
export function requireItem<Item>(
  item: Item | undefined,
  description: string,
  unreachableNodes: readonly UnreachableNode[] = [],
): Item {
  if (item !== undefined) return item;
  if (unreachableNodes.length === 0) throw notFound(`There is no ${shortText(description)}.`);
  const missing = unreachableNodes.map(({ nodeId: node, reason }) => ({ node, reason }));
  throw unavailable(`It is unknown whether the ${shortText(description)} exists.${describeMissing(missing)}`);
}

const FIELDS_NAMED_MAX = 20;

/** Lists the first invalid fields, and counts the rest. */
export function invalidInput(error: z.ZodError): OperationError {
  const all = error.issues.flatMap((issue) =>
    issue.code === 'unrecognized_keys'
      ? issue.keys.map((key) => ({ path: [...issue.path, key], message: 'unknown field' }))
      : [{ path: issue.path, message: issue.message }],
  );
  const fields = all
    .slice(0, FIELDS_NAMED_MAX)
    .map(({ path, message }) => ({ field: shortText(path.join('.')), message }));
  const named = fields.map(({ field, message }) => (field === '' ? message : `${field}: ${message}`));
  if (all.length > fields.length) named.push(`and ${all.length - fields.length} more`);
  return new OperationError('INVALID_REQUEST', named.join('; '), { fields });
}

/** Converts any error: to UNAVAILABLE if it is retryable, and to INTERNAL_ERROR unless the request has caused it. */
export function asOperationError(error: unknown): OperationError {
  if (error instanceof OperationError) return error;
  if (error instanceof CodedError && lastFailureOf(error).next !== 'never') return unavailable(errorMessage(error));
  // Names and cursors become keys of the metadata.
  if (error instanceof CodedError && error.code === 'TOO_LARGE')
    return new OperationError('REQUEST_TOO_LARGE', error.message);
  return new OperationError('INTERNAL_ERROR', errorMessage(error));
}
