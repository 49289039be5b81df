// The part of the client that works with any MetaClient, and therefore loads no gRPC. It is not a public interface.

export { MetaError } from '../errors.js';
export { confirmLock } from '../storage/directory-lock.js';
export { bearerCheck } from './bearer-check.js';
export { acceptBulkTransfers, BULK_WINDOW_BYTES, http2ServersOf } from './bulk-connections.js';
export { persistClockSteps } from './clock-step-store.js';
export { DEFAULT_REQUEST_LIMITS } from './connect-options.js';
export { isCertificateFailure, NEVER_SENT, NO_CONNECTION, neverConnected } from './connection-error.js';
export { FencedMetaClient, raiseFence } from './fenced-meta-client.js';
export { LeaseRenewer } from './lease-renewer.js';
export { condition, unchanged } from './meta-client-interface.js';
export { applyEvents, type KeyUpdate, readAndWatch } from './read-and-watch.js';
export { readPages } from './read-pages.js';
