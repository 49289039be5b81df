// The schemas of /api/v2. An exported schema has its name in the OpenAPI document. This directory imports no Node.js
// modules, so that apps/dashboard can use it.

export * from './access-control.js';
export * from './administration.js';
export * from './backups.js';
export * from './bridges.js';
export * from './clients.js';
export { type ErrorCode, Payload, Preview, ProblemDetails, Result, Role, UnreachableNode } from './common-fields.js';
export * from './diagnosis.js';
export * from './event-stream.js';
export * from './events.js';
export * from './http-request.js';
export * from './journal.js';
export * from './kafka-groups.js';
export * from './login.js';
export * from './members.js';
export * from './nodes.js';
export * from './overview.js';
export * from './retained-messages.js';
export * from './stored-messages.js';
export * from './tokens.js';
export * from './topics.js';
export * from './traces.js';
export * from './watched-topics.js';
