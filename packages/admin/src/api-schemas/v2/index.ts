// The schemas of /api/v2. An exported schema has its name in the OpenAPI document. This directory imports no Node.js
// modules, so that apps/dashboard can use it.

export { type ErrorCode, Payload, Preview, ProblemDetails, Result, Role, UnreachableNode } from './common-fields.js';
export { API_V2, hasBody, httpRequest, ID_IN_QUERY, type Method } from './http-request.js';
export { DeletedMessages, RetainedMessage, RetainedMessageList } from './retained-messages.js';
