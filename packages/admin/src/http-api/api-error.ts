// API errors. Each is sent as an application/problem+json response.

import { CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { z } from 'zod';
import type { ApiError } from '../api-schemas/index.js';

const KINDS = {
  WRONG_INPUT: { status: 400, title: 'The request is invalid' },
  WRONG_CONFIG: { status: 400, title: 'The configuration cannot be read' },
  LOGIN_NEEDED: { status: 401, title: 'Login required' },
  WRONG_LOGIN: { status: 401, title: 'Invalid credentials' },
  NO_ROLE: { status: 403, title: 'The user has no dashboard role' },
  NOT_ALLOWED: { status: 403, title: 'Permission denied' },
  UNSAFE_LOGIN: { status: 403, title: 'Login requires an encrypted connection' },
  FOREIGN_PAGE: { status: 403, title: 'Cross-origin request rejected' },
  UNKNOWN_HOST: { status: 403, title: 'The host name is not allowed' },
  NO_ROUTE: { status: 404, title: 'Route not found' },
  NO_CLIENT: { status: 404, title: 'Client not found' },
  NO_METHOD: { status: 405, title: 'Method not allowed' },
  NOT_REWINDABLE: { status: 409, title: 'The client cannot be rewound' },
  TOO_LARGE: { status: 413, title: 'The request is too large' },
  NO_JSON: { status: 415, title: 'The content type must be JSON' },
  TOO_MANY: { status: 429, title: 'Too many requests' },
  FAILED: { status: 500, title: 'Internal server error' },
  NOT_READY: { status: 503, title: 'The server is not ready' },
  NODE_UNAVAILABLE: { status: 503, title: 'The node that has the session is unavailable' },
} as const satisfies Readonly<Record<string, { readonly status: number; readonly title: string }>>;

export type ApiFailureCode = keyof typeof KINDS;

interface Details {
  /** One sentence of advice. */
  readonly todo?: string;
  readonly fields?: ApiError['fields'];
  /** Set if the request made changes before it failed, so that it belongs in the audit log. */
  readonly isPartlyDone?: true;
  /** Seconds after which another attempt may succeed. */
  readonly retryAfterS?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

export class ApiFailure extends Error {
  readonly code: ApiFailureCode;
  readonly details: Details;

  constructor(code: ApiFailureCode, detail: string, details: Details = {}) {
    super(detail);
    this.code = code;
    this.details = details;
  }

  /** Returns the error with `program` in place of robust-server in its advice. */
  in(program: string): ApiFailure {
    const { todo } = this.details;
    if (todo === undefined) return this;
    return new ApiFailure(this.code, this.message, {
      ...this.details,
      todo: todo.replace(/: robust-server (?=[a-z]+)/, `: ${program} `),
    });
  }

  get status(): number {
    return KINDS[this.code].status;
  }

  get body(): ApiError {
    const { todo, fields } = this.details;
    return {
      ...KINDS[this.code],
      code: this.code,
      detail: this.message,
      ...(todo === undefined ? {} : { todo }),
      ...(fields === undefined ? {} : { fields }),
    };
  }
}

const FIELDS_NAMED_MAX = 20;

/** Lists the first invalid fields, and counts the rest. */
export function invalidInput(error: z.ZodError): ApiFailure {
  const all = error.issues.flatMap((issue) =>
    issue.code === 'unrecognized_keys'
      ? issue.keys.map((key) => ({ path: [...issue.path, key], say: 'unknown field' }))
      : [{ path: issue.path, say: issue.message }],
  );
  const fields = all.slice(0, FIELDS_NAMED_MAX).map(({ path, say }) => ({ field: shortText(path.join('.')), say }));
  const named = fields.map(({ field, say }) => (field === '' ? say : `${field}: ${say}`));
  if (all.length > fields.length) named.push(`and ${all.length - fields.length} more`);
  return new ApiFailure('WRONG_INPUT', named.join('; '), { fields });
}

/** Converts any error to an ApiFailure: NOT_READY if it is retryable, otherwise FAILED. */
export function asFailure(error: unknown): ApiFailure {
  if (error instanceof ApiFailure) return error;
  const isTransient = error instanceof CodedError && error.next !== 'never';
  return new ApiFailure(
    isTransient ? 'NOT_READY' : 'FAILED',
    errorMessage(error),
    isTransient ? { retryAfterS: 2 } : {},
  );
}
