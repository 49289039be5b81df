// The errors of /api/v1.

import type { ApiError } from '../../api-schemas/index.js';
import type { ErrorCode, ProblemDetails } from '../../api-schemas/v2/index.js';

const WRONG_INPUT = { code: 'WRONG_INPUT', status: 400, title: 'The request is invalid' };

/** The fields that differ from /api/v2. */
const DIFFERENCES: Readonly<Partial<Record<ErrorCode, Partial<ApiError>>>> = {
  INVALID_REQUEST: WRONG_INPUT,
  NOT_FOUND: WRONG_INPUT,
  CONFLICT: WRONG_INPUT,
  INVALID_CONFIG: { code: 'WRONG_CONFIG' },
  UNAUTHENTICATED: { code: 'LOGIN_NEEDED' },
  INVALID_CREDENTIALS: { code: 'WRONG_LOGIN' },
  ROLE_REQUIRED: { code: 'NO_ROLE' },
  PERMISSION_DENIED: { code: 'NOT_ALLOWED' },
  ENCRYPTION_REQUIRED: { code: 'UNSAFE_LOGIN' },
  CROSS_ORIGIN_REQUEST: { code: 'FOREIGN_PAGE' },
  HOST_NOT_ALLOWED: { code: 'UNKNOWN_HOST' },
  ROUTE_NOT_FOUND: { code: 'NO_ROUTE' },
  CLIENT_NOT_FOUND: { code: 'NO_CLIENT' },
  METHOD_NOT_ALLOWED: { code: 'NO_METHOD' },
  REQUEST_TOO_LARGE: { code: 'TOO_LARGE' },
  UNSUPPORTED_MEDIA_TYPE: { code: 'NO_JSON' },
  TOO_MANY_REQUESTS: { code: 'TOO_MANY' },
  INTERNAL_ERROR: { code: 'FAILED' },
  UNAVAILABLE: { code: 'NOT_READY' },
};

export function toV1Error({ status, title, code, detail, hint, errors }: ProblemDetails): ApiError {
  const fields = errors?.map(({ field, message }) => ({ field, say: message }));
  return { status, title, code, detail, todo: hint, fields, ...DIFFERENCES[code] };
}
