// The schemas of the HTTP API under /api/v1.

export * from './bridges.js';
export * from './client-diagnosis.js';
export * from './clients.js';
export { ApiError, MissingNode, Payload, qos, Role, ToDo } from './common-fields.js';
export * from './event-stream.js';
export * from './events.js';
export * from './login.js';
export * from './nodes.js';
export * from './overview.js';
export * from './publish.js';
export * from './retained.js';
export * from './rewind.js';
export * from './silent-topics.js';
export * from './topic-value-history.js';
export * from './topics.js';
export * from './traces.js';
export * from './users-rules-bans.js';
